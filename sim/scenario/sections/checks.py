"""The `expect` section: what a run is expected to show.

`metrics.csv` lists the metrics that an expectation may name. Each has a dimension, the part of a
scenario that it needs, and its `MetricTraits`. An expectation may also name a utilisation, any
percentile or the mean of a latency, a cost per decision, or a region. Such a metric is measured
only in runs whose expectations name it.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, fields
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Literal, TypeAlias

from sim.protocol.adaptive_quorum import MOST_LEVELS
from sim.protocol.units import SECOND_NS
from sim.settings.fields import ByKey, Count, OneOf, duration, settings, share, size
from sim.settings.labels import Labels, labels_text
from sim.settings.quantities import DURATION, SHARE, SIZE, QuantityError
from sim.settings.selection import REGION_NAME
from sim.settings.spellings import hint, one_of

with Path(__file__).with_name("metrics.csv").open(encoding="utf-8") as _file:
    _TABLE = list(csv.DictReader(_file))
DIMENSION: dict[str, str] = {row["metric"]: row["dimension"] for row in _TABLE}
"""The dimension of each metric, by its name without the unit suffix."""
METRICS = tuple(DIMENSION)
HONEST = "honest_"
"""The prefix of a metric of requests that leaves out those which attacks sent."""
DEADLINE_NS = 5_000_000_000
"""The default of `request_deadline`. A healthy network meets it even after one retry."""


def _metrics(dimension: str) -> tuple[str, ...]:
    return tuple(name for name in METRICS if DIMENSION[name] == dimension)


def needing(*parts: str) -> tuple[str, ...]:
    """Return the metrics that are measured only if a scenario has one of these parts."""
    return tuple(row["metric"] for row in _TABLE if row["needs"] in parts)


COUNT_METRICS = _metrics("count")
SIZE_METRICS = _metrics("size")
DURATION_METRICS = _metrics("duration")
SHARE_METRICS = _metrics("share")

AGENT_METRICS = needing("agents", "batches")

UTILISATIONS: Mapping[str, tuple[str, tuple[str, ...]]] = {
    "utilisation": ("link, CPU or server", ()),
    "cpu_utilisation": ("CPU", ("cpu",)),
    "uplink_utilisation": ("uplink", ("uplink", "relay_uplink")),
    "downlink_utilisation": ("downlink", ("downlink", "relay_downlink")),
    "gateway_utilisation": ("ingress, egress or relay server", ("ingress", "egress", "relay")),
    "directory_utilisation": ("directory server", ("shard",)),
}
"""For each utilisation: the resource in words, and its classes in the table `stations`. The first
lists none, because it covers all."""


@dataclass(frozen=True, slots=True)
class MetricTraits:
    """What a metric is about, and how it behaves. No decision may rest on its name instead."""

    subject: str = ""
    """A group of requests, `requests` for all, `directory`, `blocks`, `agents` or `validators`."""
    is_achieved: bool = False
    """A fault can only lower it. A fault can only raise the others."""
    is_unserved: bool = False
    """It counts requests that were not served."""
    is_wait: bool = False
    """It is a time that somebody waits, and not a moment of the run."""
    is_final: bool = False
    """It describes the state at the end of a run, and so may fall while the run goes on."""
    is_statistic: bool = False
    """It is a share, a mean or a percentile, which may move either way."""
    is_timed: bool = False
    """It rests on the latencies of single requests or blocks."""
    is_regional: bool = False
    """It can be measured for one region."""
    is_service: bool = False
    """It says how well the network serves, also in a part of a run."""
    is_damage: bool = False
    """It says what a disturbance has cost, however long the run goes on afterwards."""
    is_honest: bool = False
    """It says what the honest users get, and leaves out the requests that attacks sent."""
    is_live: bool = False
    """The records of real validators determine it, together with those of their clients."""


_TRAITS = {
    row["metric"]: MetricTraits(
        row["subject"], **{f"is_{trait}": True for trait in row["traits"].split()}
    )
    for row in _TABLE
}
_OF_UTILISATIONS = MetricTraits("validators", is_statistic=True, is_regional=True, is_service=True)
_ONSETS = ("halted_since", "stalled_since", "overloaded_since", "machine_overloaded_since")
"""The metrics that have a value only after harm, so that any bound on them expects it."""
_LATENCIES = tuple(
    name.removesuffix("_p50") for name in METRICS if _TRAITS[name].is_timed and "_p50" in name
)
MEANS: Mapping[str, str] = {f"{name}_mean": name for name in _LATENCIES}
"""The latency that each mean covers."""
PER_DECISION: Mapping[str, str] = {
    "messages_per_decision": "consensus_messages",
    "bytes_per_decision": "consensus_bytes",
    "signature_checks_per_decision": "signature_checks",
}
"""The total that each cost of a decision divides by `blocks_committed`."""
_PERCENTILE = rf"({'|'.join(_LATENCIES)})_p(100|[1-9][0-9]?(?:\.[0-9]{{0,3}}[1-9])?)"


def percentile_of(metric: str) -> tuple[str, int] | None:
    """Split `commit_latency_p99.9` into its latency and its rank in ppm; None for other metrics."""
    found = re.fullmatch(_PERCENTILE, metric)
    return found and (found[1], int(Decimal(found[2]) * 10_000))


def dimension_of(metric: str) -> str:
    """Return the dimension of a metric that an expectation may name, or "" for any other text."""
    if metric in UTILISATIONS:
        return "share"
    return DIMENSION.get(listed_metric(metric), "")


def traits_of(metric: str) -> MetricTraits:
    """Return the traits of a metric that an expectation may name. Any other text has none."""
    if metric in UTILISATIONS:
        return _OF_UTILISATIONS
    if metric in PER_DECISION:
        return MetricTraits(is_statistic=True)
    return _TRAITS.get(listed_metric(metric), MetricTraits())


def is_regional(metric: str) -> bool:
    """Return True if a metric can be measured for one region."""
    return traits_of(metric).is_regional


def listed_metric(metric: str) -> str:
    """Return the metric of `metrics.csv` that needs the same parts of a scenario as `metric`."""
    if found := percentile_of(metric):
        return f"{found[0]}_p50"
    if metric in MEANS:
        return f"{MEANS[metric]}_p50"
    if metric in ("gateway_utilisation", "directory_utilisation"):
        return "retries"
    return PER_DECISION.get(metric, metric)


def metric_value(metrics: Mapping[str, int | None], name: str) -> float | None:
    """Return one of a run's metrics. A cost per decision is a fraction, and so is never stored."""
    if name not in PER_DECISION:
        return metrics.get(name)
    total = metrics.get(PER_DECISION[name])
    decisions = metrics.get("blocks_committed")
    return total / decisions if decisions and total is not None else None


