"""The monthly bill of a run, with its totals, what it assumes, and when the disks are full."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import astuple, dataclass, replace

import polars as pl

from sim.analysis.card import Card, Displayed, TextTable, title_of
from sim.analysis.cost import lines as items
from sim.analysis.cost.disk import DiskUse, disk_use, retention_text
from sim.analysis.cost.fitting import fitted_fleet
from sim.analysis.cost.lines import EGRESS, ITEMS, MONTH_S, BillLine
from sim.analysis.cost.prices import COLUMNS, HOURS_PER_MONTH, Prices, price_table, unknown_names
from sim.analysis.cost.prices import PriceSource as PriceSource
from sim.analysis.cost.usage import Usage, complete_replicates, usage_of, with_replication
from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.formatting import capitalise, number_text, plural
from sim.analysis.frames import check_place
from sim.analysis.results import results_of, stored_scenario
from sim.monitor.verdict import NOT_TESTED, WAIVED, lines_of
from sim.record.folder.runs import ReplicateResult, Run, RunError
from sim.scenario import demand, sizing
from sim.scenario.model import Scenario
from sim.scenario.names import Names, place_texts
from sim.scenario.sections.service import LOAD
from sim.scenario.sizing import MachineGroup
from sim.scenario.spikes import spike_texts, spikes_of
from sim.scenario.standby import slow_streams
from sim.world.cloud.limits import beyond_quota, tunnel_units

GROUPINGS: dict[str, Callable[[BillLine], str]] = {
    "item": lambda line: line.item,
    "region": lambda line: line.region,
    "traffic": lambda line: line.detail if line.item in EGRESS else "all other items",
}
"""The ways to add up the lines of a bill."""
_NOTABLE_SHARE = 0.01
"""Assumed prices are noted above this share of the total. Prices that make up less would have to be
wrong by a factor of two to move the total by one per cent."""
_FEW_REQUESTS = 400
"""With fewer random arrivals, the 95 % interval of their rate is wider than 10 % on each side."""
_PRICE_ERROR = 0.25
_LEFT_OUT = "NAT, logs, audit trails, support, taxes and negotiated discounts"


def dollars(usd: float) -> str:
    """Format an amount in whole dollars, or in cents if it is small: `$1,234`, `$0.42`."""
    return f"{'-' if usd < 0 else ''}${abs(usd):,.{2 if 0 < abs(usd) < 100 else 0}f}"


def rounded_dollars(usd: float) -> str:
    """Format an amount with two significant digits: `$1.1 million`, `$43,000`."""
    usd = float(f"{usd:.2g}")
    return f"${usd / 1e6:g} million" if usd >= 1e6 else dollars(usd)


def cost_range(usd: float, assumed_usd: float) -> str:
    """Format a rounded total, allowing for an error in the part whose prices are assumed."""
    least, most = (rounded_dollars(usd + sign * _PRICE_ERROR * assumed_usd) for sign in (-1, 1))
    return f"about {least}" if least == most else f"{least} to {most}"


def priced_usd(lines: Iterable[BillLine]) -> float:
    """Return the sum of the lines that have a price."""
    return sum(line.usd or 0.0 for line in lines)


def amount_text(lines: Sequence[BillLine]) -> str:
    """Format the sum of some lines so that a missing price never reads as zero."""
    missing = sum(line.usd is None for line in lines)
    if lines and missing == len(lines):
        return "no price"
    return f"{'> ' if missing else ''}{dollars(priced_usd(lines))}"


@dataclass(frozen=True, slots=True, repr=False)
class MonthlyCosts(Displayed):
    """What a deployment costs in US dollars in a month of 730 hours at its scenario's mean load.

    `warnings` say why the figures may mislead, and `notes` what they rest on.
    """

    scenario: Scenario
    usage: Usage
    machines: tuple[MachineGroup, ...]
    lines: tuple[BillLine, ...]
    disk: DiskUse
    warnings: tuple[str, ...] = ()
    account: tuple[str, ...] = ()
    """What was read from the user's price table."""

    @property
    def total_usd(self) -> float:
        """The sum of the priced line items, which is a lower bound unless `is_complete`."""
        return priced_usd(self.lines)

    @property
    def reserved_usd(self) -> float:
        """The total if all machines at list prices are reserved for one year."""
        return sum((line.usd or 0.0) * line.reserved_share for line in self.lines)

    @property
    def retention(self) -> str:
        """How long the chain is kept, and where, in words."""
        return retention_text(self.scenario)

    @property
    def is_complete(self) -> bool:
        """Whether every line item has a price."""
        return all(line.usd is not None for line in self.lines)

    @property
    def assumed_usd(self) -> float:
        """The part of the total that is based on assumed (unsourced) prices."""
        return priced_usd(line for line in self.lines if line.is_assumed)

    @property
    def per_million_transactions_usd(self) -> float | None:
        """The total per million committed transactions, or None if none were committed."""
        millions = self.usage.transactions_per_s * MONTH_S / 1e6
        return self.total_usd / millions if millions else None

    def grouped(self, by: str = "item") -> dict[str, list[BillLine]]:
        """Return the line items grouped by `item` (in billing order), `region` or `traffic`."""
        if by not in GROUPINGS:
            raise ValueError(f"by={by!r}: expected one of {', '.join(GROUPINGS)}")
        groups = defaultdict[str, list[BillLine]](list)
        for line in self.lines:
            groups[GROUPINGS[by](line)].append(line)
        dearest = sorted(groups, key=lambda name: -priced_usd(groups[name]))
        return {name: groups[name] for name in (groups if by == "item" else dearest)}

    def by_item(self) -> dict[str, float]:
        """Return the cost per item, omitting items with no priced lines."""
        return self._usd_by("item")

    def by_region(self) -> dict[str, float]:
        """Return the cost per region, omitting regions with no priced lines."""
        return self._usd_by("region")

    def _usd_by(self, by: str) -> dict[str, float]:
        groups = self.grouped(by).items()
        return {k: priced_usd(v) for k, v in groups if any(line.usd is not None for line in v)}

    def frame(self) -> pl.DataFrame:
        """Return one row per line. `usd` is null where a price is missing."""
        texts = ("item", "region", "to", "detail")
        numbers = ("usd_per_unit", "usd")
        schema = dict.fromkeys(texts, pl.String()) | {"quantity": pl.Float64(), "unit": pl.String()}
        schema |= dict.fromkeys(numbers, pl.Float64())
        schema |= {"is_assumed": pl.Boolean(), "source": pl.String()}
        columns = {name: [getattr(line, name) for line in self.lines] for name in schema}
        dates = [min((tier.date for tier in line.tiers), default="") for line in self.lines]
        return pl.DataFrame(columns, schema).with_columns(date=pl.Series(dates, dtype=pl.String))

    def price_frame(self) -> pl.DataFrame:
        """Return the prices used, as a price table. Missing prices are null."""
        rows: dict[tuple[object, ...], None] = {}
        for line in self.lines:
            place = (line.priced_as, line.machine_type, line.region, line.to)
            missing = [(0.0, None, "", "", "")]
            for figures in [astuple(tier)[4:] for tier in line.tiers] or missing:
                rows[(*place, *figures)] = None
        schema = {
            name: pl.Float64 if name in ("above_gib", "usd") else pl.String for name in COLUMNS
        }
        frame = pl.DataFrame(list(rows), schema, orient="row")
        return frame.with_columns(pl.col(pl.String).replace("", None))

    @property
    def headline(self) -> str:
        """The monthly total and the cost per million transactions, as text."""
        least = "" if self.is_complete else "at least "
        if all(line.usd is None for line in self.lines):
            return "unknown, because no item has a price"
        text = f"{least}{dollars(self.total_usd)} per month"
        if (each := self.per_million_transactions_usd) is not None:
            rate = number_text(self.usage.transactions_per_s, 3)
            text += f", {least}{dollars(each)} per million transactions at {rate} per second"
        return text

    @property
    def estimate(self) -> str:
        """The total as a rounded range, with its largest items. An incomplete one has no range."""
        if not (self.is_complete and self.total_usd):
            return self.headline
        text = f"{cost_range(self.total_usd, self.assumed_usd)} per month"
        text += f", allowing {_PRICE_ERROR:.0%} error in assumed prices" if self.assumed_usd else ""
        largest = sorted(self.by_item().items(), key=lambda item: -item[1])[:3]
        drivers = ", ".join(f"{item} ({usd / self.total_usd:.0%})" for item, usd in largest)
        return f"{text}; mainly {drivers}".replace("%", " %")

    @property
    def notes(self) -> list[str]:
        """Notes on the prices and on what is excluded. Empty if the total is zero."""
        if not self.total_usd:
            return []
        dates = sorted(tier.date for line in self.lines for tier in line.tiers if tier.date)
        notes = sizing.assumptions(self.machines)
        if sizing.edge_fleet(self.scenario):
            notes.append(sizing.EDGES_ASSUMED)
        if peak := next(demand.peak_texts(self.scenario), ""):
            notes.append(
                "The load varies over time and is priced at its mean. The machines must sustain "
                f"the peak of {peak}."
            )
        if spikes := "; ".join(spike_texts(self.scenario)).replace(" %", "%"):
            notes.append(f"The month includes {spikes}.")
        notes.append(f"The estimate retains {self.retention}.")
        if usd := self.disk.usd_per_retained_day:
            notes.append(f"Each extra day on the validators adds {dollars(usd)} in volumes.")
        if dates:
            span = " to ".join(dict.fromkeys((dates[0], dates[-1])))
            notes.append(f"Price sources are dated {span}.")
        if self.assumed_usd > _NOTABLE_SHARE * self.total_usd:
            share = self.assumed_usd / self.total_usd
            notes.append(f"Assumed (unsourced) prices make up {share:.0%} of the total.")
        return [note.replace("%", " %") for note in notes] + [f"Not included: {_LEFT_OUT}."]

    @property
    def fleet_lines(self) -> list[str]:
        """One line per instance type, plus one explaining any non-validator machines."""
        validators = self.scenario.validators.count
        hours = sum(line.quantity for line in self.lines if line.item == items.MACHINES)
        nodes = sum(group.count for group in self.machines)
        others = {
            "candidate": nodes - validators,
            "standby machine": round(hours / HOURS_PER_MONTH) - nodes,
        }
        further = [plural(count, name) for name, count in others.items() if count]
        roles = f"for {plural(validators, 'validator')}, plus {' and '.join(further)}"
        edges = sizing.fleet_lines(sizing.edge_fleet(self.scenario))
        own = sizing.fleet_lines(self.machines) + ([roles] if further else [])
        return own + [f"{line}, as edge gateways" for line in edges]

    def table(self, by: str = "item") -> TextTable:
        """Return the costs by `item`, `region` or `traffic`, with their total."""
        rows = []
        groups = self.grouped(by)
        places = place_texts(groups)
        named = [(places[name], lines) for name, lines in groups.items()]
        for name, lines in (*named, ("total", list(self.lines))):
            usd = priced_usd(lines)
            assumed = priced_usd(each for each in lines if each.is_assumed)
            share = f"{100 * usd / self.total_usd:.0f} %" if usd else ""
            amount = _quantity(lines) if by != "region" and name != "total" else ""
            rows.append((name, amount, amount_text(lines), share, dollars(assumed) * (assumed > 0)))
        heads = (
            by,
            ("quantity" if by != "region" else ""),
            "per month",
            "share",
            "at assumed prices",
        )
        return TextTable(heads, rows)

    def card(self) -> Card:
        """Return a card with the total, the machines, the disk and the cost per item."""
        reserved = f"{dollars(self.reserved_usd)} per month with machines reserved for one year"
        return Card(
            title=f"Monthly cost of {title_of(self.scenario)}",
            warnings=[("warning", text) for text in self.warnings],
            lines=[
                ("total", self.headline),
                *([("reserved", reserved)] if self.reserved_usd < self.total_usd else []),
                ("machines", "\n".join(self.fleet_lines)),
                ("retention", self.retention),
                ("disk", "\n".join(self.disk.sentences())),
                *([("prices", "\n".join(self.account))] if self.account else []),
            ],
            table=self.table(),
            footer=" ".join(self.notes),
        )


