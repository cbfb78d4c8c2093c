"""The commands `cost` and `machines`: the monthly bill of a run, and the known machine types."""

from __future__ import annotations

from dataclasses import replace
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from sim.cli.answers import print_answer, print_card, print_frame, print_table, screen_for
from sim.cli.exit_codes import UsageError, with_exit_code
from sim.cli.options import Csv, RowsJson, RunFolder, Whole, run_argument
from sim.cli.table_keys import TableKeys, advice_as_options, table_keys
from sim.extras import require

app = typer.Typer()
_PICTURES = (".png", ".svg", ".pdf")

PriceFile = Annotated[
    Path | None,
    typer.Option(
        "--prices",
        metavar="FILE",
        help="A price table that overrides the built-in prices.",
        dir_okay=False,
    ),
]
SavePrices = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        help="Write the prices used to a new CSV file, which you can edit and pass to --prices.",
        dir_okay=False,
    ),
]
Picture = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="Plot the costs as PNG, SVG or PDF.", dir_okay=False),
]


class By(StrEnum):
    """What the rows of the printed table stand for."""

    ITEM = "item"
    REGION = "region"
    TRAFFIC = "traffic"


@app.command(epilog="Example: creto-sim cost results/smoke/latest --by region")
@with_exit_code
def cost(
    run: RunFolder,
    other: Annotated[Path | None, run_argument("A second run to compare with.", "[OTHER]")] = None,
    by: Annotated[By, typer.Option(help="How to group the costs.")] = By.ITEM,
    prices: PriceFile = None,
    keys: TableKeys = None,
    save_prices: SavePrices = None,
    plot: Picture = None,
    point: Annotated[int | None, typer.Option(min=0, help="Sweep point.")] = None,
    replicate: Annotated[
        int | None, typer.Option(min=0, help="Use one replicate. Default: the mean of all.")
    ] = None,
    csv: Csv = False,
    json: RowsJson = False,
    whole: Whole = False,
) -> int:
    """Estimate the monthly cost of a run's deployment, or the difference between two runs.

    The estimate covers instances, storage, key services and egress between zones, regions and
    clouds, and predicts when the disks fill up. Recorded traffic is extrapolated to a 730-hour
    month. Prices without a source are marked as assumed. Exits with 3 if a price is missing.
    """
    from sim.analysis.frames import csv_text
    from sim.api.cost import Bill
    from sim.api.cost import cost as cost_of

    screen = screen_for(csv, json)
    if plot is not None and plot.suffix.lower() not in _PICTURES:
        raise UsageError(f"--plot {plot}: the name must end in {', '.join(_PICTURES)}")
    if save_prices is not None and other is not None:
        raise UsageError("--save-prices accepts only one run; omit the second")
    if save_prices is not None and save_prices.exists():
        raise UsageError(f"--save-prices {save_prices}: the file exists; choose another name")
    if plot is not None:
        require("--plot", "matplotlib")
    source = table_keys(prices, keys)
    with advice_as_options():
        found = (
            cost_of(run, prices=source, point=point, replicate=replicate)
            if other is None
            else cost_of(run, other, prices=source, point=point, replicate=replicate)
        )
    card = found.card()
    if json and whole:
        print_answer(found, csv, json)
    elif csv or json:
        print_frame(found.frame() if isinstance(found, Bill) else found.frame(by.value), csv)
        for label, text in card.warnings:
            screen.out(f"{label}: {text}")
    else:
        table = replace(found.table(by.value), notes=[card.footer])
        print_card(screen, replace(card, table=table, footer=""))
    if save_prices is not None and isinstance(found, Bill):
        save_prices.write_text(csv_text(found.price_frame()), encoding="utf-8")
    if plot is not None:
        found.plot().savefig(plot, facecolor="white", transparent=False)
    for written in filter(None, (save_prices, plot)):
        screen.out(f"wrote {written}")
    return found.exit_code


@app.command(epilog="Example: creto-sim machines --region aws:us-gov-west-1")
@with_exit_code
def machines(
    region: Annotated[
        str | None, typer.Option(help="List this region's instance types and prices.")
    ] = None,
    prices: PriceFile = None,
    keys: TableKeys = None,
    csv: Csv = False,
    json: RowsJson = False,
) -> None:
    """List the instance types for `validators.machine`, with their sustained bandwidth."""
    from sim.analysis.cost.catalogue import machine_frame, machine_table

    screen = screen_for(csv, json)
    if prices is not None and region is None:
        raise UsageError("--prices needs --region, because prices depend on the region")
    try:
        with advice_as_options():
            frame = machine_frame(region, table_keys(prices, keys))
    except LookupError as error:
        raise UsageError(f"--region {error.args[0]}") from None
    if csv or json:
        print_frame(frame, csv)
    else:
        print_table(screen, machine_table(frame), 1)