_DERIVED = {
    "throughput_per_s": "transactions_served",
    "message_rate_per_s": "messages_served",
    "block_rate_per_s": "blocks_committed",
    "lookup_hops": "lookup_hops_p50",
    **{name: listed_metric(name) for name in (*PER_DECISION, *MEANS)},
}
"""The closest listed metric to each derived one, for the keys that do not accept it."""


@dataclass(frozen=True, slots=True)
class MetricName(OneOf):
    """One of a list of metrics. The error for any other name says what to use instead."""

    def parse(self, value: object) -> str:
        """Return a known metric's name, or raise QuantityError with a suggestion."""
        if (name := str(value)) in self.names:
            return name
        if name in _DERIVED:
            problem = "is a derived metric, which this key does not accept"
            raise QuantityError(f"`{name}` {problem}; use `{_DERIVED[name]}` instead")
        listing = "only built-in metrics are supported (see `creto-sim explain metrics`)"
        near = hint(name, _ALL, listing, cutoff=0.7)
        raise QuantityError(f"unknown metric `{name}`; {near}")


@dataclass(frozen=True, slots=True)
class _OrPercentile(MetricName):
    """One of a list of metrics, or any percentile of a latency."""

    def parse(self, value: object) -> str:
        """Return a metric's name, also that of any latency percentile. Raises QuantityError."""
        if isinstance(value, str) and percentile_of(value):
            return value
        return MetricName.parse(self, value)

    def json_schema(self) -> dict[str, Any]:
        any_rank = {"type": "string", "pattern": f"^{_PERCENTILE}$"}
        return {"anyOf": [OneOf.json_schema(self), any_rank]}


_ALL = (*METRICS, *UTILISATIONS, *MEANS, *PER_DECISION)


@settings
class Safety:
    """An expectation about safety."""

    safety: Literal["held", "violated"]
    """`held`: no two honest validators commit conflicting blocks. `violated`: some do, as an attack
    is meant to show."""


