"""When an attack acts: by chance, height, view, epoch, phase, level or reputation.

Each trigger is one class: its fields are the YAML keys, `holds` decides. The answer depends on the
member's own core and on the (epoch, view) that the effect in hand speaks of, so that all members of
a coalition decide alike about one view.
Must not know: what the attack does.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Literal, TypeAlias

from sim.settings.fields import ByKey, Count, settings, share
from sim.world.chance import Chance, mix

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

Number: TypeAlias = Annotated[int, Count(0, 2**53)]

PHASE_BLOCKS = 3
"""Blocks that count as the start of an epoch, and as its end (tail blocks included)."""


@settings
class Range:
    """Numbers from one to another, both included."""

    lowest: Number = 0
    """First."""
    highest: Number | None = None
    """Last; left out, no end."""

    def __contains__(self, number: int) -> bool:
        return self.lowest <= number and (self.highest is None or number <= self.highest)


@settings
class LevelRange:
    """Quorum levels from one to another, both included."""

    at_least: Annotated[int, Count(0, 2)] = 0
    """Lowest."""
    at_most: Annotated[int, Count(0, 2)] = 2
    """Highest."""


@settings
class ByProbability:
    """In a share of the views, drawn once a view for the whole coalition."""

    probability_ppm: Annotated[int, share()]
    """The share."""

    def holds(self, key: int, core: Validator, epoch: int, view: int) -> bool:
        return mix(key, epoch, view) % 1_000_000 < self.probability_ppm


@settings
class ByHeights:
    """While blocks of these heights are being decided."""

    heights: Range
    """The heights."""

    def holds(self, key: int, core: Validator, epoch: int, view: int) -> bool:
        return next_height(core) in self.heights


@settings
class ByViews:
    """In the views of these numbers, in every epoch."""

    views: Range
    """The numbers, from 1 in each epoch."""

    def holds(self, key: int, core: Validator, epoch: int, view: int) -> bool:
        return view in self.views


@settings
class ByEpochs:
    """In these epochs."""

    epochs: Range
    """Their numbers; the first is 1."""

    def holds(self, key: int, core: Validator, epoch: int, view: int) -> bool:
        return epoch in self.epochs


@settings
class ByPhase:
    """In one phase of the protocol."""

    phase: Literal["epoch_start", "epoch_end", "view_change"]
    """The first or last three blocks of an epoch, or views after one that timed out."""

    def holds(self, key: int, core: Validator, epoch: int, view: int) -> bool:
        if self.phase == "view_change":
            return core.chain.high_qc.view + 1 < view
        done = next_height(core) - core.chain.epoch.root_height - 1
        if self.phase == "epoch_start":
            return done < PHASE_BLOCKS
        return done >= core.ledger.parameters.epoch_blocks - PHASE_BLOCKS


@settings
class ByLevel:
    """While the quorum is at these levels."""

    level: LevelRange
    """The levels."""

    def holds(self, key: int, core: Validator, epoch: int, view: int) -> bool:
        return self.level.at_least <= core.chain.epoch.level <= self.level.at_most


@settings
class ByReputation:
    """While a validator's own reputation is at least so high."""

    reputation_ppm: Annotated[int, share()]
    """The score."""

    def holds(self, key: int, core: Validator, epoch: int, view: int) -> bool:
        return reputation_ppm(core) >= self.reputation_ppm


_Public: TypeAlias = ByProbability | ByHeights | ByViews | ByEpochs | ByPhase | ByLevel
PublicWhen: TypeAlias = Annotated[_Public, ByKey("a trigger that the whole network can see")]
When: TypeAlias = Annotated[_Public | ByReputation, ByKey("a trigger")]


@dataclass(slots=True, eq=False)
class Trigger:
    """The trigger of one attack in one run. `key`: of its draws."""

    when: When
    key: int
    has_held: bool = False

    def __call__(self, core: Validator, epoch: int, view: int) -> bool:
        """Return whether the attack acts in a view, as a member's core sees it."""
        holds = self.when.holds(self.key, core, epoch, view)
        self.has_held |= holds
        return holds


def trigger_of(when: When | None, chance: Chance, purpose: str) -> Trigger | None:
    """Return the trigger of an attack, None if it always acts. `purpose` names its draws."""
    return None if when is None else Trigger(when, chance.key(f"{purpose}/when"))


def next_height(core: Validator) -> int:
    """Return the height of the block that would stand on the core's highest certificate."""
    block = core.chain.tree.get(core.chain.high_qc.block)
    return core.chain.tree.final.height + 1 if block is None else block.height + 1


def reputation_ppm(core: Validator) -> int:
    """Return a core's own reputation on its final chain."""
    books = core.ledger.state(core.chain.tree.final.id).books
    return books.reputation.scores[core.me]
