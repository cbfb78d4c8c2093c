"""The people and services that act under access control, and their response to incidents.

This module models who is on duty, routine actions and mistakes, the causes of incidents, and
playbooks. The caller supplies the effects of a playbook's steps.

Source: NIST SP 800-61 rev. 2, section 3 (detect, contain, recover, report). The scenario gives the
delays between steps.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import numpy as np

from sim.engine.compliance.context import (
    ALLOWED,
    DENIED,
    REFUSED,
    ComplianceContext,
    CompliancePart,
)
from sim.engine.compliance.workflows import Wait, Workflow, after
from sim.world.compliance.audit_logger import LogUnwritable
from sim.world.compliance.settings import Person, Response

LOG = ("AuditLog", "main")
PLAYBOOKS: Mapping[str, tuple[str, ...]] = {
    "tampering": ("contain", "rotate_key", "notify", "close"),
    "erasure_evasion": ("contain", "notify", "close"),
    "offence": ("contain", "slash", "notify", "close"),
    "denials": ("contain", "notify", "close"),
    "lock_out": ("notify", "close"),
    "log_failure": ("make_room", "notify", "close"),
    "breach": ("contain", "notify", "close"),
    "alert": ("inspect", "notify", "close"),
}
"""The steps of the playbook for each cause, in order."""
_ROLES: Mapping[str, tuple[str, ...]] = {
    "contain": ("security_officer",),
    "slash": ("security_officer",),
    "rotate_key": ("operator",),
    "make_room": ("records_officer",),
    "inspect": ("operator",),
    "notify": ("security_officer", "data_officer"),
    "close": ("security_officer",),
}
Effect = Callable[[str, str], None]
"""The effect of a step. It is called with the cause and the subject of the incident."""


class Staff(CompliancePart):
    """People and services that act through the access controller."""

    def __init__(self, context: ComplianceContext) -> None:
        super().__init__(context)
        settings = context.settings
        access = context.access
        self.on_denial: Callable[[str], None] = lambda name: None
        """Called with the name of each principal that is denied an action."""
        self.on_lock_out: Callable[[str], None] = lambda name: None
        """Called with the name of each person that is locked out."""
        self.people: dict[str, Person] = {person.name: person for person in settings.people}
        self.on_key_rotation: Callable[[int], None] = lambda validator: None
        """Called with the validator whose key an operator rotates."""
        for person in settings.people:
            region = person.region or "*"
            access.enroll("Operator", person.name, clearance=person.clearance, region=region)
            for role in person.roles:
                access.grant(person.name, role, 0)
        for service in settings.services:
            access.enroll("Service", service.name, region=service.region)
            access.grant(service.name, "processor", 0)

    def on_duty(self, role: str, but: str = "") -> str:
        """Return the first person with a role, other than `but`; empty if there is none."""
        for name in self.people:
            if name != but and role in self._access.principals[name].roles:
                return name
        return ""

    def second_person(self, first: str) -> str:
        """Return another logged-on person who can approve an action, or "" if there is none."""
        for name in self.people:
            if name != first and self._access.principals[name].roles and self._log_on(name):
                return name
        return ""

    def act(
        self,
        name: str,
        action: str,
        resource: tuple[str, str],
        *,
        attributes: Mapping[str, Any] | None = None,
        mfa: bool = True,
        approved: bool = False,
    ) -> str:
        """Have a person request an action, after logging on if needed; return the decision.

        The decision is ALLOWED, DENIED or REFUSED. With `approved`, a second person approves the
        action if one is available.
        """
        now = self._env.now
        try:
            if not self._log_on(name):
                # The request is still made, so that the attempt is recorded.
                approved = False
            approver = self.second_person(name) if approved else ""
            decision = self._access.authorise(
                name, action, resource, now, attributes=attributes, mfa=mfa, approver=approver
            )
        except LogUnwritable:
            self._context.count_access(name, action, REFUSED)
            return REFUSED
        if not decision.allowed:
            self.on_denial(name)
        return ALLOWED if decision.allowed else DENIED

    def act_as(self, role: str, action: str, resource: tuple[str, str], **options: Any) -> str:
        """Have the person on duty in a role `act`; return their name if allowed, or else ""."""
        name = self.on_duty(role)
        return name if name and self.act(name, action, resource, **options) == ALLOWED else ""

    def _log_on(self, name: str) -> bool:
        """Log a person on if needed, and return whether that person has a session."""
        now = self._env.now
        if not self._access.session_error(name, now):
            return True
        if name not in self.people or not self._access.principals[name].roles:
            return False
        reason = self._access.log_on(name, proven=True, now_ns=now)
        self._network.charge_log_on(self.people[name].region or "*")
        return not reason

    def serve(self, name: str, action: str, region: str) -> tuple[str, int]:
        """Decide a service's action at a region's gateway; return the result and its staleness.

        If the action was allowed after a revocation, the staleness is the time since then.
        Otherwise it is -1.
        """
        now = self._env.now
        stale = self._access.stale_allows
        try:
            allowed = self._access.routine(name, action, (region, f"gateway/{region}"), now)
        except LogUnwritable:
            self._context.count_access(name, action, REFUSED, region)
            return REFUSED, -1
        if not allowed:
            self._context.count_access(name, action, DENIED, region)
            self.on_denial(name)
            return DENIED, -1
        lag = now - self._access.revoked_ns(name) if self._access.stale_allows > stale else -1
        self._context.count_access(
            name, action, "stale" if lag >= 0 else "allowed", region, lag_ns=lag
        )
        return ALLOWED, lag

    def admit(self, name: str, action: str, region: str, acts: int) -> None:
        """Log the access of a class of agents in the last second, as `acts` routine decisions."""
        now = self._env.now
        gateway = (region, f"gateway/{region}")
        try:
            self._access.routine(name, action, gateway, now, count=acts, acted_ns=max(0, now - 1))
        except LogUnwritable:
            self._context.count_access(name, action, REFUSED, region, acts)
            return
        self._context.count_access(name, action, "allowed", region, acts)

    # Routine

    def start(self) -> None:
        """Start the routine actions of every person who has a rate."""
        for name, person in self.people.items():
            act = partial(self._perform_routine_action, person)
            self._run_poisson(person.rate_nhz, f"compliance/people/{name}", act)

    def _perform_routine_action(self, person: Person, rng: np.random.Generator) -> None:
        """Have a person take one random action of their role, or make a mistake."""
        wrong = int(rng.integers(1_000_000)) < person.mistakes_ppm
        which = int(rng.integers(10))
        node = self._pick_validator(person, rng)
        if wrong:
            self._make_mistake(person, which, node)
        elif "auditor" in person.roles:
            self.act(person.name, "read_audit", LOG)
        elif "operator" in person.roles:
            # One action in ten is a change (assumption).
            action = "rotate_key" if which == 0 else "inspect"
            if self.act_on_validator(person.name, action, node) == ALLOWED and which == 0:
                self.on_key_rotation(node)

    def _pick_validator(self, person: Person, rng: np.random.Generator) -> int:
        """Draw one of the validators on which a person may act."""
        regions = self._network.regions
        own = [i for i, r in enumerate(regions) if person.region in (None, r)]
        return own[int(rng.integers(len(own)))]

    def act_on_validator(
        self, name: str, action: str, node: int, *, mfa: bool = True, approved: bool = False
    ) -> str:
        """Have a person request an action on a validator; see `act`."""
        target = ("Validator", f"validator/{node}")
        region = {"region": self._network.regions[node]}
        return self.act(name, action, target, attributes=region, mfa=mfa, approved=approved)

    def _make_mistake(self, person: Person, which: int, node: int) -> None:
        """Make a mistake: a failed log-on, no second factor, or an action of another role."""
        now = self._env.now
        if which < 4:
            try:
                self._access.log_on(person.name, proven=False, now_ns=now)
            except LogUnwritable:
                self._context.count_access(person.name, "log_on", REFUSED)
            if self._access.principals[person.name].locked_until_ns > now:
                self.on_lock_out(person.name)
        elif which < 7:
            self.act_on_validator(person.name, "rotate_key", node, mfa=False)
        else:
            self.act(person.name, "grant_role", ("Role", "operator"))


class OpenIncidents(CompliancePart):
    """The incidents of a run. At most one is open for each cause and subject.

    `effects` gives what a step does besides being recorded. `keeper` is the validator whose key is
    rotated in an incident that concerns no validator.
    """

    def __init__(
        self, context: ComplianceContext, staff: Staff, effects: Mapping[str, Effect], keeper: int
    ) -> None:
        super().__init__(context)
        self._response = context.settings.response
        self._staff = staff
        self._effects = effects
        self._keeper = keeper
        staff.on_denial = self.count_denial
        staff.on_lock_out = partial(self.open, "lock_out")
        self._open: dict[tuple[str, str], int] = {}
        self._denials: dict[str, list[int]] = {}
        self._contained: dict[str, None] = {}
        """Suspended principals, whose further attempts open no incident."""
        self.count = 0

    @property
    def open_count(self) -> int:
        """The number of open incidents."""
        return len(self._open)

    def count_denial(self, name: str) -> None:
        """Count a denial; open an incident after too many of one principal within the window."""
        if self._response is None or name in self._contained:
            return
        now_ns = self._env.now
        recent = [t for t in self._denials.get(name, ()) if t > now_ns - self._response.window_ns]
        self._denials[name] = recent = [*recent, now_ns]
        if len(recent) >= self._response.denials:
            self.open("denials", name)

    def open(self, cause: str, who: str) -> None:
        """Open an incident, unless one with this cause that concerns `who` is open."""
        if (cause, who) in self._open:
            return
        number = self._open[cause, who] = self.count
        self.count += 1
        self._record_step(number, cause, "detect", "monitoring", "done", who)
        if self._response is not None:
            Workflow(self._env, self._react, cause, who, self._response)

    def _react(self, cause: str, who: str, response: Response) -> Wait:
        noticed = self._env.timeout(response.react_ns)
        return after(noticed, self._run_playbook, PLAYBOOKS[cause], cause, who, response)

    def _run_playbook(
        self, steps: tuple[str, ...], cause: str, who: str, response: Response
    ) -> Wait:
        """Run and record the first of the remaining `steps`; close the incident if none remains."""
        if not steps:
            del self._open[cause, who]
            return None
        number = self._open[cause, who]
        actor, outcome = self._run_step(number, cause, steps[0], who)
        self._record_step(number, cause, steps[0], actor, outcome, who)
        done = self._env.timeout(response.step_ns)
        return after(done, self._run_playbook, steps[1:], cause, who, response)

    def _run_step(self, number: int, cause: str, step: str, who: str) -> tuple[str, str]:
        """Have a person carry out a step of an incident response; return the person and outcome."""
        duty = (self._staff.on_duty(role, but=who) for role in _ROLES[step])
        actor = next((name for name in duty if name), "")
        if not actor:
            return "", "unstaffed"
        incident = ("Incident", f"incident/{number}")
        node = int(who) if who.isdecimal() else self._keeper
        if step in ("slash", "rotate_key", "inspect"):
            decided = self._staff.act_on_validator(actor, step, node, approved=True)
        elif step == "make_room":
            # A full log can record no permission, so the room is made first.
            self._effects[step](cause, who)
            decided = self._staff.act(actor, "set_retention", LOG)
        else:
            action = "close_incident" if step == "close" else step
            decided = self._staff.act(actor, action, incident)
        if decided != ALLOWED:
            return actor, "denied"
        if step == "contain":
            self._contained[who] = None
        if step in self._effects and step != "make_room":
            self._effects[step](cause, who)
        return actor, "done"

    def _record_step(
        self, number: int, cause: str, step: str, actor: str, outcome: str, detail: str
    ) -> None:
        """Write one step of an incident to the table `incidents`."""
        self._recorder.append_row(
            "incidents",
            incident=number,
            cause=cause,
            time_ns=self._env.now,
            step=step,
            actor=actor,
            outcome=outcome,
            detail=detail,
        )