@settings
class LivenessBound:
    """The bound within which the network must commit in order to count as live."""

    commit_within_ns: Annotated[int, duration("1 ms", "1 d")]
    """Longest allowed time without a commit. Time during faults and attacks counts too."""
    after_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Time from which the bound applies, such as the end of a partition. Default: the start of the
    run."""


@settings
class LivenessCheck:
    """An expectation that blocks keep being committed."""

    liveness: LivenessBound
    """How long the network may go without a commit, and from when."""


@settings
class LevelCourse:
    """Expected trajectory of the quorum level. Levels are indices into `quorum.levels`."""

    reached: Annotated[int, Count(0, MOST_LEVELS - 1)] | None = None
    """At least one epoch must run at this level or above. Default: not checked."""
    returned: Annotated[int, Count(0, MOST_LEVELS - 1)] | None = None
    """The last epoch must run at this level or below, after an epoch at a higher level. Default:
    not checked."""


@settings
class Level:
    """An expectation about how the quorum level rises and falls."""

    level: LevelCourse
    """The level that must be reached, the level to which the quorum must return, or both."""


@settings
class CountCheck:
    """An expectation that a count lies within bounds, inclusive."""

    metric: Annotated[str, MetricName(_ALL, "metric")]
    """Name of the metric."""
    at_least: Annotated[int, Count(0, 2**53)] | None = None
    """Smallest value that meets the expectation. Default: no lower bound."""
    at_most: Annotated[int, Count(0, 2**53)] | None = None
    """Largest value that meets the expectation. Default: no upper bound."""
    region: Annotated[str, REGION_NAME] | None = None
    """Measure only the requests of this region's agents, or the bytes and utilisation of its
    validators. Default: all regions."""


@settings
class DurationCheck:
    """An expectation that a duration lies within bounds, inclusive."""

    metric: Annotated[str, _OrPercentile((*DURATION_METRICS, *MEANS), "metric")]
    """Name of the metric, without its unit suffix `_ns` or `_ppm`. A latency may name any
    percentile, such as `commit_latency_p95` or `delivery_latency_p99.9`."""
    at_least_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Smallest value that meets the expectation. Default: no lower bound."""
    at_most_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Largest value that meets the expectation. Default: no upper bound."""
    region: Annotated[str, REGION_NAME] | None = None
    """Measure only the requests of this region's agents, or the bytes and utilisation of its
    validators. Default: all regions."""
    after_ns: Annotated[int, duration("1 s", "365 d")] | None = None
    """Measure the requests only from this whole second on, such as after a failover. Default: the
    whole run."""


@settings
class SizeCheck:
    """An expectation that a number of bytes lies within bounds, inclusive."""

    metric: Annotated[str, MetricName((*SIZE_METRICS, "bytes_per_decision"), "metric")]
    """Name of the metric."""
    at_least_bytes: Annotated[int, size("0 B", "1000000 GB")] | None = None
    """Smallest value that meets the expectation. Default: no lower bound."""
    at_most_bytes: Annotated[int, size("0 B", "1000000 GB")] | None = None
    """Largest value that meets the expectation. Default: no upper bound."""
    region: Annotated[str, REGION_NAME] | None = None
    """Measure only the requests of this region's agents, or the bytes and utilisation of its
    validators. Default: all regions."""


@settings
class ShareCheck:
    """An expectation that a share lies within bounds, inclusive."""

    metric: Annotated[str, MetricName((*SHARE_METRICS, *UTILISATIONS), "metric")]
    """Name of the metric, without its unit suffix `_ns` or `_ppm`. `utilisation` is the sustained
    utilisation of the busiest link, CPU or server of any validator, and `cpu_utilisation` and
    similar metrics cover one resource type."""
    at_least_ppm: Annotated[int, share()] | None = None
    """Smallest value that meets the expectation. Default: no lower bound."""
    at_most_ppm: Annotated[int, share()] | None = None
    """Largest value that meets the expectation. Default: no upper bound."""
    region: Annotated[str, REGION_NAME] | None = None
    """Measure only the requests of this region's agents, or the bytes and utilisation of its
    validators. Default: all regions."""
    label: Labels | None = None
    """Measure a utilisation only on the validators with these labels from `validators.file`, such
    as `{hoster: OVH}`. Default: all validators."""
    after_ns: Annotated[int, duration("1 s", "365 d")] | None = None
    """Measure the requests only from this whole second on, such as after a failover. Default: the
    whole run."""


MetricCheck: TypeAlias = CountCheck | DurationCheck | SizeCheck | ShareCheck


def bounds(check: MetricCheck) -> tuple[int | None, int | None]:
    """Return the least and the greatest value that meet a check, in the metric's unit."""
    least, greatest = (getattr(check, item.name) for item in fields(check)[1:3])
    return least, greatest


