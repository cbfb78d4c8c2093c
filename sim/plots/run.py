"""The house style of all figures, what they share, and the figures of a single run.

Owns: colour-blind safe colours (Okabe and Ito), the caption with the seed, curves with intervals,
files. Must not know: HTML. Matplotlib is an extra; it is imported when the first figure is made.
Figures are drawn without pyplot, so nothing global is touched.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING

import numpy as np
import polars as pl

from sim.analysis.formatting import thousands
from sim.analysis.replicate import RunData
from sim.analysis.stats.intervals import F64
from sim.analysis.utilisation import records_batches, station_loads
from sim.engine.validators.stations import servers_of
from sim.plots.style import COLOURS, INK, draw_heat_map, new_figure, style
from sim.record.histogram import bucket_edges
from sim.record.unfinished import flows

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure


_NS = 1e9
_MOST_DOTS = 2_000
"""Blocks that are drawn one by one."""
_LANES = {"batches": "transaction batches", "gateways": "messages, directory"}
"""Lanes of the table `traffic` in a legend."""


# -- what all figures share -----------------------------------------------------------------------


# -- a run ----------------------------------------------------------------------------------------


Draw = Callable[[RunData], "Figure | None"]
"""Returns None where the run has nothing to draw."""


@dataclass(frozen=True, slots=True)
class EventLane:
    """Something that happened: `spans` are (from, to) in ns, equal ends for a moment."""

    group: str
    name: str
    colour: str
    spans: tuple[tuple[int, int], ...]

    @property
    def first_ns(self) -> int:
        return self.spans[0][0]


def disturbances(data: RunData) -> Iterator[EventLane]:
    """Yield the faults and attacks of a run, as numbered in the scenario, by first time."""
    if not data.has("faults"):
        return
    rows = data.table("faults").sort("time_ns", "source", "index").collect()
    for (source, index), rows_of_one in rows.group_by(["source", "index"], maintain_order=True):
        spans = stretches(rows_of_one, data.scenario.duration_ns)
        group, colour = ("faults", COLOURS[1]) if source == "fault" else ("attacks", COLOURS[3])
        if spans:
            yield EventLane(group, f"{rows_of_one['kind'][0]} {index}", colour, tuple(spans))


def stretches(rows: pl.DataFrame, end_ns: int) -> list[tuple[int, int]]:
    """Return when a fault was on, anywhere: overlapping stretches of its validators as one."""
    apart: list[tuple[int, int]] = []
    for _, group in rows.group_by(["node", "target"], maintain_order=True):
        begins, ends = (
            group.filter(event=event)["time_ns"].unique().sort().to_list()
            for event in ("begin", "end")
        )
        apart += [
            (at, ends[i] if (i := bisect_right(ends, at)) < len(ends) else end_ns) for at in begins
        ]
    return _joined(apart)


def _joined(spans: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Return stretches of time in order, those that overlap as one."""
    found: list[tuple[int, int]] = []
    for at, until in sorted(spans):
        if found and at < found[-1][1]:
            found[-1] = (found[-1][0], max(until, found[-1][1]))
        else:
            found.append((at, until))
    return found


def _shade_disturbances(data: RunData, axes: Sequence[Axes], named: Axes) -> None:
    """Shade when faults and attacks were on; name them in three lines at the top of `named`."""
    lines = [0.0, 0.0, 0.0]
    for each in disturbances(data):
        for at, until in each.spans:
            for axis in axes:
                axis.axvspan(at / _NS, until / _NS, color=each.colour, alpha=0.12, linewidth=0)
        width = data.seconds * (len(each.name) + 2) / 75
        x = min(each.spans[0][0] / _NS, max(0.0, data.seconds - width))
        free = next((line for line, taken in enumerate(lines) if taken <= x), None)
        if free is not None:
            lines[free] = x + width
            named.annotate(
                each.name, (x, 1.0), (2, -8 - 9 * free), xycoords=("data", "axes fraction"),
                textcoords="offset points", fontsize=6.5, color=each.colour,
            )  # fmt: skip


