"""Connect the compliance parts to a run: the audit log, access control, data, and their users.

This module builds the parts, logs the actions of validators and agents, does the work that is due
each second (counts, rotation, retention and the log's rows), and makes the final checks.

Witnesses are validators that co-sign the audit log's Merkle tree heads. A gateway is the validator
through which an agent sends and receives.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from sim.engine.agents.parameters import region_names
from sim.engine.compliance.context import (
    REFUSED,
    ComplianceContext,
    ComplianceNetwork,
    CompliancePart,
)
from sim.engine.compliance.events import Events
from sim.engine.compliance.insiders import Insiders
from sim.engine.compliance.personal_data import REQUESTS, DataSubjects, Processing
from sim.engine.compliance.staff import LOG, OpenIncidents, Staff
from sim.engine.compliance.tree_heads import TreeHeads
from sim.engine.genesis import Census
from sim.engine.network import ResolvedNetwork
from sim.engine.transport.transport import Transport
from sim.monitor.compliance import AuditLogIntact, ErasureComplete
from sim.monitor.monitors import Monitors
from sim.protocol.units import PPM
from sim.record.rocks import RocksStore
from sim.record.tables.recorder import Sink
from sim.settings.selection import ByCount, Random
from sim.world.agents.kinds import (
    ALL_REGISTRATIONS,
    GATEWAY_REGISTRATIONS,
    KINDS,
    NOT_REGISTERED,
    RATE_LIMITED,
    REASONS,
)
from sim.world.agents.tables import DROPPED, OFFERED, RETRIED
from sim.world.chance import I64
from sim.world.compliance.access_controller import AccessController
from sim.world.compliance.audit_logger import AuditLogger, LogUnwritable, Outcome
from sim.world.compliance.data_manager import DataManager
from sim.world.compliance.head_keys import HeadKeys
from sim.world.compliance.settings import Audit
from sim.world.crypto.signer import RealSigner

ACTIONS: Mapping[str, str] = {
    "message": "send_message",
    "lookup_id": "look_up",
    "lookup_capability": "look_up",
    "transaction": "submit_transaction",
    "registration": "register_agent",
    "renewal": "register_agent",
}
"""The action that a class of agents requests, by kind of traffic."""
REFUSING = (NOT_REGISTERED, RATE_LIMITED, GATEWAY_REGISTRATIONS, ALL_REGISTRATIONS)
"""The agent model's reasons for a drop that mean that a gateway refused the agent."""


def _build_context(
    resolved: ResolvedNetwork, rows: Sink, transport: Transport
) -> ComplianceContext:
    """Create the audit log, access controller and network that the compliance parts share."""
    settings = resolved.scenario.compliance
    assert settings is not None
    log = AuditLogger(
        capacity_bytes=settings.audit.capacity_bytes or 0,
        fail_closed=settings.audit.on_failure == "stop",
    )
    return ComplianceContext(
        env=resolved.env,
        settings=settings,
        network=ComplianceNetwork(resolved, transport, settings.transit),
        costs=resolved.costs,
        streams=resolved.streams,
        recorder=rows,
        log=log,
        access=AccessController(settings.access, log),
    )


def _witnesses(audit: Audit, census: Census) -> tuple[int, ...]:
    """Choose the validators that co-sign the audit log, other than the one that stores it."""
    chosen = audit.witnesses
    wanted = len(census.stakes)
    if isinstance(chosen, Random | ByCount):
        wanted = chosen.random if isinstance(chosen, Random) else chosen.count
        chosen = Random(random=min(wanted + 1, len(census.stakes)))
    drawn = census.select(chosen, "compliance/witnesses")
    return tuple(node for node in drawn if node != audit.keeper)[:wanted]