def _quantity(lines: Sequence[BillLine]) -> str:
    """Return the summed quantity of lines in words, or nothing if their units differ."""
    lines = [line for line in lines if line.priced_as not in ("peering", "throughput", "write")]
    if not lines or any(line.unit != lines[0].unit for line in lines):
        return ""
    total = sum(line.quantity for line in lines)
    if lines[0].unit == "hour":
        return f"{total / HOURS_PER_MONTH:,.0f}"
    return (
        f"{number_text(total / 1024, 3)} TiB" if total >= 1024 else f"{number_text(total, 3)} GiB"
    )


def price_usage(
    scenario: Scenario, usage: Usage, prices: PriceSource = None, *, age_s: float = math.inf
) -> MonthlyCosts:
    """Return the bill of a scenario at some usage, which need not come from a run of it.

    Storage is priced as it stands once the chain has grown at this usage for `age_s` seconds, and
    by default when every retention is full. `disk` and the warnings always describe the latter.
    """
    table = price_table(prices)
    groups = fitted_fleet(scenario, usage)
    usage = with_replication(scenario, usage)
    lines = [
        *items.machine_lines(scenario, groups, table),
        *items.transfer_lines(scenario, usage, table),
        *items.storage_lines(scenario, groups, usage.growth, table, age_s),
        *items.key_lines(scenario, usage, table),
        *items.tunnel_lines(scenario, usage, table),
        *items.cluster_lines(scenario, groups, table),
        *items.balancer_lines(scenario, usage, table),
        *items.edge_lines(scenario, table),
    ]
    lines.sort(key=lambda line: ITEMS.index(line.item))
    disk = disk_use(scenario, groups, usage.growth, table)
    warnings = [
        *_unpriced_notes(lines, [*groups, *sizing.edge_fleet(scenario)]),
        *_unused_prices(table, scenario, lines),
        *(f"{text}." for text in sizing.shortfalls(scenario)),
        *(f"{capitalise(text)}." for text in items.archive_shortages(scenario, groups)),
        *too_few_cores(scenario, groups, usage.busy_cores),
        *_beyond_limits(scenario, usage),
        *(f"A standby cannot keep up: {stream}." for stream in slow_streams(scenario)[:1]),
        *disk.warnings(),
    ]
    if usage.is_too_quiet:
        warnings.append(
            "A region had almost no load in this run, so its traffic cannot be scaled to a month "
            "and the estimate may be far too low. Simulate a busier part of the load profile."
        )
    found = scenario, usage, tuple(groups), tuple(lines), disk, tuple(warnings)
    return MonthlyCosts(*found, table.account)


