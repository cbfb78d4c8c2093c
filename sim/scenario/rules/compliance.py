"""Checks of the `compliance` section: roles, personal data, events and insiders.

Policies are read and validated against their schema here, so that a scenario with invalid policies
never starts.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from typing import Any

from sim.scenario.rules.rulebook import Finding, needs
from sim.scenario.sections.validators import EqualStake
from sim.settings.input_files import as_input, input_text
from sim.settings.quantities import DURATION
from sim.world.compliance import settings as events
from sim.world.compliance.settings import Compliance, Data

_WHERE = "compliance"
MOST_BACKUPS = 1_000
"""The most backups of the keys that may be kept at one time."""


@needs("compliance", "validators")
def _audit(compliance: Compliance | None, validators: Any) -> Iterator[Finding]:
    """Refuse an audit log with an unknown keeper, too many witnesses or invalid archiving."""
    if compliance is None:
        return
    audit = compliance.audit
    path = (_WHERE, "audit")
    if audit.keeper >= validators.count:
        last = validators.count - 1
        yield (*path, "keeper"), f"no genesis validator {audit.keeper}: expected 0 to {last}"
    for key in ("random", "count"):
        if (number := getattr(audit.witnesses, key, 0)) >= validators.count:
            yield (
                (*path, "witnesses", key),
                f"{validators.count} validators are too few for the keeper and {number} witnesses: "
                f"use at most {validators.count - 1}",
            )
    if audit.rotate_at_ppm is not None and audit.capacity_bytes is None:
        yield (*path, "rotate_at"), "is a share of the log's capacity, so it requires `capacity`"
    for index, insider in enumerate(compliance.insiders):
        archived = audit.rotate_at_ppm is not None or audit.retention_ns is not None
        if isinstance(insider, events.LogTampering | events.SplitView) and archived:
            yield (
                (_WHERE, "insiders", index),
                "cannot be combined with `rotate_at` or `retention`, because the insider cannot "
                "rebuild the Merkle tree over archived records; remove the insider or that key",
            )


@needs("compliance", "protocol")
def _epochs_there(compliance: Compliance | None, protocol: Any) -> Iterator[Finding]:
    """Refuse `compliance` for a protocol without epochs."""
    if compliance is not None and not protocol.has_epochs:
        yield (
            (_WHERE,),
            f"the audit log's head is signed at the start of each epoch, but `{protocol.kind}` has "
            "no epochs: remove this section, or use `protocol: {kind: creto}`",
        )


@needs("storage", "start_from", "protocol", "validators")
def _stores(
    storage: str | None, start_from: str | None, protocol: Any, validators: Any
) -> Iterator[Finding]:
    """Refuse `storage` or `start_from` without a ledger, and an unusable `start_from`."""
    if not protocol.has_ledger:
        for key, value in (("storage", storage), ("start_from", start_from)):
            if value not in (None, "memory"):
                yield (key,), f"`{protocol.kind}` has no stakes or reputations to store"
    if start_from is None:
        return
    earlier = as_input(start_from)
    if earlier.problem not in (None, os.strerror(errno.ENOENT)):
        yield ("start_from",), earlier.problem
    elif (earlier.origin / "RUNNING").exists():
        yield ("start_from",), f"the run {earlier.origin.name} has not finished"
    elif not (earlier.origin / "replicate=000" / "store").is_dir():
        yield (
            ("start_from",),
            f"`{start_from}` contains no store: use the directory of a run with `storage: rocksdb` "
            "and no sweep",
        )
    if not isinstance(validators.stake, EqualStake):
        yield ("validators", "stake"), "cannot be combined with `start_from`, which sets the stakes"


@needs("compliance")
def _policies_fit(compliance: Compliance | None) -> Iterator[Finding]:
    """Refuse Cedar policies or a schema that cannot be read, loaded or validated."""
    if compliance is None:
        return
    access = compliance.access
    path = (_WHERE, "access")
    from sim.world.compliance.access_controller import Engine, PolicyError, read_policies

    if access.policies is None and access.schema_file is None:
        return
    key = "schema_file" if access.policies is None else "policies"
    for name, file in (("policies", access.policies), ("schema_file", access.schema_file)):
        try:
            if file is not None:
                input_text(file)
        except ValueError as error:
            yield (*path, name), str(error)
            return
    try:
        Engine(**read_policies(access.policies, access.schema_file))
    except PolicyError as error:
        yield (*path, key), str(error)
    except ModuleNotFoundError as error:
        yield (*path, "policies"), str(error)


@needs("compliance")
def _people(compliance: Compliance | None) -> Iterator[Finding]:
    """Refuse duplicate names, conflicting or missing roles, and inapplicable routine rates."""
    if compliance is None:
        return
    from sim.world.compliance.access_controller import CONFLICTS

    names: dict[str, None] = {}
    everybody: tuple[tuple[str, tuple[Any, ...]], ...] = (
        ("people", compliance.people),
        ("services", compliance.services),
    )
    for key, items in everybody:
        for index, item in enumerate(items):
            if item.name in names:
                message = f"`{item.name}` is already the name of another person or service"
                yield (_WHERE, key, index, "name"), message
            names[item.name] = None
    for index, person in enumerate(compliance.people):
        for one, other in CONFLICTS:
            if one in person.roles and other in person.roles:
                yield (
                    (_WHERE, "people", index, "roles"),
                    f"one person cannot be both {one} and {other} (separation of duties): assign "
                    "one role to someone else",
                )
        if person.rate_nhz and not any(r in person.roles for r in ("operator", "auditor")):
            message = "only operators and auditors have routine duties: remove this key"
            yield (_WHERE, "people", index, "rate"), message
        if person.mistakes_ppm and not person.rate_nhz:
            message = "is a share of the person's routine actions, so it requires `rate`"
            yield (_WHERE, "people", index, "mistakes"), message
    roles = {role for person in compliance.people for role in person.roles}
    for role, why in _required_roles(compliance):
        if role not in roles:
            yield (_WHERE, "people"), f"nobody has the role {role}, which {why}"


def _required_roles(compliance: Compliance) -> Iterator[tuple[str, str]]:
    """Yield each role that someone must hold, with its duty as a phrase for error messages."""
    yield "auditor", "inspects the log"
    kinds = [event.kind for event in compliance.events]
    if compliance.data is not None:
        yield "data_officer", "handles data subject requests"
    if compliance.response is not None or "revocation" in kinds:
        yield "security_officer", "handles incident containment and revokes permissions"
    if compliance.audit.rotate_at_ppm is not None:
        yield "records_officer", "archives the log"
    if "hold" in kinds:
        yield "legal", "places legal holds"
    if "deploy" in kinds or "roll_back" in kinds:
        yield "deployer", "deploys"


@needs("compliance", "validators")
def _data(compliance: Compliance | None, validators: Any) -> Iterator[Finding]:
    """Refuse invalid purposes, regions or backups of personal data, and services without it."""
    if compliance is None:
        return
    data = compliance.data
    path = (_WHERE, "data")
    if data is None:
        if compliance.services:
            yield (_WHERE, "services"), "services process personal data: add `data`"
        return
    lived_in = dict.fromkeys(validators.placement.each(validators.count))
    if not data.purposes:
        yield (*path, "purposes"), "must list at least one purpose for the personal data"
    if not data.regions:
        yield (*path, "regions"), "must list at least one region for the personal data"
    for key, values in (("purposes", data.purposes), ("regions", data.regions)):
        for index, value in enumerate(values):
            if value in values[:index]:
                yield (*path, key, index), f"`{value}` is listed twice"
    for index, region in enumerate(data.regions):
        if region not in lived_in:
            yield (*path, "regions", index), f"there are no genesis validators in `{region}`"
    for index, service in enumerate(compliance.services):
        where = (_WHERE, "services", index)
        if service.purpose not in data.purposes:
            yield (*where, "purpose"), _unknown("purpose", service.purpose, data.purposes)
        if service.region not in data.regions:
            yield (*where, "region"), _unknown("replica", service.region, data.regions)
    kept = data.backups
    if kept is not None and kept.kept_ns // kept.every_ns > MOST_BACKUPS:
        yield (
            (*path, "backups"),
            f"would retain {kept.kept_ns // kept.every_ns:,} backups; the limit is "
            f"{MOST_BACKUPS:,}",
        )


def _unknown(what: str, value: str, known: tuple[str, ...]) -> str:
    return f"{what} `{value}` is not one of {', '.join(known)}"


@needs("compliance", "duration")
def _events(compliance: Compliance | None, duration: int) -> Iterator[Finding]:
    """Refuse compliance events and insiders with invalid times or references."""
    if compliance is None:
        return
    for key, items in (("events", compliance.events), ("insiders", compliance.insiders)):
        for index, item in enumerate(items):
            if item.at_ns >= duration:
                yield (
                    (_WHERE, key, index, "at"),
                    f"{DURATION.format(item.at_ns)} is not before the end of the run "
                    f"({DURATION.format(duration)}), so it would never happen",
                )
            until = getattr(item, "until_ns", None)
            if until is not None and until <= item.at_ns:
                yield (_WHERE, key, index, "until"), "must be after `at`"
    for index, event in enumerate(compliance.events):
        yield from _event((_WHERE, "events", index), event, compliance)
    for index, insider in enumerate(compliance.insiders):
        yield from _insider((_WHERE, "insiders", index), insider, compliance)


def _event(path: tuple[Any, ...], event: Any, compliance: Compliance) -> Iterator[Finding]:
    """Yield errors for a compliance event's service, data subjects, purpose or notification."""
    if isinstance(event, events.Revocation):
        names = tuple(service.name for service in compliance.services)
        if event.service not in names:
            yield (*path, "service"), _unknown("service", event.service, names or ("none",))
        return
    if not isinstance(event, events.DataRequest | events.Withdrawal | events.Hold | events.Breach):
        return
    data = compliance.data
    if data is None:
        yield path, f"`{event.kind}` concerns personal data: add `data`"
        return
    yield from _subjects(path, event, data)
    if isinstance(event, events.Withdrawal) and event.purpose not in data.purposes:
        yield (*path, "purpose"), _unknown("purpose", event.purpose, data.purposes)
    notifies = isinstance(event, events.Breach) and event.subjects_after_ns is not None
    if notifies and not event.high_risk:
        yield (
            (*path, "subjects_after"),
            "data subjects are notified only of high-risk breaches (GDPR article 34): add "
            "`high_risk: true`, or remove this key",
        )


def _subjects(path: tuple[Any, ...], event: Any, data: Data) -> Iterator[Finding]:
    """Yield an error if an event refers to a data subject that does not exist."""
    first = event.subject if isinstance(event, events.Hold) else getattr(event, "first", 0)
    count = getattr(event, "subjects", 1)
    if first + count > data.subjects:
        key = "subject" if isinstance(event, events.Hold) else "subjects"
        message = f"there is no subject {first + count - 1}: expected 0 to {data.subjects - 1}"
        yield (*path, key), message


def _insider(path: tuple[Any, ...], insider: Any, compliance: Compliance) -> Iterator[Finding]:
    """Yield errors for an insider that names an unknown person or data replica."""
    names = tuple(person.name for person in compliance.people)
    if isinstance(insider, events.PrivilegeEscalation):
        for key, name in (("person", insider.person), ("stolen", insider.stolen)):
            if name is not None and name not in names:
                yield (*path, key), _unknown("person", name, names)
    elif isinstance(insider, events.ErasureEvasion):
        if compliance.data is None:
            yield path, "erasure evasion requires personal data: add `data`"
        elif insider.region not in compliance.data.regions:
            yield (
                (*path, "region"),
                _unknown("replica", insider.region, compliance.data.regions),
            )
