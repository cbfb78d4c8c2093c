"""Attacks in which validators withhold their messages from some or all other validators.

All but `bad_chunks` state what they send as rules of the attack `message_rules`.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Annotated, Literal

from sim.attacks.base import EVERYTHING, Edited, ValidatorAttack, Withheld, message_of
from sim.attacks.message_kinds import CONSENSUS, subject_of
from sim.attacks.message_rules import RuleAttack, Spared
from sim.attacks.rule_settings import DrawnPeers, MessageRule
from sim.protocol.effects import RequestBlocks
from sim.protocol.events import Event, MessageReceived
from sim.settings.errors import Finding
from sim.settings.fields import share
from sim.settings.selection import End


@dataclass(kw_only=True)
class Silent(RuleAttack):
    """Attackers receive messages but send none: no votes, proposals, timeouts or replies.

    While they hold at most 1 - q of the weight, where q is the quorum share, the attack costs the
    views that depend on them as leaders. With more weight, the chain halts. Safety is never
    affected. Silence cannot be proven, so it costs the attackers only reputation and uptime.
    """

    kind: Literal["silent"]
    decides = EVERYTHING

    def withholds_for_good(self, me: int) -> Withheld:
        return "everything"

    def spared(self) -> Spared:
        return "nobody"

    def stated_rules(self) -> list[MessageRule]:
        return [MessageRule(action="drop", message=CONSENSUS)]


def without_messages(effects: list[Edited]) -> list[Edited]:
    """Return the effects without those that send something to a validator."""
    return [
        effect
        for effect in effects
        if message_of(effect) is None and not isinstance(effect, RequestBlocks)
    ]


@dataclass(kw_only=True)
class Withhold(RuleAttack):
    """Attackers withhold their votes, proposals or timeouts from some validators.

    Votes go to the next leader, so a victim has to collect a quorum without the attackers. It forms
    its certificates late, or not at all if the attackers hold more than 1 - q of the weight, where
    q is the quorum share. A victim that misses a proposal fetches the block when a later one
    extends it. Silence is not an offence, so no attacker is convicted. Safety is never affected.
    """

    kind: Literal["withhold"]
    what: tuple[Literal["votes", "proposals", "timeouts"], ...]
    """The message kinds to withhold."""
    victims: End | None = None
    """The validators from which the messages are withheld. Default: all others."""

    @property
    def decides(self) -> tuple[str, ...]:
        return self.what

    def findings(self) -> Iterator[Finding]:
        if not self.what:
            yield ("what",), "the attack withholds nothing: list votes, proposals or timeouts"

    def spared(self) -> Spared:
        return "itself"

    def stated_rules(self) -> list[MessageRule]:
        return [MessageRule(action="drop", message=each, target=self.victims) for each in self.what]

    def prepare(self) -> None:
        super().prepare()
        everyone = range(self.coalition.identities)
        self._victims = frozenset(self.coalition.select(self.victims) if self.victims else everyone)

    def withholds_for_good(self, me: int) -> Withheld:
        from_all = len(self._victims | {me}) == self.coalition.identities
        return "votes" if from_all and "votes" in self.what else None


@dataclass(kw_only=True)
class MuteLeader(RuleAttack):
    """Attackers vote normally, but as leaders they count no votes and propose nothing.

    Each of their turns costs two views: their own, and the one before, whose votes they discard.
    With `consensus.leader_reputation`, the main protocol saves the earlier view, and the attacker
    loses its next turns. No attacker is convicted or appears absent, and safety is never affected.
    The attack applies to the main protocol and to HotStuff, where the next leader collects the
    votes.
    """

    kind: Literal["mute_leader"]
    decides = ("proposals",)

    def spared(self) -> Spared:
        return "nobody"

    def stated_rules(self) -> list[MessageRule]:
        return [MessageRule(action="drop", message="proposals")]

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        is_vote = isinstance(event, MessageReceived) and subject_of(event.message) == "votes"
        return [] if is_vote else None


@dataclass(kw_only=True)
class SelectiveSend(RuleAttack):
    """Attackers send their messages to only some validators, chosen at random for each view.

    All of their messages in one view reach the same validators, and attackers always reach one
    another. A leader that reaches less than a quorum loses its view. A leader that reaches a bare
    quorum forces the rest to fetch the block, and has to wait for its slowest voter. No attacker is
    convicted, and safety is never affected. Attackers still relay other validators' messages.
    """

    kind: Literal["selective_send"]
    decides = ("votes", "proposals", "timeouts")
    reach_ppm: Annotated[int, share()]
    """Share of the non-attacking validators that receive the attackers' messages."""

    def stated_rules(self) -> list[MessageRule]:
        unreached = DrawnPeers(share_ppm=self.reach_ppm, others=True)
        return [MessageRule(action="drop", message=CONSENSUS, target=unreached)]


@dataclass(kw_only=True)
class BadChunks(ValidatorAttack):
    """Attackers withhold the chunks that they should relay, or mis-encode their own blocks.

    The attack requires `consensus.dissemination: {kind: coded}`. Withheld chunks cost nothing as
    long as enough others arrive, and otherwise force a repair. Every receiver rejects an
    inconsistent block with the reason `bad_coding`, so the view times out unless the protocol
    fetches the whole block. No attacker is convicted, and safety is never affected.
    """

    kind: Literal["bad_chunks"]
    decides = ("chunks",)
    how: Literal["withheld", "inconsistent"] = "withheld"
    """With `withheld`, attackers relay no chunks and ignore repair requests. With `inconsistent`,
    their own chunks have valid proofs but do not encode a block."""

    @property
    def miscodes(self) -> bool:
        return self.how == "inconsistent"

    def relays_to(self, me: int, peers: list[int]) -> list[int]:
        return peers if self.miscodes else []