@style()
def throughput(data: RunData) -> Figure | None:
    """Draw agents' messages delivered and transactions committed, by second."""
    if not data.has("traffic"):
        return None
    rows = flows(data.table).filter(outcome="delivered").collect()
    if rows.is_empty():
        return None
    figure, axes = new_figure(data.caption, 2, sharex=True)
    for axis, kind, colour in zip(axes, ("message", "transaction"), COLOURS, strict=False):
        counts = data.by_second(rows.filter(kind=kind), "messages")
        axis.stairs(counts, data.edges, baseline=None, color=colour, lw=1.4)
        if data.edges[1] > 1:
            of = rows.filter(kind=kind)
            each = np.bincount(of["second"].to_numpy(), of["messages"].to_numpy(), data.seconds)
            least = np.minimum.reduceat(each, data.edges[:-1].astype(int))
            axis.stairs(counts, data.edges, baseline=least, fill=True, color=colour, alpha=0.25)
        axis.set(ylim=(0, counts.max() * 1.3 + 1), ylabel=f"{kind}s / s")
        axis.yaxis.set_major_formatter(thousands)
    axes[0].set_title("Agents' throughput: delivered, and committed")
    means = f"; means of {data.edges[1]:,.0f} s, shaded down to the worst second"
    data.time_axis(axes[-1], means if data.edges[1] > 1 else "")
    _shade_disturbances(data, axes, axes[0])
    return figure


@style()
def consensus(data: RunData) -> Figure | None:
    """Draw the latency of each committed block and the quorum level, over time."""
    if not data.has("blocks"):
        return None
    had = pl.col("quorum_committed_ns") >= 0
    blocks = data.table("blocks").filter(had, status="committed").collect()
    if blocks.is_empty():
        return None
    figure, (latencies, quorums) = new_figure(data.caption, 2, sharex=True)
    proposed = blocks["proposed_ns"].to_numpy()
    stages = (
        ("quorum_committed_ns", "until a quorum has committed", COLOURS[0]),
        ("certified_ns", "until certified", COLOURS[4]),
    )
    for column, label, colour in stages:
        took = (blocks[column].to_numpy() - proposed) / 1e6
        if len(took) > _MOST_DOTS:
            _draw_spread(latencies, data.edges, proposed / _NS, took, colour, label)
        else:
            latencies.plot(proposed / _NS, took, ".", markersize=3, color=colour, label=label)
    if blocks.height > _MOST_DOTS:
        latencies.set(yscale="log", title="Blocks: median and longest latency, and their quorum")
        low, high = latencies.get_ylim()
        latencies.set_ylim(low / 2, max(10 * low, high * (high / low) ** 0.5))
        latencies.yaxis.set_major_formatter(thousands)
    else:
        latencies.set_title("Blocks: latency, and the quorum that they need")
        latencies.set_ylim(0, latencies.get_ylim()[1] * 1.5)
    latencies.set_ylabel("latency (ms)")
    latencies.legend(loc="upper right", ncols=2, handletextpad=0.1, columnspacing=0.8)
    epochs = data.table("epochs").sort("epoch").collect()
    quorum = (epochs["quorum"].to_numpy() / epochs["total_weight"].to_numpy()) * 100
    starts = epochs["started_ns"].to_numpy() / _NS
    quorums.step([*starts, data.seconds], [*quorum, quorum[-1]], where="post", color=COLOURS[2])
    if few := len(starts) <= 100:
        quorums.plot(starts, quorum, "|", color=COLOURS[2], markersize=6)
    quorums.set(ylim=(60, 96), yticks=[67, 75, 82], ylabel="quorum (%)")
    data.time_axis(quorums, "; ticks: epochs" * few)
    _shade_disturbances(data, (latencies, quorums), quorums)
    return figure


def _draw_spread(axis: Axes, edges: F64, x: F64, y: F64, colour: str, label: str) -> None:
    """Draw the median of the values between two edges, and a band up to the largest."""
    rows = pl.DataFrame({"step": edges[1:].searchsorted(x), "y": y})
    found = rows.group_by("step").agg(median=pl.col("y").median(), most=pl.col("y").max())
    median, most = np.full((2, len(edges) - 1), np.nan)
    median[found["step"]], most[found["step"]] = found["median"], found["most"]
    axis.stairs(most, edges, baseline=median, fill=True, color=colour, alpha=0.25, linewidth=0)
    axis.stairs(median, edges, baseline=None, color=colour, lw=1.2, label=label)


