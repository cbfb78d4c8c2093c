"""The commands of the fixed experiments. Each prints a table and writes its data as Parquet."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

import sim
from sim.cli.answers import answer
from sim.cli.consent import with_trust_option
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
        int | None,
        count_option(
            "Number of nodes, or the largest size, such as 1M (1024 or more for depth).", 1000
        ),
    ] = None,
    lookups: Annotated[int | None, count_option("Lookups per data point.", 100)] = None,
    replicates: Annotated[int | None, typer.Option(min=1, help="Networks per data point.")] = None,
    seed: Annotated[int, typer.Option(min=0, help="Seed for ids, sources, keys and delays.")] = 1,
    k: Annotated[int | None, typer.Option("--k", help="Contacts per bucket, such as 20.")] = None,
    alpha: Annotated[
        int | None, typer.Option(help="Parallel requests per iterative lookup. Default: 3.")
    ] = None,
    replicas: Annotated[
        int | None, typer.Option(help="Replicas per record. Default: 1, or 20 under churn.")
    ] = None,
    timeout: Annotated[str | None, _time("Timeout per contact. Default: 500 ms.")] = None,
    deadline: Annotated[str | None, _time("Deadline for a whole lookup. Default: none.")] = None,
    online: Annotated[str | None, _time("Mean session length. Default: from Kad.")] = None,
    offline: Annotated[str | None, _time("Mean offline time. Default: from Kad.")] = None,
    shape: Annotated[
        float | None,
        typer.Option(help="Weibull shape of both times; 1 is exponential. Default: from Kad."),
    ] = None,
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
    budget: Budget = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Measure lookups in a distributed hash table (DHT), isolated from the rest of the network.

    The "depth" study compares hop counts with theory, "cost" measures CPU time and memory for up to
    10 million nodes, and "hierarchy" compares regional rings with a flat DHT. "churn" and "attack"
    measure success rate and latency while nodes leave or misbehave. Writes the data as Parquet and
    the figure as SVG and PNG. Options that do not apply to the chosen study are rejected.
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
    seed: Annotated[int, typer.Option(min=0, help="Seed for the signing times.")] = 1,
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
    """Find the Byzantine share that breaks safety or halts the chain at each quorum level.

    Compares the simulated phase diagram with theory, using exact binomial intervals. Writes the
    data as Parquet and the figure as SVG and PNG. Exits with 1 if a cell contradicts the quorum
    arithmetic.
    """
    count = workers if workers > 1 else None if scheduler else 0
    shared = _options(out, count, scheduler, budget, csv, json)
    return answer(sim.phase, validators, runs=runs, seed=seed, **shared)


@app.command(epilog="Example: creto-sim recovery clouds/dr_two_regions_warm --draws 10000")
@with_exit_code
@with_trust_option
def recovery(
    scenarios: Annotated[list[str], scenario_argument("Topologies to compare.", "SCENARIO...")],
    draws: Annotated[int, count_option("Outages to sample per failure scope.", 1)] = 2_000,
    runs: Annotated[
        int,
        typer.Option(min=0, help="Check the estimate against this many simulated region outages."),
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
    """Estimate how quickly a network recovers from a zone, region or provider outage.

    Simulations show whether the chain keeps committing when the location is down or partitioned,
    and how long its agents take to fail over. A model of the recovery stages then gives the
    recovery time (RTO) and the data loss window (RPO), which are compared with targets of 30 and 15
    minutes. Recovery is complete when the chain commits, 99 % of the disconnected agents have a
    gateway, and 99 % of each region's requests meet their deadline again. Given several scenarios,
    the command recommends one.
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
        bool, typer.Option("--causes", help="Show the effect of each latency source in turn.")
    ] = False,
    quirks: Annotated[
        bool,
        typer.Option(
            "--quirks", help="Use a small model of the authors' 2-chain and 3-chain nodes instead."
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

    The "before" column is the bare protocol, and "after" adds the authors' batching, connections,
    pauses and measurement method. Running all deployments takes minutes. A value more than 25 % off
    is marked as a miss but does not affect the exit code.
    """
    shared = _options(out, workers, scheduler, budget, csv, json)
    shared |= {"overrides": overrides or (), "seed": seed}
    return answer(sim.published, names or (), causes=causes, quirks=quirks, **shared)
