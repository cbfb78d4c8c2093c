"""Climb from the baseline towards the legal plan that gives the coalition the most."""

from __future__ import annotations

import random
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.protocol.influence.chains import IllegalPlanError, Plan
from tests.protocol.influence.gains import Gains, foreseen_gains, later_turns, sampling_error
from tests.protocol.influence.games import Game
from tests.protocol.influence.mutators import SEARCHES


class Effort(NamedTuple):
    steps: int
    """The number of plans that one search tries."""
    later_seeds: int
    """The number of made-up seeds for each later epoch."""


@dataclass
class Finding:
    """The result of searching one field in one game."""

    best: Plan = field(repr=False)
    gains: Gains = field(default_factory=Gains)
    """The largest gain of each kind among all legal plans."""
    legal_plans: int = 0
    """The number of plans tried that were legal, and gave another chain than the baseline."""
    later_gain: float = 0.0
    """The share of the later turns that the best plan gives, beyond what the stake pays for."""
    sampling_error: float = 0.0

    def influence(self) -> list[str]:
        """Return the names of all that the coalition can raise."""
        raised = [name for name, gain in self.gains._asdict().items() if gain > 0]
        return [*raised, "later turns"] if self.later_gain > self.sampling_error else raised


def search(game: Game, name: str, effort: Effort, *, strict: bool = False) -> Finding:
    """Search the field `name`. No leader after the next epoch has a part in choosing the plan."""
    chance = random.Random(f"{game.root.id.hex()} {name}")
    found = Finding(game.baseline, sampling_error=sampling_error(game, effort.later_seeds))
    best_outcome = game.baseline_outcome
    best_score = 0.0
    for _ in range(effort.steps):
        plan = chance.choice(SEARCHES[name])(found.best, game, chance)
        try:
            outcome = game.outcome(plan)
        except IllegalPlanError:
            continue
        gains = foreseen_gains(game, outcome, strict=strict)
        found.gains = Gains(*map(max, found.gains, gains))
        found.legal_plans += outcome.chosen[-1].id != game.baseline_outcome.chosen[-1].id
        # A plan that is merely as good is taken too, so that the search gets far from the baseline.
        if sum(gains) >= best_score:
            found.best = plan
            best_outcome = outcome
            best_score = sum(gains)
    led, paid = later_turns(game, best_outcome, effort.later_seeds)
    found.later_gain = led - paid
    return found
