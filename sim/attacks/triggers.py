"""Triggers, which limit an attack by probability, height, view, epoch, phase, level or reputation.

Each trigger is one class. Its fields are the keys of the scenario, and `holds` evaluates it. The
result depends on the attacker's own protocol state machine (its core) and on the (epoch, view) of
the effect being edited, so that all attackers of a coalition reach the same decision about a view.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Literal, TypeAlias, cast

from sim.protocol.adaptive_quorum import MOST_LEVELS
from sim.settings.fields import ByKey, Count, settings, share
from sim.world.chance import Chance, mix

if TYPE_CHECKING:
    from sim.protocol.hosting.replica import Replica
    from sim.protocol.validator import Validator

Number: TypeAlias = Annotated[int, Count(0, 2**53)]

PHASE_BLOCKS = 3
"""Number of blocks that count as the start of an epoch, and as its end, to which the tail
belongs."""


@settings
class Range:
    """An inclusive range of integers."""

    lowest: Number = 0
    """First number of the range."""
    highest: Number | None = None
    """Last number of the range. Default: no upper limit."""

    def __contains__(self, number: int) -> bool:
        return self.lowest <= number and (self.highest is None or number <= self.highest)


@settings
class LevelRange:
    """An inclusive range of quorum levels."""

    at_least: Annotated[int, Count(0, MOST_LEVELS - 1)] = 0
    """Lowest quorum level of the range."""
    at_most: Annotated[int, Count(0, MOST_LEVELS - 1)] = 2
    """Highest quorum level of the range. Set it if `quorum.levels` has more than three entries."""


@settings
class ByProbability:
    """The attack is active in a random share of views, sampled once per view for all attackers."""

    probability_ppm: Annotated[int, share()]
    """Probability that the attack is active in a view."""

    def holds(self, key: int, validator: Validator, epoch: int, view: int) -> bool:
        return mix(key, epoch, view) % 1_000_000 < self.probability_ppm


@settings
class ByHeights:
    """The attack is active while blocks at certain heights are being decided."""

    heights: Range
    """The block heights at which the attack is active. In the main protocol, an attacker is at the
    height above its highest certificate. In the others, it is at that above its last commit."""

    def holds(self, key: int, validator: Validator, epoch: int, view: int) -> bool:
        return next_height(validator) in self.heights


@settings
class ByViews:
    """The attack is active in certain views of every epoch."""

    views: Range
    """The views in which the attack is active. Views are numbered from 1 in each epoch."""

    def holds(self, key: int, validator: Validator, epoch: int, view: int) -> bool:
        return view in self.views


@settings
class ByEpochs:
    """The attack is active in certain epochs."""

    epochs: Range
    """The epochs in which the attack is active. The first epoch is number 1."""

    def holds(self, key: int, validator: Validator, epoch: int, view: int) -> bool:
        return epoch in self.epochs


@settings
class ByPhase:
    """The attack is active in one phase of the protocol."""

    phase: Literal["epoch_start", "epoch_end", "view_change"]
    """The phase in which the attack is active: the first three blocks of an epoch (`epoch_start`),
    its last three blocks (`epoch_end`), or a view that follows a timeout (`view_change`)."""

    def holds(self, key: int, validator: Validator, epoch: int, view: int) -> bool:
        """Return whether a view is in the phase: a view change, or an epoch's start or end."""
        if self.phase == "view_change":
            return validator.chain.high_qc.view + 1 < view
        done = next_height(validator) - validator.chain.epoch.root_height - 1
        if self.phase == "epoch_start":
            return done < PHASE_BLOCKS
        return done >= validator.ledger.parameters.epoch_blocks - PHASE_BLOCKS


@settings
class ByLevel:
    """The attack is active while the adaptive quorum is at certain levels."""

    level: LevelRange
    """The quorum levels at which the attack is active."""

    def holds(self, key: int, validator: Validator, epoch: int, view: int) -> bool:
        return self.level.at_least <= validator.chain.epoch.level <= self.level.at_most


@settings
class ByReputation:
    """Each attacker is active while its own reputation is high enough."""

    reputation_ppm: Annotated[int, share()]
    """Minimum reputation at which an attacker is active."""

    def holds(self, key: int, validator: Validator, epoch: int, view: int) -> bool:
        return reputation_ppm(validator) >= self.reputation_ppm


_Public: TypeAlias = ByProbability | ByHeights | ByViews | ByEpochs | ByPhase | ByLevel
PublicWhen: TypeAlias = Annotated[_Public, ByKey("a publicly observable trigger")]
When: TypeAlias = Annotated[_Public | ByReputation, ByKey("a trigger")]


def exclude_each_other(first: When | None, second: When | None, epoch_blocks: int) -> bool:
    """Return whether two triggers can never hold for one validator at the same time."""
    match first, second:
        case ByLevel(level=a), ByLevel(level=b):
            return a.at_most < b.at_least or b.at_most < a.at_least
        case (
            (ByHeights(heights=x), ByHeights(heights=y))
            | (ByViews(views=x), ByViews(views=y))
            | (ByEpochs(epochs=x), ByEpochs(epochs=y))
        ):
            return x.lowest not in y and y.lowest not in x
        case ByPhase(phase=p), ByPhase(phase=q):
            return {p, q} == {"epoch_start", "epoch_end"} and epoch_blocks >= 2 * PHASE_BLOCKS
    return False


@dataclass(slots=True, eq=False)
class Trigger:
    """The trigger of one attack during one run. `key` seeds its random numbers."""

    when: When
    key: int
    has_held: bool = False

    def __call__(self, validator: Validator, epoch: int, view: int) -> bool:
        """Return whether the attack acts in a view, judged by an attacker's protocol state."""
        holds = self.when.holds(self.key, validator, epoch, view)
        self.has_held |= holds
        return holds


def trigger_of(when: When | None, streams: Chance, purpose: str) -> Trigger | None:
    """Return an attack's trigger, or None if it always acts. `purpose` names its random stream."""
    return None if when is None else Trigger(when, streams.key(f"{purpose}/when"))


def next_height(validator: Validator) -> int:
    """Return the height of a block that would extend a validator's highest certificate.

    Only the main protocol exposes its certificates, so in the others the last commit counts.
    """
    if not hasattr(validator, "chain"):
        return cast("Replica", validator).committed + 1
    block = validator.chain.tree.get(validator.chain.high_qc.block)
    return validator.chain.tree.final.height + 1 if block is None else block.height + 1


def reputation_ppm(validator: Validator) -> int:
    """Return a validator's own reputation as of its last final block."""
    books = validator.ledger.state(validator.chain.tree.final.id).books
    return books.reputation.scores[validator.me]
