"""The commands of the fixed experiments. Each prints a table and writes its data as Parquet."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

import sim
from sim.cli.answers import answer
from sim.cli.exit_codes import with_exit_code
from sim.cli.options import (
    Budget,
    Csv,
    Json,
    Out,
    Overrides,
    Scheduler,
    Seed,
    WorkerCount,
    count_option,
    scenario_argument,
    workers_of,
)
from sim.cli.scenarios import load

app = typer.Typer()

DataFolder = Annotated[Path, typer.Option(metavar="DIR", help="Folder for data and figures.")]


def _options(
    out: Path, workers: int | None, scheduler: str | None, budget: str | None, csv: bool, json: bool
) -> dict[str, Any]:
    """Return the options that the experiments share, as arguments of `answer`."""
    pool = workers_of(workers, scheduler)
    return {"out": out, "workers": pool, "budget": budget, "csv": csv, "json": json}


def _time(meaning: str) -> object:
    return typer.Option(metavar="TIME", help=meaning)


@app.command(epilog="Example: creto-sim dht depth --out results/dht --replicates 3")
@with_exit_code
def dht(
    study: Annotated[
        str, typer.Argument(metavar="STUDY", help="cost, depth, hierarchy, churn or attack.")
    ],
    out: DataFolder = Path("results/dht"),
    nodes: Annotated[
        int | None, count_option("Number of nodes, or the largest number, such as 1M.", 1000)
    ] = None,
    lookups: Annotated[int | None, count_option("Lookups per data point.", 100)] = None,
    replicates: Annotated[int | None, typer.Option(min=1, help="Networks per data point.")] = None,
    seed: Annotated[int, typer.Option(min=0, help="Seed of ids, sources, keys and delays.")] = 1,
    k: Annotated[int | None, typer.Option("--k", help="Contacts per bucket, such as 20.")] = None,
    alpha: Annotated[
        int | None, typer.Option(help="Parallel requests of an iterative lookup. Default: 3.")
    ] = None,
    replicas: Annotated[
        int | None, typer.Option(help="Nodes that store a record. Default: 1, or 20 under churn.")
    ] = None,
    timeout: Annotated[str | None, _time("Wait for one contact. Default: 500 ms.")] = None,
    deadline: Annotated[str | None, _time("Limit of a whole lookup. Default: none.")] = None,
    online: Annotated[str | None, _time("Mean length of a session. Default: Kad's.")] = None,
    offline: Annotated[str | None, _time("Mean time between sessions. Default: Kad's.")] = None,
    shape: Annotated[
        float | None, typer.Option(help="Weibull shape of both; 1 is exponential. Default: Kad's.")
    ] = None,
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
    budget: Budget = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Measure lookups in a distributed hash table, without the rest of the network.

    The study "depth" compares the number of hops with theory, and "cost" measures CPU time and
    memory up to 10 million nodes. "hierarchy" compares regional rings with a flat table. "churn"
    and "attack" measure success and latency while nodes leave or misbehave. The data is written as
    Parquet, and the figure as SVG and PNG. A study refuses the options that it does not use.
    """
    shared = _options(out, workers, scheduler, budget, csv, json)
    shared |= {"nodes": nodes, "lookups": lookups, "replicates": replicates, "seed": seed}
    shared |= {
        "k": k,
        "alpha": alpha,
        "replicas": replicas,
        "timeout": timeout,
        "deadline": deadline,
    }
    return answer(sim.dht, study, online=online, offline=offline, shape=shape, **shared)


@app.command(epilog="Example: creto-sim baselines --sizes 4 --sizes 64")
@with_exit_code
def baselines(
    sizes: Annotated[
        list[int] | None,
        typer.Option(
            min=4,
            max=1000,
            metavar="N",
            help="Number of validators; may be repeated. Default: 4, 8, ... 512.",
        ),
    ] = None,
    delay: Annotated[
        int, typer.Option(min=1, metavar="MS", help="One-way delay, in milliseconds.")
    ] = 20,
    seed: Annotated[int, typer.Option(min=0, help="Seed of the signing times.")] = 1,
    out: DataFolder = Path("results/baselines"),
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
    budget: Budget = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Compare latency, messages and bytes per block with five published protocols.

    Blocks are empty, certificates use ML-DSA-87, and there are no faults. The default sizes take
    minutes, because four of the protocols send n * n messages per block.
    """
    shared = _options(out, workers, scheduler, budget, csv, json)
    return answer(sim.baselines, sizes or (), delay_ms=delay, seed=seed, **shared)


@app.command(epilog="Example: creto-sim phase --validators 10 --runs 10 --workers 2")
@with_exit_code
def phase(
    validators: Annotated[int, typer.Option(help="Number of validators, all of equal weight.")] = 7,
    runs: Annotated[int, typer.Option(min=1, help="Runs for each cell of the diagram.")] = 3,
    seed: Annotated[int, typer.Option(min=0, help="Root seed.")] = 1,
    workers: Annotated[
        int, typer.Option(min=0, help="Worker processes; 0 and 1 use this process.")
    ] = 1,
    out: DataFolder = Path("results/phase"),
    scheduler: Scheduler = None,
    budget: Budget = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Find which Byzantine share breaks safety or halts the chain at each quorum level.

    The simulated phase diagram is compared with theory, with exact binomial intervals. The data is
    written as Parquet, and the figure as SVG and PNG. The command exits with 1 if a cell differs
    from what counting the votes predicts.
    """
    count = workers if workers > 1 else None if scheduler else 0
    shared = _options(out, count, scheduler, budget, csv, json)
    return answer(sim.phase, validators, runs=runs, seed=seed, **shared)


@app.command(epilog="Example: creto-sim recovery clouds/dr_two_regions_warm --draws 10000")
@with_exit_code
def recovery(
    scenarios: Annotated[list[str], scenario_argument("Topologies to compare.", "SCENARIO...")],
    draws: Annotated[int, count_option("Losses to draw per failure scope.", 1)] = 2_000,
    runs: Annotated[
        int,
        typer.Option(min=0, help="Check the estimate against this many simulated region losses."),
    ] = 0,
    out: Out = Path("results/recovery"),
    set_: Overrides = None,
    seed: Seed = None,
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
    budget: Budget = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Estimate how soon a network recovers from losing a zone, a region or a provider.

    Runs show whether the chain goes on, with the place down and cut off, and when its agents have
    moved. The recovery time (RTO) and the age of the lost data (RPO) then come from a model of the
    stages of recovery. They are compared with targets of 30 and 15 minutes. The RTO lasts until the
    chain commits and 99 % of the agents that were cut off have a gateway again. With several
    scenarios, the command also says which one to choose.
    """
    loaded = [load(name, set_, seed) for name in scenarios]
    shared = _options(out, workers, scheduler, budget, csv, json)
    return answer(sim.recovery, *loaded, names=scenarios, draws=draws, runs=runs, **shared)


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
    seed: Annotated[int, typer.Option(min=0, help="First seed of each deployment.")] = 1,
    out: DataFolder = Path("results/published"),
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
    budget: Budget = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Compare simulated latencies with published deployments of HotStuff and CometBFT.

    The column "before" is the bare protocol. The column "after" adds the authors' batching,
    connections, pauses and way of counting. Running all deployments takes minutes. A value that is
    more than 25 % off is marked as a miss, which does not change the exit code.
    """
    shared = _options(out, workers, scheduler, budget, csv, json)
    shared |= {"overrides": overrides or (), "seed": seed}
    return answer(sim.published, names or (), causes=causes, quirks=quirks, **shared)
