"""Rollouts: validators are restarted into a new version, all at once, in waves, or a few first.

Owns: the fields of a rollout, its waves, and who has which version. Must not know: how
validators are restarted, and what is observed of the run.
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
    """In waves."""

    kind: Literal["rolling"]
    wave: WaveSize = 1
    """Validators at a time."""
    pause_ns: Annotated[int, duration("0 s", "30 d")] = 0
    """From the end of a wave to the next one."""

    def waves(self, nodes: int) -> Iterator[tuple[int, int]]:
        """Yield the size of each wave and the pause after it, in ns, without end."""
        return repeat((self.wave, self.pause_ns))


@settings
class BlueGreen:
    """All at once, from an environment that stands ready: `downtime` is that of the switch."""

    kind: Literal["blue_green"]

    def waves(self, nodes: int) -> Iterator[tuple[int, int]]:
        """Yield the size of each wave and the pause after it, in ns, without end."""
        return repeat((nodes, 0))


@settings
class Canary:
    """A few first, then, after a while, the others in waves."""

    kind: Literal["canary"]
    share_ppm: Annotated[int, share("0.01 %", "50 %")]
    """Share of the validators that go first, rounded up."""
    bake_ns: Annotated[int, duration("1 ms", "30 d")]
    """How long they are watched before the others follow."""
    wave: WaveSize = 1
    """Validators at a time, then."""
    pause_ns: Annotated[int, duration("0 s", "30 d")] = 0
    """From the end of a wave to the next one."""

    def waves(self, nodes: int) -> Iterator[tuple[int, int]]:
        """Yield the size of each wave and the pause after it, in ns, without end."""
        first = -(-nodes * self.share_ppm // _WHOLE)
        return chain([(first, self.bake_ns)], repeat((self.wave, self.pause_ns)))


@settings
class BadVersion:
    """What is wrong with the new version."""

    factor_micro: Annotated[int, decimal("1", "1000")] | None = None
    """How many times as long its services take; left out, it does not come up."""
    noticed_after_ns: Annotated[int, duration("1 ms", "30 d")] | None = None
    """When that is noticed whatever is observed, from when the first should be up: the rollout
    stops, and whoever has the bad version is restarted with the old one. Left out, never."""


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
    "supply_conservation",
    "byte_conservation",
    "no_lost_message",
    "no_lost_registration",
)
"""Monitors that judge while a run goes on, whatever it expects."""


@settings
class AbortOn:
    """What calls a rollout off, from its first stop on; one of them is enough.

    It is looked for at each whole second, as alert rules are evaluated. The rollout then stops, and
    whoever has the new version is restarted with the old one.
    """

    alerts: tuple[Annotated[str, RULE_NAME], ...] = ()
    """One of these alert rules fires."""
    monitors: tuple[Annotated[str, OneOf(MONITORS, "monitor")], ...] = ()
    """An invariant breaks after the first stop that one of these monitors watches."""
    no_commit_for_ns: Annotated[int, duration("1 s", "1 d")] | None = None
    """No new block has been committed for so long."""
    reaction_ns: Annotated[int, duration("1 ms", "1 d")] = 1_000_000
    """From when it is seen to when the rollout stops."""
    watch_for_ns: Annotated[int, duration("1 s", "30 d")] | None = None
    """How long it is looked for after the last start; left out, to the end of the run."""


class Wave(NamedTuple):
    """Validators that are restarted together; `at_ns`: they stop, `up_ns`: they start."""

    nodes: tuple[int, ...]
    at_ns: int
    up_ns: int


@settings
class Rollout(Fault):
    """A new version: validators are restarted into it. Times follow from its strategy.

    Each is down for `downtime` and restarts with what it had persisted. An identity never runs
    twice, so a blue-green switch is one wave with a short downtime. Shows in: commits of the
    restarted validators, the longest gap between commits, and `validators_reached`.
    """

    kind: Literal["rollout"]
    name: Annotated[str, ROLLOUT_NAME] | None = None
    """Names its draws, so that other faults may come and go; left out, its rank by `at`.
    Adversaries whose `nodes` are `{rollout: name}` own whoever runs the new version."""
    nodes: Selection
    """Who; in the order of their identities."""
    at_ns: Instant
    """When the first stop."""
    downtime_ns: Annotated[int, duration("1 ms", "1 d")]
    """From a validator's stop to its start."""
    strategy: Annotated[Rolling | BlueGreen | Canary, ByKind()]
    """In which order."""
    bad_version: BadVersion | None = None
    """What is wrong with it; left out, nothing, unless an adversary has it."""
    abort_on: AbortOn | None = None
    """What calls it off; left out, nothing that is observed."""

    def waves(self, nodes: Sequence[int]) -> list[Wave]:
        """Return the waves in order of time, validators in the order given, if nothing stops it."""
        found: list[Wave] = []
        at_ns = self.at_ns
        for size, pause_ns in self.strategy.waves(len(nodes)):
            if not nodes:
                break
            up_ns = at_ns + self.downtime_ns
            found.append(Wave(tuple(nodes[:size]), at_ns, up_ns))
            nodes, at_ns = nodes[size:], up_ns + pause_ns
        return found

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        """Restart a wave, or slow it while it runs a bad version."""
        for node in injection.nodes:
            if injection.target == "restart":
                system.crash(node, on=on)
            else:
                assert self.bad_version is not None
                assert self.bad_version.factor_micro is not None
                system.slow(node, self.bad_version.factor_micro, on=on)


