"""The interfaces of the main protocol's three replaceable rules: weights, quorum and fork choice.

The built-in rules are `weighted_voting.Phase7Weights`, `adaptive_quorum.Phase7Quorum` and
`LongestBranch`. The module is never compiled, because users subclass these interfaces. See
`sim/docs/guide/extend.md`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from sim.protocol.types import Block


class Policy:
    """A rule whose result depends only on its argument and its settings.

    All validators must compute the same result, and simulated ones share the computation.
    """


class Member(NamedTuple):
    """A validator that has the minimum stake and a seat."""

    id: int
    stake: int
    reputation_ppm: int
    uptime_ppm: int


class WeightRule(Policy):
    """The base class of a custom `weights.rule`. Its annotated attributes are its settings."""

    def weigh(self, members: Sequence[Member]) -> Sequence[Any]:
        """Return a non-negative number for each member, at genesis and at the end of each epoch.

        A member has `id`, `stake`, `reputation_ppm` and `uptime_ppm`. Voting weights are
        proportional to the numbers, before `weights.cap` applies.
        """
        raise NotImplementedError


class QuorumSignals(NamedTuple):
    """What the committed chain shows of the last `quorum.window_epochs` epochs."""

    level: int
    levels_ppm: tuple[int, ...]
    """The quorum share of each level."""
    epochs_at_level: int
    byzantine_ppm: int
    """The share of the weight that was convicted; with `distinct_offenders`, of the members."""
    timeouts_ppm: int
    """Timeouts per committed block."""
    missed_ppm: int
    """The mean share of the weight that did not vote."""
    unavailable_ppm: int
    """The largest share of the weight that was convicted or did not vote in one epoch."""
    uptime_ppm: int
    """The members' mean uptime."""


class QuorumRule(Policy):
    """The base class of a custom `quorum.rule`. Its annotated attributes are its settings."""

    def next_level(self, signals: QuorumSignals) -> int | tuple[int, str]:
        """Return the next epoch's level, an index into `quorum.levels`, or a level and a reason.

        The signals are `level`, `levels_ppm` and `epochs_at_level`, and over `quorum.window_epochs`
        the convicted weight (`byzantine_ppm`), timeouts per block (`timeouts_ppm`), the mean weight
        that did not vote (`missed_ppm`), the most convicted and missing weight of one epoch
        (`unavailable_ppm`), and the members' mean uptime (`uptime_ppm`).
        """
        raise NotImplementedError


class Branch(NamedTuple):
    """The blocks from a fork up to a certified tip, and the total weight of their certificates."""

    blocks: tuple[Block, ...]
    weight: int


class ForkRule(Policy):
    """The base class of a custom `consensus.fork_choice`. Its annotated attributes are settings."""

    def score(self, branch: Branch) -> Any:
        """Return a number or a tuple of numbers. The branch with the highest score wins.

        `branch.blocks` is a tuple of the blocks since the fork, so `len(branch.blocks)` is the
        branch's length. `branch.weight` is the total weight of their certificates, where all
        members together have about 10^9 per block. Only branches that end in the same epoch are
        compared, and the lowest block id breaks a tie.
        """
        raise NotImplementedError


class LongestBranch(ForkRule):
    """The longest branch wins, and among equally long ones the heaviest."""

    def score(self, branch: Branch) -> tuple[int, int]:
        return len(branch.blocks), branch.weight
