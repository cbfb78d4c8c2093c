"""The commands of the fixed experiments. Each prints a table and writes its data as Parquet."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console
from rich.table import Column, Table
from rich.text import Text

from sim.analysis.formatting import time_text
from sim.cli.data_files import write_data
from sim.cli.exit_codes import FAILED, MET, UsageError, with_exit_code
from sim.cli.options import Out
from sim.cli.scenarios import load, print_found
from sim.cli.terminal import COLOURS, WIDE, amount, console, figures, table
from sim.study.progress import run_progress

if TYPE_CHECKING:
    import polars as pl

    from sim.analysis.stats.intervals import Interval
    from sim.experiments.base import ShortTable
    from sim.experiments.recovery import Ranking
    from sim.experiments.targets import TargetRow
    from sim.record.folder.runs import Run
    from sim.scenario.model import Scenario

app = typer.Typer()

DataFolder = Annotated[Path, typer.Option(metavar="DIR", help="Folder for data and figures.")]

_MINUTE_NS = 60 * 10**9
_AGENTS_SCENARIO, _DHT_SCENARIO = "million_agents", "million_agents_dht"
DhtScenario = Annotated[
    str | None,
    typer.Option(
        metavar="SCENARIO",
        help="Scenario whose agents are found through a DHT. Unless --run or another "
        f"--scenario is given, the default is {_DHT_SCENARIO}.",
    ),
]


@contextmanager
def _experiment(screen: Console, doing: str) -> Iterator[Callable[[str], None]]:
    """Show a spinner, yield a function that sets its text, and report refused arguments."""
    try:
        with screen.status(Text(doing)) as status:
            yield status.update
    except ValueError as error:
        raise UsageError(str(error)) from None


def _table_of(shown: ShortTable) -> Table:
    """Lay out an experiment's summary table. Headings may wrap, but numbers are never cut."""
    columns = []
    for place, head in enumerate(shown.heads):
        width = max(len(word) for word in (*head.split(), *(row[place] for row in shown.rows)))
        name = place < 2
        columns.append(
            Column(head, justify="left" if name else "right", no_wrap=name, min_width=width)
        )
    filled = table(*columns, title=shown.title, title_justify="left")
    for row in shown.rows:
        filled.add_row(*row)
    return filled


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
        int | None, typer.Option(min=1000, help="Number of nodes, or the largest number.")
    ] = None,
    lookups: Annotated[int | None, typer.Option(min=100, help="Lookups per data point.")] = None,
    replicates: Annotated[int | None, typer.Option(min=1, help="Networks per data point.")] = None,
    seed: Annotated[int, typer.Option(min=0, help="Seed of ids, sources, keys and delays.")] = 1,
    k: Annotated[int | None, typer.Option("--k", help="Contacts per bucket, such as 20.")] = None,
    alpha: Annotated[
        int | None, typer.Option(help="Parallel requests of an iterative lookup. Default: 3.")
    ] = None,
    timeout: Annotated[str | None, _time("Wait for one contact. Default: 500 ms.")] = None,
    deadline: Annotated[str | None, _time("Limit of a whole lookup. Default: none.")] = None,
    online: Annotated[str | None, _time("Mean length of a session. Default: Kad's.")] = None,
    offline: Annotated[str | None, _time("Mean time between sessions. Default: Kad's.")] = None,
    shape: Annotated[
        float | None, typer.Option(help="Weibull shape of both; 1 is exponential. Default: Kad's.")
    ] = None,
) -> None:
    """Measure lookups in a distributed hash table, without the rest of the network.

    The study "depth" compares the number of hops with theory, and "cost" measures CPU time and
    memory up to 10 million nodes. "hierarchy" compares regional rings with a flat table. "churn"
    and "attack" measure success and latency while nodes leave or misbehave. The data is written as
    Parquet, and the figure as SVG and PNG. A study refuses the options that it does not use.
    """
    from sim.experiments.dht import measure_dht
    from sim.experiments.dht_plots import SHORT_TABLES, plot_dht

    screen = console()
    with _experiment(screen, f"measuring {study}"):
        data = measure_dht(
            study,
            nodes=nodes,
            lookups=lookups,
            replicates=replicates,
            seed=seed,
            k=k,
            alpha=alpha,
            timeout=timeout,
            deadline=deadline,
            online=online,
            offline=offline,
            shape=shape,
        )
    screen.print(_table_of(SHORT_TABLES[study](data)))
    write_data(screen, data, out / f"dht_{study}.parquet", lambda: plot_dht(study, data))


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
) -> None:
    """Compare latency, messages and bytes per block with five published protocols.

    Blocks are empty, certificates use ML-DSA-87, and there are no faults. The default sizes take
    minutes, because four of the protocols send n * n messages per block.
    """
    from sim.experiments.protocols import SIZES, measure_protocols, plot_protocols, summary

    screen = console()
    with _experiment(screen, "measuring") as say:
        data = measure_protocols(sizes or SIZES, delay_ms=delay, seed=seed, progress=say)
    screen.print(_table_of(summary(data)))
    write_data(screen, data, out / "baselines.parquet", lambda: plot_protocols(data))