class ComplianceRuntime(CompliancePart):
    """All compliance parts of one replicate."""

    def __init__(
        self,
        resolved: ResolvedNetwork,
        rows: Sink,
        monitors: Monitors,
        transport: Transport,
        signer: RealSigner | None,
        store: RocksStore | None,
    ) -> None:
        context = _build_context(resolved, rows, transport)
        super().__init__(context)
        settings = context.settings
        self._store = store
        self._past = resolved.past
        self._intact = AuditLogIntact()
        self._erased = ErasureComplete()
        monitors.active += [self._intact, self._erased]
        scenario = resolved.scenario
        keeper = settings.audit.keeper
        self.staff = Staff(context)
        self.staff.on_key_rotation = self._rotate_key
        self._agent_regions = () if scenario.agents is None else region_names(scenario)
        for region in self._agent_regions:
            self._access.enroll("AgentClass", f"agents/{region}")
            self._access.grant(f"agents/{region}", "agent", 0)
        self._keys = HeadKeys(signer, scenario.seed)
        witnesses = _witnesses(settings.audit, resolved.census)
        self.heads = TreeHeads(
            context, self._keys, self.staff, keeper, witnesses, self._report_finding
        )
        data = settings.data
        manager = None
        if data is not None:
            key = context.streams.key("compliance/keys").to_bytes(8, "big")
            manager = DataManager(data, data.regions, self.log, key)
        self.insiders = Insiders(context, self.staff, self.heads, manager, self.save)
        effects: dict[str, Callable[[str, str], None]] = {
            "contain": self._contain_incident,
            "rotate_key": lambda cause, who: self._rotate_key(keeper),
            "make_room": lambda cause, who: self._archive(),
        }
        self.incidents = OpenIncidents(context, self.staff, effects, keeper)
        self.subjects: DataSubjects | None = None
        if data is not None and manager is not None:
            self._processing = Processing(context, data, manager, self.staff)
            self.subjects = DataSubjects(
                context, data, manager, self.staff, self.insiders.evasion, self._processing.push
            )
            self._processing.row_of = self.subjects.row_of
        self.events = Events(context, self.staff, self.incidents, self.subjects)
        self._saved = 0
        self._refused = 0
        self._alerts: dict[tuple[str, str], None] = {}

    def start(self) -> None:
        """Start all parts. A log that continues an earlier one first records its root hash."""
        if self._past is not None and self._past.size:
            about = f"segment/{self._past.root.hex()}"
            size = self._past.size
            self.log.append(self._env.now, "audit_log", "continue", about, Outcome.DONE, count=size)
        self.heads.start()
        self.staff.start()
        self.insiders.start()
        if self.subjects is not None and self._settings.data is not None:
            self.subjects.start()
            self._processing.start()
            self._run_every(self._settings.data.inspect_every_ns, self._inspect_replicas)
        self.events.start()

    # Actions of validators and agents

    def audit_row(self, table: str, values: Mapping[str, Any]) -> None:
        """Write an audit record for a row of the validators' tables, if it calls for one."""
        record = self._context.record
        if table == "epochs":
            if self._env.now:
                self.heads.on_epoch(values["epoch"])
        elif table == "levels":
            record("protocol", "change_level", f"epoch/{values['epoch']}", detail=values["reason"])
        elif table == "operations" and values["event"] != "submitted":
            about = f"validator/{values['validator']}"
            record("protocol", f"{values['kind']}_{values['event']}", about)
        elif table == "evidence":
            about = f"validator/{values['offender']}"
            kind = str(values["kind"])
            if values["event"] == "accused":
                record("protocol", "accuse", about, detail=kind)
                self.incidents.open("offence", str(values["offender"]))
            else:
                record("protocol", "slash", about, detail=f"{values['slashed']} for {kind}")

    def audit_agent_traffic(self, traffic: Mapping[str, I64]) -> None:
        """Log the agents' traffic of the last second, as counts rather than single messages.

        Each offered message counts as a cached access decision for its class at its gateway.
        Messages that the gateway then refused are logged as denied, with the agent model's reason.
        """
        columns = [
            traffic[name].tolist() for name in ("kind", "source_region", "outcome", "reason")
        ]
        acts: dict[tuple[str, str, str], int] = {}
        rows = zip(*columns, traffic["messages"].tolist(), strict=True)
        for kind, source, outcome, reason, messages in rows:
            action = ACTIONS[KINDS[kind]]
            region = self._agent_regions[source]
            if outcome == OFFERED:
                acts[action, region, ""] = acts.get((action, region, ""), 0) + messages
            elif outcome in (DROPPED, RETRIED) and reason in REFUSING:
                key = action, region, REASONS[reason]
                acts[key] = acts.get(key, 0) + messages
        for (action, region, reason), count in sorted(acts.items()):
            name = f"agents/{region}"
            if reason:
                self._context.record(name, action, "*", Outcome.DENIED, acts=count, detail=reason)
            else:
                self.staff.admit(name, action, region, count)

    # Findings

    def _report_finding(self, by: str, kind: str, what: str) -> None:
        """Match a finding with the insiders' actions, and open an incident if it reveals one."""
        if self.insiders.match_finding(by, kind, what):
            orphans = kind == "orphan_rows"
            self.incidents.open(
                "erasure_evasion" if orphans else "tampering", what if orphans else "audit_log"
            )

    def on_alerts(self, firing: Sequence[tuple[str, str]]) -> None:
        """Open an incident for each critical alert that began to fire in the last second."""
        for rule, series in firing:
            if (rule, series) not in self._alerts:
                self.incidents.open("alert", f"{rule}/{series}" if series else rule)
        self._alerts = dict.fromkeys(firing)

    def _inspect_replicas(self) -> None:
        """Have an auditor search every replica for rows of erased subjects."""
        assert self.subjects is not None
        assert self._settings.data is not None
        data = self._settings.data
        manager = self.subjects.manager
        reached = [region for region in data.regions if self._network.host(region) is not None]
        for replica in reached:
            try:
                manager.expire(replica, self._env.now)
            except LogUnwritable:
                self._context.count_access(replica, "expire_rows", REFUSED)
        if not (auditor := self.staff.act_as("auditor", "read_audit", LOG)):
            return
        if len(reached) == len(data.regions):
            self._context.inspections["erasure"] += 1
        for replica in reached:
            for token in manager.orphans(replica):
                self._report_finding(auditor, "orphan_rows", f"{replica}/{token}")

    # Effects of a playbook's steps

    def _contain_incident(self, cause: str, who: str) -> None:
        """Apply the containment step of an incident: shut out, suspend or replace `who`."""
        if cause == "tampering":
            self.insiders.shut_out()
        elif cause == "denials" and who in self._access.principals:
            self._access.suspend(who, self._env.now)
        elif cause == "erasure_evasion" and self.subjects is not None:
            replica = who.rpartition("/")[0]
            self.insiders.replace_keeper(replica)
            self.subjects.manager.purge(replica)

    def _rotate_key(self, validator: int) -> None:
        """Rotate a validator's key, and charge its CPU for the key generation if it is up."""
        self._keys.rotate(validator)
        node = self._network.nodes[validator]
        if node.up:
            node.cpu.serve(self._env.now, self._context.costs.keygen_ns)

    def _archive(self) -> None:
        """Archive the audit records that witnesses have co-signed; their hashes stay in the log."""
        self.save()
        self.log.archive(self.heads.covered)

    # Each second, and the end

    def figures(self, now_ns: int) -> Iterator[tuple[str, str, int]]:
        """Yield (metric, series, value) for alert rules and dashboards.

        Counters are totals since the start. An age is left out if there is nothing to measure it
        on.
        """
        heads = self.heads
        log = self.log
        newest = heads.kept[-1].head if heads.kept else None
        yield "acts_unrecorded", "", self._context.refused + log.missing
        yield "tree_heads", "cosigned", len(heads.kept)
        yield "tree_heads", "refused", heads.refusals
        yield "tree_head_age", "", now_ns - (0 if newest is None else newest.time_ns)
        yield "audit_uncovered", "", len(log) - (0 if newest is None else newest.size)
        yield "incidents_open", "", self.incidents.open_count
        unreported = self.events.unreported_since_ns()
        yield "breaches_untold", "", len(unreported)
        if unreported:
            yield "breach_clock", "", now_ns - min(unreported)
        if self.subjects is None:
            return
        waiting = [request for request in self.subjects.requests if request.outcome == "open"]
        for kind in REQUESTS:
            yield "requests_open", kind, sum(request.kind == kind for request in waiting)
        erasures = [request.asked_ns for request in waiting if request.kind == "erasure"]
        if erasures:
            yield "erasure_age", "", now_ns - min(erasures)

    def close_second(self, now_ns: int) -> None:
        """Write the counts of the last second; rotate the log and delete old records when due."""
        audit = self._settings.audit
        self._flush_audit_log(now_ns)
        if audit.retention_ns is not None and now_ns > audit.retention_ns:
            self.log.forget(now_ns - audit.retention_ns)
        capacity = audit.capacity_bytes
        if capacity is not None and audit.rotate_at_ppm is not None:
            full = self.log.used_bytes * PPM >= capacity * audit.rotate_at_ppm
            can_archive = self.log.first < self.heads.covered
            if full and can_archive and self.staff.act_as("records_officer", "set_retention", LOG):
                self._archive()
        if self._context.refused > self._refused or self.log.missing:
            self._refused = self._context.refused
            self.incidents.open("log_failure", "audit_log")

    def _flush_audit_log(self, now_ns: int, *, everything: bool = False) -> None:
        """Flush and save the audit log, counting a refused access if the log is unwritable."""
        try:
            self.log.flush(now_ns, everything=everything)
        except LogUnwritable:
            # The counts stay and are written when there is room again.
            self._context.count_access("audit_log", "flush", REFUSED)
        self.save()

    def save(self) -> None:
        """Write the log's new records to its table and to the store."""
        if len(self.log) > self._saved:
            if self._store is not None:
                new = [leaf for _, leaf in self.log.leaves(self._saved)]
                self._store.write_records(self._saved, new)
                self._store.write_head(len(self.log), self.log.tree.root())
            rows = self.log.to_frame(self._saved)
            self._recorder.append("audit", rows.to_dict(as_series=False))
        self._saved = len(self.log)

    def finish(self, now_ns: int) -> None:
        """Make the checks that need the complete run, and write the remaining tables."""
        self._flush_audit_log(now_ns, everything=True)
        for by, kind, what in self.insiders.unexplained:
            self._intact.changed(now_ns, by=by, finding=kind, what=what)
        for act in self.insiders.missed_actions():
            if act.family == "log":
                self._intact.changed(act.time_ns, by="nobody", finding=act.kind, what=act.target)
        if self.subjects is not None:
            for request in self.subjects.unexplained_erasures(self.insiders.explains):
                self._erased.left(
                    now_ns, token=request.subject, left=request.left, since_ns=request.complete_ns
                )
            self.subjects.write()
        self.heads.write()
        self.insiders.write()
        self.events.write()
        for principal, role, action in self._access.unused():
            if not principal.startswith("agents/"):
                self._recorder.append_row(
                    "privileges", principal=principal, role=role, action=action
                )
