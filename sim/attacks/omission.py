"""Omission attacks: leaders and vote collectors leave other parties' statements out of blocks.

A gateway is a validator in its role as the entry point of agents' transactions. Attendance is the
ledger's record of who voted, from which uptime and reputation follow.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Annotated, Literal

from sim.attacks.base import Edited, ValidatorAttack, own_vote, with_blocks
from sim.protocol.effects import Broadcast, Send
from sim.protocol.events import Event, MessageReceived
from sim.protocol.messages import EvidenceMessage, LateVotes, VoteMessage
from sim.protocol.multi_signature import bitmap_weight
from sim.protocol.types import Block, PayloadRef, Vote
from sim.settings.errors import Finding
from sim.settings.fields import Flag
from sim.settings.selection import AgentIds, End


@dataclass(kw_only=True)
class Censor(ValidatorAttack):
    """Byzantine leaders omit transactions of some agents or gateways, or validators' operations.

    This alone delays a victim only until the next honest leader. If attackers lead a share b of the
    views, an operation takes 1 / (1 - b) views on average. No attacker is convicted.

    With `refuse_votes`, attackers also refuse to vote for blocks that serve a victim. If they hold
    more than 1 - q of the weight, where q is the quorum share, such a block is never certified. The
    victim is then fully censored, and every view with such a proposal is lost.

    Blocks include only whole batches, and a gateway's batches commit in order. Censoring one agent
    therefore holds up every later transaction that enters at the same gateway.
    """

    kind: Literal["censor"]
    gateways: End | None = None
    """The validators whose gateways' transactions are left out of blocks."""
    agents: AgentIds | None = None
    """The agents whose transactions are left out of blocks, such as `{ids: [7]}`."""
    validators: End | None = None
    """The validators whose stake operations are left out of blocks."""
    refuse_votes: Annotated[bool, Flag()] = False
    """Whether attackers also refuse to vote for blocks that include a victim's transactions or
    operations."""

    def findings(self) -> Iterator[Finding]:
        if self.gateways is None and self.validators is None and self.agents is None:
            yield (), "the attack has no victims: set `agents`, `gateways` or `validators`"

    def prepare(self) -> None:
        self._gateways = frozenset(self.coalition.select(self.gateways))
        self._validators = frozenset(self.coalition.select(self.validators))
        self._agents = frozenset(self.agents.ids if self.agents else ())

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Censor the attacker's proposals and, with `refuse_votes`, its votes for victims' data."""
        effects = with_blocks(effects, me, self._censor_block)
        if self.refuse_votes:
            effects = [effect for effect in effects if not self._is_vote_for_victim(me, effect)]
        return effects

    def _censor_block(self, block: Block) -> Block:
        """Return a block without the victims' batches and operations; the same object if none."""
        payload = tuple(self._permitted_batches(block.payload))
        operations = tuple(o for o in block.operations if o.validator not in self._validators)
        if len(payload) == len(block.payload) and len(operations) == len(block.operations):
            return block
        return replace(block, payload=payload, operations=operations, signature=b"")

    def _permitted_batches(self, batches: tuple[PayloadRef, ...]) -> Iterator[PayloadRef]:
        """Yield each gateway's batches up to the first that holds a victim's transaction."""
        blocked = set(self._gateways)
        for batch in batches:
            if self._agents and batch.gateway not in blocked:
                senders = (agent for agent, _ in self.coalition.transactions(batch))
                if not self._agents.isdisjoint(senders):
                    blocked.add(batch.gateway)
            if batch.gateway not in blocked:
                yield batch

    def _is_vote_for_victim(self, me: int, effect: Edited) -> bool:
        """Return whether an effect sends `me`'s vote for a block with content to be censored."""
        vote = own_vote(effect, me)
        block = None if vote is None else self.coalition.cores[me].chain.tree.get(vote.block)
        return block is not None and self._censor_block(block) is not block


@dataclass(kw_only=True)
class EvidenceSuppression(ValidatorAttack):
    """Attackers neither broadcast nor propose evidence against the protected validators.

    An offence that only an attacking vote collector saw stays hidden. Evidence that any honest
    validator holds is proposed by the next honest leader. The attack therefore delays slashing by
    the views that attackers lead, and prevents it only if all collectors and leaders are attackers.
    An offender could withdraw its stake during the delay, which is why unbonding takes several
    epochs.
    """

    kind: Literal["evidence_suppression"]
    protected: End
    """The validators against which evidence is suppressed."""

    def prepare(self) -> None:
        self._protected = frozenset(self.coalition.select(self.protected))

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        kept = [effect for effect in effects if not self._accuses(effect)]
        return with_blocks(kept, me, self._strip_evidence)

    def _accuses(self, effect: Edited) -> bool:
        """Return whether an effect broadcasts evidence against a protected validator."""
        if not isinstance(effect, Broadcast) or not isinstance(effect.message, EvidenceMessage):
            return False
        return effect.message.evidence.offender in self._protected

    def _strip_evidence(self, block: Block) -> Block:
        """Return a block without the evidence against protected validators."""
        kept = tuple(e for e in block.evidence if e.offender not in self._protected)
        if len(kept) == len(block.evidence):
            return block
        return replace(block, evidence=kept, signature=b"")


