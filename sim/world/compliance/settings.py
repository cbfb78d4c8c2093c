"""The `compliance` section of a scenario: audit log, access control, personal data and insiders."""

from __future__ import annotations

from typing import Annotated, Literal, TypeAlias, get_args

from sim.settings.distributions import Instant
from sim.settings.fields import ByKind, Count, Flag, Text, duration, rate, settings, share, size
from sim.settings.selection import REGION_NAME, Random, Selection, ValidatorIndex

Name: TypeAlias = Annotated[
    str, Text(40, r"[a-z][a-z0-9_-]*", "a name of lowercase letters and digits")
]
Role: TypeAlias = Literal[
    "operator",
    "auditor",
    "deployer",
    "security_officer",
    "records_officer",
    "data_officer",
    "legal",
]
RegionName: TypeAlias = Annotated[str, REGION_NAME]
Pause: TypeAlias = Annotated[int, duration("1 ms", "365 d")]
Span: TypeAlias = Annotated[int, duration("0 s", "365 d")]
Rate: TypeAlias = Annotated[int, rate("0 /s", "10000 /s")]
SubjectIndex: TypeAlias = Annotated[int, Count(0, 999_999)]
SubjectCount: TypeAlias = Annotated[int, Count(1, 1_000_000)]
THREE: Selection = Random(random=3)


@settings
class Audit:
    """The audit log: who signs it, who checks it, and what happens when it cannot be written."""

    keeper: ValidatorIndex = 0
    """The validator that keeps the log, and signs the head of its Merkle tree at each epoch."""
    witnesses: Selection = THREE
    """The validators that co-sign each tree head if it extends the log that they know. The keeper
    is never a witness."""
    gossip: Annotated[bool, Flag()] = True
    """Whether witnesses exchange the heads that they co-signed, which can expose a split view."""
    inspect_every_ns: Pause = 10_000_000_000
    """How often an auditor checks the log against the heads that witnesses keep (assumption)."""
    capacity_bytes: Annotated[int, size("1 KiB", "1000 GB")] | None = None
    """Capacity of the log's store; unlimited if omitted."""
    on_failure: Literal["stop", "degrade"] = "stop"
    """What happens to an action that cannot be recorded. `stop` refuses it. `degrade` allows it and
    counts it as missing. NIST SP 800-53 AU-5 requires this choice."""
    rotate_at_ppm: Annotated[int, share("1 %", "100 %")] | None = None
    """Fill level at which the records officer archives the records that a co-signed head covers."""
    retention_ns: Pause | None = None
    """Age at which the contents of records are deleted; their hashes are kept. If omitted, contents
    are kept forever."""


@settings
class Access:
    """Limits of the access controller (assumptions, within the bounds of common baselines)."""

    policies: Annotated[str, Text(200, what="the path of a Cedar file")] | None = None
    """Path of a file of Cedar policies, relative to the scenario file. If omitted, the built-in
    policies apply."""
    schema_file: Annotated[str, Text(200, what="the path of a Cedar schema")] | None = None
    """Path of the Cedar schema of those policies. If omitted, the built-in schema applies."""
    cache_ns: Annotated[int, duration("0 s", "1 h")] = 2_000_000_000
    """How long an allow decision is cached, which bounds how long a revocation takes to apply."""
    session_ns: Pause = 28_800_000_000_000
    """Longest duration of a session."""
    idle_ns: Pause = 900_000_000_000
    """Longest idle time within a session."""
    failures: Annotated[int, Count(1, 100)] = 3
    """Number of failed log-ons within `failure_window` that lock a principal out."""
    failure_window_ns: Pause = 300_000_000_000
    """Length of the window in which failed log-ons are counted."""
    lock_out_ns: Pause = 1_800_000_000_000
    """How long a lock-out lasts."""


@settings
class Person:
    """A person who acts through the access controller."""

    name: Name
    """Unique name, used in the audit log."""
    roles: tuple[Role, ...]
    """Roles of the person. Some roles are mutually exclusive (separation of duties)."""
    region: RegionName | None = None
    """Region whose validators the person may act on; all regions if omitted."""
    clearance: Annotated[int, Count(0, 3)] = 2
    """Clearance level of the person. Acting on production requires at least 2."""
    rate_nhz: Rate = 0
    """Rate of the person's routine actions: operators inspect validators and rotate keys, and
    auditors read the log."""
    mistakes_ppm: Annotated[int, share()] = 0
    """Share of routine actions that go wrong through a failed log-on, a missing second factor, or
    an action that belongs to another role."""


@settings
class Service:
    """A program that processes subjects' data for one purpose, under a processor's role."""

    name: Name
    """Unique name, used in the audit log."""
    purpose: Name
    """Purpose of the processing: one of `data.purposes`."""
    region: RegionName
    """Region in which the service runs. It reads the replica of that region."""
    rate_nhz: Rate
    """Rate at which the service reads. Each read fetches one row of one subject."""


