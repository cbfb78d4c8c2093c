"""The `clouds` section of a scenario: networks, traffic, keys, audit trails, backups and recovery.

Runs and deployment plans (`creto-sim export`) read the same settings.
"""

from __future__ import annotations

import ipaddress
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, Literal, TypeAlias, TypeVar

from sim.settings.distributions import BuiltInDistribution, Distribution, Instant, Lognormal
from sim.settings.fields import (
    ByKind,
    Count,
    Marker,
    Text,
    bandwidth,
    duration,
    rate,
    settings,
    size,
)
from sim.settings.quantities import QuantityError

T = TypeVar("T")
_DAY_NS = 86_400 * 10**9
_MINUTE_NS = 60 * 10**9
ANYWHERE = "0.0.0.0/0"
_DECISION = Lognormal(kind="lognormal", median_ns=10 * _MINUTE_NS, sigma_micro=700_000)
_RESTART = BuiltInDistribution(kind="known", figure="vm_restart")
_LAG = Lognormal(kind="lognormal", median_ns=_MINUTE_NS // 2, sigma_micro=1_000_000)
TUNNEL_BITS_PER_S = 1_250_000_000
"""The AWS Site-to-Site VPN quota of 1.25 Gbit/s per tunnel."""


@dataclass(frozen=True, slots=True)
class Addresses(Marker):
    """A block of IPv4 addresses, kept as text."""

    def parse(self, value: object) -> str:
        """Return an IPv4 CIDR block in canonical form. Raises QuantityError."""
        if not isinstance(value, str):
            raise QuantityError('expected a CIDR block, such as "10.20.0.0/16"')
        try:
            return str(ipaddress.IPv4Network(value))
        except ValueError as error:
            raise QuantityError(f"`{value}` is not an IPv4 CIDR block: {error}") from None

    def plain(self, value: str) -> str:
        return value

    def json_schema(self) -> dict[str, Any]:
        return {"type": "string", "pattern": r"^\d+\.\d+\.\d+\.\d+/\d+$"}


Block: TypeAlias = Annotated[str, Addresses()]
PlaceName: TypeAlias = Annotated[str, Text(64, what="a region or a provider", place=True)]
Port: TypeAlias = Annotated[int, Count(1, 65_535)]


@settings
class ValidatorTraffic:
    """Validators may send to validators. Messages that no entry allows are dropped."""

    kind: Literal["validators"]
    source: tuple[PlaceName, ...] = ()
    """Regions or providers of the senders; all if omitted."""
    target: tuple[PlaceName, ...] = ()
    """Regions or providers of the receivers; all if omitted."""

    def allows(self, source: str, target: str) -> bool:
        """Return whether a message from region `source` to region `target` may pass."""
        return all(
            not names or region in names or region.partition(":")[0] in names
            for names, region in ((self.source, source), (self.target, target))
        )


@settings
class AgentTraffic:
    """Agents may reach gateways."""

    kind: Literal["agents"]
    networks: tuple[Block, ...] = (ANYWHERE,)
    """Address blocks from which agents may connect."""


@settings
class OperatorTraffic:
    """Operators may administer machines."""

    kind: Literal["operators"]
    networks: tuple[Block, ...]
    """Address blocks from which operators may connect. The whole internet is not allowed."""


@settings
class MetricsTraffic:
    """Monitoring may read metrics."""

    kind: Literal["metrics"]
    networks: tuple[Block, ...]
    """Address blocks from which metrics may be read. The whole internet is not allowed."""


Allowance: TypeAlias = Annotated[
    ValidatorTraffic | AgentTraffic | OperatorTraffic | MetricsTraffic, ByKind()
]


@settings
class Ports:
    """The TCP ports on which validators listen."""

    validators: Port = 7_000
    """Port for consensus messages and for batches between gateways."""
    agents: Port = 443
    """Port for agents' traffic."""
    metrics: Port = 9_464
    """Port for OpenMetrics. The default is the usual OpenTelemetry exporter port."""
    administration: Port = 22
    """Port for administration over SSH."""


@settings
class Tunnels:
    """The links between clouds, in place of the largest VPN that the providers sell.

    All connections share a link fairly, so heavy flows queue when it is saturated, and votes pass.
    """

    bandwidth_bits_per_s: Annotated[int, bandwidth("1 Mbit/s", "100000 Gbit/s")] = TUNNEL_BITS_PER_S
    """Bandwidth of one tunnel in each direction (AWS Site-to-Site VPN: up to 1.25 Gbit/s). For
    parallel tunnels, give their sum."""
    between: Literal["regions", "providers"] = "regions"
    """With `regions`, each pair of regions in different clouds has its own tunnel. With
    `providers`, each pair of providers shares one."""


@settings
class Keys:
    """Encryption keys of disks, backups and audit trails; each cloud has its own."""

    rotation_ns: Annotated[int, duration("90 d", "2560 d")] = 365 * _DAY_NS
    """Time between two key rotations (AWS KMS allows 90 to 2,560 days, and 365 by default)."""


@settings
class LocalKeys:
    """Validators hold their consensus keys and sign on their own processors."""

    kind: Literal["local"]


@settings
class ServiceKeys:
    """The region's KMS holds the consensus keys, so every signature waits for a KMS response."""

    kind: Literal["service"]
    quota_nhz: Annotated[int, rate("1 /h", "1000000 /s")] | None = None
    """Signing rate that all validators of the region share, like a per-account quota. Further
    requests wait. If omitted, the provider's default applies: 1,000 /s at AWS and 200 /s at
    Azure."""
    burst: Annotated[int, Count(1, 1_000_000)] | None = None
    """Number of signatures granted at once after an idle period. If omitted, it is the quota over
    the provider's window, which is 1 s at AWS and 10 s at Azure."""
    latency_ns: Annotated[int, duration("0 s", "1 min")] = 50_000_000
    """Median latency of a signing request (50 to 200 ms has been reported for AWS KMS)."""
    latency_p99_ns: Annotated[int, duration("0 s", "10 min")] = 200_000_000
    """99th percentile of the latency of a signing request."""


Custody: TypeAlias = Annotated[LocalKeys | ServiceKeys, ByKind()]


@settings
class AuditTrail:
    """The cloud providers' own audit logs of operations on the deployment."""

    retention_ns: Annotated[int, duration("1 d", "3650 d")] = 365 * _DAY_NS
    """How long audit records are protected from change and deletion."""
    delivery: dict[str, Distribution] = field(default_factory=dict)
    """Time until an audit record can be read outside its region, such as `{kind: known, figure:
    cloudtrail_delivery}`. Keys are regions or providers, and a region's entry takes precedence.
    Runs do not simulate the trail of a region without an entry."""


@settings
class DiskBackups:
    """Backups of validators' disks in their region."""

    every_ns: Annotated[int, duration("1 h", "7 d")] = 3_600 * 10**9
    """Time between two backups (AWS Backup: at least one hour)."""
    keep_ns: Annotated[int, duration("1 d", "3650 d")] = 35 * _DAY_NS
    """How long each backup is kept."""
    per: Literal["validator", "region", "provider"] = "region"
    """Whose disk is backed up: that of every validator, or of the first in each region or at each
    provider. All validators hold the same chain, so operators restore them from shared backups."""

    def counts(self, regions: Iterable[str]) -> Counter[str]:
        """Return the number of disks backed up in each region, given each validator's region."""
        counts = Counter(regions)
        if self.per == "provider":
            return Counter({at.partition(":")[0]: at for at in reversed(counts)}.values())
        return counts if self.per == "validator" else Counter(list(counts))


@settings
class ChainHistory:
    """Copies of the chain that outlast the validators' pruning. They are billed, not simulated."""

    retention_ns: Annotated[int, duration("1 d", "3650 d")]
    """How long the copies keep each block and its transactions."""
    archive_nodes: Annotated[int, Count(0, 100)] = 0
    """Number of non-voting nodes that keep the history on volumes. Each has the machine type of its
    region's validators."""
    object_storage: Annotated[int, Count(0, 100)] = 0
    """Number of regions with a copy in S3 Standard or Azure's hot Blob Storage."""
    regions: tuple[PlaceName, ...] = ()
    """The regions that get the archive nodes, and the copies in object storage, in turn. Each needs
    a validator. If omitted, they are the validators' regions in the order of their placement."""


@settings
class RecordRate:
    """The rate at which a region writes off-chain data, such as audit records and personal data."""

    at_ns: Instant
    """Time from which this rate applies."""
    rate_bits_per_s: Annotated[int, bandwidth("1 bit/s", "1 Tbit/s")]
    """Rate at which each region writes the data."""


@settings
class Recovery:
    """Disaster recovery after an outage that leaves the remaining validators without a quorum.

    While they still have a quorum, consensus continues by itself and none of these stages occurs.
    """

    checks_every_ns: Annotated[int, duration("1 s", "1 h")] = 30 * 10**9
    """Time between two health checks (Amazon Route 53 uses 30 s, or 10 s at a higher price)."""
    checks_failed: Annotated[int, Count(1, 100)] = 3
    """Number of consecutive failed health checks that raise the alarm (3 in Amazon Route 53)."""
    decision: Distribution = _DECISION
    """Time from the alarm to the decision to fail over. The default assumes a manual decision; use
    a short `fixed` time for automatic failover."""
    standby: Literal["none", "warm", "backup"] = "none"
    """Where failed validators are restarted. `none`: only on their own machines. `warm`: on
    machines elsewhere that receive their state as a stream. `backup`: on machines elsewhere that
    are restored from the last backup."""
    promotion: Distribution = _RESTART
    """Time from the decision until the standby validators run, not counting the restore of a
    backup."""
    state_bytes: Annotated[int, size("1 MB", "100000 GB")] = 100 * 1024**3
    """Size of a validator's state that is restored from a backup. The default is an assumption."""
    restore_bits_per_s: Annotated[int, bandwidth("1 Mbit/s", "1 Tbit/s")] = 10**9
    """Rate at which a validator's state is restored. The default is an assumption."""
    routing_ttl_ns: Annotated[int, duration("0 s", "1 d")] = 60 * 10**9
    """Time to live of DNS records, during which the old addresses may stay in use."""
    lag: Distribution = _LAG
    """Replication lag: the age of the newest record that has reached the standby. The default is an
    assumption."""
    sites: dict[str, PlaceName] = field(default_factory=dict)
    """The standby region of each region. A run replicates the region's records there, promotes its
    validators there during a region outage, and can fail back. If omitted, recovery is only
    estimated from its stages."""
    survives: Literal["region", "provider"] = "region"
    """The largest failure that the standby regions must survive."""
    stream_bits_per_s: Annotated[int, bandwidth("1 kbit/s", "1 Tbit/s")] = TUNNEL_BITS_PER_S
    """Bandwidth of one region's stream to its standby region (AWS Site-to-Site VPN: 1.25 Gbit/s). A
    standby whose stream carries less than the region writes does not count as a replica."""
    records: tuple[RecordRate, ...] = ()
    """Rates at which each region with a standby writes off-chain data; none if omitted."""
    fail_back: Distribution | None = None
    """Time from a failed region's recovery to the decision to fail back. If omitted, validators
    stay at the standby."""

    @property
    def restore_ns(self) -> int:
        """Time to restore a validator's state; 0 if the standby has it already."""
        bits = self.state_bytes * 8 if self.standby == "backup" else 0
        return bits * 10**9 // self.restore_bits_per_s


@settings
class Clouds:
    """The cloud environment of the validators."""

    networks: dict[str, Block] = field(default_factory=dict)
    """The address block of each region's machines. If omitted, 10.16.0.0/16 and the following
    blocks are used."""
    allow: tuple[Allowance, ...] = (
        ValidatorTraffic(kind="validators"),
        AgentTraffic(kind="agents"),
    )
    """The kinds of network traffic that are allowed. All other traffic is refused."""
    ports: Ports = Ports()
    """The TCP ports on which validators listen."""
    tunnels: Tunnels | None = None
    """Limits the bandwidth between providers. `{}` selects the defaults. If omitted,
    `network.between_clouds` applies."""
    keys: Keys = Keys()
    """The keys that encrypt data at rest."""
    custody: dict[str, Custody] = field(default_factory=dict)
    """Where consensus keys are held. Keys are regions or providers, and a region's entry takes
    precedence. Without an entry, validators hold their own keys."""
    audit: AuditTrail = AuditTrail()
    """Retention and delivery of the cloud providers' audit trails."""
    backups: DiskBackups = DiskBackups()
    """Frequency, retention and sharing of the backups of validators' disks."""
    history: ChainHistory | None = None
    """Archive nodes and object storage for old blocks. If omitted, pruned blocks are lost."""
    recovery: Recovery = Recovery()
    """Disaster recovery when the quorum is lost."""
    replicas: dict[str, PlaceName] = field(default_factory=dict)
    """The region to which each AWS region's audit trail is copied. If omitted, it is the next
    region of the same partition, if there is one. Azure always copies to the paired region."""

    def connects(self, source: str, target: str) -> bool:
        """Return whether validators of region `source` may send to those of region `target`."""
        return any(
            isinstance(each, ValidatorTraffic) and each.allows(source, target)
            for each in self.allow
        )


def entry_at(entries: Mapping[str, T], region: str) -> T | None:
    """Return the entry of a region or, if it has none, that of its provider."""
    return entries.get(region, entries.get(region.partition(":")[0]))
