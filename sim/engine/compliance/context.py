"""The state that all compliance parts share: settings, audit log, access control and network.

Compliance messages are subject to the run's link rules, loss and delay, and cost both ends CPU time
for encryption. They are few and small compared with consensus traffic, so they are not queued on
the links. Their bytes are in the table `traffic`, and their CPU time is in `stations`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

import numpy as np

from sim.engine.events.loop import Loop
from sim.engine.network import ResolvedNetwork
from sim.engine.transport.node import Node
from sim.engine.transport.transport import Transport
from sim.protocol.units import SECOND_NS
from sim.record.tables.recorder import Sink
from sim.world.chance import Chance, mix
from sim.world.compliance.access_controller import AccessController
from sim.world.compliance.audit_logger import AuditLogger, LogUnwritable, Outcome
from sim.world.compliance.settings import Compliance, Transit
from sim.world.crypto.costs import CostModel
from sim.world.network.links import added_ns, is_lost

# The results of an action. A refused action did not happen, because it could not be logged.
ALLOWED = ""
DENIED = "denied"
REFUSED = "refused"

_KIB = 1024


class ComplianceNetwork:
    """The hosts of the compliance services in each region, and the messages between them."""

    def __init__(self, resolved: ResolvedNetwork, transport: Transport, transit: Transit) -> None:
        self._env = resolved.env
        self.nodes = resolved.nodes
        self.regions = resolved.regions
        """Region of each validator."""
        self._tables = resolved.tables
        self._paths = transport.paths
        self._traffic = transport.traffic
        self._transit = transit
        self._key = resolved.streams.key("compliance/messages")
        self._sent = 0
        self._hosts: dict[str, list[Node]] = {}
        for node, region in zip(self.nodes, self.regions, strict=True):
            self._hosts.setdefault(region, []).append(node)

    def host(self, region: str) -> Node | None:
        """Return the first validator of a region that is up; None during an outage."""
        return next((node for node in self._hosts.get(region, ()) if node.up), None)

    def send(
        self, source: Node | None, target: Node | None, size_bytes: int, *, fresh: bool = False
    ) -> int | None:
        """Return the delay of a message that is sent now, or None if it does not arrive.

        With `fresh`, it needs a new connection and a handshake. Both ends are charged CPU time. The
        caller must check that the receiver is still up when the message arrives.
        """
        if source is None or target is None or not source.up or not target.up:
            return None
        now = self._env.now
        self._sent += 1
        work_ns = -(-size_bytes * self._transit.per_kib_ns // _KIB)
        work_ns += self._transit.handshake_ns if fresh else 0
        left = source.cpu.serve(now, work_ns)
        if source is target:
            return left - now
        ends = source.region, target.region
        self._traffic.offer_other("services", "compliance", *ends, size_bytes)
        bits = mix(self._key, self._sent)
        verdict = self._paths.link_verdict(source.id, target.id, now, bits)
        if is_lost(verdict):
            return None
        opened = target.cpu.serve(now, work_ns) - now
        delay = self._tables.delay_ns(*ends, bits)
        delay = self._paths.wire_ns((source.id, target.id), ends, size_bytes, delay, bits, now)
        return left - now + delay + added_ns(verdict) + opened

    def charge_log_on(self, region: str) -> None:
        """Charge the handshake of a session to a host of the region (`*`: any), if one is up."""
        anywhere = (node for node in self.nodes if node.up)
        host = next(anywhere, None) if region == "*" else self.host(region)
        if host is not None and self._transit.handshake_ns:
            host.cpu.serve(self._env.now, self._transit.handshake_ns)


@dataclass(slots=True)
class ComplianceContext:
    """The objects from which each compliance part is built."""

    env: Loop
    settings: Compliance
    network: ComplianceNetwork
    costs: CostModel
    streams: Chance
    recorder: Sink
    log: AuditLogger
    access: AccessController
    refused: int = 0
    """The number of actions that did not happen because they could not be logged."""
    inspections: dict[str, int] = field(default_factory=lambda: {"log": 0, "erasure": 0})
    """Inspections so far, of the log and of all replicas."""

    def record(
        self,
        actor: str,
        action: str,
        target: str,
        outcome: Outcome = Outcome.DONE,
        *,
        acts: int = 1,
        detail: str = "",
    ) -> None:
        """Write actions to the audit log, or count them as refused if it cannot be written."""
        try:
            self.log.append(self.env.now, actor, action, target, outcome, count=acts, detail=detail)
        except LogUnwritable:
            self.count_access(actor, action, REFUSED, acts=acts)

    def count_access(
        self,
        principal: str,
        action: str,
        decision: str,
        region: str = "",
        acts: int = 1,
        lag_ns: int = -1,
    ) -> None:
        """Add a decision to the table `access`."""
        self.refused += acts if decision == REFUSED else 0
        self.recorder.append_row(
            "access",
            second=max(0, self.env.now - 1) // SECOND_NS,
            principal=principal,
            action=action,
            gateway_region=region,
            decision=decision,
            acts=acts,
            lag_ns=lag_ns,
        )


class CompliancePart:
    """Base of the parts of a compliance runtime."""

    def __init__(self, context: ComplianceContext) -> None:
        self._context = context
        self._env = context.env
        self._settings = context.settings
        self._network = context.network
        self._streams = context.streams
        self._recorder = context.recorder
        self.log = context.log
        self._access = context.access

    def _run_every(self, pause_ns: int, act: Callable[[], None]) -> None:
        """Call `act` every `pause_ns`, starting one period from now."""

        def run_and_reschedule(_: None) -> None:
            self._env.at(self._env.now + pause_ns, run_and_reschedule)
            act()

        self._env.at(self._env.now + pause_ns, run_and_reschedule)

    def _run_poisson(
        self, rate_nhz: int, draws: str, act: Callable[[np.random.Generator], None]
    ) -> None:
        """Call `act` at the times of a Poisson process, passing it the random stream `draws`."""
        if not rate_nhz:
            return
        rng = self._streams.stream(draws)

        def schedule_next_arrival() -> None:
            gap_ns = int(rng.exponential(SECOND_NS / rate_nhz) * SECOND_NS)
            self._env.at(self._env.now + max(1, gap_ns), on_arrival)

        def on_arrival(_: None) -> None:
            act(rng)
            schedule_next_arrival()

        schedule_next_arrival()
