"""Carry out rollouts: waves of restarts, aborts, and rollbacks to the old version.

Abort conditions are checked once per simulated second, after the alert rules, so an abort depends
only on the run. The behaviour of a version is defined elsewhere: a slow version is a fault, and a
malicious one is an adversary.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from simpy.events import URGENT

from sim.engine.alert_feed import AlertFeed
from sim.engine.attacks.attach import TimedAttack
from sim.engine.faults.injector import FaultInjector
from sim.engine.faults.resolve import fault_key, fault_order
from sim.engine.genesis import Census
from sim.engine.recording.chain_rows import ChainRows
from sim.engine.validators.driver import Driver
from sim.faults.base import Injection
from sim.faults.rollout import Rollout, RolloutProgress, RolloutStep, Wave
from sim.monitor.alerts import GRID_NS
from sim.monitor.monitors import Monitors
from sim.protocol.units import PPM
from sim.record.tables.recorder import Sink
from sim.scenario.model import Scenario

_NEVER = -1


@dataclass(slots=True, eq=False)
class RolloutState:
    """The progress of one rollout. A time is -1 until it is reached."""

    index: int
    settings: Rollout
    course: RolloutProgress
    weights: Sequence[int]
    """Voting weights of all validators at genesis."""
    cause: str = "none"
    what: str = ""
    new_ns: int = _NEVER
    seen_ns: int = _NEVER
    aborted_ns: int = _NEVER
    back_ns: int = _NEVER
    broken: Mapping[str, int] = field(default_factory=dict)
    """The violation counts, at its start, of the invariants that can abort it."""

    def can_abort(self, now_ns: int) -> bool:
        """Return True if an observation at `now_ns` may abort the rollout."""
        abort = self.settings.abort_on
        waves = self.course.waves
        if abort is None or self.cause != "none" or not waves[0].at_ns < now_ns:
            return False
        return abort.watch_for_ns is None or now_ns <= waves[-1].up_ns + abort.watch_for_ns


def rollout_states(scenario: Scenario, census: Census) -> tuple[RolloutState, ...]:
    """Return the rollouts of a scenario, none of which has begun."""
    found = []
    for place in fault_order(scenario):
        fault = scenario.faults[place]
        if isinstance(fault, Rollout):
            nodes = census.select(fault.nodes, fault_key(scenario, place))
            course = RolloutProgress(fault, nodes)
            found.append(RolloutState(place, fault, course, census.weights))
    return tuple(release for release in found if release.course.waves)


def turning_points(found: Sequence[RolloutState], duration_ns: int) -> Iterator[int]:
    """Yield every time at which a rollout may change something."""
    for release in found:
        abort = release.settings.abort_on
        course = release.course
        offs = [] if course.noticed_ns is None else [course.noticed_ns]
        for wave in course.waves:
            yield wave.at_ns
            yield wave.up_ns
        if abort is not None:
            first = release.settings.at_ns // GRID_NS + 1
            offs += [
                second * GRID_NS + abort.reaction_ns
                for second in range(first, duration_ns // GRID_NS + 1)
            ]
        for off_ns in offs:
            yield off_ns
            yield off_ns + course.rollout.downtime_ns


@dataclass(slots=True, eq=False)
class Rollouts:
    """The rollouts of a run: their steps, their aborts, and their rows."""

    states: Sequence[RolloutState]
    _attacks: Mapping[int, Sequence[TimedAttack]]
    """The attacks of each validator. An adversary may control all that run a version."""
    _injector: FaultInjector
    _driver: Driver
    _monitors: Monitors
    _chain: ChainRows
    _alerts: AlertFeed | None
    _recorder: Sink

    def schedule(self) -> None:
        """Schedule every step whose time is known beforehand."""
        for state in self.states:
            at = self._driver.env.at
            if state.course.noticed_ns is not None:
                at(state.course.noticed_ns, self._on_scheduled_abort, state, URGENT)
            for wave in state.course.waves:
                at(wave.at_ns, self._stop_wave, (state, wave), URGENT)
                at(wave.up_ns, self._restart_wave, (state, wave), URGENT)

    def check_aborts(self, now_ns: int) -> None:
        """Abort the rollouts whose abort conditions hold in the second that ends now."""
        if now_ns % GRID_NS:
            return
        for state in self.states:
            if not state.can_abort(now_ns):
                continue
            abort = state.settings.abort_on
            assert abort is not None, "only rollouts with abort conditions are watched"
            seen = list(self._abort_reasons(state, now_ns))
            if seen:
                state.cause, state.what = seen[0]
                state.seen_ns = now_ns
                self._driver.env.at(now_ns + abort.reaction_ns, self._abort, state, URGENT)

    def finish(self) -> None:
        """Write the row of each rollout that began."""
        for state in self.states:
            if state.settings.at_ns <= self._driver.env.now:
                self._write_rollout_row(state, self._driver.env.now)

    # -- steps --------------------------------------------------------------------------------

    def _inject_steps(self, state: RolloutState, steps: Sequence[RolloutStep]) -> None:
        """Begin or end each step's fault on its validators, now."""
        for what, nodes, on in steps:
            injection = Injection(state.settings, state.index, nodes, what)
            self._injector.inject(injection, begins=on)

    def _stop_wave(self, due: tuple[RolloutState, Wave]) -> None:
        """Stop the validators of a wave, so that they can be upgraded."""
        state, wave = due
        if wave is state.course.waves[0]:
            state.broken = self._violation_counts(state)
        self._inject_steps(state, state.course.stop(wave))

    def _restart_wave(self, due: tuple[RolloutState, Wave]) -> None:
        """Restart the validators of a wave, with the new version unless it was called off."""
        state, wave = due
        steps = state.course.start(wave)
        if not state.course.called_off:
            state.new_ns = self._driver.env.now if state.new_ns == _NEVER else state.new_ns
            self._set_corrupted(state, wave.nodes, begins=True)
        self._inject_steps(state, steps)

    def _on_scheduled_abort(self, state: RolloutState) -> None:
        """Abort a rollout at its stated time, keeping any cause that was recorded earlier."""
        if state.cause == "none":
            state.cause = "stated"
            state.seen_ns = self._driver.env.now
            self._abort(state)

    def _abort(self, state: RolloutState) -> None:
        """Call a rollout off, stop the upgraded validators, and schedule their rollback."""
        course = state.course
        state.aborted_ns = self._driver.env.now
        self._set_corrupted(state, tuple(course.running), begins=False)
        self._inject_steps(state, course.call_off())
        back_ns = self._driver.env.now + course.rollout.downtime_ns
        self._driver.env.at(back_ns, self._finish_rollback, state, URGENT)

    def _finish_rollback(self, state: RolloutState) -> None:
        """Restore the old version, and treat the validators that it corrupted as honest again."""
        state.back_ns = self._driver.env.now
        for node in self._byzantine_nodes(state):
            if node in state.course.reached:
                self._monitors.on_released(node)
                self._chain.on_released(node)
        self._inject_steps(state, state.course.back())

    # -- versions that an adversary controls --------------------------------------------------

    def _byzantine_nodes(self, state: RolloutState) -> list[int]:
        """Return the validators that are Byzantine while they run this version."""
        return [
            node
            for node, attacks in self._attacks.items()
            if any(attack.version is state.course for attack in attacks)
        ]

    def _set_corrupted(self, state: RolloutState, nodes: Sequence[int], *, begins: bool) -> None:
        """Hand validators to the attacker behind a malicious version, or take them back."""
        for node in nodes:
            for attack in self._attacks.get(node, ()):
                if attack.version is not state.course:
                    continue
                if begins and not attack.attack.corrupts:
                    self._driver.mark_corrupted(node)
                if not begins:
                    attack.strikes.set_active(node, False, self._driver.env.now)

    # -- abort conditions ---------------------------------------------------------------------

    def _abort_reasons(self, state: RolloutState, now_ns: int) -> Iterator[tuple[str, str]]:
        """Yield the cause and the name of each abort condition that holds now."""
        abort = state.settings.abort_on
        assert abort is not None, "only rollouts with abort conditions are watched"
        firing = () if self._alerts is None else self._alerts.firing()
        yield from (("alert", rule) for rule in abort.alerts if rule in firing)
        for name, count in self._violation_counts(state).items():
            if count > state.broken[name]:
                yield "monitor", name
        limit_ns = abort.no_commit_for_ns
        if limit_ns is not None and now_ns - self._chain.last_commit_ns >= limit_ns:
            yield "no_commit", ""

    def _violation_counts(self, state: RolloutState) -> dict[str, int]:
        """Return the violation counts so far of the invariants that can abort a rollout."""
        abort = state.settings.abort_on
        names = () if abort is None else abort.monitors
        found = dict.fromkeys(names, 0)
        for monitor in self._monitors.active:
            if monitor.name in found and monitor.violation is not None:
                found[monitor.name] = monitor.violation.count
        return found

    def _write_rollout_row(self, state: RolloutState, now_ns: int) -> None:
        """Write a rollout's outcome, reach and times to the table `rollouts`."""
        course = state.course
        outcome = "complete" if course.waves[-1].up_ns <= now_ns else "unfinished"
        weights = state.weights
        reached = sum(weights[node] for node in course.reached if node < len(weights))
        self._recorder.append_row(
            "rollouts",
            index=state.index,
            name=state.settings.name or "",
            strategy=state.settings.strategy.kind,
            outcome="aborted" if course.called_off else outcome,
            validators=sum(len(wave.nodes) for wave in course.waves),
            reached=len(course.reached),
            reached_weight_ppm=reached * PPM // sum(weights),
            began_ns=state.settings.at_ns,
            new_ns=state.new_ns,
            cause=state.cause,
            what=state.what,
            seen_ns=state.seen_ns,
            aborted_ns=state.aborted_ns,
            back_ns=state.back_ns,
        )
