"""The `plan` command, which finds the cheapest deployment for a demand and prints the answer."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

import sim
from sim.cli import options
from sim.cli.answers import answer
from sim.cli.consent import with_trust_option
from sim.cli.exit_codes import with_exit_code
from sim.cli.scenarios import load
from sim.cli.table_keys import TableKeys, advice_as_options, table_keys

app = typer.Typer()


def _count_option(text: str) -> typer.models.OptionInfo:
    option: typer.models.OptionInfo = typer.Option(metavar="COUNT", help=text)
    return option


_Agents = Annotated[
    str | None, _count_option("Expected agents, such as 3000000 or 3M. Default: the scenario's.")
]
_Low = Annotated[str | None, _count_option("A low estimate of agents, planned separately.")]
_High = Annotated[str | None, _count_option("A high estimate of agents, planned separately.")]
_Months = Annotated[
    int, typer.Option(min=0, help="Budget for so many months of growth from --agents to --high.")
]
_Headroom = Annotated[
    str, typer.Option(metavar="SHARE", help="Spare capacity, as a share of --agents.")
]
_Survive = Annotated[
    str,
    typer.Option(
        metavar="PLACE", help="Outage to survive at that load: zone, region, provider or none."
    ),
]
_Keep = Annotated[
    bool, typer.Option("--keep-validators", help="Keep the scenario's number of validators.")
]
_Least = Annotated[
    int | None, typer.Option(min=4, help="Minimum number of validators. Default: one per region.")
]
_PerRegion = Annotated[int, typer.Option(min=1, help="Minimum number of validators per region.")]
_Government = Annotated[
    bool, typer.Option("--keep-government", help="Keep government agents in government regions.")
]
_Edges = Annotated[
    bool, typer.Option("--edge-gateways", help="Add non-validator gateways where needed.")
]
_Ranges = Annotated[
    list[str] | None,
    typer.Option("--range", metavar="KEY=LOW..HIGH", help="The range of an uncertain assumption."),
]
_Prices = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE", help="A price table that overrides or extends the built-in prices."
    ),
]
_Replicates = Annotated[
    int, typer.Option(min=1, help="Full runs that must pass, both with and without the outage.")
]
_RunnersUp = Annotated[
    bool, typer.Option("--runners-up", help="Also test the second and third best deployments.")
]


@app.command(
    epilog="Example: creto-sim plan million_agents --agents 3M --headroom 50% --survive region"
)
@with_exit_code
@with_trust_option
def plan(
    scenario: options.ScenarioFile,
    agents: _Agents = None,
    low: _Low = None,
    high: _High = None,
    months: _Months = 0,
    headroom: _Headroom = "50%",
    survive: _Survive = "region",
    recover_from: options.RecoverFrom = None,
    keep_validators: _Keep = False,
    min_validators: _Least = None,
    min_per_region: _PerRegion = 1,
    keep_government: _Government = False,
    edge_gateways: _Edges = False,
    range_: _Ranges = None,
    prices: _Prices = None,
    keys: TableKeys = None,
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: _Replicates = 3,
    runners_up: _RunnersUp = False,
    out: options.Out = Path("results"),
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    budget: options.Budget = None,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Find the cheapest deployment that sustains a load with headroom and survives an outage.

    The planner chooses instance types, bandwidth shares, batch relays, the block interval, the
    storage of history and the number of validators to meet the scenario's expectations. Short runs
    give a provisional answer and narrow down the candidates, and full runs confirm the choice.

    Writes the best scenario, a CSV of all candidates and a one-page management summary. Repeat the
    command to continue after an interruption. Exits with 1 if a demand level cannot be met.
    """
    pool = options.workers_of(workers, scheduler)
    ranges = dict(text.partition("=")[::2] for text in range_ or ())
    with advice_as_options():
        return answer(
            sim.plan, load(scenario, set_, seed), agents, headroom=headroom, survive=survive,
            low=low, high=high, keep_validators=keep_validators, min_validators=min_validators,
            prices=table_keys(prices, keys) if keys else prices, replicates=replicates, out=out,
            workers=pool, budget=budget, names=[scenario], csv=csv, json=json, ranges=ranges,
            min_per_region=min_per_region, keep_government=keep_government,
            edge_gateways=edge_gateways, recover_from=recover_from, runners_up=runners_up,
            months=months,
        )  # fmt: skip