@app.command(epilog="Example: creto-sim targets --run results/million_agents/latest")
@with_exit_code
def targets(
    scenario: Annotated[
        str,
        typer.Option("--scenario", metavar="SCENARIO", help="Scenario with a million agents."),
    ] = _AGENTS_SCENARIO,
    topology: Annotated[
        str, typer.Option(metavar="SCENARIO", help="Scenario whose regions are lost.")
    ] = "clouds/dr_five_regions_warm",
    run: Annotated[
        Path | None,
        typer.Option(metavar="RUN", help="Use this stored run instead of --scenario."),
    ] = None,
    skip_agents: Annotated[
        bool,
        typer.Option("--skip-agents", help="Do not simulate agents or check their targets."),
    ] = False,
    out: Out = Path("results"),
    dht_scenario: DhtScenario = None,
    dht_run: Annotated[
        Path | None,
        typer.Option(metavar="RUN", help="Use this stored run instead of --dht-scenario."),
    ] = None,
) -> int:
    """Check the performance targets of the Phase 7 design, row by row.

    Each row says whether its value was measured on this machine or simulated. It also gives the
    share of all lookups, signatures or records that the value describes, such as only the lookups
    within one region. The command exits with 1 if a target is missed, and otherwise with 3 if one
    could not be checked, which is shown as "open".
    """
    from sim.experiments.targets import exit_code, target_rows, write
    from sim.record.folder.runs import open_run

    _refuse_clashes(
        skip_agents, {"--run": run, "--dht-run": dht_run, "--dht-scenario": dht_scenario}
    )
    simulates = not skip_agents and run is None
    if simulates and scenario == _AGENTS_SCENARIO and dht_run is None:
        dht_scenario = dht_scenario or _DHT_SCENARIO
    # Read all inputs before the first measurement, so that an error is reported at once.
    planned = [load(scenario) if simulates else None, load(dht_scenario) if dht_scenario else None]
    runs = [None if path is None else open_run(path.resolve()) for path in (run, dht_run)]
    screen, rows = console(), []
    for row in target_rows(load(topology), _simulated(screen, planned, runs, out)):
        rows.append(row)
        screen.out(
            f"  {row.target}, {row.part}: {_value(row, row.value)} {row.verdict}", style="dim"
        )
    print_targets(screen, rows)
    for file in write(rows, out / "targets", *runs):
        screen.out(f"wrote {file}")
    return exit_code(rows)


def _simulated(
    screen: Console, planned: Sequence[Scenario | None], runs: list[Run | None], out: Path
) -> Iterator[Run | None]:
    """Simulate each planned scenario into its place in `runs`, and then yield all the runs."""
    from sim.engine.run import run
    from sim.record.folder.runs import open_run

    for place, each in enumerate(planned):
        if each is not None:
            with run_progress(screen) as status:
                runs[place] = open_run(run(each, out, progress=status, phase=status.phase).path)
    yield from runs


