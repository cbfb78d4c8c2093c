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
        reading="A run with that many agents must carry its peak load, and meet its scenario's "
        "expectations within the providers' limits. The agents count as served in the share in "
        "which their worst-served kind of request is. That must be 99 %, unless the scenario "
        "expects less. The document states no workload, so it is the scenario's.",
    ),
    DesignTarget(
        key="agent_query",
        title="Agent query",
        group="agent query",
        limit=10 * _MS_NS,
        unit="ns",
        reading="We take the 99th percentile of the agents' own queries that reach the registry, "
        "from the gateway to the answer. The lookups that route messages are a separate reading. "
        "The agent's own link is left out, because the design has no influence on it.",
    ),
    DesignTarget(
        key="recovery_time",
        title="Recovery time (RTO)",
        group="multi-region recovery",
        limit=RTO_NS,
        unit="ns",
        reading="We take the 95th percentile over losses of the worst machine, zone or region, "
        "because nobody chooses which one fails. The time lasts until the chain commits and 99 % "
        "of each region's requests are served. The scenario's service levels must hold again "
        "afterwards. Runs show what a loss does, and the times of a manual failover are sampled.",
    ),
    DesignTarget(
        key="recovery_point",
        title="Data lost (RPO)",
        group="multi-region recovery",
        limit=RPO_NS,
        unit="ns",
        reading="We take the 95th percentile of the age of the newest copy, over losses of the "
        "worst region. The stream to its standby must carry the chain and the region's records at "
        "their peak. The lag is then sampled from the scenario's assumption, and not simulated.",
    ),
    DesignTarget(
        key="vote_weights",
        title="Vote weights",
        group="weighted vote calculation",
        limit=_MS_NS,
        unit="ns",
        reading="We take the median time for the weights of all validators, because a weight "
        "depends on all others.",
    ),
    DesignTarget(
        key="aggregation",
        title="100 signatures",
        group="multi-signature, 100",
        limit=10 * _MS_NS,
        unit="ns",
        reading="We take the median time to verify 100 ML-DSA-87 votes that arrive at once, and to "
        "form their certificate. Joining unverified signatures would prove nothing. The time to "
        "verify is divided among a validator's consensus workers, as in a run.",
    ),
    DesignTarget(
        key="fork_detection",
        title="Fork detection",
        group="fork detection",
        limit=5 * SECOND_NS,
        unit="ns",
        reading="We take the slowest of three trees of 1,000 blocks, until their forks are "
        "resolved. Signatures are left out, because a validator checks them when a block arrives.",
    ),
    DesignTarget(
        key="compliance_query",
        title="Compliance query",
        group="compliance query",
        limit=100 * _MS_NS,
        unit="ns",
        reading="We take the 99th percentile of queries of a million audit records in memory. Each "
        "returns its first 1,000 matches, as for a dashboard. The document names no size.",
    ),
    DesignTarget(
        key="message_routing",
        title="Message routing",
        group="latency at scale",
        limit=10 * _MS_NS,
        unit="ns",
        reading="We take the 99th percentile from the sending agent to the receiving one. The "
        "published test has no network, so it may mean only the choice of a route.",
        is_documented=False,
    ),
    DesignTarget(
        key="consensus_round",
        title="Consensus round",
        group="latency at scale",
        limit=5 * SECOND_NS,
        unit="ns",
        reading="We take the 99th percentile from a block's proposal to its commit.",
        is_documented=False,
    ),
    DesignTarget(
        key="registry_read",
        title="Registry read",
        group="agent registry",
        limit=_MS_NS,
        unit="ns",
        reading="We take the mean read among a million records, without a network.",
        is_documented=False,
    ),
    DesignTarget(
        key="registrations",
        title="10,000 registrations",
        group="agent registry",
        limit=SECOND_NS,
        unit="ns",
        reading="We time the registry alone, without signatures or rate limits.",
        is_documented=False,
    ),
    DesignTarget(
        key="registry_memory",
        title="Registry memory",
        group="agent registry",
        limit=4 * 10**9,
        unit="bytes",
        reading="We measure the index of a million records. Their keys and signatures are left "
        "out, because no query reads them.",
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
            problems.append(f"no limit is called `{key}`; {spellings.hint(key, known, cutoff=0.7)}")
        elif key in TARGETS and str(value).strip().lower() == OFF:
            del limits[key]
        else:
            try:
                limits[key] = _parse_limit(key, value)
            except QuantityError as error:
                problems.append(f"the limit `{key}`: {error}")
    validators = limits.pop("validators")
    found = TargetLimits(limits, validators, frozenset(stated or ()) & {*limits, "validators"})
    if not any(found.counts(TARGETS[key]) for key in limits):
        problems.append("every target is switched off")
    if problems:
        raise Unworkable(*problems)
    return found


def _parse_limit(key: str, value: str | int) -> int:
    if key in ("agents", "validators"):
        limit = spellings.count(value)
    else:
        limit = (DURATION if TARGETS[key].unit == "ns" else SIZE).parse(value)
    if limit <= 0:
        raise QuantityError("it must be above zero")
    return limit