def _unpriced_notes(lines: Sequence[BillLine], groups: Sequence[MachineGroup]) -> Iterator[str]:
    """Yield warnings about line items without a price and regions without an instance type."""
    lacking = [line for line in lines if line.usd is None]
    if lacking:
        what = ", ".join(dict.fromkeys(line.item for line in lacking))
        regions = list(place_texts(line.region for line in lacking).values())
        more = f" and {plural(len(regions) - 3, 'other region')}" if len(regions) > 3 else ""
        yield (
            f"The total excludes {plural(len(lacking), 'unpriced item')}: {what} in "
            f"{', '.join(regions[:3])}{more}. Supply the missing prices with --prices."
        )
    if any(group.machine is None for group in groups):
        yield (
            "Some regions have no known instance type. Specify one with `validators.machine` and "
            "`validators.machine_types`."
        )


def _unused_prices(prices: Prices, scenario: Scenario, lines: Sequence[BillLine]) -> Iterator[str]:
    """Report the rows of a user's table with unknown names, and a table that changes nothing."""
    if unknown := unknown_names(prices, scenario):
        names = ", ".join(unknown)
        yield f"Ignored rows of your price table with unknown locations or instance types: {names}."
    own = {tiers[0] for table in prices.tables[:-1] for tiers in table.values()}
    if len(prices.tables) > 1 and not any(line.tiers[0] in own for line in lines if line.tiers):
        yield "No row of your price table was used. Check its locations and instance types."