def _refuse_clashes(skip_agents: bool, sources: dict[str, object]) -> None:
    """Raise UsageError for options of `targets` that exclude each other."""
    given = [option for option, value in sources.items() if value is not None]
    if given and skip_agents:
        raise UsageError(f"{given[0]} and --skip-agents: give only one of them")
    if {"--dht-run", "--dht-scenario"} <= set(given):
        raise UsageError("--dht-run and --dht-scenario: give only one of them")


def print_targets(screen: Console, rows: Iterable[TargetRow]) -> None:
    """Print the table of performance targets; a wide terminal also gets the notes."""
    wide = screen.width >= WIDE + 20
    printed = table("target", *figures("limit", "found"), "", *figures("covers"), "", "how")
    if wide:
        printed.add_column("what", style="dim", overflow="fold")
    last = ""
    for row in rows:
        if row.target != last:
            printed.add_row(Text(row.target, style="bold"))
        printed.add_row(
            f" {row.part}",
            _value(row, row.limit),
            _value(row, row.value),
            row.statistic,
            "" if row.share_ppm is None else f"{row.share_ppm // 1_000 / 10:g} %",
            Text(row.verdict, style=COLOURS.get(row.verdict, "")),
            row.kind,
            *([row.note] if wide else []),
        )
        last = row.target
    screen.print(printed)


def _value(row: TargetRow, value: int | None) -> str:
    if value is None:
        return "-"
    if row.unit == "agents":
        return f"{value:,}" if value % 10**6 or not value else f"{value // 10**6} M"
    minutes, rest = divmod(value, _MINUTE_NS)
    return f"{minutes} min" if minutes and not rest else amount(value, "ns", 3)


@app.command(epilog="Example: creto-sim phase --validators 10 --runs 10 --workers 2")
@with_exit_code
def phase(
    validators: Annotated[int, typer.Option(help="Number of validators, all of equal weight.")] = 7,
    runs: Annotated[int, typer.Option(min=1, help="Runs for each cell of the diagram.")] = 3,
    seed: Annotated[int, typer.Option(min=0, help="Root seed.")] = 1,
    workers: Annotated[int, typer.Option(min=1, help="Worker processes.")] = 1,
    out: DataFolder = Path("results/phase"),
) -> int:
    """Find which Byzantine share breaks safety or halts the chain at each quorum level.

    The simulated phase diagram is compared with theory, with exact binomial intervals. The data is
    written as Parquet, and the figure as SVG and PNG. The command exits with 1 if a cell differs
    from what counting the votes predicts.
    """
    from sim.experiments.phase_diagram import measure_phase
    from sim.experiments.phase_plot import OUTCOMES, plot_phase

    screen = console()
    with _experiment(screen, "simulating"):
        data = measure_phase(validators, runs=runs, seed=seed, workers=workers)
    agrees = data["hits"] == data["runs"] * data["expected"]
    for outcome, meaning in OUTCOMES.items():
        cells = agrees.filter(data["outcome"] == outcome)
        screen.out(f"{meaning}: {cells.sum()} of {len(cells)} cells agree with the count of votes")
    heads = figures("level", "limit (%)", "predicted from", "observed from", "interval (%)")
    printed = table("outcome", *heads)
    for outcome, meaning in OUTCOMES.items():
        for level, part in data.filter(outcome=outcome).group_by("level", maintain_order=True):
            of = part.sort("byzantine").to_dict(as_series=False)
            printed.add_row(
                meaning,
                str(level[0]),
                f"{of['line_ppm'][0] / 1e4:.0f}",
                _first_share(of, "expected"),
                _first_share(of, "hits"),
                f"0 to {min(of['high_ppm']) / 1e4:.1f}, {max(of['low_ppm']) / 1e4:.1f} to 100",
            )
    screen.print(printed)
    write_data(screen, data, out / "phase.parquet", lambda: plot_phase(data))
    return MET if agrees.all() else FAILED


