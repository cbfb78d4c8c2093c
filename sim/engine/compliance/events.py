"""The events of the `compliance` section: requests, holds, revocations, breaches, log faults.

Each kind of event has one method. This module also writes the table `breaches`.
"""

from __future__ import annotations

from functools import singledispatchmethod
from typing import Any

from sim.engine.compliance.context import REFUSED, ComplianceContext, CompliancePart
from sim.engine.compliance.personal_data import DataSubjects, name_of
from sim.engine.compliance.staff import OpenIncidents, Staff
from sim.engine.compliance.workflows import Wait, Workflow, after
from sim.protocol.units import SECOND_NS
from sim.world.compliance import settings
from sim.world.compliance.audit_logger import LogUnwritable
from sim.world.compliance.breach_register import NOTIFY_WITHIN_NS, BreachRegister
from sim.world.compliance.data_manager import RequestRefused

_REGION_NS = SECOND_NS
"""Time between two regions of a deployment (assumption)."""


class Events(CompliancePart):
    """The compliance events of a run. `subjects` is None if there is no personal data."""

    def __init__(
        self,
        context: ComplianceContext,
        staff: Staff,
        incidents: OpenIncidents,
        subjects: DataSubjects | None,
    ) -> None:
        super().__init__(context)
        self._staff = staff
        self._incidents = incidents
        self._subjects = subjects
        self._register = BreachRegister(context.log)
        self._processor_ns: list[int] = []
        """By breach: when the processor was aware of it."""

    def start(self) -> None:
        """Schedule every event, in the order written."""
        for event in self._settings.events:
            # The method that `singledispatchmethod` returns cannot be pickled.
            self._env.at(event.at_ns, lambda due: self._begin(due), event)

    @singledispatchmethod
    def _begin(self, event: Any) -> None:
        """Begin an event. Each kind has a method of its own below."""
        raise NotImplementedError(event)

    @_begin.register
    def _submit_requests(self, event: settings.DataRequest | settings.Withdrawal) -> None:
        """Submit the event's request or consent withdrawal for each of its data subjects."""
        assert self._subjects is not None
        for subject in range(event.first, event.first + event.subjects):
            self._subjects.submit(event.kind, subject, getattr(event, "purpose", ""))

    @_begin.register
    def _place_legal_hold(self, event: settings.Hold) -> None:
        """Place a legal hold, and schedule its lifting if it has an end."""
        self._change_hold("place_hold", event)
        if event.until_ns is not None:
            self._env.at(event.until_ns, lambda _: self._change_hold("lift_hold", event))

    def _change_hold(self, action: str, event: settings.Hold) -> None:
        """Have a lawyer place or lift a legal hold, which bars erasing a subject's data."""
        assert self._subjects is not None
        manager = self._subjects.manager
        name = name_of(event.subject)
        subject = manager.subjects.get(name)
        if subject is None:
            return
        target = ("Subject", subject.token)
        state = {"region": self._subjects.home, "held": bool(subject.held)}
        if not self._staff.act_as("legal", action, target, attributes=state):
            return
        change = manager.hold if action == "place_hold" else manager.lift
        try:
            change(name, event.case, self._env.now)
        except (LogUnwritable, RequestRefused):
            # The change could not be logged, or the hold was never placed, so nothing has changed.
            return

    @_begin.register
    def _revoke_processor_role(self, event: settings.Revocation) -> None:
        if self._staff.act_as("security_officer", "revoke_role", ("Role", "processor")):
            self._access.revoke(event.service, "processor", self._env.now)

    @_begin.register
    def _begin_deployment(self, event: settings.SoftwareDeployment) -> None:
        Workflow(self._env, self._deploy, event)

    def _deploy(self, event: settings.SoftwareDeployment) -> Wait:
        """Deploy a version region by region, if a deployer may do so."""
        target = ("Deployment", event.version)
        stage = {"stage": event.stage}
        actor = self._staff.act_as("deployer", event.kind, target, attributes=stage, approved=True)
        if not actor:
            return None
        regions = list(dict.fromkeys(self._network.regions))
        return after(self._env.timeout(_REGION_NS), self._deploy_to, regions, event, actor)

    def _deploy_to(
        self, regions: list[str], event: settings.SoftwareDeployment, actor: str
    ) -> Wait:
        """Record the deployment to the first of `regions`, and continue with the others."""
        region, *others = regions
        self._context.record(actor, f"{event.kind}_step", f"{event.stage}/{event.version}/{region}")
        if not others:
            return None
        return after(self._env.timeout(_REGION_NS), self._deploy_to, others, event, actor)

    @_begin.register
    def _begin_breach(self, event: settings.Breach) -> None:
        Workflow(self._env, self._detect_breach, event)

    def _detect_breach(self, event: settings.Breach) -> Wait:
        return after(self._env.timeout(event.processor_after_ns), self._inform_controller, event)

    def _inform_controller(self, event: settings.Breach) -> Wait:
        informed = self._env.timeout(event.controller_after_ns)
        return after(informed, self._register_breach, event, self._env.now)

    def _register_breach(self, event: settings.Breach, processor_ns: int) -> None:
        """Register a breach that the processor noticed at `processor_ns`; schedule its notices."""
        assert self._subjects is not None
        now = self._env.now
        known = list(self._subjects.manager.subjects.values())[: event.subjects]
        tokens = tuple(subject.token for subject in known)
        try:
            breach = self._register.enter(event.at_ns, now, tokens, high_risk=event.high_risk)
        except LogUnwritable:
            # The register is separate from the log, and holds the breach anyway.
            breach = self._register.entries[-1]
        self._processor_ns.append(processor_ns)
        self._incidents.open("breach", f"breach/{breach.number}")
        for whom, after_ns in (
            ("authority", event.authority_after_ns),
            ("subjects", event.subjects_after_ns),
        ):
            if after_ns is not None:
                self._env.at(now + after_ns, self._send_breach_notice, (breach.number, whom))

    def _send_breach_notice(self, due: tuple[int, str]) -> None:
        """Have a data officer, if allowed, send the notice `due`: (breach number, recipient)."""
        number, whom = due
        officer = self._staff.act_as("data_officer", "notify", ("Incident", f"breach/{number}"))
        if not officer:
            return
        try:
            self._register.notify(number, whom, self._env.now)
        except LogUnwritable:
            self._context.count_access(officer, "notify", REFUSED)

    @_begin.register
    def _break_log(self, event: settings.LogFault) -> None:
        self.log.broken = "disk fault"
        self._env.at(event.until_ns, self._repair_log)

    def _repair_log(self, _: None) -> None:
        self.log.broken = ""

    def unreported_since_ns(self) -> list[int]:
        """Return when each data breach that is not yet reported to the authority became known."""
        entries = self._register.entries
        return [breach.aware_ns for breach in entries if breach.authority_ns is None]

    def write(self) -> None:
        """Write the breach register."""
        now = self._env.now
        for breach, processor_ns in zip(self._register.entries, self._processor_ns, strict=True):
            due_ns = breach.aware_ns + NOTIFY_WITHIN_NS
            if breach.authority_ns is None:
                notified = "overdue" if now > due_ns else "open"
            else:
                notified = "late" if breach.late(now) else "in_time"
            self._recorder.append_row(
                "breaches",
                breach=breach.number,
                occurred_ns=breach.occurred_ns,
                processor_ns=processor_ns,
                aware_ns=breach.aware_ns,
                due_ns=due_ns,
                authority_ns=-1 if breach.authority_ns is None else breach.authority_ns,
                subjects_ns=-1 if breach.subjects_told_ns is None else breach.subjects_told_ns,
                subjects=len(breach.subjects),
                high_risk=int(breach.high_risk),
                notified=notified,
            )
