"""Rollouts, which restart validators into a new version: in waves, all at once, or canaries first.

This module defines the scenario keys, computes the waves, and tracks which version each validator
runs. The engine restarts the validators and watches for the conditions that abort a rollout.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, repeat
from typing import Annotated, Literal, NamedTuple, TypeAlias

from sim.faults.base import Fault, Injection, System
from sim.settings.alerting import RULE_NAME
from sim.settings.distributions import Instant
from sim.settings.fields import ByKind, Count, OneOf, decimal, duration, settings, share
from sim.settings.selection import MAX_VALIDATORS, ROLLOUT_NAME, Selection

_WHOLE = 1_000_000
WaveSize: TypeAlias = Annotated[int, Count(1, MAX_VALIDATORS)]


@settings
class Rolling:
    """A rolling update, which restarts the validators in waves."""

    kind: Literal["rolling"]
    wave: WaveSize = 1
    """Number of validators restarted per wave."""
    pause_ns: Annotated[int, duration("0 s", "30 d")] = 0
    """Time from the end of one wave to the start of the next."""

    def waves(self, nodes: int) -> Iterator[tuple[int, int]]:
        """Yield, endlessly, the size of each wave and the pause after it in nanoseconds."""
        return repeat((self.wave, self.pause_ns))


@settings
class BlueGreen:
    """All validators switch at once to a standby environment. `downtime` is the switching time."""

    kind: Literal["blue_green"]

    def waves(self, nodes: int) -> Iterator[tuple[int, int]]:
        """Yield, endlessly, the size of each wave and the pause after it in nanoseconds."""
        return repeat((nodes, 0))


@settings
class Canary:
    """A few validators (the canaries) are updated first, and the others follow later in waves."""

    kind: Literal["canary"]
    share_ppm: Annotated[int, share("0.01 %", "50 %")]
    """Share of the validators that are updated first. Their number is rounded up."""
    bake_ns: Annotated[int, duration("1 ms", "30 d")]
    """How long the canaries run before the other validators follow."""
    wave: WaveSize = 1
    """Number of validators restarted per wave after the canaries."""
    pause_ns: Annotated[int, duration("0 s", "30 d")] = 0
    """Time from the end of one wave to the start of the next."""

    def waves(self, nodes: int) -> Iterator[tuple[int, int]]:
        """Yield, endlessly, the size of each wave and the pause after it in nanoseconds."""
        first = -(-nodes * self.share_ppm // _WHOLE)
        return chain([(first, self.bake_ns)], repeat((self.wave, self.pause_ns)))


@settings
class BadVersion:
    """A defect in the new version: it is slow, or it does not start."""

    factor_micro: Annotated[int, decimal("1", "1000")] | None = None
    """Factor by which CPU work takes longer in the new version. Default: the new version does not
    start at all."""
    noticed_after_ns: Annotated[int, duration("1 ms", "30 d")] | None = None
    """Time after which operators notice the defect regardless of `abort_on`, counted from when the
    first wave should be up. The rollout then stops, and updated validators are restarted with the
    old version. Default: never."""


MONITORS = (
    "agreement",
    "certificate_uniqueness",
    "commit_monotonicity",
    "validity",
    "ledger_equality",
    "pinned_parameters",
    "vote_safety",
    "quorum_overlap",
    "weight_cap",
    "fork_choice",
    "conflict_noticed",
    "evidence_proposed",
    "jail",
    "penalty",
    "reconciliation",
    "peer_bounds",
    "supply_conservation",
    "byte_conservation",
    "no_lost_message",
    "no_lost_registration",
)
"""The monitors that report during a run, regardless of the scenario's expectations."""
MONITORS_OF_ANY_PROTOCOL = (
    "agreement",
    "certificate_uniqueness",
    "commit_monotonicity",
    "validity",
    "peer_bounds",
)
"""The others among `MONITORS` are active only with the main protocol."""


@settings
class AbortOn:
    """Conditions that abort a rollout. Any one of them is enough.

    They are checked on every whole second once the rollout has started, together with the alert
    rules. On an abort, the updated validators are restarted with the old version.
    """

    alerts: tuple[Annotated[str, RULE_NAME], ...] = ()
    """Abort if one of these alert rules fires."""
    monitors: tuple[Annotated[str, OneOf(MONITORS, "monitor")], ...] = ()
    """Abort if one of these monitors reports a violation after the rollout has started."""
    no_commit_for_ns: Annotated[int, duration("1 s", "1 d")] | None = None
    """Abort if no new block has been committed for this long."""
    reaction_ns: Annotated[int, duration("1 ms", "1 d")] = 1_000_000
    """Time from the detection of a condition to the abort."""
    watch_for_ns: Annotated[int, duration("1 s", "30 d")] | None = None
    """How long the conditions are still checked after the last wave is up. Default: until the end
    of the run."""


class Wave(NamedTuple):
    """Validators that are restarted together. They stop at `at_ns` and are up again at `up_ns`."""

    nodes: tuple[int, ...]
    at_ns: int
    up_ns: int


