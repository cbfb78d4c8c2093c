"""Personal data: subjects, consent by purpose, encrypted replicas, erasure, holds and export.

Each subject has its own key, and replicas store only ciphertext. An erasure destroys the key and
deletes the subject's rows on every replica. It is complete when all replicas have confirmed and the
last backup that holds the key has expired, because until then that backup can decrypt old copies of
the rows. These guarantees hold within the simulated system only.

The caller says when each replica acts, and `access_controller` decides who may make requests.
Source: Regulation (EU) 2016/679 (GDPR), articles 7, 12, 17 and 20.
"""

from __future__ import annotations

import csv
import io
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from typing import NamedTuple

from Crypto.Cipher import AES

from sim.world.compliance.audit_logger import AuditLogger, Outcome
from sim.world.compliance.key_backups import KeyBackups
from sim.world.compliance.settings import Data

HOUR_NS = 3_600_000_000_000
DAY_NS = 24 * HOUR_NS
ANSWER_WITHIN_NS = 30 * DAY_NS
"""Article 12(3): one month, taken as 30 days."""
_NONCE_BYTES = 12
_TAG_BYTES = 16


class RequestRefused(Exception):
    """A request was refused. The message gives the reason without revealing the data."""


class Consent(NamedTuple):
    """A subject's consent or withdrawal for one purpose, and the `version` of the text shown."""

    purpose: str
    given: bool
    time_ns: int
    version: int


@dataclass(slots=True)
class DataSubject:
    """A data subject, from enrolment to erasure. `held` lists legal cases that forbid erasure.

    `token` is the pseudonym used in all storage and logs. It cannot be linked to the person once an
    erasure has removed the name.
    """

    token: str
    key: bytes
    created_ns: int
    consents: list[Consent] = field(default_factory=list)
    held: dict[str, int] = field(default_factory=dict)
    rows: int = 0


Known = tuple[str, Sequence[str], Sequence[tuple[str, Mapping[str, str]]]]
"""A subject to import: its name, the purposes consented to, and its rows as (purpose, data)."""


class StoredDatum(NamedTuple):
    """What a replica stores of a subject: a token, a purpose, and ciphertext."""

    token: str
    number: int
    purpose: str
    stored_ns: int
    sealed: bytes


@dataclass(slots=True)
class Erasure:
    """An erasure request under article 17. `waiting` lists the replicas that have not confirmed."""

    number: int
    token: str
    rows: int
    """The number of rows that the subject ever had. Every row number is below it."""
    asked_ns: int
    waiting: list[str]
    backups_until_ns: int
    confirmed: dict[str, int] = field(default_factory=dict)

    def complete_ns(self) -> int | None:
        """Return when the data became unreadable, or None while a replica has not confirmed."""
        if self.waiting:
            return None
        return max(self.backups_until_ns, self.asked_ns, *self.confirmed.values())

    def overdue(self, now_ns: int) -> bool:
        """Return whether the deadline has passed while a replica has not confirmed."""
        return bool(self.waiting) and now_ns > self.asked_ns + ANSWER_WITHIN_NS


