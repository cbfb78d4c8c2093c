"""Attacks by silence: validators that answer nobody, or not everybody."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Annotated, Literal

from sim.attacks.base import EVERYTHING, Edited, ValidatorAttack, Withheld, message_of, view_of
from sim.protocol.effects import Broadcast, RequestBlocks, Send
from sim.protocol.messages import Message, TimeoutMessage, VoteMessage, proposed_block
from sim.protocol.words import YES, Again, Word
from sim.settings.errors import Finding
from sim.settings.fields import share
from sim.settings.selection import End


def _subject(message: Message | None) -> str:
    """Return as what a message can be withheld. A word that names no block counts as a timeout."""
    if proposed_block(message) is not None:
        return "proposals"
    if isinstance(message, Word):
        return "votes" if type(message.value) is bytes and message.value != YES else "timeouts"
    kinds: dict[type, str] = {VoteMessage: "votes", TimeoutMessage: "timeouts"}
    return kinds.get(type(message), "")


@dataclass(kw_only=True)
class Silent(ValidatorAttack):
    """Send nothing.

    Members receive and never answer: no votes, proposals, timeouts, answers. Up to 1 - q of the
    weight it costs the views that they would lead; above, the chain halts. It never touches safety,
    and nobody can prove it: absence costs reputation and uptime only.
    """

    kind: Literal["silent"]
    decides = EVERYTHING

    def withholds_for_good(self, me: int) -> Withheld:
        return "everything"

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        return without_messages(effects)


def without_messages(effects: list[Edited]) -> list[Edited]:
    """Return the effects that nobody else can notice."""
    return [
        effect
        for effect in effects
        if message_of(effect) is None and not isinstance(effect, RequestBlocks)
    ]


@dataclass(kw_only=True)
class Withhold(ValidatorAttack):
    """Keep votes, proposals or timeouts from some validators.

    Votes go to the next leader: a victim misses the members' votes when it collects, so its views
    certify later or, once the members hold more than 1 - q, not at all. Proposals: victims see
    the block when a later one builds on it, and sync. Nothing is provable, for silence is not an
    offence; safety is never touched.
    """

    kind: Literal["withhold"]
    what: tuple[Literal["votes", "proposals", "timeouts"], ...]
    """What is kept back."""
    victims: End
    """From whom."""

    @property
    def decides(self) -> tuple[str, ...]:
        return self.what

    def findings(self) -> Iterator[Finding]:
        if not self.what:
            yield ("what",), "withholds nothing"

    def prepare(self) -> None:
        self._victims = frozenset(self.coalition.select(self.victims))

    def withholds_for_good(self, me: int) -> Withheld:
        from_all = len(self._victims | {me}) == self.coalition.identities
        return "votes" if from_all and "votes" in self.what else None

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        if isinstance(effect, Send) and isinstance(effect.message, Again):
            kept = tuple(part for part in effect.message.proof if _subject(part) not in self.what)
            yield Send(effect.to, Again(kept)) if effect.to in self._victims else effect
        elif _subject(message_of(effect)) not in self.what:
            yield effect
        elif isinstance(effect, Broadcast):
            everyone = range(self.coalition.identities)
            spared = [to for to in everyone if to != me and to not in self._victims]
            for to in self.coalition.shuffled(spared, now_ns):
                yield Send(to, effect.message)
        elif isinstance(effect, Send) and (effect.to == me or effect.to not in self._victims):
            yield effect


@dataclass(kw_only=True)
class SelectiveSend(ValidatorAttack):
    """Reach only a part of the others, another part each view.

    All that a member says in one view reaches the same others; members always hear one another. A
    leader that reaches less than a quorum loses its view; one that reaches just a quorum makes the
    rest sync, and has no room for a slow voter. Nothing convicts it; safety is never touched.
    """

    kind: Literal["selective_send"]
    decides = ("votes", "proposals", "timeouts")
    reach_ppm: Annotated[int, share()]
    """Share of the others that is reached."""

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        match effect:
            case Broadcast(message=message):
                yield from (Send(to, message) for to in self._reached(me, effect))
            case Send(to=to) | RequestBlocks(peer=to):
                if to == me or to in self._reached(me, effect):
                    yield effect
            case _:
                yield effect

    def _reached(self, me: int, effect: Edited) -> list[int]:
        epoch, view = view_of(effect, self.coalition.cores[me])
        others = self.coalition.shuffled(self.coalition.others(), epoch << 32 | view)
        reached = others[: len(others) * self.reach_ppm // 1_000_000]
        return [member for member in self.coalition.members if member != me] + reached