@style()
def latency(data: RunData) -> Figure | None:
    """Draw the distribution of latency by kind of message."""
    if not data.has("latency"):
        return None
    by_bucket = data.table("latency").group_by("kind", "bucket").agg(pl.col("count").sum())
    rows = by_bucket.collect(engine="streaming").sort("kind", "bucket")
    ends: list[float] = []
    lone: list[float] = []
    figure, (axis,) = new_figure(data.caption)
    for colour, ((kind,), chosen) in zip(
        COLOURS, rows.group_by("kind", maintain_order=True), strict=False
    ):
        edges = np.array([bucket_edges(int(b))[1] for b in chosen["bucket"]]) / 1e6
        count = int(chosen["count"].sum())
        share = np.cumsum(chosen["count"].to_numpy()) / count * 100
        label = f"{str(kind).replace('_', ' ')} ({_short(count)})"
        axis.step(edges, share, where="post", color=colour, label=label)
        inner = edges[(share > 0.1) & (share < 99.99)]
        ends.extend((inner.min(), inner.max()) if inner.size else ())
        lone.extend(() if inner.size else edges)
    # A kind whose messages all took as long has an end only where no other kind has more.
    ends = ends or lone
    axis.set(xscale="log", xlim=(min(ends) / 1.2, max(ends) * 1.2), ylim=(0, 100.5))
    axis.set(xlabel="latency (ms)", ylabel="share within it (%)", title="Latency of what arrived")
    if max(ends) < 10 * min(ends):
        axis.set_xscale("linear")  # Within a decade the numbers of minor ticks run together.
    axis.xaxis.set_major_formatter(thousands)
    axis.legend(loc="best", fontsize=6.5)
    return figure


def _short(count: int) -> str:
    for limit, unit in ((10**9, "G"), (10**6, "M"), (1_000, "k")):
        if count >= 0.9995 * limit:
            return f"{count / limit:.3g} {unit}"
    return str(count)


@style()
def weights(data: RunData) -> Figure | None:
    """Draw validators' shares of the weight in the first and the last epoch, largest first."""
    if not data.has("validators"):
        return None
    rows = data.table("validators").filter(pl.col("weight") > 0).collect()
    epochs = [int(e) for e in rows["epoch"].unique().sort().to_list()]
    figure, (axis,) = new_figure(data.caption)
    for epoch, colour in zip(dict.fromkeys((epochs[0], epochs[-1])), COLOURS, strict=False):
        weight = rows.filter(epoch=epoch)["weight"].to_numpy().astype(float)
        share = np.sort(weight / weight.sum() * 100)[::-1]
        label = f"epoch {epoch}: {len(share)} members, largest {share[0]:.2f} %"
        axis.plot(np.arange(1, len(share) + 1), share, ".-", ms=3, color=colour, label=label)
    axis.axhline(100 / len(share), color=COLOURS[6], linewidth=0.8, linestyle="--")
    axis.annotate(
        "equal", (len(share), 100 / len(share)), (0, 3), textcoords="offset points",
        ha="right", fontsize=6.5, color=COLOURS[6],
    )  # fmt: skip
    axis.set(ylim=(0, axis.get_ylim()[1] * 1.3), title="Voting weights")
    axis.set(xlabel="member, by weight", ylabel="share of the weight (%)")
    axis.locator_params(axis="x", integer=True)
    axis.legend(loc="upper right")
    return figure


def utilisation(data: RunData) -> pl.DataFrame:
    """Return for each class of station: mean and largest utilisation of a step, in per cent.

    Columns: class, lane, mean, p99, largest, station (where the largest was), second, waited_ms
    (mean wait of a job), dropped.
    """
    known = servers_of(data.scenario)
    rows = data.table("stations").collect()
    parts = []
    for (name, lane), group in rows.group_by(["class", "lane"], maintain_order=True):
        capacity = known.get((str(name), str(lane)), 1) * _NS
        busy = group["busy_ns"].to_numpy() / capacity * 100
        share = np.minimum(100, busy / min(data.seconds, data.scenario.record.step_s))
        top = int(share.argmax())
        waited, served = (int(group[column].sum()) for column in ("waited_ns", "served"))
        parts.append(
            {
                "class": str(name),
                "lane": str(lane),
                "mean": float(busy.sum() / (group["station"].n_unique() * data.seconds)),
                "p99": float(np.quantile(share, 0.99)),
                "largest": float(share[top]),
                "station": int(group["station"][top]),
                "second": int(group["second"][top]),
                "waited_ms": waited / max(1, served) / 1e6,
                "dropped": int(group["dropped"].sum()),
            }
        )
    return pl.DataFrame(parts).sort("largest", descending=True)