def _beyond_limits(scenario: Scenario, usage: Usage) -> list[str]:
    """Report the busiest region that exceeds each of its provider's limits."""
    uses = sizing.provider_uses(scenario, usage.connections, usage.peak_rates())
    found = [f"A provider limit is exceeded: {each}." for each in sizing.exceeded_limits(uses)]
    if not sizing.cloud_links(scenario):
        found += beyond_quota(tunnel_units(usage.tunnel_rates(scenario)))
    return found


def too_few_cores(
    scenario: Scenario, groups: Sequence[MachineGroup], busy_cores: Mapping[int, float]
) -> list[str]:
    """Report the validator whose work exceeds the cores of its region's machines by the most."""
    regions = scenario.validators.regions()
    cores = defaultdict[str, int](int)
    for group in groups:
        cores[group.region] = max(cores[group.region], group.machine.cores if group.machine else 0)
    over = [
        (busy / cores[regions[node]], node)
        for node, busy in busy_cores.items()
        if node < len(regions) and 0 < cores[regions[node]] < busy
    ]
    return [
        f"{capitalise(Names(scenario).validator(node))} keeps {busy_cores[node]:.1f} cores busy "
        f"with consensus and its gateway, but its machine has {cores[regions[node]]}."
        for _, node in sorted(over)[-1:]
    ]


