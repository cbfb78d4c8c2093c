"""What a run comes to in a few lines: throughput, latency, the busiest station, what went wrong.

Owns the words. A figure that an older run lacks is "not recorded".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from sim.protocol.adaptive_quorum import LEVELS, quorum_weight
from sim.record.histogram import AtLeast
from sim.record.runs import ReplicateResult, Run, RunError
from sim.record.unfinished import overloaded_since_ns
from sim.scenario.model import Scenario
from sim.settings.quantities import DURATION, SHARE
from sim.study.saturation import ClassLoad, bottleneck, class_loads

UNRECORDED = "not recorded"
_DIGITS = 3
_PPM = 1_000_000
_SECOND_NS = 1_000_000_000

Figures = Mapping[str, int | None]


def headlines(run: Run, scenario: Scenario, result: ReplicateResult) -> list[tuple[str, str]]:
    """Return (what, text) of a replicate; `scenario`: the one of its point."""
    figures, lasted_ns = result.metrics, result.simulated_ns
    found = [("blocks", _blocks(figures, lasted_ns))]
    if figures.get("transactions_offered", figures.get("transactions_committed")):
        found.append(("transactions", _transactions(figures, lasted_ns)))
    if figures.get("messages_offered"):
        found.append(("messages", _messages(figures, lasted_ns)))
    if dropped := _dropped(run, result):
        found.append(("dropped", dropped))
    busiest = _busiest(run, scenario, result)
    found.append(("busiest", UNRECORDED if busiest is None else _load(busiest)))
    return [*found, *_troubles(run, scenario, result, busiest)]


def time_text(value: int | None) -> str:
    """Write a time for people: `352 ms`, `> 57 s` where it may be longer."""
    if value is None:
        return UNRECORDED
    return f"{'> ' if isinstance(value, AtLeast) else ''}{DURATION.approximate(value, _DIGITS)}"


def _latency(figures: Figures, name: str) -> str:
    if figures.get(f"{name}_p50_ns", 0) is None:
        return "unknown: none ended"
    return ", ".join(f"{p} {time_text(figures.get(f'{name}_{p}_ns'))}" for p in ("p50", "p99"))


def _rate(count: int | None, duration_ns: int) -> str:
    if count is None or not duration_ns:
        return UNRECORDED
    rate = count * _SECOND_NS / duration_ns
    return f"{rate:,.0f}/s" if rate >= 100 else f"{rate:.3g}/s"


def _share(value: int | None) -> str:
    return f"share {UNRECORDED}" if value is None else SHARE.approximate(value, _DIGITS)


def _blocks(figures: Figures, duration_ns: int) -> str:
    pace = _rate(figures.get("blocks_committed"), duration_ns)
    return f"{pace} committed, latency {_latency(figures, 'block_latency')}"


def _transactions(figures: Figures, duration_ns: int) -> str:
    pace = _rate(figures.get("transactions_committed"), duration_ns)
    share = _share(figures.get("commit_share_ppm"))
    latency = _latency(figures, "commit_latency")
    return f"{pace} committed ({share}), latency {latency};\n{_offered(figures, 'transactions')}"


def _messages(figures: Figures, duration_ns: int) -> str:
    pace = _rate(figures.get("messages_delivered"), duration_ns)
    share = _share(figures.get("delivery_share_ppm"))
    latency = _latency(figures, "delivery_latency")
    return f"{pace} delivered ({share}), latency {latency};\n{_offered(figures, 'messages')}"


def _offered(figures: Figures, what: str) -> str:
    counts = (figures.get(f"{what}_{state}") for state in ("offered", "pending"))
    offered, pending = (UNRECORDED if count is None else f"{count:,}" for count in counts)
    return f"offered: {offered}, backlog at the end: {pending}"


def _dropped(run: Run, result: ReplicateResult) -> str:
    """Return how many transactions and messages were given up, with the commonest reason."""
    try:
        traffic = run.table("traffic", point=result.point, replicate=result.replicate)
    except RunError:
        return ""
    rows = traffic.filter(lane="agents", outcome="dropped").select("kind", "reason", "messages")
    sums = rows.group_by("kind", "reason").sum().sort("messages", "reason").collect()
    lines = []
    for kind in ("transaction", "message"):
        if (of := sums.filter(kind=kind)).height:
            _, reason, most = of.row(-1)
            lines.append(f"{kind}s: {int(of['messages'].sum()):,}, of them {most:,} as {reason}")
    return ";\n".join(lines)


def _busiest(run: Run, scenario: Scenario, result: ReplicateResult) -> ClassLoad | None:
    """Return the class of stations nearest to saturation; None where nothing was recorded."""
    if not result.simulated_ns:
        return None
    try:
        lasted = replace(scenario, duration_ns=result.simulated_ns)
        loads = class_loads(run, lasted, result.point, result.replicate)
    except RunError:
        return None
    # Blocks count once they are full while no station is: a slow link fills them too.
    station = bottleneck([load for load in loads if load.station != "block"])
    full = [load for load in loads if load.station == "block" and load.sustained_ppm > 0.9 * _PPM]
    return full[0] if full and (station is None or station.sustained_ppm < _PPM // 2) else station


def _load(load: ClassLoad) -> str:
    share = SHARE.approximate(min(load.sustained_ppm, _PPM), _DIGITS)
    if load.station == "block":
        return f"blocks hold {share} of the {load.lane} that `consensus` allows them"
    where = "every validator" if load.node < 0 else f"validator {load.node}"
    return f"{load.name} of {where}: {share} in use"


def _troubles(
    run: Run, scenario: Scenario, result: ReplicateResult, busiest: ClassLoad | None
) -> Iterator[tuple[str, str]]:
    """Yield that the chain stands still or the load is too high, since when, and why if known."""
    figures = result.metrics
    halted_ns = figures.get("halted_since_ns")
    overloads = {"transactions": figures.get("overloaded_since_ns")}
    if halted_ns is not None:
        why = _too_few(run, scenario, result)
        yield "halted", f"since {time_text(halted_ns)}{why and f': {why}'}"
        overloads.clear()
    # Messages also pile up for gateways that are down: with idle stations that is no overload.
    is_busy = busiest is not None and busiest.sustained_ppm > _PPM // 2
    if is_busy and isinstance(figures.get("delivery_latency_p99_ns"), AtLeast):
        tables = partial(run.table, point=result.point, replicate=result.replicate)
        with suppress(RunError):
            overloads["messages"] = overloaded_since_ns(tables, "message")
    full = "" if busiest is None else f"; nearest to its limit: {busiest.name}"
    for what, since_ns in overloads.items():
        if since_ns is not None:
            waiting = figures.get(f"{what}_pending") or 0
            yield "overloaded", f"from {time_text(since_ns)} on, {waiting:,} {what} wait{full}"


def _too_few(run: Run, scenario: Scenario, result: ReplicateResult) -> str:
    """Return why no certificate can come about, if too few still sign; else nothing."""
    ending = run.table("ending", point=result.point, replicate=result.replicate).collect()
    if ending.is_empty():
        return ""
    row = ending.row(0, named=True)
    total, signing, level = row["total_weight"], row["signing_weight"], row["level"]
    if not total or signing >= row["quorum"]:
        return ""
    numerator, denominator = LEVELS[level]
    needed = SHARE.approximate(_PPM * numerator // denominator, 2)
    still = SHARE.approximate(_PPM * signing // total, 2)
    words = f"level {needed} needs more than the {still} that still vote"
    if level and signing >= quorum_weight(total, 0) and not scenario.quorum.liveness_guard:
        words += "; `quorum.liveness_guard` avoids this"
    return words
