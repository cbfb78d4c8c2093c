"""The targets of the Phase 7 design, how we read each, and the limits that a user may change."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal, TypeAlias

from sim.analysis.formatting import amount
from sim.answers.errors import Problem, Unworkable
from sim.experiments.recovery import RPO_NS, RTO_NS
from sim.protocol.units import SECOND_NS
from sim.settings import spellings
from sim.settings.quantities import DURATION, SIZE, AtLeast, QuantityError

Unit: TypeAlias = Literal["ns", "agents", "bytes"]

AGENTS = 1_000_000
VALIDATORS = 150
OFF = "off"
"""The limit that leaves a target out."""
_MS_NS = 1_000_000
_MINUTE_NS = 60 * SECOND_NS
_HOUR_NS = 60 * _MINUTE_NS


@dataclass(frozen=True, slots=True)
class DesignTarget:
    """One target. `key` names it in `--limit`, and `group` in the frame of all checks."""

    key: str
    title: str
    group: str
    limit: int
    unit: Unit
    reading: str
    """How we read the target, and why."""
    is_documented: bool = True
    """False for a target that only CretoAI's published tests of scale name."""

    def text(self, value: int | None) -> str:
        """Format a limit or a figure of this target."""
        if value is None:
            return "-"
        if isinstance(value, AtLeast):
            return f"> {self.text(int(value))}"
        if self.unit == "agents":
            return f"{value:,}"
        if self.unit == "ns" and value >= 2 * _HOUR_NS:
            return f"{value / _HOUR_NS:,.1f} h".replace(".0 ", " ")
        if self.unit == "ns" and value >= 10 * _MINUTE_NS:
            return f"{value / _MINUTE_NS:,.1f} min".replace(".0 ", " ")
        return amount(value, self.unit, 3)


_TARGETS = (
    DesignTarget(
        key="agents",
        title="Agents served",
        group="agent capacity",
        limit=AGENTS,
        unit="agents",
        reading="A run with this many agents must sustain its peak load and meet the scenario's "
        "expectations within the providers' limits. The result is the agent count times the lowest "
        "success rate of any request type, which must reach the scenario's service level. "
        "The design specifies no workload, so we use the scenario's.",
    ),
    DesignTarget(
        key="agent_query",
        title="Agent query",
        group="agent query",
        limit=10 * _MS_NS,
        unit="ns",
        reading="The p99 latency of agents' queries that reach the registry, measured at the "
        "gateway. Unless the scenario has faults, this is the steady state: restarting replicas "
        "can raise it to the DHT's timeout. Lookups for message routing are reported separately. "
        "The agent's access link is excluded because the design cannot influence it.",
    ),
    DesignTarget(
        key="recovery_time",
        title="Recovery time (RTO)",
        group="multi-region recovery",
        limit=RTO_NS,
        unit="ns",
        reading="The p95 over outages of the worst-case machine, zone or region, since any of them "
        "can fail. Recovery ends when the chain commits and 99 % of each region's requests are "
        "served, and the scenario's SLOs must hold again afterwards. The effect of each outage is "
        "simulated, while manual failover delays are sampled.",
    ),
    DesignTarget(
        key="recovery_point",
        title="Data lost (RPO)",
        group="multi-region recovery",
        limit=RPO_NS,
        unit="ns",
        reading="The p95 age of the newest replica, over outages of the worst-case region. "
        "Replication to the standby must keep up with the chain and the region's records at peak "
        "load. The replication lag is sampled from the scenario's assumptions, not simulated.",
    ),
    DesignTarget(
        key="vote_weights",
        title="Vote weights",
        group="weighted vote calculation",
        limit=_MS_NS,
        unit="ns",
        reading="The median time to compute all validators' weights, because each weight depends "
        "on the others.",
    ),
    DesignTarget(
        key="aggregation",
        title="100 signatures",
        group="multi-signature, 100",
        limit=10 * _MS_NS,
        unit="ns",
        reading="The median time to verify 100 simultaneous ML-DSA-87 votes and form a "
        "certificate, since aggregating unverified signatures would prove nothing. Verification is "
        "divided among a validator's consensus workers, as in a simulation.",
    ),
    DesignTarget(
        key="fork_detection",
        title="Fork detection",
        group="fork detection",
        limit=5 * SECOND_NS,
        unit="ns",
        reading="Attackers fork the chain by voting on both sides of a partition, in runs without "
        "load. The time runs from the end of the partition until most honest validators on one "
        "side have seen the conflicting commits. It includes TCP's backoff, so the slowest of "
        "three partitions of 15 to 25 s counts. The other side may never notice the fork.",
    ),
    DesignTarget(
        key="compliance_query",
        title="Compliance query",
        group="compliance query",
        limit=100 * _MS_NS,
        unit="ns",
        reading="The p99 query time over a million in-memory audit records; the design specifies "
        "no size. Each query returns its first 1,000 matches, as a dashboard would.",
    ),
    DesignTarget(
        key="message_routing",
        title="Message routing",
        group="latency at scale",
        limit=10 * _MS_NS,
        unit="ns",
        reading="The p99 latency from the sending agent to the receiving agent. CretoAI's "
        "published test has no network, so its limit may cover only route selection.",
        is_documented=False,
    ),
    DesignTarget(
        key="consensus_round",
        title="Consensus round",
        group="latency at scale",
        limit=5 * SECOND_NS,
        unit="ns",
        reading="The p99 latency from a block's proposal to its commit.",
        is_documented=False,
    ),
    DesignTarget(
        key="registry_read",
        title="Registry read",
        group="agent registry",
        limit=_MS_NS,
        unit="ns",
        reading="The mean time to read one of a million records, excluding the network.",
        is_documented=False,
    ),
    DesignTarget(
        key="registrations",
        title="10,000 registrations",
        group="agent registry",
        limit=SECOND_NS,
        unit="ns",
        reading="The time spent in the registry alone, excluding signatures and rate limits.",
        is_documented=False,
    ),
    DesignTarget(
        key="registry_memory",
        title="Registry memory",
        group="agent registry",
        limit=4 * 10**9,
        unit="bytes",
        reading="The size of the index for a million records. Keys and signatures are excluded "
        "because no query reads them.",
        is_documented=False,
    ),
)
TARGETS = {each.key: each for each in _TARGETS}
"""All targets by key, in the order of the scorecard."""


