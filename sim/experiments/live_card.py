"""Describe a run of real processes beside its simulations."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import amount, plural
from sim.answers.answer import FAILED, INCONCLUSIVE, MET
from sim.experiments.base import PlainAnswer
from sim.live.comparison import SideBySide
from sim.plots.simple import bars
from sim.settings.fields import to_plain
from sim.settings.quantities import AtLeast

_BUSY = 0.15
"""Other programs may take this share of the CPU without a warning."""
_RATIOS = (
    "Each ratio is the real value divided by the simulated value to its left. `paced` is a second "
    "simulation that tracks how the speed of the real cores varied."
)


def live_answer(links: str, footer: str, both: SideBySide) -> PlainAnswer:
    """Return the answer for a live run. Its frame has one row for each metric."""
    twin = both.twin
    costs = to_plain(both.twin.validators.process)
    cores = plural(min(costs.pop("cores"), twin.validators.count), "core")
    size = f"{twin.validators.count} processes on {cores} for {amount(twin.duration_ns, 'ns')}"
    steps = ["time per step", *("none" if each[0] == "0" else each for each in costs.values())]
    rows = []
    cells = []
    for key in both.real:
        found = both.real[key], both.simulated[key], both.paced[key]
        ratios = both.ratio(key), both.ratio(key, paced=True)
        rows.append((*key, *found, *ratios, any(isinstance(each, AtLeast) for each in found)))
        real, simulated, paced = (_cell(each, key[1]) for each in found)
        ratio, paced_ratio = ("" if each is None else f"{each:.2f}" for each in ratios)
        cells.append([key[0], real, simulated, ratio, paced, paced_ratio])
    numbers = dict.fromkeys(("real", "simulated", "paced", "ratio", "paced_ratio"), float)
    data = pl.DataFrame(
        rows, {"metric": str, "unit": str, **numbers, "has_bound": bool}, orient="row"
    )
    code = MET if both.blocks and not both.refused else INCONCLUSIVE
    headline = f"The real validators committed {plural(both.blocks, 'block')} without a conflict."
    if both.conflict is not None:
        code = FAILED
        headline = (
            f"The real validators committed conflicting blocks at height {both.conflict}. "
            "Use creto-sim run or explore to look for this conflict in a simulation."
        )
    card = Card(
        title=twin.title,
        answer=headline if both.blocks else "The real validators committed nothing.",
        warnings=[("warning", text) for text in _warnings(both)],
        lines=[("run", f"{twin.protocol.kind}, {size}, links: {links}")],
        table=TextTable(["pilot run", *costs], [steps]),
        more_tables=[
            TextTable(["", "real", "simulated", "ratio", "paced", "ratio"], cells, 1, [_RATIOS])
        ],
        footer=footer,
    )
    drawn = dict(data.select("metric", "ratio").drop_nulls().rows())
    draw = partial(bars, "Real processes", "real / simulated", drawn, "{:.2f}")
    values = {"blocks": both.blocks, "conflict": both.conflict, "lost": both.refused.total()}
    return PlainAnswer("live", card, {"live": data}, draw, values, code)


def _warnings(both: SideBySide) -> Iterator[str]:
    """Yield reasons to distrust the comparison: a short run, CPU contention or dropped messages."""
    if lost := sorted(name for path, name in both.twin.late_items().items() if path[0] != "expect"):
        yield f"the run ended too early for {', '.join(lost)}"
    if both.others > _BUSY:
        yield f"other programs used {both.others:.0%} of the CPU, which may distort the real run"
    for reason, count in both.refused.items():
        remedy = "; frames are limited to 32 MiB, so lower consensus.max_block_transactions"
        lost_messages = plural(count, "message")
        text = f"the processes dropped {lost_messages} ({reason}), unlike the simulation"
        yield text + remedy if reason == "too_large" else text


def _cell(value: float | None, unit: str) -> str:
    bound = "> " if isinstance(value, AtLeast) else ""
    return "none" if value is None else bound + amount(value, unit, 3)