def _small_samples(scenario: Scenario, results: Sequence[ReplicateResult]) -> Iterator[str]:
    """Report each steady load of which the runs saw too few requests to measure its rate."""
    for kind in demand.mean_flows(scenario):
        counts = [each.metrics.get(f"{kind}s_offered") for each in results]
        if kind in demand.varying(scenario) or not counts or None in counts:
            continue
        count = sum(each or 0 for each in counts)
        if count < _FEW_REQUESTS:
            error = min(1.0, 2 / math.sqrt(max(1, count)))
            yield (
                f"The estimate is based on only {plural(count, kind)}, so the rate and its costs "
                f"have a sampling error of about {100 * error:.0f} %. Increase `duration`."
            )


def _unserved_load(run: Run, results: list[ReplicateResult], limits: list[RunLimits]) -> list[str]:
    """Return a warning if one of the replicates was asked for more than it can carry."""
    if overload := next(filter(None, (each.overload for each in limits)), ""):
        return [f"This deployment is overloaded: {overload}."]
    stored = filter(None, (run.stored_result(each.point, each.replicate) for each in results))
    lines = (line for each in stored for line in lines_of(each) if line.check == LOAD)
    grows = any(each.metrics.get("overloaded_since_ns") is not None for each in results)
    failing = ("missed", NOT_TESTED, WAIVED) if grows else ("missed",)
    full = (each.limit for each in limits if each.limit and each.limit.follows_load)
    if missed := next((line for line in lines if line.outcome in failing), None):
        trouble = f"cannot sustain its load: {missed.found}"
    elif load := next(full, None):
        # A closed loop slows down instead of falling behind.
        trouble = f"is saturated at the {load.description}"
    else:
        return []
    return [f"This deployment {trouble}. The estimate excludes the unserved traffic."]


def bill(
    run: Run, prices: PriceSource = None, point: int | None = None, replicate: int | None = None
) -> MonthlyCosts:
    """Return the monthly bill of a replicate, or of the mean of a point's complete replicates.

    Raises RunError if the run has no such result, or is a sweep and no point is named.
    """
    table = price_table(prices)
    if point is None and len(run.settings) > 1:
        last = len(run.settings) - 1
        raise RunError(f"{run.path.name}: this is a sweep; choose a point from 0 to {last}")
    check_place(run, point := point or 0, replicate)
    scenario = stored_scenario(run).points()[point].scenario
    found = price_usage(scenario, usage_of(run, point, replicate), table)
    results = results_of(run).of_point(point)
    numbers = complete_replicates(run, point) if replicate is None else [replicate]
    verdicts = [results[n].verdict for n in numbers if n in results and results[n].verdict != "met"]
    limits = [RunLimits.of(run, scenario, results[n]) for n in numbers if n in results]
    doubts = _unserved_load(run, [results[n] for n in numbers if n in results], limits)
    if len(scenario.faults) > len(spikes_of(scenario)):
        doubts.append("The run has faults, which are priced as if they recurred all month.")
    if verdicts:
        doubts.append(
            f"The run's verdict is `{verdicts[0]}`, so this deployment may not sustain the load."
        )
    noise = _small_samples(scenario, [results[n] for n in numbers if n in results])
    return replace(found, warnings=(*doubts, *found.warnings, *noise))
