"""The `plan` command, which finds the cheapest deployment for a demand and prints the answer."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console
from rich.table import Column, Table
from rich.text import Text

from sim.cli.exit_codes import FAILED, INTERRUPTED, MET, UsageError, print_error, with_exit_code
from sim.cli.options import (
    ATTEMPTS,
    Out,
    Overrides,
    ScenarioFile,
    Scheduler,
    Seed,
    WorkerCount,
    workers_of,
)
from sim.cli.scenarios import load, print_found
from sim.cli.terminal import console, figures, print_hanging, table
from sim.study.progress import SearchStatus, study_progress

if TYPE_CHECKING:
    from sim.analysis.card import TextTable
    from sim.search.plan.result import Plan

app = typer.Typer()


def _demand(text: str) -> typer.models.OptionInfo:
    option: typer.models.OptionInfo = typer.Option(metavar="COUNT", help=text)
    return option


_Agents = Annotated[
    str | None, _demand("Expected agents, such as 3000000 or 3M. Default: the scenario's.")
]
_Low = Annotated[str | None, _demand("A lower number of agents, which gets a plan of its own.")]
_High = Annotated[str | None, _demand("A higher number of agents, which gets a plan of its own.")]
_Headroom = Annotated[
    str, typer.Option(metavar="SHARE", help="How many more agents the deployment must carry.")
]
_Survive = Annotated[
    str,
    typer.Option(
        metavar="PLACE", help="What it must outlive at that load: zone, region, provider or none."
    ),
]
_Keep = Annotated[
    bool, typer.Option("--keep-validators", help="Keep the scenario's number of validators.")
]
_Least = Annotated[
    int | None, typer.Option(min=4, help="Fewest validators to consider. Default: one per region.")
]
_Prices = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE", help="A table of prices that replace or add to the built-in ones."
    ),
]
_Replicates = Annotated[
    int, typer.Option(min=1, help="Full runs that must hold, both with and without the outage.")
]


@app.command(
    epilog="Example: creto-sim plan million_agents --agents 3M --headroom 50% --survive region"
)
@with_exit_code
def plan(
    scenario: ScenarioFile,
    agents: _Agents = None,
    low: _Low = None,
    high: _High = None,
    headroom: _Headroom = "50%",
    survive: _Survive = "region",
    keep_validators: _Keep = False,
    min_validators: _Least = None,
    prices: _Prices = None,
    set_: Overrides = None,
    seed: Seed = None,
    replicates: _Replicates = 3,
    out: Out = Path("results"),
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
) -> int:
    """Find the cheapest deployment that carries a demand with headroom and survives an outage.

    The plan chooses the machine types, the shares of bandwidth, relays for transaction batches, the
    block interval and the number of validators, so that the scenario's expectations are met. Quick
    runs narrow the choice, and full runs confirm it.

    It writes the best scenario, a CSV of all candidates, and one page for management. Repeat the
    command to continue an interrupted plan. It exits with 1 if a demand has no deployment.
    """
    from sim.api import planning
    from sim.search.errors import Unworkable
    from sim.search.plan.runs import PlanCallbacks
    from sim.study.workers import ExecutorLost

    screen, pool = console(), workers_of(workers, scheduler, None, ATTEMPTS)
    loaded = load(scenario, set_, seed)
    print_found(screen, scenario)
    try:
        moves = screen.is_terminal and not screen.is_dumb_terminal
        with study_progress(screen) if moves else nullcontext(SearchStatus()) as status:
            status.ended = lambda _: None  # Each test has a line of its own.
            callbacks = PlanCallbacks(
                screen.out,
                status.trying,
                lambda line: print_hanging(screen, "  ", line, "dim"),
                status,
            )
            found = planning.plan(
                loaded, agents, headroom=headroom, survive=survive, low=low, high=high,
                keep_validators=keep_validators, min_validators=min_validators, prices=prices,
                replicates=replicates, out=out, workers=pool, progress=callbacks,
            )  # fmt: skip
    except Unworkable as error:
        raise UsageError(str(error)) from None
    except ExecutorLost as error:
        raise UsageError(f"{error}; repeat the command to continue") from None
    except KeyboardInterrupt:
        print_error("creto-sim: interrupted; repeat the command to continue the plan")
        return INTERRUPTED
    show(screen, found)
    for file in sorted(
        [*found.path.glob("best*.yaml"), found.path / "plan.csv", found.path / "report.html"]
    ):
        screen.out(f"wrote {file}")
    screen.out(found.path)
    return MET if all(each.best for each in found.demands.values()) else FAILED


def show(screen: Console, found: Plan) -> None:
    """Print the answer for the expected demand, the next best deployments, and other demands."""
    words = found.wording()
    screen.print(Text(found.title, style="bold"))
    screen.print(Text(" ".join(words.answer())))
    facts = Table.grid(padding=(0, 2))
    facts.add_column(no_wrap=True, style="dim")
    facts.add_column(overflow="fold")
    for name, text in words.facts():
        facts.add_row(name, Text(text))
    screen.print(facts)
    _print_table(screen, words.options() if found.best else words.turned_down())
    if len(found.demands) > 1:
        _print_table(screen, found.by_demand())
    for caution in words.cautions():
        print_hanging(screen, "note: ", caution, "dim")


def _print_table(screen: Console, shown: TextTable) -> None:
    labels = (Column(head, overflow="fold") for head in shown.heads[: shown.labels])
    made = table(*labels, *figures(*shown.heads[shown.labels :]))
    for row in shown.rows:
        made.add_row(*map(Text, row))
    screen.print(made)
    for note in shown.notes:
        screen.print(Text(note, style="dim"))
