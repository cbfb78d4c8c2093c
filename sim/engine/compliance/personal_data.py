"""Personal data in a run: requests of data subjects, and services that process their data.

Each request is a workflow that lasts until its last replica has acted. This module also models the
replicas' copies of the consents and each read of a row, and writes the tables `requests` and
`processing`.

A replica acts on the consents that it has received. If it has had no update for longer than the
propagation bound, it processes nothing. The bound on a withdrawal therefore holds during an outage
too, at the cost of availability.

A data subject is the person whom data is about, and its token is its pseudonym. A replica is one
region's copy of the data.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, dataclass
from functools import partial

import numpy as np

from sim.engine.compliance.context import (
    ALLOWED,
    DENIED,
    REFUSED,
    ComplianceContext,
    CompliancePart,
)
from sim.engine.compliance.staff import Staff
from sim.engine.compliance.workflows import Wait, Workflow, after
from sim.protocol.units import PPM, SECOND_NS
from sim.world.chance import mix
from sim.world.compliance.audit_logger import LogUnwritable, Outcome
from sim.world.compliance.data_manager import (
    ANSWER_WITHIN_NS,
    DataManager,
    Erasure,
    Known,
    RequestRefused,
    as_csv,
    rows_of,
)
from sim.world.compliance.settings import Data, Service
from sim.world.network.stations import Cpu

CONSENTS_BYTES = 1_024
"""The size of a message that updates a replica's consents (assumption)."""
REFRESHES = 4
"""How often consents are sent to each replica within the propagation bound. Three updates in a row
may thus be lost (assumption)."""
REQUESTS = ("access", "export", "erasure", "withdrawal")
REQUEST_BYTES = 512
"""The size of a request to delete, or of its confirmation, without the signature."""


def name_of(subject: int) -> str:
    """Return the name of a subject by its index."""
    return f"subject-{subject}"


@dataclass(slots=True)
class SubjectRequest:
    """One row of the table `requests`. A time is -1 until its step has happened."""

    request: int
    """The number of the request."""
    kind: str
    subject: str
    """Token of the subject; empty if it is unknown."""
    asked_ns: int
    decided_ns: int = -1
    done_ns: int = -1
    complete_ns: int = -1
    outcome: str = "open"
    reason: str = ""
    rows: int = 0
    size_bytes: int = 0
    tries: int = 0
    left: int = 0
    """Rows of an erased subject that can still be read."""