@settings
class Requests:
    """The rates of data subjects' requests, for all subjects together. Articles refer to the
    GDPR."""

    access_nhz: Rate = 0
    """Rate of requests to see the stored data (GDPR article 15)."""
    export_nhz: Rate = 0
    """Rate of requests for a portable copy (GDPR article 20)."""
    erasure_nhz: Rate = 0
    """Rate of requests for erasure (GDPR article 17)."""
    withdrawal_nhz: Rate = 0
    """Rate of consent withdrawals for one purpose (GDPR article 7(3))."""


@settings
class Backups:
    """Backups of the subjects' keys. An erasure is complete when the last backup with the key has
    expired."""

    every_ns: Pause
    """Interval between backups, from the start of the run."""
    kept_ns: Pause
    """How long each backup is kept."""


@settings
class Data:
    """Personal data: its subjects, its replicas, and how requests are handled."""

    subjects: SubjectCount
    """Number of subjects at the start."""
    purposes: tuple[Name, ...]
    """Purposes for which data may be processed."""
    regions: tuple[RegionName, ...]
    """Regions that have a replica; the first is the controller's. Each needs a validator to host
    its replica."""
    consenting_ppm: Annotated[int, share()] = 1_000_000
    """Share of the subjects that consent at the start, drawn for each purpose."""
    rows: Annotated[int, Count(1, 1_000)] = 1
    """Number of rows stored per subject for each purpose that it consents to."""
    row_size_bytes: Annotated[int, size("16 B", "64 KiB")] = 256
    """Size of a row before encryption."""
    requests: Requests = Requests()
    """Rates of the subjects' own requests."""
    handling_ns: Annotated[int, duration("0 s", "60 d")] = 10_000_000
    """Time that a data officer spends on one request; requests are handled first in, first out."""
    propagation_ns: Pause = 2_000_000_000
    """A replica stops processing if it has received no consent update for this long."""
    retry_ns: Pause = 500_000_000
    """Time between two attempts to reach a replica."""
    inspect_every_ns: Pause = 5_000_000_000
    """How often an auditor searches every replica for rows of erased subjects."""
    backups: Backups | None = None
    """Backups of the subjects' keys; none if omitted."""
    retention_ns: Pause | None = None
    """Age at which rows are deleted. If omitted, rows are kept forever."""


@settings
class Transit:
    """The CPU cost of encryption in transit, at both ends of a connection.

    ML-KEM and AES-GCM are not actually run. The defaults are assumptions, of the order of TLS 1.3
    on one server core.
    """

    handshake_ns: Annotated[int, duration("0 s", "1 s")] = 1_000_000
    """CPU time of a new connection, which is opened at each log-on and at each retry to a
    replica."""
    per_kib_ns: Annotated[int, duration("0 s", "1 ms")] = 500
    """CPU time to encrypt or decrypt one KiB, at each end."""


@settings
class Response:
    """How fast people respond to an incident. The defaults are assumptions; replace them with
    timings from your own drills."""

    react_ns: Pause = 2_000_000_000
    """Time from the detection of an incident to the first step of the response."""
    step_ns: Pause = 1_000_000_000
    """Time between two steps of the response."""
    denials: Annotated[int, Count(1, 10_000)] = 5
    """Number of access denials for one principal within `window` that opens an incident."""
    window_ns: Pause = 60_000_000_000
    """Length of the window in which denials are counted."""


DEFAULT_PEOPLE: tuple[Person, ...] = tuple(
    Person(name=role.replace("_", "-"), roles=(role,)) for role in get_args(Role)
)
"""One person per role, each of whom acts only when an event requires it."""


@settings
class DataRequest:
    """Several subjects make the same request at once."""

    kind: Literal["access", "export", "erasure"]
    """The kind of request: to see the data, to get a portable copy, or to erase it."""
    at_ns: Instant
    """When the subjects make the request."""
    first: SubjectIndex = 0
    """Index of the first subject."""
    subjects: SubjectCount = 1
    """Number of subjects, consecutive from `first`."""


@settings
class Withdrawal:
    """Several subjects withdraw their consent to a purpose at once."""

    kind: Literal["withdrawal"]
    at_ns: Instant
    """When the subjects withdraw their consent."""
    purpose: Name
    """The purpose: one of `data.purposes`."""
    first: SubjectIndex = 0
    """Index of the first subject."""
    subjects: SubjectCount = 1
    """Number of subjects, consecutive from `first`."""


@settings
class Hold:
    """A legal hold forbids the erasure of a subject's data (GDPR article 17(3)(e))."""

    kind: Literal["hold"]
    subject: SubjectIndex
    """Index of the subject."""
    case: Name = "case"
    """Name of the case."""
    at_ns: Instant
    """When the hold begins."""
    until_ns: Instant | None = None
    """When the hold ends. If omitted, it never ends."""


@settings
class Revocation:
    """A security officer revokes the role of a service."""

    kind: Literal["revocation"]
    service: Name
    """Name of the service."""
    at_ns: Instant
    """When the role is revoked."""


