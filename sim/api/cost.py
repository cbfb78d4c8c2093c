"""The monthly bill of a run, and the difference between the bills of two runs."""

from __future__ import annotations

import os
from dataclasses import fields
from pathlib import Path
from typing import TYPE_CHECKING, Any, overload

import polars as pl

from sim.analysis.cost import bill as bills
from sim.analysis.cost import difference
from sim.analysis.cost.bill import PriceSource
from sim.analysis.cost.prices import price_table
from sim.answers.answer import INCONCLUSIVE, MET, Answer
from sim.paths import user_path
from sim.plots import cost as plots
from sim.record.folder.runs import Run, RunError, open_run
from sim.settings.values import plain_arguments

if TYPE_CHECKING:
    from matplotlib.figure import Figure


class Bill(Answer, bills.MonthlyCosts):
    """The monthly cost of a deployment, in US dollars. It displays as a summary card.

    `total_usd`, `per_million_transactions_usd`, `by_item()` and `by_region()` give the totals, and
    `frame()` lists every line item with its price source. `disk` predicts when the disks fill up.
    """

    kind = "cost"
    path = None

    @property
    def exit_code(self) -> int:
        """3 if a price is missing, and otherwise 0."""
        return MET if self.is_complete else INCONCLUSIVE

    def values(self) -> dict[str, Any]:
        """Return the totals by name."""
        names = ("total_usd", "assumed_usd", "per_million_transactions_usd", "is_complete")
        return {name: getattr(self, name) for name in names}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the line items and the prices used."""
        return {"bill": bills.MonthlyCosts.frame(self), "prices": self.price_frame()}

    def plot(self) -> Figure:
        """Plot the cost by item and by region."""
        return plots.bill(self)


class BillDifference(difference.CostDifference, Answer):  # type: ignore[misc]
    """The costs `a` and `b` of two runs. `usd` is B - A, and `frame()` breaks it down by item."""

    kind = "cost"
    path = None

    @property
    def exit_code(self) -> int:
        """3 if a price is missing, and otherwise 0."""
        return INCONCLUSIVE if self.usd is None else MET

    def values(self) -> dict[str, Any]:
        """Return both totals and their difference."""
        return {"a_usd": self.a.total_usd, "b_usd": self.b.total_usd, "usd": self.usd}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the differences by item, by region and by kind of traffic."""
        return {by: self.frame(by) for by in bills.GROUPINGS}

    def plot(self) -> Figure:
        """Plot the cost items of both runs side by side."""
        return plots.difference(self)


@overload
def cost(
    run: Run | str | os.PathLike[str],
    *,
    prices: PriceSource = None,
    point: int | None = None,
    replicate: int | None = None,
) -> Bill: ...


@overload
def cost(
    run: Run | str | os.PathLike[str],
    other: Run | str | os.PathLike[str],
    *,
    prices: PriceSource = None,
    point: int | None = None,
    replicate: int | None = None,
) -> BillDifference: ...


@plain_arguments
def cost(
    run: Run | str | os.PathLike[str],
    other: Run | str | os.PathLike[str] | None = None,
    *,
    prices: PriceSource = None,
    point: int | None = None,
    replicate: int | None = None,
) -> Bill | BillDifference:
    """Estimate the monthly cost of a run's deployment, or the difference between two runs.

    The run's mean rates after warm-up are extrapolated to a 730-hour month.

    Args:
        run: A result, or its folder.
        other: A second result to compare with the first.
        prices: A price table that overrides the built-in prices: a path, a data frame, or a dict of
            table-file keys.
        point: The sweep point. When two runs are compared, it is ignored for a run without a sweep.
        replicate: The replicate to use. By default, all completed replicates are averaged.

    Raises:
        RunError: If a run has no complete replicate, or is a sweep and `point` is not given.
        ScenarioErrors: If the price table is invalid.
    """
    table = price_table(prices)
    found = []
    for each in (run,) if other is None else (run, other):
        opened = each if isinstance(each, Run) else _open_run_to_bill(Path(each))
        has_points = other is None or len(opened.settings) > 1
        plain = bills.bill(opened, table, point if has_points else None, replicate)
        found.append(Bill(*(getattr(plain, field.name) for field in fields(plain))))
    return found[0] if other is None else BillDifference(*found)


def _open_run_to_bill(path: Path) -> Run:
    """Open a run. Raises RunError with the way to a bill if the path is a scenario or a plan."""
    path = user_path(path)
    if path.is_file() and path.suffix.lower() in (".yaml", ".yml"):
        raise RunError(
            f"{path}: expected a run, not a scenario; use `creto-sim run` first and pass the "
            "folder that it prints"
        )
    if billed := ", ".join(map(str, sorted(path.glob("runs/bill*/latest")))):
        raise RunError(f"{path}: this is a plan; pass the run for one of its load levels: {billed}")
    return open_run(path)