class DataSubjects(CompliancePart):
    """The data subjects of a run, with their rows and requests.

    `evasion(replica, token)` returns how a replica's operator evades an erasure, or "" if it obeys.
    `push(heard)` sends the current consents to all replicas, and calls `heard` once all have them.
    """

    def __init__(
        self,
        context: ComplianceContext,
        data: Data,
        manager: DataManager,
        staff: Staff,
        evasion: Callable[[str, str], str],
        push: Callable[[Callable[[], object]], None],
    ) -> None:
        super().__init__(context)
        self._data = data
        self.manager = manager
        self._staff = staff
        self._evasion = evasion
        self._push = push
        self._key = context.streams.key("compliance/subjects")
        officers = sum("data_officer" in person.roles for person in staff.people.values())
        self._desk = Cpu(max(1, officers))
        self.home = data.regions[0]
        self.requests: list[SubjectRequest] = []

    # The population

    def start(self) -> None:
        """Import the population, and start the requests at their rates."""
        self.manager.take_over(self._population(), self._env.now)
        self.manager.back_up(self._env.now)
        if (backups := self._data.backups) is not None:
            self._run_every(backups.every_ns, lambda: self.manager.back_up(self._env.now))
        for kind in REQUESTS:
            rate_nhz = getattr(self._data.requests, f"{kind}_nhz")
            self._run_poisson(
                rate_nhz, f"compliance/requests/{kind}", partial(self._submit_any, kind)
            )

    def _population(self) -> Iterator[Known]:
        """Yield the name, the consented purposes and the stored rows of each initial subject."""
        for subject in range(self._data.subjects):
            purposes = [p for i, p in enumerate(self._data.purposes) if self._consents(subject, i)]
            yield name_of(subject), purposes, self.stored_rows(subject, purposes)

    def _consents(self, subject: int, purpose: int) -> bool:
        """Draw whether a subject consents to a purpose at the start."""
        return mix(self._key, subject, purpose) % PPM < self._data.consenting_ppm

    def stored_rows(
        self, subject: int, purposes: Sequence[str]
    ) -> list[tuple[str, dict[str, str]]]:
        """Return a subject's stored data: rows of synthetic text, each with its purpose."""
        size = self._data.row_size_bytes
        rows: list[tuple[str, dict[str, str]]] = []
        for purpose in purposes:
            for number in range(self._data.rows):
                text = f"{mix(self._key, subject, len(rows) + number + 1_000):016x}"
                rows.append((purpose, {"text": (text * (-(-size // 16)))[:size]}))
        return rows

    def row_of(self, subject: int, purpose: str, which: int) -> int:
        """Return the index of one row of personal data among all rows of a data subject.

        A subject has the same number of rows for each processing purpose to which they consented,
        and `which` selects among those of `purpose`. Return -1 if they did not consent to it.
        """
        number = 0
        for place, name in enumerate(self._data.purposes):
            consents = self._consents(subject, place)
            if name == purpose:
                return number + which if consents else -1
            number += self._data.rows * consents
        return -1

    # Requests

    def _submit_any(self, kind: str, rng: np.random.Generator) -> None:
        """Start a request by a random data subject, about a random processing purpose."""
        subject = int(rng.integers(self._data.subjects))
        purpose = self._data.purposes[int(rng.integers(len(self._data.purposes)))]
        self.submit(kind, subject, purpose)

    def submit(self, kind: str, subject: int, purpose: str = "") -> None:
        """Start a subject's request. It is refused at once if the subject is unknown or erased."""
        known = self.manager.subjects.get(name_of(subject))
        now = self._env.now
        token = known.token if known is not None else ""
        request = SubjectRequest(len(self.requests), kind, token, now)
        self.requests.append(request)
        if known is None:
            self._refuse(request, "unknown_subject")
        elif kind == "withdrawal":
            Workflow(self._env, self._withdraw, request, subject, purpose)
        else:
            Workflow(self._env, self._queue_for_officer, request, subject)

    def _refuse(self, request: SubjectRequest, reason: str) -> None:
        """Mark a data subject's request as refused now, for `reason`."""
        request.outcome = "refused"
        request.reason = reason
        request.decided_ns = self._env.now

    def _withdraw(self, request: SubjectRequest, subject: int, purpose: str) -> Wait:
        """Record a withdrawal at once; it is done when every replica has received it."""
        now = self._env.now
        try:
            self.manager.consent(name_of(subject), purpose, given=False, version=1, now_ns=now)
        except (LogUnwritable, RequestRefused) as error:
            self._refuse(request, _refusal_reason(error))
            return None
        request.decided_ns = now
        heard = self._env.event()
        self._push(heard.succeed)
        return after(heard, self._finish_withdrawal, request)

    def _finish_withdrawal(self, request: SubjectRequest) -> None:
        request.done_ns = request.complete_ns = self._env.now
        request.outcome = "done"

    def _queue_for_officer(self, request: SubjectRequest, index: int) -> Wait:
        now = self._env.now
        served = self._env.timeout(self._desk.serve(now, self._data.handling_ns) - now)
        return after(served, self._handle, request, index)

    def _handle(self, request: SubjectRequest, index: int) -> Wait:
        """Export or erase a subject's data, once the controller's region is up."""
        if self._network.host(self.home) is None:
            return after(self._env.timeout(self._data.retry_ns), self._handle, request, index)
        subject = self.manager.subjects.get(name_of(index))
        if subject is None:
            self._refuse(request, "unknown_subject")
            return None
        officer = self._staff.on_duty("data_officer")
        if not officer:
            self._refuse(request, "nobody_on_duty")
            return None
        held = bool(subject.held)
        decided = self._staff.act(
            officer,
            "erase" if request.kind == "erasure" else "export_subject",
            ("Subject", subject.token),
            attributes={"region": self.home, "held": held},
        )
        if decided != ALLOWED:
            reasons = {DENIED: "legal_hold" if held else "not_permitted", REFUSED: "log_unwritable"}
            self._refuse(request, reasons[decided])
            return None
        try:
            if request.kind == "erasure":
                return self._erase_on_all_replicas(request, index)
            self._export(request, index)
        except (LogUnwritable, RequestRefused) as error:
            self._refuse(request, _refusal_reason(error))
        return None

    # Serving

    def _export(self, request: SubjectRequest, subject: int) -> None:
        """Export a subject's data. Raises RequestRefused if it differs from what was stored."""
        now = self._env.now
        name = name_of(subject)
        request.decided_ns = now
        text = self.manager.export(name, now, replica=self.home)
        rows = rows_of(text)
        first = sum(self._consents(subject, i) for i in range(len(self._data.purposes)))
        if self._data.retention_ns is None and len(rows) != first * self._data.rows:
            raise RequestRefused("rows_missing")
        purposes = list(dict.fromkeys(purpose for purpose, _ in rows))
        if self._data.retention_ns is None and rows != self.stored_rows(subject, purposes):
            raise RequestRefused("does_not_round_trip")
        request.rows = len(rows)
        request.size_bytes = len(text.encode())
        if request.kind == "export":
            request.size_bytes += len(as_csv(text).encode())
        request.outcome = "done"
        request.done_ns = request.complete_ns = now

    def _erase_on_all_replicas(self, request: SubjectRequest, subject: int) -> Wait:
        """Erase a subject, and wait for the deletion at every replica."""
        now = self._env.now
        erasure = self.manager.erase(name_of(subject), now)
        request.decided_ns = now
        parts = [
            Workflow(self._env, self._request_deletion, request, erasure.number, replica)
            for replica in self._data.regions
        ]
        return after(self._env.all_of(parts), self._finish_erasure, request, erasure)

    def _finish_erasure(self, request: SubjectRequest, erasure: Erasure) -> None:
        request.done_ns = self._env.now
        complete = erasure.complete_ns()
        request.complete_ns = -1 if complete is None else complete
        request.outcome = "done"

    def _request_deletion(
        self, request: SubjectRequest, erasure: int, replica: str, *, fresh: bool = False
    ) -> Wait:
        """Request the deletion on one replica, and repeat that until it confirms."""
        request.tries += 1
        home = self._network.host(self.home)
        delay = self._network.send(home, self._network.host(replica), REQUEST_BYTES, fresh=fresh)
        if delay is None:
            return self._retry_deletion(request, erasure, replica)
        return after(self._env.timeout(delay), self._delete, request, erasure, replica)

    def _retry_deletion(self, request: SubjectRequest, erasure: int, replica: str) -> Wait:
        pause = self._env.timeout(self._data.retry_ns)
        return after(pause, self._request_deletion, request, erasure, replica, fresh=True)

    def _delete(self, request: SubjectRequest, erasure: int, replica: str) -> Wait:
        """Delete the rows on a replica; retry if it is down or cannot record the deletion."""
        if self._network.host(replica) is None:
            return self._retry_deletion(request, erasure, replica)
        evasion = self._evasion(replica, request.subject)
        try:
            request.rows += self.manager.confirm(erasure, replica, self._env.now, evasion=evasion)
        except LogUnwritable:
            return self._retry_deletion(request, erasure, replica)
        return None

    # Tables

    def unexplained_erasures(self, explained: Callable[[str], bool]) -> list[SubjectRequest]:
        """Return the completed erasures whose data is still readable without an insider's help.

        `explained(token)` says whether a known action of an insider is the cause.
        """
        now = self._env.now
        found = []
        for request in self.requests:
            if request.kind == "erasure" and request.outcome == "done":
                request.left = self.manager.recoverable(request.subject, now)
                over = 0 <= request.complete_ns <= now
                if over and request.left and not explained(request.subject):
                    found.append(request)
        return found

    def write(self) -> None:
        """Write the table of requests."""
        for request in self.requests:
            self._recorder.append_row(
                "requests", due_ns=request.asked_ns + ANSWER_WITHIN_NS, **asdict(request)
            )


def _refusal_reason(error: Exception) -> str:
    """Return the reason for a refusal, without the error's text, which contains names."""
    if isinstance(error, LogUnwritable):
        return "log_unwritable"
    text = str(error)
    return text if text in ("rows_missing", "does_not_round_trip") else "not_possible"


class Processing(CompliancePart):
    """All services of a run, and the consents that each replica knows."""

    def __init__(
        self, context: ComplianceContext, data: Data, manager: DataManager, staff: Staff
    ) -> None:
        super().__init__(context)
        self._data = data
        self._manager = manager
        self._staff = staff
        self.row_of: Callable[[int, str, int], int]
        """See `DataSubjects.row_of`."""
        self._home = data.regions[0]
        self._synced_ns = dict.fromkeys(data.regions, 0)
        """For each replica, the time up to which it has received all consents."""
        self._waiting: list[tuple[int, Callable[[], object]]] = []
        """Withdrawals that some replica has not received: (when, what to call)."""

    def start(self) -> None:
        """Start sending consents to the replicas, and the reads of all services."""
        pause = max(1, self._data.propagation_ns // REFRESHES)
        Workflow(self._env, self._send_consents_periodically, pause)
        for service in self._settings.services:
            act = partial(self._read_random_row, service)
            self._run_poisson(service.rate_nhz, f"compliance/services/{service.name}", act)

    # Consents at the replicas

    def _send_consents_periodically(self, pause_ns: int) -> Wait:
        self._send_consents()
        return after(self._env.timeout(pause_ns), self._send_consents_periodically, pause_ns)

    def _send_consents(self) -> None:
        """Send the current consents from the home region to every other reachable replica."""
        self._mark_replica_synced(self._home, self._env.now)
        for replica in self._data.regions[1:]:
            delay = self._network.send(
                self._network.host(self._home), self._network.host(replica), CONSENTS_BYTES
            )
            if delay is not None:
                self._env.at(self._env.now + delay, self._on_consents, (replica, self._env.now))

    def _on_consents(self, due: tuple[str, int]) -> None:
        """Mark a replica as synchronised up to the consents' send time, if it has a host."""
        replica, as_of_ns = due
        if self._network.host(replica) is not None:
            self._mark_replica_synced(replica, as_of_ns)

    def _mark_replica_synced(self, replica: str, as_of_ns: int) -> None:
        """Note how current a replica's consents are, and wake those who wait for all replicas."""
        self._synced_ns[replica] = max(self._synced_ns[replica], as_of_ns)
        known = min(self._synced_ns.values())
        done = [callback for when_ns, callback in self._waiting if when_ns <= known]
        self._waiting = [entry for entry in self._waiting if entry[0] > known]
        for callback in done:
            callback()

    def push(self, heard: Callable[[], object]) -> None:
        """Send the current consents to all replicas; call `heard` when all have them."""
        self._waiting.append((self._env.now, heard))
        self._send_consents()

    # Services

    def _read_random_row(self, service: Service, rng: np.random.Generator) -> None:
        """Have a service read a random subject's row, and record the outcome in `processing`."""
        subject = int(rng.integers(self._data.subjects))
        number = self.row_of(subject, service.purpose, int(rng.integers(self._data.rows)))
        outcome, lag_ns = self._read(service, name_of(subject), number)
        self._recorder.append_row(
            "processing",
            second=(self._env.now - 1) // SECOND_NS,
            purpose=service.purpose,
            replica_region=service.region,
            outcome=outcome,
            reads=1,
            lag_ns=lag_ns,
        )

    def _read(self, service: Service, name: str, number: int) -> tuple[str, int]:
        """Read one row of a subject if permitted; return the outcome and a lag.

        The lag is the time since the subject withdrew consent if the read happened after that, or
        else -1.
        """
        now = self._env.now
        replica = service.region
        if self._network.host(replica) is None:
            return "stale", -1
        decided, _ = self._staff.serve(service.name, "process", replica)
        if decided != ALLOWED:
            return {DENIED: "denied", REFUSED: "refused"}[decided], -1
        heard = now if replica == self._home else self._synced_ns[replica]
        if now - heard > self._data.propagation_ns:
            return "stale", -1
        try:
            self._manager.row(name, number, replica)
        except RequestRefused:
            return self._missing_data_outcome(name, service.purpose), -1
        try:
            self._manager.read(name, number, replica, now, as_of_ns=heard)
        except LogUnwritable:
            return "refused", -1
        except RequestRefused:
            return "no_consent", -1
        withdrawn = self._manager.consent_at(name, service.purpose, now)
        if withdrawn is not None and not withdrawn.given:
            return "late", now - withdrawn.time_ns
        return "processed", -1

    def _missing_data_outcome(self, name: str, purpose: str) -> str:
        """Return why a subject has no data for a purpose. Missing consent is logged as denied."""
        subject = self._manager.subjects.get(name)
        if subject is None or any(c.purpose == purpose for c in subject.consents):
            return "unknown"
        log = self._manager.audit
        about = f"subject/{subject.token}"
        try:
            log.append(self._env.now, "processor", "read", about, Outcome.DENIED, detail=purpose)
        except LogUnwritable:
            return "refused"
        return "no_consent"
