"""Late leaders that enlarge honest blocks, and spoil the turn of the honest leader after them.

Every signature is valid, and no attacker can be convicted. The attack has four parts:

1. The attackers vote only through late votes, and fill honest blocks with stake operations. Their
   weight is missing from the quorum, and each proposal takes longer to send.
2. An attacking leader ignores the votes for the last block, so the voters must ask its proposer for
   the QC. It then makes its own block as large as it may, and shows its QC at the last moment.
3. It keeps both from the next leader, and shows the QC only to small stakes. The duty `backup`
   makes each of them send the block to that leader. Fair queueing serves all those copies at once,
   so none arrives in time. The honest leader is skipped and suspended.
4. The attackers keep the CPUs of the coming leaders busy with an old vote, which they repeat.

Against secret leaders, they supply all honest validators with padding, and flood a leader as soon
as the block before its own names it.
"""

from dataclasses import dataclass, field, replace

from sim.attacks.base import Alarm, Delayed, Edited, ValidatorAttack, message_of
from sim.protocol.duties.backup import SHORT_WAITS_PER_TIMER
from sim.protocol.effects import Broadcast, Send, ViewChanged
from sim.protocol.events import Event, MessageReceived
from sim.protocol.ledger_state import Credit, LedgerState
from sim.protocol.messages import (
    CertificateResponse,
    LateVotes,
    OperationMessage,
    Proposal,
    TimeoutMessage,
    VoteMessage,
)
from sim.protocol.multi_signature import members
from sim.protocol.proposing import LATE_VOTES_PER_VOTER
from sim.protocol.types import QC, Block, Operation, Timeout, Vote
from sim.protocol.units import PPM
from sim.protocol.validator import Validator

MS = 1_000_000
RELAYS = 16
"""The number of seats that pass an attacker's block on, so that no single uplink delays it."""
SHOWERS = 3
"""The number of seats that show the QC to one validator. The nearest of them decides when."""
VOTING_NS = 500 * MS
"""The time from passing a block on to showing its QC."""
MARGIN_NS = 0
"""The safety margin if the others have entered the view one by one, the largest stakes first."""
WIDE_MARGIN_NS = 75 * MS
"""The safety margin if they have entered it together."""
ALARMING_PPM = 180_000
"""Once this share of the weight has timed out, the QC is shown without further waiting."""
UNINFORMED_PPM = 260_000
"""The share of the weight, in the largest stakes, that votes but is not shown the QC. Fair queueing
would let their copies of the block pass first."""
SPARE_PPM = 10_000
"""The share of the weight by which the voters exceed a quorum, in case some of them are slow."""
FLOOD_SIGNATURES = 50_000
"""The signatures that one leader is made to verify. They take its eight workers a second."""
VICTIM_SIGNATURES = 90_000
"""The number of signatures that the leader whose turn is to be spoiled is made to verify."""
HEAD_START_NS = 200 * MS
"""That flood begins this long before the QC is shown, so that the leader's CPU falls behind."""
FLOOD_VIEWS_AHEAD = 3
"""The attackers get each block last, so they flood the leader of a view this far ahead of it."""

Place = tuple[int, int]
"""An epoch and a view."""


@dataclass
class Turn:
    """The plan for one view that an attacker leads."""

    block: Block
    relays: list[int]
    voters: list[int]
    """The honest validators that get the block."""
    informed: list[int]
    """The honest validators that are shown its QC."""
    victim: int | None
    show_ns: int
    signatures: dict[int, bytes] = field(default_factory=dict)
    timed_out: dict[int, int] = field(default_factory=dict)
    """The weight of each validator that has timed out in this view."""
    certificate: CertificateResponse | None = None
    have_shown: set[int] = field(default_factory=set)


