"""Inject faults: begin and end them at their times, in validators and in the agent model.

The injector holds the current state of crashes, slowdowns, throttles and impaired machines. If
faults of one kind overlap on a validator, it runs again once every crash and freeze has ended,
and the strongest slowdown or throttle in force applies.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from typing import Any

from simpy.events import URGENT

from sim.engine.clouds.services import CloudServices
from sim.engine.events.loop import Loop
from sim.engine.faults.impact import FaultImpact
from sim.engine.faults.on_agents import AgentModelFaults
from sim.engine.transport.node import Node
from sim.engine.validators.driver import Driver
from sim.engine.validators.impairment import ImpairedValidator
from sim.faults.base import Injection
from sim.faults.effects import FaultEffects
from sim.faults.machine import FaultyDisk, switch
from sim.monitor.base import NOBODY
from sim.protocol.units import PPM
from sim.protocol.validator import Validator
from sim.record.tables.recorder import Sink
from sim.world.agents.changes import NodeDown, NodeUp, ServiceRate
from sim.world.chance import Chance
from sim.world.crypto.key_service import KeyService


def change_times(injections: list[Injection], duration_ns: int) -> list[int]:
    """Return every time at which a fault changes something."""
    return [
        when_ns
        for injection in injections
        for when_ns, _ in injection.fault.turns(injection, duration_ns)
    ]


def fault_recorder(recorder: Sink, env: Loop) -> Callable[[Injection, str], None]:
    """Return the function that writes to the table `faults` when a fault begins or ends."""

    def record(injection: Injection, event: str) -> None:
        for node in injection.nodes or (NOBODY,):
            recorder.append_row(
                "faults",
                time_ns=env.now,
                source="fault",
                index=injection.index,
                kind=injection.kind,
                event=event,
                node=node,
                target=injection.target,
            )

    return record


def record_attack(
    recorder: Sink, timed: Any, event: str, time_ns: int, *, node: int = NOBODY, target: str = ""
) -> None:
    """Write to the table `faults` that an attack of the scenario begins or ends."""
    recorder.append_row(
        "faults",
        time_ns=time_ns,
        source="adversary",
        index=timed.place,
        kind=timed.attack.kind,
        event=event,
        node=node,
        target=target,
    )


class FaultInjector:
    """Schedule and carry out the faults of a run; it is the `System` that they change."""

    def __init__(
        self,
        *,
        driver: Driver,
        streams: Chance,
        agent_faults: AgentModelFaults | None,
        revive: Callable[[Node, bool], None],
        record: Callable[[Injection, str], None],
        healed: Callable[[int], None],
        clouds: CloudServices,
    ) -> None:
        self.env = driver.env
        self.nodes = driver.nodes
        self._driver = driver
        self._streams = streams
        self._agent_faults = agent_faults
        self._revive = revive
        self._record = record
        self._healed = healed
        self.clouds = clouds
        self.impact = FaultImpact(self.nodes)
        self._crashes = [0] * len(self.nodes)
        self._freezes = [0] * len(self.nodes)
        self._wiped = [False] * len(self.nodes)
        self._away = [False] * len(self.nodes)
        """Whether each validator runs elsewhere, out of reach of its own machine's faults."""
        self._starting: list[tuple[Node, bool]] | None = None
        """While a fault is switched, the validators that it has started, each with its amnesia."""
        self._thawing: list[Node] = []
        """While a fault is switched, the validators whose freeze it has ended."""
        self._homes = [node.region for node in self.nodes]
        self.on_fault: list[Callable[[Injection, bool], None]] = []
        """Called after a fault has begun (True) or ended."""
        self._slow: defaultdict[int, list[int]] = defaultdict(list)
        self._throttled: defaultdict[int, list[int]] = defaultdict(list)
        self._rates = [node.links[0].bits_per_s for node in self.nodes]
        self._machines: dict[int, ImpairedValidator] = {}
        self._services: dict[tuple[object, ...], list[KeyService]] = {}
        self._begun: dict[tuple[object, ...], Injection] = {}
        """The first occurrence of each fault on each group of targets."""

    def schedule(self, injections: list[Injection], duration_ns: int) -> None:
        """Schedule the start and end of each fault, ahead of other events at the same time."""
        for injection in (each for each in injections if not each.fault.depends_on_run):
            for when_ns, begins in injection.fault.turns(injection, duration_ns):
                self.env.at(when_ns, self._begin_or_end_fault, (injection, begins), URGENT)

    def add_machines(self, injections: list[Injection]) -> None:
        """Give a clock, a disk and keys (`ImpairedValidator`) to the validators that need them.

        A validator needs one if a machine fault affects it, or if its keys are in a key service.
        """
        impaired = [node for each in injections if each.fault.on_machines for node in each.nodes]
        remote = [node for account in self.clouds.keys.accounts for node in account.nodes]
        for node in dict.fromkeys((*impaired, *remote)):
            self._make_impairable(node)
        for account in self.clouds.keys.accounts:
            for node in account.nodes:
                self.nodes[node].keys_elsewhere = True
                self._machines[node].account = account
                self._machines[node].services.append(account.service)

    def _make_impairable(self, index: int) -> None:
        """Wrap a validator so that faults can affect its clock, disk and key service."""
        node = self.nodes[index]
        attacked = node.attacked
        machine = self._machines[index] = ImpairedValidator(
            node.validator if attacked is None else attacked.host,
            index,
            FaultyDisk(self._streams.key(f"validators/disk/{index}")),
            self._driver.signatures.needs_signature,
        )
        if attacked is None:
            node.validator = machine
        else:
            attacked.host = machine

    def _begin_or_end_fault(self, due: tuple[Injection, bool]) -> None:
        injection, begins = due
        self.inject(injection, begins=begins)

    def inject(self, *injections: Injection, begins: bool) -> None:
        """Begin or end faults of the scenario's list now, and write them to the table `faults`."""
        for injection in injections:
            self._record(injection, "begin" if begins else "end")
            if begins:
                targets = (injection.index, injection.kind, injection.target, injection.nodes)
                self._begun.setdefault(targets, injection)
            self.clouds.on_fault(injection, self.env.now, begins=begins)
        self._switch(injections, on=begins)
        for injection in injections:
            change = injection.changes[0 if begins else 1]
            if change is not None and self._agent_faults is not None:
                self._agent_faults.apply(change, self.env.now)
            if not begins:
                self._healed(self.env.now)
            for listener in self.on_fault:
                listener(injection, begins)

    @property
    def has_lost_a_write(self) -> bool:
        """Whether a write has failed on any validator's disk."""
        return any(machine.disk.has_failed for machine in self._machines.values())

    def record_effects(self, recorder: Sink) -> None:
        """Write the table `fault_effects`.

        This applies each fault once more, so it waits until the run has ended.
        """
        rows = {
            (each.index, each.kind, each.target, node, effect.value)
            for each in self._begun.values()
            for node, effects in FaultEffects.of(each).by_node.items()
            for effect in effects
        }
        for index, kind, target, node, name in sorted(rows):
            recorder.append_row(
                "fault_effects", index=index, kind=kind, target=target, node=node, effect=name
            )

    def _switch(self, injections: tuple[Injection, ...], *, on: bool) -> None:
        """Switch faults. All validators that they start are up before the first of them sends."""
        starting: list[tuple[Node, bool]] = []
        self._starting = starting
        for injection in injections:
            system = self.impact.watch(self, injection, self.env.now, on=on)
            injection.fault.switch(system, injection, on=on)
        self._starting = None
        for node, amnesia in starting:
            if node.up:
                self._revive(node, amnesia)
        while self._thawing:
            self._thawing.pop(0).catch_up()

    # -- System -------------------------------------------------------------------------------

    def crash(self, node: int, *, on: bool, amnesia: bool = False) -> None:
        """Begin or end one of possibly overlapping crashes; `amnesia` wipes the disk at its end."""
        self._crashes[node] += 1 if on else -1
        if on:
            if self._crashes[node] == 1 and not self._away[node]:
                self.stop(node)
            return
        if amnesia and not self._away[node]:
            self.nodes[node].persisted = None
            self._wiped[node] = True
        self._restart_if_free(node)

    def freeze(self, node: int, *, on: bool) -> None:
        """Begin or end one of possibly overlapping pauses of a validator's process."""
        self._freezes[node] += 1 if on else -1
        victim = self.nodes[node]
        if on:
            if victim.is_running:
                self._driver.transport.freeze(victim)
        elif not victim.up:
            self._restart_if_free(node)
        elif not self._freezes[node]:
            # Validators that continue at the same instant are all running before the first sends.
            victim.is_frozen = False
            self._thawing.append(victim)

    def _restart_if_free(self, node: int) -> None:
        """Start a crashed validator on its own machine, unless a fault still prevents that."""
        if self.stops(node) or self._away[node]:
            return
        # If any of the overlapping crashes wiped the state, it stays wiped.
        amnesia = self._wiped[node]
        self._wiped[node] = False
        self.start(node, amnesia=amnesia)

    def stops(self, node: int) -> int:
        """Return the number of crashes and freezes in force on a validator's own machine."""
        return self._crashes[node] + self._freezes[node]

    def machine_is_up(self, node: int) -> bool:
        """Return True if no crash or outage is in force on a validator's own machine."""
        return not self._crashes[node]

    def set_away(self, node: int, *, away: bool) -> None:
        """Note that a stopped validator will next run at a standby site, or at home again."""
        self._away[node] = away
        self._wiped[node] = False

    def stop(self, node: int) -> None:
        """Stop a validator. All work that is queued or in service there is lost."""
        victim = self.nodes[node]
        victim.up = False
        victim.is_frozen = False
        victim.life += 1
        victim.timers.clear()
        victim.relayed.clear()
        now = self.env.now
        self._driver.transport.on_crash(victim)
        victim.cpu.clear(now)
        victim.uplink.clear("sender_down")
        victim.downlink.clear("receiver_down")
        self._driver.payload.on_crash(victim)
        # What a freeze has postponed belongs to the previous life, and so is counted as lost.
        victim.catch_up()
        if self._agent_faults is not None:
            self._agent_faults.apply(NodeDown(node), now)

    def start(self, node: int, *, amnesia: bool) -> None:
        """Start a validator. With `amnesia` it has lost its state, and may contradict itself."""
        victim = self.nodes[node]
        victim.up = True
        if self._agent_faults is not None:
            self._agent_faults.apply(NodeUp(node), self.env.now)
        if self._starting is None:
            self._revive(victim, amnesia)
        else:
            self._starting.append((victim, amnesia))

    def replace(self, node: int, state_machine: Validator) -> None:
        """Replace the state machine of a stopped validator that is not Byzantine."""
        machine = self._machines.get(node)
        if machine is None:
            self.nodes[node].validator = state_machine
        else:
            machine.core = state_machine

    def slow(self, node: int, factor_ppm: int, *, on: bool) -> None:
        """Begin or end a CPU slowdown. The largest active factor applies."""
        switch(self._slow[node], factor_ppm, on)
        self.nodes[node].cpu.set_slowdown(max(self._slow[node], default=PPM))
        self._update_gateway_rates(node)

    def throttle(self, node: int, left_ppm: int, *, on: bool) -> None:
        """Begin or end a limit of the bandwidth to `left_ppm` of its rate. The lowest applies."""
        switch(self._throttled[node], left_ppm, on)
        left = min(self._throttled[node], default=PPM)
        bits_per_s = max(2, self._rates[node] * left // PPM)
        if bits_per_s != self.nodes[node].links[0].bits_per_s:
            self._set_bandwidth(node, bits_per_s)
        self._update_gateway_rates(node)

    def _set_bandwidth(self, node: int, bits_per_s: int) -> None:
        """Set the rate of both directions of a validator's link, and review all transfer limits."""
        for link in self.nodes[node].links:
            link.set_rate(bits_per_s)
        for peer in self.nodes:
            for link in peer.links:
                link.review_limits()

    def _update_gateway_rates(self, node: int) -> None:
        """Pass the current slowdown of a validator's CPU and links to the agent model."""
        if self._agent_faults is None:
            return
        change = ServiceRate(
            node=node,
            service_ppm=max(self._slow[node], default=PPM),
            links_ppm=PPM * PPM // min(self._throttled[node], default=PPM),
        )
        self._agent_faults.apply(change, self.env.now)
        if self._agent_faults.lending is not None:
            self._agent_faults.lending.update_agent_rates()

    def skew(self, node: int, step_ns: int, rate_ppm: int, *, on: bool) -> None:
        """Begin or end a clock offset and drift, and move the pending timers to match."""
        now = self.env.now
        clock = self._machines[node].clock
        dues = {purpose: clock.local_ns(due) for purpose, due in self._driver.due_ns(node).items()}
        clock.change(now, step_ns, rate_ppm, on=on)
        for purpose, local_ns in dues.items():
            self._driver.move_timer(node, purpose, max(now, clock.true_ns(local_ns)))

    def disk(self, node: int) -> FaultyDisk:
        return self._machines[node].disk

    def stop_signing(self, node: int, *, on: bool) -> None:
        self._machines[node].unsigned += 1 if on else -1

    def limit_signing(
        self, nodes: tuple[int, ...], rate_nhz: int, burst: int, delay_ns: int, *, on: bool
    ) -> None:
        """Begin or end a rate limit and delay on signing, which all `nodes` share."""
        granted = self._services.setdefault((nodes, rate_nhz, burst, delay_ns), [])
        if on:
            granted.append(KeyService(rate_nhz, burst, delay_ns))
            for node in nodes:
                self._machines[node].services.append(granted[-1])
        else:
            service = granted.pop()
            for node in nodes:
                self._machines[node].services.remove(service)

    def by_region(self, nodes: tuple[int, ...]) -> list[tuple[int, ...]]:
        """Group the validators by their home region."""
        regions: dict[int, list[int]] = {}
        for node in nodes:
            regions.setdefault(self._homes[node], []).append(node)
        return [tuple(members) for members in regions.values()]