@dataclass(frozen=True, slots=True)
class TargetLimits:
    """The limit of each target that is checked, and the most validators that may carry the load."""

    by_key: Mapping[str, int]
    validators: int = VALIDATORS
    own: frozenset[str] = frozenset()
    """The keys whose limits the user has stated."""

    def counts(self, target: DesignTarget) -> bool:
        """Return whether a target belongs to the scorecard, and so decides the exit code."""
        return target.is_documented or target.key in self.own


def limits_of(stated: Mapping[str, str | int] | None = None) -> TargetLimits:
    """Return the design's limits, with those that a user has stated. Raises Unworkable."""
    limits = {key: target.limit for key, target in TARGETS.items()} | {"validators": VALIDATORS}
    known = list(limits)
    problems: list[Problem] = []
    for key, value in (stated or {}).items():
        if key not in known:
            problems.append(f"unknown limit `{key}`; {spellings.hint(key, known, cutoff=0.7)}")
        elif key in TARGETS and str(value).strip().lower() == OFF:
            del limits[key]
        else:
            try:
                limits[key] = _parse_limit(key, value)
            except QuantityError as error:
                problems.append(f"limit `{key}`: {error}")
    validators = limits.pop("validators")
    found = TargetLimits(limits, validators, frozenset(stated or ()) & {*limits, "validators"})
    if not any(found.counts(TARGETS[key]) for key in limits):
        problems.append("all targets are disabled; enable at least one")
    if problems:
        raise Unworkable(*problems)
    return found


def _parse_limit(key: str, value: str | int) -> int:
    """Parse a target's limit as a positive count, nanoseconds or bytes, or raise QuantityError."""
    if key in ("agents", "validators"):
        limit = spellings.count(value)
    else:
        limit = (DURATION if TARGETS[key].unit == "ns" else SIZE).parse(value)
    if limit <= 0:
        raise QuantityError("must be greater than zero")
    return limit