class SpoilTurns(ValidatorAttack):
    """Slow every view down, be late as a leader, and get the next leader suspended."""

    spoil: bool = True
    """Whether the next leader is kept from an attacker's block, and flooded (part 3)."""
    flood: bool = True
    """Whether all other honest leaders are flooded too (part 4)."""
    oversize: bool = False
    """Whether the late votes are saved for the honest leader before an attacker. With enough seats,
    its answers wait behind its proposal until its view has failed, and it is suspended too."""

    def prepare(self) -> None:
        self.turns: dict[Place, Turn] = {}
        self.deadlines_ns: dict[int, int] = {}
        self.latest: dict[int, Place] = {}
        self.floods: dict[int, LateVotes] = {}
        self.fed: Place = (0, 0)

    # What the attackers hear

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        if not isinstance(event, MessageReceived):
            return None
        core = self.coalition.cores[me]
        message = event.message
        if isinstance(message, VoteMessage):
            self.keep_vote(core, message.vote)
            return []
        if isinstance(message, TimeoutMessage):
            return self.on_timeout(core, message.timeout)
        if isinstance(message, Proposal):
            effects = self.edit(me, list(core.handle(event, now_ns)), now_ns)
            return effects + self.on_block(core, message, now_ns)
        return None

    def keep_vote(self, core: Validator, vote: Vote) -> None:
        """Keep a vote for an attacker's QC or block, but let the core form no QC."""
        turn = self.turns.get((vote.epoch, vote.view))
        if turn is not None and turn.block.id == vote.block:
            turn.signatures[vote.voter] = vote.signature
        if vote.epoch == core.epoch:
            core.pool.add_vote(vote)

    def on_timeout(self, core: Validator, timeout: Timeout) -> list[Edited] | None:
        """Send a withheld QC early if its view is about to fail.

        Of the attackers, only the leader of the next view passes a timeout on to its core.
        """
        if timeout.epoch != core.epoch:
            return []
        turn = self.turns.get((timeout.epoch, timeout.view))
        if turn is None:
            return None if core.leader(timeout.view + 1) == core.me else []
        table = core.chain.epoch.weights
        turn.timed_out[timeout.signer] = table.weights[timeout.signer]
        is_alarming = sum(turn.timed_out.values()) * PPM >= ALARMING_PPM * table.total
        return self.show(core.me, turn) if is_alarming else []

    def on_block(self, core: Validator, proposal: Proposal, now_ns: int) -> list[Edited]:
        """Return the effects of one attacking validator when it first receives a block."""
        block = proposal.block
        place = (block.epoch, block.view)
        if place <= self.latest.get(core.me, (0, 0)):
            return []
        self.latest[core.me] = place
        if core.me not in self.floods:
            old_vote = self.vote_of(core.me, block.epoch, block.view, block.id)
            self.floods[core.me] = LateVotes((old_vote,) * self.coalition.identities)

        effects: list[Edited] = []
        if turn := self.turns.get(place):
            effects += self.relay(core.me, turn, proposal, now_ns)
            effects.append(Alarm(place, turn.show_ns - now_ns))
            if turn.victim is not None:
                flood = self.flood_of(core.me, turn.victim, VICTIM_SIGNATURES)
                effects += [Delayed(each, turn.show_ns - HEAD_START_NS - now_ns) for each in flood]
        if block.epoch != core.epoch or block.id not in core.chain.tree:
            return effects
        if self.feeds(core.me, place):
            self.fed = place
            effects += self.enlarge(core, block)
        elif self.flood and turn is None:
            coming_leader = core.leader(block.view + FLOOD_VIEWS_AHEAD)
            if core.has_secret_leaders:
                coming_leader = self.leader_after(core, block)
            effects += self.flood_of(core.me, coming_leader, FLOOD_SIGNATURES)
        return effects

    # What their cores would send

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Drop all messages of a core, and replace its proposals."""
        core = self.coalition.cores[me]
        edited: list[Edited] = []
        for effect in effects:
            message = message_of(effect)
            if isinstance(effect, ViewChanged):
                self.deadlines_ns[me] = now_ns + self.time_left_ns(core, effect.reason)
            if message is None:
                edited.append(effect)
            elif isinstance(message, Proposal) and isinstance(effect, Broadcast):
                edited += self.lead(core, message.block)
        return edited

    def time_left_ns(self, core: Validator, reason: str) -> int:
        """Estimate for how long a leader that has just entered its view may keep its QC back."""
        timer_ns = core.pacemaker.delay_ns()
        if reason == "timeout":
            return timer_ns - WIDE_MARGIN_NS
        # The leader has heard of the view from the first validator that missed its proposal.
        waited_ns = (timer_ns - core.parameters.min_block_interval_ns) // SHORT_WAITS_PER_TIMER
        follows_honest = reason == "certificate" and (core.epoch, core.view - 1) not in self.turns
        return timer_ns - waited_ns - (MARGIN_NS if follows_honest else WIDE_MARGIN_NS)

    # Part 1: larger honest blocks

    def feeds(self, me: int, place: Place) -> bool:
        """Return whether a seat that has just got a block is the one to enlarge the next ones."""
        if self.flood:
            # This seat floods no coming leader, so that what it sends arrives at once.
            return me == self.coalition.members[0]
        return place > self.fed

    def enlarge(self, core: Validator, block: Block) -> list[Edited]:
        """Send late votes and stake operations to the leaders that have yet to propose."""
        state = core.ledger.state(block.id)
        if state.epoch != block.epoch:
            return []
        if core.has_secret_leaders:
            return self.enlarge_all(core, block, state)
        owns = self.coalition.owns
        first_view = block.view + (1 if owns(block.proposer) else 2)
        effects: list[Edited] = []
        for view in range(first_view, block.view + 3):
            leader = core.leader(view)
            if owns(leader):
                continue
            # The block in between may use up one nonce of each seat.
            operations = self.operations(core, state, 0) + self.operations(core, state, 1)
            effects += [Send(leader, OperationMessage(each)) for each in operations]
            if view > block.view + 1 and self.saves_votes(core, view):
                continue
            for credit in self.uncredited(state):
                votes = self.votes_of_all(block.epoch, credit.view, credit.block)
                effects.append(Send(leader, LateVotes(votes)))
        return effects

    def enlarge_all(self, core: Validator, block: Block, state: LedgerState) -> list[Edited]:
        """Send a block's late votes and stake operations to everybody who may lead next."""
        operations = self.operations(core, state, 0) + self.operations(core, state, 1)
        votes = LateVotes(self.votes_of_all(block.epoch, block.view, block.id))
        padding = [votes, *map(OperationMessage, operations)]
        return [Send(who, each) for who in self.coalition.others() for each in padding]

    def leader_after(self, core: Validator, block: Block) -> int:
        """Return who leads the view after a block's, if that block is certified."""
        if not core.has_secret_leaders:
            return core.leader(block.view + 1)
        core.ledger.apply(block)
        return core.ledger.successor(block.id, core.chain.epoch, block.view + 1)

    def saves_votes(self, core: Validator, view: int) -> bool:
        """Return whether a view's leader gets no late votes, so that a later block gets more."""
        is_next, is_second = (self.coalition.owns(core.leader(view + ahead)) for ahead in (1, 2))
        if self.oversize:
            return is_second and not is_next
        return self.spoil and (is_next or is_second)

    def uncredited(self, state: LedgerState) -> list[Credit]:
        """Return the recent honest blocks for which the attackers' votes may still be credited."""
        first_seat = self.coalition.members[0]
        recent = state.tally.recent
        honest = [each for each in recent if (state.epoch, each.view) not in self.turns]
        return [each for each in honest if not each.voters >> first_seat & 1]

    def operations(self, core: Validator, state: LedgerState, skip: int) -> list[Operation]:
        """Return as many operations as fit a block. They unbond one unit, or bond it again."""
        operations = []
        for who in self.coalition.members[: core.parameters.max_block_operations]:
            kind = "top_up" if state.books.stake.free[who] > 1 else "unbond"
            operation = Operation(kind, who, 1, state.nonces[who] + skip)
            operations.append(self.coalition.sign_operation(operation))
        return operations

    # Part 2: the attackers' own turns

    def lead(self, core: Validator, honest_block: Block) -> list[Edited]:
        """Plan a turn, and give its block to the relays."""
        state = core.ledger.state(honest_block.parent)
        if state.epoch != honest_block.epoch:
            # This block would only close the epoch, and nobody is blamed if such a turn fails.
            return []
        proposal = self.coalition.sign(core.me, Proposal(self.largest(core, honest_block, state)))
        assert isinstance(proposal, Proposal)
        block = proposal.block

        weights = core.chain.epoch.weights.weights
        honest = [who for who in self.coalition.others() if weights[who]]
        honest.sort(key=lambda who: -weights[who])
        next_leader = self.leader_after(core, block)
        voters = informed = honest
        victim = None
        if not self.coalition.owns(next_leader):
            # The leader after the next may be flooded, so its vote cannot be counted on.
            left_out = (next_leader, core.leader(block.view + 2))
            largest, smallest = self.bare_quorum(core, [w for w in honest if w not in left_out])
            voters = largest + smallest
            informed = smallest if self.spoil else [next_leader, *voters]
            victim = next_leader if self.spoil else None

        relays = [who for who in self.coalition.members if who != core.me][:RELAYS]
        turn = Turn(block, relays, voters, informed, victim, self.deadlines_ns[core.me])
        self.turns = {key: each for key, each in self.turns.items() if key[0] >= block.epoch - 1}
        self.turns[block.epoch, block.view] = turn
        return [Send(who, proposal) for who in (core.me, *relays)]

    def largest(self, core: Validator, block: Block, state: LedgerState) -> Block:
        """Return a block without transactions, and with all the signatures that it may hold."""
        justify = block.justify
        if justify.view:
            signatures = dict(zip(members(justify.signers), justify.signatures, strict=True))
            justify = self.certificate(justify.epoch, justify.view, justify.block, signatures)
        votes = [vote for vote in block.attendance if not self.coalition.owns(vote.voter)]
        older = [each for each in self.uncredited(state) if each.block != block.parent]
        for credit in older[:LATE_VOTES_PER_VOTER]:
            votes += self.votes_of_all(block.epoch, credit.view, credit.block)
        return replace(
            block,
            justify=justify,
            payload=(),
            attendance=tuple(votes[: core.parameters.max_block_attendance]),
            operations=tuple(self.operations(core, state, 0)),
        )

    def bare_quorum(self, core: Validator, by_weight: list[int]) -> tuple[list[int], list[int]]:
        """Return the largest and the smallest stakes, which are a quorum only with the attackers.

        The next leader gets their votes too, and must not be able to form the QC.
        """
        epoch = core.chain.epoch
        weights = epoch.weights.weights
        left = list(by_weight)
        largest: list[int] = []
        smallest: list[int] = []
        weight = 0
        while left and (weight + weights[left[0]]) * PPM <= UNINFORMED_PPM * epoch.weights.total:
            weight += weights[left[0]]
            largest.append(left.pop(0))
        weight += sum(weights[who] for who in self.coalition.members)
        while left and (weight - epoch.quorum) * PPM < SPARE_PPM * epoch.weights.total:
            weight += weights[left[-1]]
            smallest.append(left.pop())
        return largest, smallest

    def relay(self, me: int, turn: Turn, proposal: Proposal, now_ns: int) -> list[Edited]:
        """Pass the block on to one relay's part of the voters, and of the other seats."""
        if me not in turn.relays:
            return []
        part = slice(turn.relays.index(me), None, len(turn.relays))
        holders = (turn.block.proposer, *turn.relays)
        seats = [who for who in self.coalition.members if who not in holders]
        delay_ns = turn.show_ns - VOTING_NS - now_ns
        effects: list[Edited] = [Send(who, proposal) for who in seats[part]]
        return effects + [Delayed(Send(who, proposal), delay_ns) for who in turn.voters[part]]

    def on_alarm(self, me: int, token: Place, now_ns: int) -> list[Edited]:
        return self.show(me, self.turns[token])

    # Parts 3 and 4: the next leaders

    def show(self, me: int, turn: Turn) -> list[Edited]:
        """Send the QC from one attacker to its share of the honest validators in `informed`."""
        if me in turn.have_shown:
            return []
        turn.have_shown.add(me)
        if turn.certificate is None:
            block = turn.block
            qc = self.certificate(block.epoch, block.view, block.id, turn.signatures)
            turn.certificate = CertificateResponse(qc)

        seats = self.coalition.members
        effects: list[Edited] = []
        if self.coalition.cores[me].leader(turn.block.view + 1) != me:
            # The next leader learns of its view from the others, and so knows their deadline.
            effects.append(Send(me, turn.certificate))
        for copy in range(SHOWERS):
            start = (seats.index(me) + copy * len(seats) // SHOWERS) % len(seats)
            effects += [Send(who, turn.certificate) for who in turn.informed[start :: len(seats)]]
        return effects

    def flood_of(self, me: int, leader: int, signatures: int) -> list[Edited]:
        """Return one seat's part of the flood for an honest leader."""
        if self.coalition.owns(leader) or me not in self.floods:
            return []
        message = self.floods[me]
        copies = signatures // len(message.votes) // len(self.coalition.members) + 1
        return [Send(leader, message)] * copies

    # Signatures

    def vote_of(self, who: int, epoch: int, view: int, block: bytes) -> Vote:
        message = self.coalition.sign(who, VoteMessage(Vote(epoch, view, block, who)))
        assert isinstance(message, VoteMessage)
        return message.vote

    def votes_of_all(self, epoch: int, view: int, block: bytes) -> tuple[Vote, ...]:
        return tuple(self.vote_of(who, epoch, view, block) for who in self.coalition.members)

    def certificate(self, epoch: int, view: int, block: bytes, honest: dict[int, bytes]) -> QC:
        """Return a QC with some honest signatures, and with those of all attackers."""
        own = {vote.voter: vote.signature for vote in self.votes_of_all(epoch, view, block)}
        signatures = dict(sorted((honest | own).items()))
        signers = sum(1 << who for who in signatures)
        return QC(epoch, view, block, signers, tuple(signatures.values()))