def _first_share(part: dict[str, list[int]], column: str) -> str:
    """Return how many Byzantine validators make the outcome certain, and their share."""
    runs = part["runs"] if column == "hits" else [1] * len(part["runs"])
    for place, count in enumerate(part["byzantine"]):
        if part[column][place:] == runs[place:]:
            return f"{count} ({part['share_ppm'][place] / 1e4:.0f} %)"
    return "never"


@app.command(epilog="Example: creto-sim recovery clouds/dr_two_regions_warm --draws 10000")
@with_exit_code
def recovery(
    scenarios: Annotated[
        list[str], typer.Argument(metavar="SCENARIO...", help="Topologies to compare.")
    ],
    draws: Annotated[int, typer.Option(min=1, help="Losses to draw per failure scope.")] = 2_000,
    runs: Annotated[
        int,
        typer.Option(min=0, help="Check the estimate against this many simulated region losses."),
    ] = 0,
    out: Out = Path("results/recovery"),
) -> None:
    """Estimate how soon a network recovers from losing a zone, a region or a provider.

    The recovery time (RTO) and the age of the lost data (RPO) come from a model of the stages of
    recovery. They are compared with targets of 30 and 15 minutes. The RTO lasts until the chain
    commits and 99 % of the agents that were cut off have a gateway again. With several scenarios,
    the command also says which one to choose.
    """
    from sim.experiments.recovery import measure_recovery, rankings

    screen = console()
    loaded = [load(name) for name in scenarios]
    for name in scenarios:
        print_found(screen, name)
    data = measure_recovery(loaded, draws)
    for each, rows in zip(loaded, data.iter_slices(len(data) // len(loaded)), strict=True):
        screen.print(Text(f"{each.name}: {each.title}"))
        screen.print(_recovery_table(rows))
        if each.agents is not None:
            screen.print(_agents_table(rows))
            if each.agents.failover is None and rows["agents_cut_off"].sum():
                screen.print("agents wait for their own gateways, unless `agents.failover` is set")
        for scope in ("region", "provider"):
            screen.print(_what_a_loss_leaves(each, scope))
    screen.print(
        '"in 30 min" and "in 15 min" give the exact 95 % interval of the share of losses that meet '
        "the target. Incidents last as long as those of 2024 at AWS and Azure, and the stages of "
        "recovery are the scenario's. A copy with the lost provider is not promoted. Without "
        "`sites`, copies are assumed to be with another provider if the network has one.",
        style="dim",
    )
    if len(loaded) > 1:
        ranked = rankings(data)
        screen.print(_ranking_table(ranked))
        screen.print(Text(_choice(ranked)))
    write_data(screen, data, out / "recovery.parquet", None)
    for each in loaded if runs else ():
        _compare_with_runs(screen, each, runs, data)


def _recovery_table(data: pl.DataFrame) -> Table:
    """Return the table of RTO and RPO for the loss of a zone, a region and a provider."""
    from sim.experiments.recovery import summary

    printed = table(
        "lost", *figures("by itself", "RTO p50", "p95", "in 30 min", "RPO p95", "in 15 min")
    )
    for rows in data.partition_by("scope"):
        found = summary(rows)
        printed.add_row(
            rows["scope"][0],
            f"{found.unaided * 100:.0f} %",
            _minutes(found.rto_p50_ns),
            _minutes(found.rto_p95_ns),
            _share(found.meets_rto),
            "no copy" if found.rpo_p95_ns is None else _minutes(found.rpo_p95_ns),
            _share(found.meets_rpo),
        )
    return printed


def _agents_table(data: pl.DataFrame) -> Table:
    """Return the table that splits the recovery time into that of the chain and of the agents."""
    from sim.experiments.recovery import quantile

    heads = ("chain p50", "p95", "most agents cut off", "agents p50", "p95")
    printed = table("lost", *figures(*heads), title="the RTO is the longer of these two times")
    for rows in data.partition_by("scope"):
        chain, agents = (
            [_minutes(quantile(rows[name].to_list(), q)) for q in (0.5, 0.95)]
            for name in ("rto_ns", "agents_rto_ns")
        )
        printed.add_row(rows["scope"][0], *chain, f"{max(rows['agents_cut_off']):,}", *agents)
    return printed


def _what_a_loss_leaves(scenario: Scenario, scope: str) -> str:
    """Return whether the chain goes on after the loss of one region, or of one provider."""
    from sim.experiments.recovery import losses

    found = sorted(losses(scenario, scope), key=lambda loss: loss.left_ppm)
    least = found[0]
    quorum = f"a quorum is {least.quorum_ppm / 10_000:.1f} %"
    halting = [
        f"{loss.place.name} {loss.left_ppm / 10_000:.1f} %" for loss in found if not loss.goes_on
    ]
    if halting:
        return (
            f"the chain halts if one {scope} is lost; the weight that is left: "
            f"{', '.join(halting)}; {quorum}"
        )
    return (
        f"the chain continues if any one {scope} is lost: "
        f"{least.left_ppm / 10_000:.1f} % of the weight is left without {least.place.name}; "
        f"{quorum}"
    )


def _ranking_table(ranked: Sequence[Ranking]) -> Table:
    """Return how often each topology meets both targets."""
    heads = figures(*(f"a {each.scope} is lost" for each in ranked))
    printed = table("topology", *heads, title="share of the losses that meet both targets")
    for name in dict.fromkeys(name for each in ranked for name, _ in each.shares):
        shares = (dict(each.shares)[name] for each in ranked)
        printed.add_row(name, *map(_share, shares))
    return printed


def _choice(ranked: Sequence[Ranking]) -> str:
    """Return which topology to choose."""
    from sim.experiments.recovery import chosen

    best = chosen(ranked)
    if len(best) == 1:
        return f"choose {best[0]}: whichever place is lost, none meets both targets more often"
    if best:
        return f"choose {' or '.join(best)}: these draws do not tell them apart; raise --draws"
    first = ", ".join(f"{' or '.join(each.best)} for a {each.scope}" for each in ranked)
    return f"no topology is best for every loss: choose {first}"


def _minutes(time_ns: int) -> str:
    """Format a duration. Two minutes or more are given in minutes, like the recovery targets."""
    if time_ns >= 2 * _MINUTE_NS:
        return f"{time_ns / _MINUTE_NS:,.0f} min"
    return time_text(time_ns) if time_ns else "0 s"


def _share(interval: Interval) -> str:
    return f"{100 * interval.lower:.1f}-{100 * interval.upper:.1f} %"


def _compare_with_runs(screen: Console, scenario: Scenario, runs: int, data: pl.DataFrame) -> None:
    """Simulate losses of a region, and print each recovery time beside the predicted range."""
    from sim.experiments.recovery import confirm, quantile, standing
    from sim.world.cloud.recovery import BY_ITSELF, BY_STANDBY

    with_standby = standing(scenario)
    for region, waited_ns in confirm(scenario, runs):
        how = BY_STANDBY if region in with_standby else BY_ITSELF
        same = data.filter(scenario=scenario.name, scope="region", how=how, place=region)
        drawn = same["rto_ns"].to_list()
        stages = "the model of stages predicts no recovery"
        if drawn:
            low, high = (_minutes(quantile(drawn, q)) for q in (0.005, 0.995))
            stages = f"the model of stages predicts {low} to {high} (99 %)"
        seen = "not back" if waited_ns < 0 else f"back after {_minutes(waited_ns)}"
        screen.out(
            f"{scenario.name}: {region} lost in a run of {scenario.validators.count} validators: "
            f"{seen}; {stages}"
        )