def _omits_batches(data: RunData, is_recorded: bool) -> str:
    """Return a note for a title if the run has transactions, and is too old to record batches."""
    agents = data.scenario.agents
    has_batches = agents is not None and agents.workload.transactions is not None
    return " (transaction batches not recorded)" if has_batches and not is_recorded else ""


@style()
def stations(data: RunData) -> Figure | None:
    """Draw the utilisation of each kind of resource at its busiest validator, which is named."""
    if not data.has("stations"):
        return None
    loads = station_loads(data.run, data.scenario, data.point, data.replicate)
    if not loads:
        return None
    figure, (axis,) = new_figure(data.caption, size=(4.7, max(2.2, 1.1 + 0.19 * len(loads))))
    places = np.arange(len(loads))[::-1]
    sustained, mean, peak = (
        np.array([(load.sustained_ppm, load.mean_ppm, load.peak_ppm) for load in loads]).T / 1e4
    )
    axis.barh(places, sustained, 0.66, color=COLOURS[5], label="busiest validator")
    axis.plot(mean, places, "|", color=INK, ms=7, label="mean of all")
    axis.plot(peak, places, "o", color=COLOURS[1], ms=2.5, label=f"busiest {data.step_name}")
    axis.set_yticks(places, [load.resource for load in loads], fontsize=6.5)
    for place, share, load in zip(places, sustained, loads, strict=True):
        axis.annotate(
            f"{share:.1f} %, no. {load.node}, {load.region.split(':')[-1]}", (1, place), (3, 0),
            xycoords=("axes fraction", "data"), textcoords="offset points", va="center", fontsize=6,
        )  # fmt: skip
    axis.set(xlim=(0, 103), ylim=(-0.6, len(loads) - 0.4))
    axis.set_xlabel("utilisation (% of all servers)")
    axis.set_title(f"Stations{_omits_batches(data, records_batches(loads))}")
    figure.legend(loc="outside upper right", ncols=3, fontsize=6.2)
    return figure


@style()
def traffic(data: RunData) -> Figure | None:
    """Draw the bytes sent between validators by lane, and beneath them the agents' own requests.

    The two are not added up: a request crosses an access link with its own size, and travels on
    between validators inside a batch.
    """
    if not data.has("traffic"):
        return None
    rows = (
        data.table("traffic")
        .filter(outcome="offered")
        .group_by("second", pl.col("lane", "kind").cast(pl.String))
        .agg(pl.col("bytes").sum())
        .collect()
    )
    lane, kind = pl.col("lane"), pl.col("kind").str.replace_all("_", " ")
    on_wire = (
        pl.when(lane == "consensus").then("consensus: " + kind).otherwise(lane.replace(_LANES))
    )
    between = f"Between validators{_omits_batches(data, 'batches' in rows['lane'])}"
    panels = {
        between: rows.filter(lane != "agents").with_columns(name=on_wire),
        "Requests of agents and clients": rows.filter(lane == "agents").with_columns(name=kind),
    }
    panels = {title: part for title, part in panels.items() if part["bytes"].sum()}
    if not panels:
        return None
    size = (4.7, 1.9 + len(panels))
    figure, axes = new_figure(data.caption, len(panels), size=size, sharex=True)
    for axis, (title, part) in zip(axes, panels.items(), strict=True):
        _stack_bytes(data, axis, part)
        axis.set_title(title)
    data.time_axis(axes[-1])
    return figure