def expects_harm(check: object) -> bool:
    """Return whether an expectation asks for a fork, a stop, an overload or poor service."""
    if not isinstance(check, MetricCheck):
        return check == Safety(safety="violated")
    at_least, at_most = bounds(check)
    traits = traits_of(check.metric)
    if traits.is_achieved:
        return at_most is not None
    is_harm = traits.is_service or traits.is_damage or (traits.is_wait and bool(traits.subject))
    return check.metric in _ONSETS or (is_harm and at_least is not None)


def place_of(check: MetricCheck) -> str | None:
    """Return the region or the labels to which a check is limited, or None if it covers all."""
    return (
        labels_text(check.label) if isinstance(check, ShareCheck) and check.label else check.region
    )


def first_second(check: object) -> int:
    """Return the second from which an expectation measures its metric."""
    after_ns = check.after_ns if isinstance(check, DurationCheck | ShareCheck) else None
    return (after_ns or 0) // SECOND_NS


def subject(check: MetricCheck) -> str:
    """Return a check's metric, place and period for a verdict: `commit_share in aws:us-east-1`."""
    text = f"{check.metric} in {place}" if (place := place_of(check)) else check.metric
    return f"{text} after {first} s" if (first := first_second(check)) else text


def summary_name(check: MetricCheck) -> str:
    """Return the name under which a run stores the value that a check is about."""
    return measured_name(check.metric, place_of(check), first_second(check))


def measured_name(metric: str, region: str | None = None, first: int = 0) -> str:
    """Return the name, with region, first second and unit, under which a metric is measured."""
    unit = {"duration": "_ns", "share": "_ppm"}.get(dimension_of(metric), "")
    unit = f"_after_{first}s{unit}" if first else unit
    if region is None:
        return metric + unit
    return f"{metric}_in_{region}{unit or ('_bytes' if dimension_of(metric) == 'size' else '')}"


def split_name(stem: str) -> tuple[str, str, int]:
    """Split a `measured_name` without its unit. The region is "" for the whole network."""
    stem, *first = re.split(r"_after_(\d+)s$", stem)
    metric, *region = re.split("_in_(?!time)", stem, maxsplit=1)
    return metric, "".join(region), int(first[0]) if first else 0


def is_part_of_whole(name: str) -> bool:
    """Return whether a `measured_name` is that of a share from 0 to 100 %, and no utilisation."""
    stem, _, _unit = name.rpartition("_")
    metric, *_ = split_name(stem)
    return dimension_of(metric) == "share" and metric not in UTILISATIONS


def _dimension_of_bounds(check: Mapping[str, Any]) -> str:
    """Return the dimension in which an expectation's bounds are written."""
    bound = check.get("at_least", check.get("at_most"))
    for name, dimension in (("duration", DURATION), ("share", SHARE), ("size", SIZE)):
        with suppress(QuantityError):
            dimension.parse(bound)
            return name
    return "count"


def _check_kind(value: Mapping[str, Any]) -> type[Any] | None:
    """Return the class of an expectation, given as a map of YAML values."""
    if "metric" in value:
        name = one_of(str(value["metric"]), _ALL)
        # A name that is refused still selects a dimension, so that its bounds add no errors.
        stem = re.sub("_(ns|ppm)$", "", _DERIVED.get(name, name))
        dimension = dimension_of(stem) or _dimension_of_bounds(value)
        kinds = {"duration": DurationCheck, "share": ShareCheck, "size": SizeCheck}
        return kinds.get(dimension, CountCheck)
    stated = {"safety": Safety, "liveness": LivenessCheck, "level": Level}
    return next((kind for key, kind in stated.items() if key in value), None)


Check: TypeAlias = Annotated[
    Safety | LivenessCheck | Level | CountCheck | DurationCheck | SizeCheck | ShareCheck,
    ByKey("an expectation", _check_kind, ("safety", "liveness", "level", "metric")),
]