class Step(NamedTuple):
    """What begins (`on`), or ends, on a wave: its `restart`, or its run of a `bad_version`."""

    what: Literal["restart", "bad_version"]
    nodes: tuple[int, ...]
    on: bool


class RolloutProgress:
    """How far one rollout has come: who has which version, and whether it was called off.

    Each method returns what begins and ends at its instant, in order.
    """

    def __init__(self, rollout: Rollout, nodes: Sequence[int]) -> None:
        self.rollout = rollout
        self.waves = rollout.waves(nodes)
        self.called_off = False
        self.running: dict[int, None] = {}
        """Who runs the new version."""
        self.reached: dict[int, None] = {}
        """Who has had it, or was to come up with it."""
        self._stopped: list[Wave] = []
        """Waves that have been stopped for the new version."""
        self._new: list[Wave] = []
        """Waves that came up with it."""
        self.dead: list[Wave] = []
        """Waves that did not come up with it."""
        bad = rollout.bad_version
        self._slow = bad is not None and bad.factor_micro is not None
        self._fails = bad is not None and bad.factor_micro is None

    @property
    def noticed_ns(self) -> int | None:
        """When it is called off whatever is observed; None: never."""
        bad = self.rollout.bad_version
        if bad is None or bad.noticed_after_ns is None or not self.waves:
            return None
        return self.waves[0].up_ns + bad.noticed_after_ns

    def stop(self, wave: Wave) -> list[Step]:
        """Stop a wave at its time, unless the rollout has been called off."""
        if self.called_off:
            return []
        self._stopped.append(wave)
        return [Step("restart", wave.nodes, on=True)]

    def start(self, wave: Wave) -> list[Step]:
        """Start a stopped wave at its time, with the old version after the rollout's end."""
        if wave not in self._stopped:
            return []
        up = Step("restart", wave.nodes, on=False)
        if self.called_off:
            return [up]
        self.reached.update(dict.fromkeys(wave.nodes))
        if self._fails:
            self.dead.append(wave)
            return []
        self._new.append(wave)
        self.running.update(dict.fromkeys(wave.nodes))
        return [up, Step("bad_version", wave.nodes, on=True)] if self._slow else [up]

    def call_off(self) -> list[Step]:
        """End the rollout, and stop whoever runs the new version."""
        self.called_off = True
        self.running.clear()
        slow = self._new if self._slow else []
        return [
            *(Step("bad_version", wave.nodes, on=False) for wave in slow),
            *(Step("restart", wave.nodes, on=True) for wave in self._new),
        ]

    def back(self) -> list[Step]:
        """Start whoever was stopped then, or never came up, with the old version."""
        return [Step("restart", wave.nodes, on=False) for wave in (*self.dead, *self._new)]