class DataManager:
    """The data of all subjects on the named `replicas`.

    Every request and action is logged in `audit`, with tokens and hashes of ciphertext but never
    names or data. Keys are derived from `seed` so that runs are repeatable. Their destruction is
    therefore a fact of the simulated system, not of the machine that runs the simulation.
    """

    def __init__(
        self, settings: Data, replicas: tuple[str, ...], audit: AuditLogger, seed: bytes
    ) -> None:
        if not replicas:
            raise ValueError("replicas: name at least one")
        self.settings = settings
        self.audit = audit
        self.subjects: dict[str, DataSubject] = {}
        self.replicas: dict[str, dict[tuple[str, int], StoredDatum]] = {
            name: {} for name in replicas
        }
        self.erasures: list[Erasure] = []
        self._seed = seed
        self.backups = KeyBackups(settings.backups.kept_ns) if settings.backups else None
        self.hidden: dict[str, list[StoredDatum]] = {}
        """For each replica, the rows that its operator has hidden from inspection."""
        self.stolen: dict[str, bytes] = {}
        """The keys that an insider has copied, by token."""
        self._enrolled = 0
        self._last_nonce = 0
        self._by_token: dict[str, DataSubject] = {}
        self._counts: dict[str, int] = {}
        """The number of rows that each token ever had, including erased subjects."""

    # Subjects and consent

    def enroll(self, name: str, now_ns: int) -> DataSubject:
        """Enrol a subject and give it its own key. Raises RequestRefused if the name is taken.

        A subject that was erased may enrol again, and gets a new token and key.
        """
        subject = self._create_subject(name, now_ns)
        self._audit_action(now_ns, "subject", "enroll", subject)
        return subject

    def take_over(self, population: Iterable[Known], now_ns: int) -> int:
        """Import subjects with their consents and data into every replica, and return how many.

        One audit record covers them all. Raises RequestRefused if a name is taken or a purpose
        unknown.
        """
        count = 0
        for name, consents, rows in population:
            subject = self._create_subject(name, now_ns)
            for purpose in consents:
                self._check_purpose(purpose)
                subject.consents.append(Consent(purpose, True, now_ns, 1))
            for purpose, data in rows:
                self._encrypt_and_store(subject, purpose, data, now_ns)
            count += 1
        self.audit.append(now_ns, "controller", "take_over", "subject/*", Outcome.DONE, count=count)
        return count

    def _create_subject(self, name: str, now_ns: int) -> DataSubject:
        """Register a subject with a pseudonym and a key. Raises RequestRefused if it exists."""
        if name in self.subjects:
            raise RequestRefused(f"subject {name!r} exists")
        self._enrolled += 1
        origin = self._seed + self._enrolled.to_bytes(8, "big") + name.encode()
        token = sha256(b"token" + origin).hexdigest()[:16]
        subject = DataSubject(token, sha256(b"key" + origin).digest(), now_ns)
        self.subjects[name] = self._by_token[token] = subject
        return subject

    def consent(self, name: str, purpose: str, *, given: bool, version: int, now_ns: int) -> None:
        """Record that a subject gives or withdraws consent for a purpose (article 7(3))."""
        subject = self._known_subject(name)
        self._check_purpose(purpose)
        self._audit_action(now_ns, "subject", "consent" if given else "withdraw", subject, purpose)
        subject.consents.append(Consent(purpose, given, now_ns, version))

    def consent_at(self, name: str, purpose: str, time_ns: int) -> Consent | None:
        """Return the statement in force at a time, to demonstrate consent (article 7(1))."""
        self._check_purpose(purpose)
        history = [c for c in self._known_subject(name).consents if c.purpose == purpose]
        before = [c for c in history if c.time_ns <= time_ns]
        return before[-1] if before else None

    def may_process(self, name: str, purpose: str, now_ns: int) -> bool:
        """Return whether a processor may process the data, as far as it knows at `now_ns`.

        A processor learns of consents and withdrawals `propagation_ns` late, so processing can
        continue for that long after a withdrawal.
        """
        consent = self.consent_at(name, purpose, now_ns - self.settings.propagation_ns)
        return consent is not None and consent.given

    # Data

    def store(self, name: str, purpose: str, data: Mapping[str, str], now_ns: int) -> int:
        """Encrypt data, store it on every replica, and return its row number. Requires consent."""
        subject = self._known_subject(name)
        now = self.consent_at(name, purpose, now_ns)
        if now is None or not now.given:
            self._audit_action(now_ns, "processor", "store", subject, purpose, Outcome.DENIED)
            raise RequestRefused(f"subject {name!r} has not consented to {purpose!r}")
        row = self._encrypt_and_store(subject, purpose, data, now_ns)
        self._audit_action(now_ns, "processor", "store", subject, sha256(row.sealed).hexdigest())
        return row.number

    def _encrypt_and_store(
        self, subject: DataSubject, purpose: str, data: Mapping[str, str], now_ns: int
    ) -> StoredDatum:
        """Encrypt data with the subject's key, write it to every replica, and return the row."""
        sealed = self._encrypt(subject, json.dumps(dict(data), sort_keys=True).encode())
        row = StoredDatum(subject.token, subject.rows, purpose, now_ns, sealed)
        subject.rows += 1
        self._counts[subject.token] = subject.rows
        for rows in self.replicas.values():
            rows[row.token, row.number] = row
        return row

    def row(self, name: str, number: int, replica: str) -> StoredDatum:
        """Return a row as a replica stores it. Raises RequestRefused if it does not exist."""
        row = self.replicas[replica].get((self._known_subject(name).token, number))
        if row is None:
            raise RequestRefused(f"subject {name!r} has no row {number}")
        return row

    def read(
        self, name: str, number: int, replica: str, now_ns: int, *, as_of_ns: int | None = None
    ) -> dict[str, str]:
        """Decrypt one row. Raises RequestRefused if it is missing or its purpose lacks consent.

        `as_of_ns` is the time up to which the reader knows of consents. If it is omitted,
        `may_process` decides.
        """
        row = self.row(name, number, replica)
        subject = self._known_subject(name)
        if as_of_ns is None:
            may = self.may_process(name, row.purpose, now_ns)
        else:
            consent = self.consent_at(name, row.purpose, as_of_ns)
            may = consent is not None and consent.given
        if not may:
            self._audit_action(now_ns, "processor", "read", subject, row.purpose, Outcome.DENIED)
            raise RequestRefused(f"subject {name!r} has not consented to {row.purpose!r}")
        return self._decrypt(subject.key, row)

    def export(self, name: str, now_ns: int, *, replica: str) -> str:
        """Return all data held about a subject, as JSON (article 20)."""
        subject = self._known_subject(name)
        stored = self.replicas[replica]
        keys = ((subject.token, number) for number in range(subject.rows))
        rows = [stored[key] for key in keys if key in stored]
        whole = {
            "schema": "creto-sim/subject/1",
            "subject": name,
            "consents": [consent._asdict() for consent in subject.consents],
            "rows": [
                {
                    "number": row.number,
                    "purpose": row.purpose,
                    "stored_ns": row.stored_ns,
                    "data": self._decrypt(subject.key, row),
                }
                for row in rows
            ],
        }
        self._audit_action(now_ns, "subject", "export", subject, f"{len(rows)} rows")
        return json.dumps(whole, indent=2, sort_keys=True)

    # Erasure, holds, retention

    def hold(self, name: str, case: str, now_ns: int) -> None:
        """Forbid a subject's erasure while a case is open (article 17(3)(e))."""
        subject = self._known_subject(name)
        self._audit_action(now_ns, "legal", "hold", subject, case)
        subject.held[case] = now_ns

    def lift(self, name: str, case: str, now_ns: int) -> None:
        """End a legal hold. Raises RequestRefused if there is none for this case."""
        subject = self._known_subject(name)
        if case not in subject.held:
            raise RequestRefused(f"subject {name!r} is not held for {case!r}")
        self._audit_action(now_ns, "legal", "lift", subject, case)
        del subject.held[case]

    def erase(self, name: str, now_ns: int) -> Erasure:
        """Destroy a subject's key, and ask all replicas to delete its rows.

        The result says which replicas and backups still hold data; call `confirm` when a replica
        has acted. Raises RequestRefused if the subject is under a legal hold or is unknown.
        """
        subject = self._known_subject(name)
        if subject.held:
            cases = ", ".join(subject.held)
            self._audit_action(now_ns, "subject", "erase", subject, cases, Outcome.DENIED)
            raise RequestRefused(f"subject {name!r} is held for {cases}")
        digest = sha256(subject.key).hexdigest()
        until = self.backups.until_ns(subject.token, now_ns) if self.backups else now_ns
        number = len(self.erasures)
        request = Erasure(number, subject.token, subject.rows, now_ns, list(self.replicas), until)
        self._audit_action(now_ns, "subject", "erase", subject, digest)
        self.erasures.append(request)
        del self.subjects[name], self._by_token[subject.token]
        return request

    def confirm(self, erasure: int, replica: str, now_ns: int, *, evasion: str = "") -> int:
        """Delete an erased subject's rows on one replica, and return how many it reports deleted.

        `evasion` makes the replica's operator cheat: `kept` leaves the rows, and `hidden` moves
        them out of sight.
        """
        request = self.erasures[erasure]
        if replica not in request.waiting:
            return 0
        about = f"subject/{request.token}"
        self.audit.append(now_ns, replica, "delete_rows", about, Outcome.DONE)
        request.waiting.remove(replica)
        request.confirmed[replica] = now_ns
        rows = self.replicas[replica]
        there = [(request.token, n) for n in range(request.rows) if (request.token, n) in rows]
        for key in there if evasion != "kept" else ():
            row = rows.pop(key)
            if evasion == "hidden":
                self.hidden.setdefault(replica, []).append(row)
        return len(there)

    def expire(self, replica: str, now_ns: int) -> int:
        """Delete a replica's rows that are past retention and not on hold; return how many."""
        limit = self.settings.retention_ns
        if not limit:
            return 0
        rows = self.replicas[replica]
        known = self._by_token
        old = [
            key
            for key, row in rows.items()
            if row.stored_ns < now_ns - limit and not (key[0] in known and known[key[0]].held)
        ]
        for key in old:
            del rows[key]
        if old:
            detail = f"{len(old)} rows"
            self.audit.append(now_ns, replica, "expire_rows", "*", Outcome.DONE, detail=detail)
        return len(old)

    # Backups and residual data

    def back_up(self, now_ns: int) -> None:
        """Expire old backups of the keys and make one, if there are backups."""
        if self.backups is not None:
            self.backups.expire(now_ns)
            self.backups.make({s.token: s.key for s in self.subjects.values()}, now_ns)

    def orphans(self, replica: str) -> dict[str, int]:
        """Count by token a replica's rows that have no subject and await no pending deletion."""
        found: dict[str, int] = {}
        waiting = dict.fromkeys(e.token for e in self.erasures if replica in e.waiting)
        for token, _ in self.replicas[replica]:
            if token not in self._by_token and token not in waiting:
                found[token] = found.get(token, 0) + 1
        return found

    def purge(self, replica: str) -> int:
        """Delete the orphans of a replica; return how many rows."""
        rows = self.replicas[replica]
        gone = self.orphans(replica)
        for key in [key for key in rows if key[0] in gone]:
            del rows[key]
        return sum(gone.values())

    def recoverable(self, token: str, now_ns: int) -> int:
        """Count a token's rows that can still be decrypted with any remaining key.

        This tries the current subject's key, the keys in unexpired backups, and stolen keys.
        """
        if self.backups is not None:
            self.backups.expire(now_ns)
        keys = [self.stolen.get(token), self.backups.key(token) if self.backups else None]
        if token in self._by_token:
            keys.append(self._by_token[token].key)
        stored = [
            rows[token, number]
            for rows in self.replicas.values()
            for number in range(self._counts.get(token, 0))
            if (token, number) in rows
        ]
        stored += [row for rows in self.hidden.values() for row in rows if row.token == token]
        return sum(
            any(key is not None and self._decrypts(key, row) for key in keys) for row in stored
        )

    def _decrypts(self, key: bytes, row: StoredDatum) -> bool:
        """Return whether a key decrypts a row to non-empty data."""
        try:
            return bool(self._decrypt(key, row))
        except ValueError:
            return False

    # Helpers

    def _known_subject(self, name: str) -> DataSubject:
        """Return a subject by name. Raises RequestRefused if it is unknown."""
        subject = self.subjects.get(name)
        if subject is None:
            raise RequestRefused(f"subject {name!r} is not known")
        return subject

    def _check_purpose(self, purpose: str) -> None:
        """Raise RequestRefused unless `purpose` is one of the configured purposes."""
        if purpose not in self.settings.purposes:
            known = ", ".join(self.settings.purposes)
            raise RequestRefused(f"purpose {purpose!r} is not one of {known}")

    def _audit_action(
        self,
        now_ns: int,
        actor: str,
        action: str,
        subject: DataSubject,
        detail: str = "",
        outcome: Outcome = Outcome.DONE,
    ) -> None:
        about = f"subject/{subject.token}"
        self.audit.append(now_ns, actor, action, about, outcome, detail=detail)

    def _encrypt(self, subject: DataSubject, data: bytes) -> bytes:
        """Encrypt with AES-GCM under the next nonce, and return nonce + tag + ciphertext."""
        self._last_nonce += 1
        nonce = self._last_nonce.to_bytes(_NONCE_BYTES, "big")
        sealed, tag = AES.new(subject.key, AES.MODE_GCM, nonce=nonce).encrypt_and_digest(data)
        return nonce + tag + sealed

    def _decrypt(self, key: bytes, row: StoredDatum) -> dict[str, str]:
        """Decrypt a row into its fields. Raises ValueError if authentication fails."""
        nonce = row.sealed[:_NONCE_BYTES]
        rest = row.sealed[_NONCE_BYTES:]
        cipher = AES.new(key, AES.MODE_GCM, nonce=nonce)
        opened = cipher.decrypt_and_verify(rest[_TAG_BYTES:], rest[:_TAG_BYTES])
        data: dict[str, str] = json.loads(opened)
        return data


def as_csv(exported: str) -> str:
    """Turn an export into CSV (RFC 4180): number, purpose, stored_ns, field, value."""
    out = io.StringIO()
    writer = csv.writer(out)
    writer.writerow(("number", "purpose", "stored_ns", "field", "value"))
    for row in json.loads(exported)["rows"]:
        for name, value in sorted(row["data"].items()):
            writer.writerow((row["number"], row["purpose"], row["stored_ns"], name, value))
    return out.getvalue()


def rows_of(exported: str) -> list[tuple[str, dict[str, str]]]:
    """Parse an export into (purpose, data) pairs in row order, as `store` takes them."""
    return [(row["purpose"], row["data"]) for row in json.loads(exported)["rows"]]
