"""The `published` command, which compares published deployments with their simulation."""

from __future__ import annotations

from itertools import groupby, pairwise
from statistics import fmean
from typing import TYPE_CHECKING, Annotated

import typer

from sim.cli.exit_codes import UsageError, with_exit_code
from sim.cli.options import Overrides
from sim.cli.terminal import console

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from sim.experiments.published import Row

app = typer.Typer()
_LINE = "{:<14}{:<8}{:>9}{:>12}{:>7}{:>7}{:>12}{:>6}{}"


@app.command(epilog="Example: creto-sim published comet/10 --causes")
@with_exit_code
def published(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NAME]...", help="Deployments, such as 2-chain or comet/10. Default: all."
        ),
    ] = None,
    causes: Annotated[
        bool, typer.Option("--causes", help="Add the causes of latency one by one, and show each.")
    ] = False,
    quirks: Annotated[
        bool,
        typer.Option(
            "--quirks", help="Use the small model of the 2-chain and 3-chain nodes instead."
        ),
    ] = False,
    overrides: Overrides = None,
) -> None:
    """Compare simulated latencies with published deployments of HotStuff and CometBFT.

    The column "before" is the bare protocol. The column "after" adds the authors' batching,
    connections, pauses and way of counting. Running all deployments takes minutes. A value that is
    more than 25 % off is marked as a miss, which does not change the exit code.
    """
    from sim.experiments.published import TOLERANCE, TooFewBlocks, compare, compare_quirks, select
    from sim.scenario.loading.library import shipped

    if quirks and overrides:
        raise UsageError("--quirks takes no --set: its model reads few of the settings")
    try:
        chosen = select(names or (), quirks=quirks)
    except ValueError as error:
        raise UsageError(str(error)) from None
    screen, folder = console(), shipped() / "published"
    rows: list[Row] = []
    screen.out(
        _LINE.format("mean, ms", "", "published", "runs", "before", "after", "seeds", "ratio", "")
    )
    for one in chosen:
        try:
            with screen.status(one.name):
                if quirks:
                    compared = compare_quirks(one, folder, stepwise=causes)
                else:
                    compared = compare(one, folder, overrides or (), stepwise=causes)
        except TooFewBlocks as error:
            raise UsageError(str(error)) from None
        rows += compared
        screen.out("\n".join(map(_line, compared)))
    within = sum(row.within for row in rows)
    screen.out(f"{within} of {len(rows)} within {100 * TOLERANCE:.0f} %")
    if causes:
        screen.out("\n".join(_effects(rows)))


def _range(values: Sequence[float]) -> str:
    return f"{min(values):.0f}-{max(values):.0f}" if len(values) > 1 else ""


def _line(row: Row) -> str:
    theirs = round(fmean(row.runs)), _range(row.runs)
    ours = round(row.steps["before"]), round(fmean(row.seeds)), _range(row.seeds)
    verdict = f"{row.ratio:.2f}", "" if row.within else " miss"
    return _LINE.format(row.deployment, row.figure, *theirs, *ours, *verdict)


def _effects(rows: Sequence[Row]) -> Iterator[str]:
    """Yield the latency that each cause adds, and the remainder up to the published value."""
    for heads, alike in groupby(rows, lambda row: [*list(row.steps)[1:], "left"]):
        line = "{:<14}{:<8}" + "".join(f"{{:>{max(7, len(head) + 1)}}}" for head in heads)
        yield "\n" + line.format("added, ms", "", *heads)
        for row in alike:
            steps = map(round, [*row.steps.values(), fmean(row.runs)])
            added = (f"{b - a:+}" if a != b else "0" for a, b in pairwise(steps))
            yield line.format(row.deployment, row.figure, *added)
