"""Repeat a replicate in memory without some entries, until an effect has shown or cannot show."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import reduce
from typing import Any, TypeAlias

from sim.analysis.diagnosis.causes import (
    ADAPTIVE_QUORUM,
    CONGESTION_CONTROL,
    FIREWALL,
    FLOW_LIMIT,
    GRAPH,
    KEY_SERVICE,
    PATH_LIMITS,
    SEND_BUFFER,
    SLOW_START,
    TUNNELS,
    VIEW_TIMER,
    Cause,
    entries_of,
)
from sim.analysis.diagnosis.effects import Effect, Halt, Observed, Shortfall
from sim.analysis.diagnosis.removal import Entries
from sim.analysis.diagnosis.wording import UPGRADE_FACTOR
from sim.attacks.base import ValidatorAttack
from sim.engine.build import Replicate
from sim.engine.judging.halts import chain_state, may_be_silenced_for_good
from sim.engine.lifecycle.own_code import restored_modules
from sim.engine.probe import Probe
from sim.engine.variation import Variation
from sim.monitor.verdict import FAILED
from sim.protocol.units import PPM
from sim.record.tables.recorder import NullRecorder
from sim.scenario import kernel_choice
from sim.scenario.coalitions import differ_only_in_nodes, places_of_same_kind
from sim.scenario.geography import mean_round_trip_ns
from sim.scenario.model import Scenario
from sim.scenario.sections.connections import Retransmission
from sim.scenario.sections.dissemination import Coded, Star
from sim.scenario.sections.protocols import Constant, TendermintSettings, overrides_of
from sim.world.cloud.settings import ValidatorTraffic
from sim.world.network.tcp import LARGEST_WINDOW_BYTES

_STEP_NS = 100_000_000
_MOST_STEPS = 2_000
_UNLIMITED = 10**12
"""The highest bandwidth of a link, in bits per second."""
Changes: TypeAlias = tuple[Cause, ...]


class Repetitions:
    """The repetitions of one replicate. What one has shown is used again for other effects."""

    def __init__(self, scenario: Scenario, replicate: int) -> None:
        # Modelled signatures give the same results as real ones.
        self._scenario = replace(scenario, crypto=replace(scenario.crypto, signatures="modelled"))
        self._replicate = replicate
        self._seen: dict[tuple[Variation, Changes], Observed] = {}
        self.count = 0
        """How many runs `shows` has made."""

    def shows(
        self, effect: Effect, kept: Entries, luck: int, from_ns: int, changed: Changes
    ) -> bool:
        """Return whether an effect shows with only the entries `kept` from `from_ns` on.

        `luck` above 0 draws other leaders and delays. `changed` has the settings to switch off or
        to relax, and the resources to enlarge.
        """
        effect = effect.with_other_luck() if luck else effect
        left_out = (each[:2] for each in entries_of(self._scenario) if each not in kept)
        variation = Variation(frozenset(left_out), from_ns, luck)
        key = variation, changed
        if key not in self._seen or effect.shown_by(self._seen[key]) is None:
            self.count += 1
            with restored_modules(self._scenario):
                self._seen[key] = self._run(effect, variation, changed)
        return bool(effect.shown_by(self._seen[key]))

    def alerts(self, without: Cause | None, until_ns: int) -> list[dict[str, Any]]:
        """Return the rows of `alerts` of a repetition up to a time, without one entry or none."""
        left_out = frozenset(self._with_its_parts(without) if without else ())
        with restored_modules(self._scenario):
            probe = Probe(self._scenario, self._replicate, variation=Variation(left_out))
            try:
                return probe.run(to_ns=until_ns).tables("alerts").collect().to_dicts()
            finally:
                probe.world.end_program()

    def _with_its_parts(self, entry: Cause) -> list[tuple[str, int]]:
        """Return an entry, and any others that state the same attack for further validators."""
        section, place = entry[:2]
        attacks: Sequence[Any] = self._scenario.adversaries
        if section != "adversaries" or not isinstance(attack := attacks[place], ValidatorAttack):
            return [(section, place)]
        alike = ((index, attacks[index]) for index in places_of_same_kind(attacks, place))
        parts = [index for index, other in alike if differ_only_in_nodes(attack, other)]
        return [(section, index) for index in (place, *parts)]

    def _run(self, effect: Effect, variation: Variation, changed: Changes) -> Observed:
        """Simulate a variation with some settings relaxed; return what was seen of the effect."""
        scenario = reduce(_relax_setting, changed, self._scenario)
        scenario = replace(scenario, duration_ns=max(scenario.duration_ns, effect.horizon_ns))
        scenario = replace(scenario, further_runs=False)
        is_judged = isinstance(effect, Shortfall)
        # Without tables, agents would wait a minute for their kernels to be compiled.
        has_tables = is_judged or kernel_choice.lacks_kernels(scenario)
        rows = None if has_tables else NullRecorder()
        probe = Probe(scenario, self._replicate, rows=rows, variation=variation)
        for is_link in sorted({e.is_link for e in changed if e.section == "resource"}):
            _enlarge(probe.world, is_link=is_link)
        watch = _RepetitionWatch(probe.world, effect)
        try:
            step_ns = max(_STEP_NS, effect.horizon_ns // _MOST_STEPS)
            probe.run(watch.is_decided, to_ns=effect.horizon_ns, every_ns=step_ns)
            probe.end()
        finally:
            probe.world.end_program()
        if is_judged:
            lines = probe.verdict.lines
            watch.seen.metrics = dict(probe.metrics)
            watch.seen.failed = frozenset(e.expectation for e in lines if e.outcome in FAILED)
        return watch.seen


class _RepetitionWatch:
    """Follows a running replicate through its monitors."""

    def __init__(self, replicate: Replicate, effect: Effect) -> None:
        self.seen = Observed()
        self._effect = effect
        self._checked_ns = 0
        replicate.chain_rows.commit_times = self.seen.commits_ns
        replicate.chain_rows.certificates.times_ns = self.seen.certificates_ns

    def is_decided(self, replicate: Replicate) -> bool:
        """Update the observations, and return whether the effect is confirmed or ruled out."""
        seen = self.seen
        seen.now_ns = replicate.now_ns
        seen.broken = frozenset(each.name for each in replicate.monitors.active if each.violation)
        is_idle = replicate.chain_rows.is_idle
        if isinstance(self._effect, Halt) and (is_idle or self._is_check_due(self._effect)):
            self._checked_ns = seen.now_ns
            seen.has_halted = chain_state(replicate).halted_since_ns is not None
            seen.may_be_silenced = may_be_silenced_for_good(replicate)
        if is_idle and not seen.has_halted:
            seen.commits_ns.append(seen.now_ns)  # No commit is due, so this ends a gap too.
        return self._effect.shown_by(seen) is not None

    def _is_check_due(self, halt: Halt) -> bool:
        """Return whether to look for a halt: after two timers, and when the wait has doubled.

        It is also sought where the original run ended, and where the repetition ends.
        """
        if any(self._checked_ns < ns <= self.seen.now_ns for ns in (halt.to_ns, halt.horizon_ns)):
            return True
        last_ns = self.seen.commits_ns[-1]
        wait_ns = self.seen.now_ns - last_ns
        return wait_ns >= 2 * max(halt.timer_ns, self._checked_ns - last_ns)


def _with_longer_timeouts(timers: Any) -> Any:
    return replace(timers, **{name: UPGRADE_FACTOR * ns for name, ns in timers.timeouts().items()})


def _relax_setting(scenario: Scenario, setting: Cause) -> Scenario:
    """Return a scenario in which a setting no longer holds the chain back."""
    if setting == ADAPTIVE_QUORUM:
        return replace(scenario, quorum=replace(scenario.quorum, adaptive=False))
    if setting == VIEW_TIMER:
        consensus = replace(
            scenario.consensus,
            timer_base_ns=UPGRADE_FACTOR * scenario.consensus.timer_base_ns,
            timer_max_ns=UPGRADE_FACTOR * scenario.consensus.longest_timer_ns,
        )
        protocol = scenario.protocol
        if isinstance(protocol, TendermintSettings):
            overrides = tuple(map(_with_longer_timeouts, overrides_of(protocol))) or None
            protocol = replace(_with_longer_timeouts(protocol), overrides=overrides)
        return replace(scenario, consensus=consensus, protocol=protocol)
    if setting == FIREWALL and scenario.clouds is not None:
        allow = (*scenario.clouds.allow, ValidatorTraffic(kind="validators"))
        return replace(scenario, clouds=replace(scenario.clouds, allow=allow))
    return _without_limit(scenario, setting)


def _without_limit(scenario: Scenario, setting: Cause) -> Scenario:
    """Return a scenario whose network lacks the limit that a setting imposes."""
    network = scenario.network
    if setting == GRAPH:
        how = scenario.consensus.dissemination
        direct = replace(how, graph=None) if isinstance(how, Coded) else Star()
        return replace(scenario, consensus=replace(scenario.consensus, dissemination=direct))
    if setting == FLOW_LIMIT:
        return replace(scenario, network=replace(network, flow_limit_bits_per_s=_UNLIMITED))
    if setting == PATH_LIMITS:
        round_trip_ns = mean_round_trip_ns(network, scenario.validators.regions())
        delays = Constant(kind="constant", delay_ns=max(1, round(round_trip_ns / 2)))
        return replace(scenario, network=replace(network, delays=delays))
    if setting == SLOW_START and network.connections is not None:
        connections = replace(network.connections, slow_start=None)
        return replace(scenario, network=replace(network, connections=connections))
    if setting == CONGESTION_CONTROL and network.connections is not None:
        connections = replace(network.connections, congestion_control=None)
        return replace(scenario, network=replace(network, connections=connections))
    if setting == SEND_BUFFER and network.connections is not None:
        timer = network.connections.retransmission or Retransmission()
        roomy = replace(timer, buffer_bytes=LARGEST_WINDOW_BYTES)
        connections = replace(network.connections, retransmission=roomy)
        return replace(scenario, network=replace(network, connections=connections))
    if setting == TUNNELS:
        clouds = scenario.clouds and replace(scenario.clouds, tunnels=None)
        unlimited = replace(network, between_clouds="unlimited")
        return replace(scenario, network=unlimited, clouds=clouds)
    if setting == KEY_SERVICE and scenario.clouds is not None:
        return replace(scenario, clouds=replace(scenario.clouds, custody={}))
    return scenario


def _enlarge(replicate: Replicate, *, is_link: bool) -> None:
    """Speed up all validators' links if `is_link`, or else their CPUs, by `UPGRADE_FACTOR`."""
    for node in replicate.nodes:
        if is_link:
            replicate.faults.throttle(node.id, UPGRADE_FACTOR * PPM, on=True)
        else:
            replicate.faults.slow(node.id, PPM // UPGRADE_FACTOR, on=True)