def _stack_bytes(data: RunData, axis: Axes, rows: pl.DataFrame) -> None:
    """Stack the bit rates of rows by `name`, the largest lowest and the smallest as one."""
    totals = rows.group_by("name").agg(pl.col("bytes").sum())
    names = totals.sort("bytes", "name", descending=[True, False])["name"].to_list()
    shown, rest = names[: len(COLOURS) - 1], names[len(COLOURS) - 1 :]
    parts = [*([name] for name in shown), *[rest] * bool(rest)]
    bits = np.array(
        [8 * data.by_second(rows.filter(pl.col("name").is_in(of)), "bytes") for of in parts]
    )
    highest = bits.sum(axis=0).max()
    unit, scale = ("Gbit/s", 1e9) if highest >= 1e9 else ("Mbit/s", 1e6)
    stairs = np.column_stack([bits, bits[:, -1]]) / scale
    labels = [*shown, f"{len(rest)} more"]
    axis.stackplot(data.edges, stairs, step="post", colors=COLOURS, labels=labels, alpha=0.85)
    axis.set(ylim=(0, highest / scale * 1.75), ylabel=f"sent ({unit})")
    axis.legend(loc="upper center", ncols=3, fontsize=5.8, columnspacing=0.8, handlelength=1.2)


# -- latency between regions ----------------------------------------------------------------------

MOST_REGIONS = 24
"""Rows and columns that can still be read."""
_CELL_UNITS = ((10_000, "s", 1_000, ".1f"), (1_000, "s", 1_000, ".2f"), (0, "ms", 1, ".0f"))
"""From so many ms on: the unit, its ms, and a format. A cell has room for three digits."""


def region_medians(data: RunData) -> Figure | None:
    """Draw the median latency of direct messages for each pair of regions."""
    return _region_pairs(data, 50, "Median latency of messages")


def region_tails(data: RunData) -> Figure | None:
    """Draw the latency that 99 % of direct messages keep, for each pair of regions."""
    return _region_pairs(data, 99, "Latency of messages, 99th percentile")


@lru_cache(maxsize=1)
def _pair_latencies(data: RunData) -> pl.DataFrame:
    """Return direct messages' latencies summed over time: a long run's are read once."""
    rows = data.table("latency").filter(kind="message")
    by_bucket = rows.group_by("source_region", "destination_region", "bucket")
    return by_bucket.agg(pl.col("count").sum()).collect(engine="streaming")


def pair_quantiles(data: RunData, percent: int) -> pl.DataFrame:
    """Return source, destination and a quantile: the upper end of its bucket, 32 an octave."""
    pair = ("source_region", "destination_region")
    return (
        _pair_latencies(data)
        .sort("bucket")
        .with_columns(
            below=pl.col("count").cum_sum().over(*pair), whole=pl.col("count").sum().over(*pair)
        )
        .filter(100 * pl.col("below") >= percent * pl.col("whole"))
        .group_by(*pair)
        .agg(pl.col("bucket").min())
        .select(
            *pair,
            latency_ns=pl.col("bucket").map_elements(
                lambda bucket: bucket_edges(int(bucket))[1], return_dtype=pl.Int64
            ),
        )
        .sort(*pair)
    )


@style()
def _region_pairs(data: RunData, percent: int, title: str) -> Figure | None:
    if not data.has("latency"):
        return None
    rows = pair_quantiles(data, percent)
    regions = sorted({*rows["source_region"].to_list(), *rows["destination_region"].to_list()})
    if not 2 <= len(regions) <= MOST_REGIONS:
        return None
    grid = np.full((len(regions), len(regions)), np.nan)
    for source, destination, latency_ns in rows.iter_rows():
        grid[regions.index(source), regions.index(destination)] = latency_ns / 1e6
    figure, (axis,) = new_figure(data.caption, size=(4.7, 4.2))
    unit, in_ms, form = next(each[1:] for each in _CELL_UNITS if np.nanmax(grid) >= each[0])
    draw_heat_map(figure, axis, grid / in_ms, form)
    names = [region.split(":")[-1] for region in regions]
    axis.set_xticks(range(len(regions)), names, rotation=90, fontsize=6)
    axis.set_yticks(range(len(regions)), names, fontsize=6)
    axis.set(xlabel="receiver's region", ylabel="sender's region", title=f"{title} ({unit})")
    return figure


# -- what happened when ---------------------------------------------------------------------------

MOST_LANES = 28
"""Lanes of one figure that can be read; what began last is left out, and counted in the title."""
_SEVERITIES = {"critical": COLOURS[1], "warning": COLOURS[4], "info": COLOURS[5]}
_SHORTEST_BAR = 0.006
"""Share of the time axis: a moment must be seen."""