@settings
class Rollout(Fault):
    """Validators are restarted into a new software version, following a rollout strategy.

    Each validator is down for `downtime` and restarts from its persisted state. Two instances of a
    validator never run at once, so a blue-green switch is one wave with a short downtime.

    Shows in the results in the commits of the restarted validators, the longest gap between
    commits, and `validators_reached`.
    """

    kind: Literal["rollout"]
    name: Annotated[str, ROLLOUT_NAME] | None = None
    """Name of the rollout and of its random stream, which stays the same when other faults are
    added or removed. An adversary with `nodes: {rollout: NAME}` controls the validators that run
    the new version. Default: the fault's position when sorted by `at`."""
    nodes: Selection
    """The validators to update. They are updated in the order of their ids."""
    at_ns: Instant
    """Time at which the first wave of validators is stopped."""
    downtime_ns: Annotated[int, duration("1 ms", "1 d")]
    """How long each validator is down."""
    strategy: Annotated[Rolling | BlueGreen | Canary, ByKind()]
    """The order and pace of the update."""
    bad_version: BadVersion | None = None
    """A defect in the new version. Default: none, unless an adversary controls the version."""
    abort_on: AbortOn | None = None
    """Conditions that abort the rollout. Default: none."""

    def waves(self, nodes: Sequence[int]) -> list[Wave]:
        """Return the planned waves in order of time, taking the validators in the given order."""
        found: list[Wave] = []
        at_ns = self.at_ns
        for size, pause_ns in self.strategy.waves(len(nodes)):
            if not nodes:
                break
            up_ns = at_ns + self.downtime_ns
            found.append(Wave(tuple(nodes[:size]), at_ns, up_ns))
            nodes = nodes[size:]
            at_ns = up_ns + pause_ns
        return found

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        """Stop or restart a wave, or slow it down while it runs a bad version."""
        for node in injection.nodes:
            if injection.target == "restart":
                system.crash(node, on=on)
            else:
                assert self.bad_version is not None
                assert self.bad_version.factor_micro is not None
                system.slow(node, self.bad_version.factor_micro, on=on)


class RolloutStep(NamedTuple):
    """The start (`on`) or end of some validators' downtime, or of their time on a bad version."""

    what: Literal["restart", "bad_version"]
    nodes: tuple[int, ...]
    on: bool


class RolloutProgress:
    """The state of a rollout: which validators run which version, and whether it was aborted.

    Each method returns the steps to carry out at that moment, in order.
    """

    def __init__(self, rollout: Rollout, nodes: Sequence[int]) -> None:
        self.rollout = rollout
        self.waves = rollout.waves(nodes)
        self.called_off = False
        self.running: dict[int, None] = {}
        """The validators that run the new version now."""
        self.reached: dict[int, None] = {}
        """The validators that have started, or failed to start, with the new version."""
        self._stopped: list[Wave] = []
        """The waves that have been stopped for the update."""
        self._new: list[Wave] = []
        """The waves that started with the new version."""
        self.dead: list[Wave] = []
        """The waves that failed to start with the new version."""
        bad = rollout.bad_version
        self._slow = bad is not None and bad.factor_micro is not None
        self._fails = bad is not None and bad.factor_micro is None

    @property
    def noticed_ns(self) -> int | None:
        """The time at which `noticed_after` aborts the rollout, or None if it never does."""
        bad = self.rollout.bad_version
        if bad is None or bad.noticed_after_ns is None or not self.waves:
            return None
        return self.waves[0].up_ns + bad.noticed_after_ns

    def stop(self, wave: Wave) -> list[RolloutStep]:
        """Stop a wave, unless the rollout has been aborted."""
        if self.called_off:
            return []
        self._stopped.append(wave)
        return [RolloutStep("restart", wave.nodes, on=True)]

    def start(self, wave: Wave) -> list[RolloutStep]:
        """Start a stopped wave, with the old version if the rollout has been aborted."""
        if wave not in self._stopped:
            return []
        up = RolloutStep("restart", wave.nodes, on=False)
        if self.called_off:
            return [up]
        self.reached.update(dict.fromkeys(wave.nodes))
        if self._fails:
            self.dead.append(wave)
            return []
        self._new.append(wave)
        self.running.update(dict.fromkeys(wave.nodes))
        return [up, RolloutStep("bad_version", wave.nodes, on=True)] if self._slow else [up]

    def call_off(self) -> list[RolloutStep]:
        """Abort the rollout, and stop the validators that run the new version."""
        self.called_off = True
        self.running.clear()
        slow = self._new if self._slow else []
        return [
            *(RolloutStep("bad_version", wave.nodes, on=False) for wave in slow),
            *(RolloutStep("restart", wave.nodes, on=True) for wave in self._new),
        ]

    def back(self) -> list[RolloutStep]:
        """Start the old version on the validators that an abort stopped or that never came up."""
        return [RolloutStep("restart", wave.nodes, on=False) for wave in (*self.dead, *self._new)]