@dataclass(kw_only=True)
class AttendanceTheft(ValidatorAttack):
    """Attackers deny their victims attendance credit, and credit each other.

    As a vote collector, an attacker ignores the victims' votes if the other validators can form a
    quorum, and does not forward their late votes. As a leader, it credits every known attacker vote
    but none of the victims' late votes. The victims' attendance falls by the share of blocks whose
    votes attackers collect, and their uptime, reputation and weight fall with it. Votes that an
    honest collector counted keep their credit. Credit requires a signed vote, so a validator that
    did not vote cannot be credited. No attacker is convicted.
    """

    kind: Literal["attendance_theft"]
    victims: End | None = None
    """The validators whose votes are not credited. Default: all but the attackers."""

    def prepare(self) -> None:
        coalition = self.coalition
        self._victims = frozenset(
            coalition.select(self.victims) if self.victims else coalition.others()
        )
        self._votes: dict[tuple[int, int, int], Vote] = {}

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        """Discard the victims' late votes, and their votes if a quorum is possible without them."""
        if not isinstance(event, MessageReceived) or not event.verified:
            return None
        message = event.message
        if isinstance(message, VoteMessage) and message.vote.voter in self._victims:
            return [] if self._is_needless(me) else None
        if isinstance(message, LateVotes):
            spared = self._without_victims(message.votes)
            if len(spared) < len(message.votes):
                validator = self.coalition.cores[me]
                left = event._replace(message=LateVotes(spared))
                return self.edit(me, list(validator.handle(left, now_ns)), now_ns) if spared else []
        return None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Record the attacker's votes, and omit the victims' from its late votes and blocks."""
        kept: list[Edited] = []
        for effect in effects:
            vote = own_vote(effect, me)
            if vote is not None:
                signed = self.coalition.sign(me, VoteMessage(vote))
                assert isinstance(signed, VoteMessage)
                self._remember_vote(signed.vote)
            elif isinstance(effect, Send) and isinstance(effect.message, LateVotes):
                votes = self._without_victims(effect.message.votes)
                if not votes:
                    continue
                effect = Send(effect.to, LateVotes(votes))
            kept.append(effect)
        return with_blocks(kept, me, lambda block: self._steal_attendance(me, block))

    def _without_victims(self, votes: tuple[Vote, ...]) -> tuple[Vote, ...]:
        return tuple(vote for vote in votes if vote.voter not in self._victims)

    def _remember_vote(self, vote: Vote) -> None:
        """Store an attacker's vote for later blocks, and evict the oldest beyond 16 per member."""
        self._votes[vote.epoch, vote.view, vote.voter] = vote
        while len(self._votes) > 16 * len(self.coalition.members):
            del self._votes[next(iter(self._votes))]

    def _is_needless(self, me: int) -> bool:
        """Return whether a quorum is possible without any victim."""
        epoch = self.coalition.cores[me].chain.epoch
        weights = epoch.weights.weights
        bitmap = sum(1 << i for i, w in enumerate(weights) if w and i not in self._victims)
        return bitmap_weight(bitmap, epoch.weights) >= epoch.quorum

    def _steal_attendance(self, me: int, block: Block) -> Block:
        """Strip the victims' late votes from a block, and add the attackers' that still count."""
        validator = self.coalition.cores[me]
        state = validator.ledger.state(block.parent)
        if state.epoch != block.epoch:
            return block
        votes = {vote[:4]: vote for vote in self._without_victims(block.attendance)}
        open_for = {credit.block: credit.voters for credit in state.tally.recent}
        open_for[block.parent] = block.justify.signers
        for vote in self._votes.values():
            if vote.block in open_for and not open_for[vote.block] >> vote.voter & 1:
                votes.setdefault(vote[:4], vote)
        limit = validator.parameters.max_block_attendance
        attendance = tuple(votes[key] for key in sorted(votes))[:limit]
        if attendance == block.attendance:
            return block
        return replace(block, attendance=attendance, signature=b"")