def lanes(data: RunData) -> list[EventLane]:
    """Return what happened in a run: by group, in each by first time."""
    found = [*disturbances(data), *_chain_events(data), *_alerts(data)]
    order = list(dict.fromkeys(lane.group for lane in found))
    return sorted(found, key=lambda lane: (order.index(lane.group), lane.first_ns, lane.name))


def _chain_events(data: RunData) -> Iterator[EventLane]:
    """Yield moments of the chain: forks by kind, levels, punishments, broken invariants."""
    moments: dict[str, tuple[str, pl.Series]] = {}
    if data.has("forks"):
        for (kind,), rows in forks(data).sort("kind").group_by("kind", maintain_order=True):
            moments[f"fork: {kind}"] = COLOURS[0], rows["first_ns"]
    rest: tuple[tuple[str, str, str, Mapping[str, str]], ...] = (
        ("forks", "reconciled", COLOURS[2], {"event": "reconciled"}),
        ("levels", "level changes", COLOURS[2], {}),
        ("violations", "invariant broken", COLOURS[1], {}),
        ("evidence", "punished", COLOURS[2], {"event": "punished"}),
    )
    for table, name, colour, those in rest:
        if data.has(table):
            moments[name] = colour, data.table(table).filter(**those).collect()["time_ns"]
    for name, (colour, times_ns) in moments.items():
        if len(times_ns):
            spans = tuple((at, at) for at in times_ns.unique().sort())
            yield EventLane("chain", name, colour, spans)


def _alerts(data: RunData) -> Iterator[EventLane]:
    if not data.has("alerts"):
        return
    end = data.scenario.duration_ns
    rows = data.table("alerts").sort("fired_ns", "rule", "series").collect()
    for (rule, severity), group in rows.group_by(["rule", "severity"], maintain_order=True):
        ends = [end if at < 0 else at for at in group["resolved_ns"]]
        spans = tuple(zip(group["fired_ns"].to_list(), ends, strict=True))
        yield EventLane("alerts", str(rule), _SEVERITIES[str(severity)], spans)


def _dispensable(lane: EventLane) -> int:
    return 0 if lane.group != "alerts" else 1 if lane.colour == _SEVERITIES["critical"] else 2


@style()
def events(data: RunData) -> Figure | None:
    """Draw faults, attacks, forks, levels, punishments and alerts over the time of the run.

    Bars are stretches, ticks moments. None where nothing happened.
    """
    found = lanes(data)
    if not found:
        return None
    # Alerts give way to their causes, and lesser alerts to critical ones.
    first = sorted(found, key=lambda lane: (_dispensable(lane), lane.first_ns))[:MOST_LANES]
    shown = [lane for lane in found if lane in first]
    rest = len(found) - len(shown)
    figure, (axis,) = new_figure(data.caption, size=(4.7, max(1.6, 0.75 + 0.17 * len(shown))))
    least_ns = round(data.seconds * _SHORTEST_BAR * _NS)
    for place, lane in enumerate(shown):
        spans = _joined((at, max(at + least_ns, to)) for at, to in lane.spans)
        bars = [(at / _NS, (to - at) / _NS) for at, to in spans]
        axis.broken_barh(bars, (place - 0.36, 0.72), color=lane.colour, linewidth=0)
        if place and lane.group != shown[place - 1].group:
            axis.axhline(place - 0.5, color=COLOURS[6], linewidth=0.6)
    axis.set_yticks(range(len(shown)), [lane.name for lane in shown], fontsize=6)
    axis.set(ylim=(len(shown) - 0.4, -0.6))
    data.time_axis(axis)
    axis.grid(visible=False, axis="y")
    groups = ", ".join(dict.fromkeys(lane.group for lane in shown)).capitalize()
    axis.set_title(f"{groups}\n({rest} more not shown)" if rest else f"{groups} over time")
    return figure


def forks(data: RunData) -> pl.DataFrame:
    """Return one row a fork: kind, when it was first seen, by how many, most branches."""
    return (
        data.table("forks")
        .filter(event="forked")
        .group_by("kind", "parent", "first", "second")
        .agg(
            first_ns=pl.col("time_ns").min(),
            validators=pl.col("node").n_unique(),
            branches=pl.col("branches").max(),
        )
        .sort("first_ns", "kind", "first", "second")
        .collect()
    )