@settings
class SoftwareDeployment:
    """The pipeline deploys a version, or rolls one back, through the access controller."""

    kind: Literal["deploy", "roll_back"]
    """Whether the version is deployed or rolled back."""
    version: Annotated[str, Text(40, r"[a-z0-9][a-z0-9._-]*", "a version")]
    """Name of the version."""
    stage: Literal["staging", "production"] = "production"
    """Target environment."""
    at_ns: Instant
    """When the deployment begins."""


@settings
class Breach:
    """Personal data is leaked. The GDPR's deadlines for notifying the authority and the data
    subjects (articles 33 and 34) run from the time at which the data controller learns of the
    breach."""

    kind: Literal["breach"]
    at_ns: Instant
    """When the breach happens."""
    subjects: SubjectCount = 1
    """Number of subjects affected."""
    high_risk: Annotated[bool, Flag()] = False
    """Whether the breach is high-risk, so that the subjects must be notified (GDPR article 34)."""
    processor_after_ns: Span = 0
    """Time from the breach until the data processor learns of it."""
    controller_after_ns: Span = 0
    """Time from when the processor learns of the breach until it notifies the controller (GDPR
    article 33(2))."""
    authority_after_ns: Span | None = None
    """Time from when the data controller learns of the breach until it notifies the supervisory
    authority; never if omitted."""
    subjects_after_ns: Span | None = None
    """Time from when the data controller learns of the breach until it notifies the data subjects;
    never if omitted."""


@settings
class LogFault:
    """The audit log's store rejects writes."""

    kind: Literal["log_fault"]
    at_ns: Instant
    """When the fault begins."""
    until_ns: Instant
    """When the fault ends."""


Event: TypeAlias = Annotated[
    DataRequest | Withdrawal | Hold | Revocation | SoftwareDeployment | Breach | LogFault, ByKind()
]


@settings
class LogTampering:
    """An insider with full access to the audit log's store tampers with it.

    `edit` changes a record but not the hash tree. `rewrite` changes a record and rebuilds the tree.
    `delete` removes a record, and `truncate` removes the last ones. `insert` adds a record in the
    middle, and `back_date` adds one at the end with an earlier time.
    """

    kind: Literal["edit", "rewrite", "delete", "truncate", "insert", "back_date"]
    """The kind of tampering."""
    at_ns: Instant
    """When the log is changed."""
    reach: Literal["witnessed", "newest"] = "witnessed"
    """Which records are changed. `witnessed`: records that a co-signed head covers. `newest`: only
    records after the last such head."""
    back_ns: Annotated[int, duration("1 ms", "365 d")] = 5_000_000_000
    """How far back a back-dated record is dated."""


@settings
class SplitView:
    """The keeper of the log shows some witnesses a different log."""

    kind: Literal["split_view"]
    at_ns: Instant
    """When the keeper starts to show the second log."""
    shown_to: Annotated[int, Count(1, 1_000)] = 1
    """Number of witnesses, counted from the first, that are shown the second log."""


@settings
class PrivilegeEscalation:
    """A person repeatedly attempts an action that their roles do not permit, until the incident
    response stops them."""

    kind: Literal["privilege_escalation"]
    person: Name = "operator"
    """Name of the person: one of `people`."""
    action: Literal["slash", "deploy", "grant_role", "set_retention"] = "slash"
    """The action that the person attempts."""
    stolen: Name | None = None
    """Name of a person whose stolen session is used, including the second factor. If omitted, the
    attacker uses their own."""
    at_ns: Instant
    """When the first attempt is made."""
    every_ns: Annotated[int, duration("1 ms", "1 d")] = 1_000_000_000
    """Time between two attempts."""


@settings
class ErasureEvasion:
    """The operator of a replica confirms deletions but keeps the rows."""

    kind: Literal["erasure_evasion"]
    region: RegionName
    """Region of the replica."""
    at_ns: Instant
    """Time from which the operator evades deletions."""
    keys: Annotated[bool, Flag()] = False
    """Whether the insider copied the subjects' keys at `at`, and so can still read the rows."""
    hidden: Annotated[bool, Flag()] = False
    """Whether the rows are moved out of the store that auditors inspect."""


Insider: TypeAlias = Annotated[
    LogTampering | SplitView | PrivilegeEscalation | ErasureEvasion, ByKind()
]


@settings
class Compliance:
    """Audit log, access control and personal data, with their users and attackers."""

    audit: Audit = Audit()
    """Signing, witnessing, capacity and retention of the audit log."""
    access: Access = Access()
    """Policies, caching, sessions and lock-outs of the access controller."""
    people: tuple[Person, ...] = DEFAULT_PEOPLE
    """The people who act through the access controller; one per role if omitted."""
    services: tuple[Service, ...] = ()
    """Services that process personal data."""
    data: Data | None = None
    """The personal data that the system holds; none if omitted."""
    transit: Transit = Transit()
    """Cost of encryption in transit."""
    response: Response | None = None
    """How people respond to incidents. If omitted, incidents are recorded but not acted on."""
    events: tuple[Event, ...] = ()
    """Scheduled events: requests, withdrawals, legal holds, revocations, deployments, breaches and
    log faults."""
    insiders: tuple[Insider, ...] = ()
    """Attacks by insiders."""
