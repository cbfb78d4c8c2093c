"""Weight, quorum and fork rules as a user would write them, from the guide and the design."""

import math
from fractions import Fraction

import sim


class SquareRoot(sim.WeightRule):
    def weigh(self, members):
        return [math.sqrt(member.stake) for member in members]


class Power(sim.WeightRule):
    exponent: float = 1.0

    def weigh(self, members):
        return [member.stake**self.exponent for member in members]


class Heaviest(sim.ForkRule):
    def score(self, branch):
        return branch.weight


class Lightest(sim.ForkRule):
    def score(self, branch):
        return -branch.weight


class Climbing(sim.QuorumRule):
    def next_level(self, signals):
        return min(signals.level + 1, len(signals.levels_ppm) - 1)


class Falling(sim.QuorumRule):
    def next_level(self, signals):
        return 0


class Impatient(sim.QuorumRule):
    """Falls to level `floor` after a timeout, so that fewer validators can go on."""

    floor: int = 0

    def next_level(self, signals):
        return self.floor if signals.timeouts_ppm else len(signals.levels_ppm) - 1


class CopiedWeights(sim.WeightRule):
    def weigh(self, members):
        stake = sum(each.stake for each in members)
        reputation = sum(each.reputation_ppm for each in members)
        uptime = sum(each.uptime_ppm for each in members)
        return [
            Fraction(2 * each.stake, stake)
            + Fraction(2 * each.reputation_ppm, reputation)
            + Fraction(each.uptime_ppm, uptime)
            for each in members
        ]


class CopiedQuorum(sim.QuorumRule):
    def next_level(self, signals):
        called = {
            "byzantine": sum(signals.byzantine_ppm >= each for each in (10_000, 50_000)),
            "timeouts": sum(signals.timeouts_ppm >= each for each in (200_000, 500_000)),
            "missed": sum(signals.missed_ppm >= each for each in (100_000, 200_000)),
        }
        cause = max(called, key=called.get)
        if called[cause] > signals.level:
            return called[cause], f"up:{cause}"
        if called[cause] == signals.level:
            return signals.level, "steady"
        if signals.epochs_at_level < 2:
            return signals.level, "hold:cooldown"
        return signals.level - 1, "down:calm"


class CopiedFork(sim.ForkRule):
    def score(self, branch):
        return len(branch.blocks), branch.weight


def all_three():
    """Return settings that use three custom rules in epochs that are short enough to call them."""
    return {
        "weights.rule": {"kind": f"{__file__}:SquareRoot"},
        "quorum.rule": {"kind": f"{__file__}:Climbing"},
        "quorum.levels": ["70 %", "75 %"],
        "consensus.fork_choice": {"kind": f"{__file__}:Heaviest"},
        "consensus.on_safety_violation": "reconcile",
        "consensus.epoch_blocks": 6,
    }
