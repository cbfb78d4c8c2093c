"""The command that sets published deployments beside their simulation."""

from __future__ import annotations

from itertools import groupby, pairwise
from statistics import fmean
from typing import TYPE_CHECKING, Annotated

import typer

from sim.cli.exit_codes import UsageError, with_exit_code
from sim.cli.options import Overrides
from sim.cli.scenarios import shipped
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
        typer.Argument(metavar="[NAME]...", help="Such as 2-chain or comet/10. Default: all."),
    ] = None,
    causes: Annotated[
        bool, typer.Option("--causes", help="Add one cause after the other, and show its effect.")
    ] = False,
    quirks: Annotated[
        bool,
        typer.Option(
            "--quirks", help="Use the small model of the 2-chain and 3-chain nodes instead."
        ),
    ] = False,
    overrides: Overrides = None,
) -> None:
    """Compare latencies with published deployments of HotStuff and CometBFT.

    Before: the bare protocol. After: with the authors' batches, connections, pauses and way of
    counting. All deployments take minutes. A miss is marked, and does not change the exit code.
    """
    from sim.experiments import published as study

    if quirks and overrides:
        raise UsageError("--quirks takes no --set: its model reads few of the settings")
    known = [one for one in study.deployments() if one.chain or not quirks]
    chosen = {} if names else {one.name: one for one in known}
    for name in names or ():
        found = {one.name: one for one in known if name in (one.name, one.name.split("/")[0])}
        if not found:
            what = "model of the quirks of" if quirks else "deployment"
            raise UsageError(f"no {what} {name}; there are {', '.join(one.name for one in known)}")
        chosen |= found
    screen, folder = console(), shipped() / "published"
    rows: list[Row] = []
    screen.out(
        _LINE.format("mean, ms", "", "published", "runs", "before", "after", "seeds", "ratio", "")
    )
    for one in chosen.values():
        try:
            with screen.status(one.name):
                if quirks:
                    compared = study.compare_quirks(one, folder, stepwise=causes)
                else:
                    compared = study.compare(one, folder, overrides or (), stepwise=causes)
        except study.TooFewBlocks as error:
            raise UsageError(str(error)) from None
        rows += compared
        screen.out("\n".join(map(_line, compared)))
    within = sum(row.within for row in rows)
    screen.out(f"{within} of {len(rows)} within {100 * study.TOLERANCE:.0f} %")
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
    """Yield what each cause adds to those before it, and what is left to the published figure."""
    for heads, alike in groupby(rows, lambda row: [*list(row.steps)[1:], "left"]):
        line = "{:<14}{:<8}" + "".join(f"{{:>{max(7, len(head) + 1)}}}" for head in heads)
        yield "\n" + line.format("added, ms", "", *heads)
        for row in alike:
            steps = map(round, [*row.steps.values(), fmean(row.runs)])
            added = (f"{b - a:+}" if a != b else "0" for a, b in pairwise(steps))
            yield line.format(row.deployment, row.figure, *added)
