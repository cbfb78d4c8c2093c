"""Studies of one question each: a table on the screen, data as Parquet, and often figures."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console
from rich.table import Column, Table
from rich.text import Text

from sim.cli.data_files import write_data
from sim.cli.exit_codes import FAILED, MET, UsageError, with_exit_code
from sim.cli.options import Out
from sim.cli.progress import run_progress
from sim.cli.scenarios import load, print_found
from sim.cli.terminal import COLOURS, WIDE, amount, console, figures, table

if TYPE_CHECKING:
    import polars as pl

    from sim.experiments.base import ShortTable
    from sim.experiments.recovery import Ranking
    from sim.experiments.targets import TargetRow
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


def _table_of(shown: ShortTable) -> Table:
    """Return a study's short table; heads may wrap, figures must not be cut."""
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


@app.command(epilog="Example: creto-sim dht depth --out results/dht --replicates 3")
@with_exit_code
def dht(
    study: Annotated[
        str, typer.Argument(metavar="STUDY", help="cost, depth, hierarchy, churn or attack.")
    ],
    out: DataFolder = Path("results/dht"),
    nodes: Annotated[
        int | None, typer.Option(min=1000, help="Nodes, or the largest number of nodes.")
    ] = None,
    lookups: Annotated[int | None, typer.Option(min=100, help="Lookups a point.")] = None,
    replicates: Annotated[int | None, typer.Option(min=1, help="Networks a point.")] = None,
    seed: Annotated[int, typer.Option(min=0, help="Seed of ids, askers, keys and delays.")] = 1,
) -> None:
    """Study lookups in a DHT without the rest of the network.

    Mean depth against theory, cost against size up to 10 million nodes, rings against flat tables,
    success and latency under churn and among malicious nodes. Data is written as Parquet, figures
    as SVG and PNG.
    """
    from dataclasses import replace

    from sim.experiments import dht as studies
    from sim.experiments import dht_plots as dht_figures

    if study not in studies.STUDIES:
        raise UsageError(f"{study}: one of {', '.join(studies.STUDIES)}")
    plan = studies.PLANS[study]
    plan = replace(
        plan,
        nodes=nodes or plan.nodes,
        lookups=lookups or plan.lookups,
        replicates=replicates or plan.replicates,
        seed=seed,
    )
    screen = console()
    data = studies.STUDIES[study](plan)
    screen.print(_table_of(dht_figures.SHORT_TABLES[study](data)))
    write_data(screen, data, out / f"dht_{study}.parquet", lambda: dht_figures.drawn(study, data))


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
    seed: Annotated[int, typer.Option(min=0, help="Seed of signing times and turns.")] = 1,
    out: DataFolder = Path("results/baselines"),
) -> None:
    """Compare the protocol with five published ones: latency, messages, bytes.

    Blocks without transactions, certificates of ML-DSA-87, no faults. The full table takes minutes:
    three of the five send n * n messages a block.
    """
    import polars as pl

    from sim.experiments import protocols as study

    plan = study.ProtocolComparison(tuple(sizes or study.SIZES), delay * study.MS, seed)
    screen = console()
    rows = []
    with screen.status("measuring") as status:
        for row in study.compare(plan):
            rows.append(row)
            status.update(f"{row['protocol']}, {row['validators']} validators: done")
    data = pl.DataFrame(rows)
    screen.print(_table_of(study.short_table(data)))
    write_data(screen, data, out / "baselines.parquet", lambda: study.draw(data))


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
        typer.Option(metavar="RUN", help="Read the agents' rows from this run instead."),
    ] = None,
    skip_agents: Annotated[
        bool, typer.Option("--skip-agents", help="Leave the agents' rows open: they take longest.")
    ] = False,
    out: Out = Path("results"),
    dht_scenario: DhtScenario = None,
    dht_run: Annotated[
        Path | None,
        typer.Option(metavar="RUN", help="Read the DHT's rows from this run instead."),
    ] = None,
) -> int:
    """Measure the performance targets of the source document, row by row.

    Each row says whether it was measured on this machine or simulated, and what share of the
    lookups, signatures or records it covers. Exits with 1 if a row is missed, with 3 if one was
    left open.
    """
    from sim.engine.run import run as simulate
    from sim.experiments import targets as study
    from sim.record.runs import open_run

    _refuse_clashes(
        skip_agents, {"--run": run, "--dht-run": dht_run, "--dht-scenario": dht_scenario}
    )
    simulates = not skip_agents and run is None
    if simulates and scenario == _AGENTS_SCENARIO and dht_run is None:
        dht_scenario = dht_scenario or _DHT_SCENARIO
    # All inputs are read before the first measurement: an error must not cost its time.
    planned = [load(scenario) if simulates else None, load(dht_scenario) if dht_scenario else None]
    runs = [None if path is None else open_run(path.resolve()) for path in (run, dht_run)]
    recovering = load(topology)
    screen = console()
    rows: list[TargetRow] = []

    def add(found: Iterable[TargetRow]) -> None:
        for row in found:
            rows.append(row)
            line = f"  {row.target}, {row.part}: {_figure(row, row.value)} {row.verdict}"
            screen.out(line, style="dim")

    for measure in study.MEASURED:
        add(measure())
    for place, each in enumerate(planned):
        if each is not None:
            with run_progress(screen) as status:
                path = simulate(each, out, progress=status, phase=status.phase).path
            runs[place] = open_run(path)
    add(study.agent_rows(*runs))
    add(study.recovery_rows(recovering))
    print_targets(screen, rows)
    for file in study.write(rows, out / "targets", *runs):
        screen.out(f"wrote {file}")
    return study.exit_code(rows)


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
            _figure(row, row.limit),
            _figure(row, row.value),
            row.statistic,
            "" if row.share_ppm is None else f"{row.share_ppm // 1_000 / 10:g} %",
            Text(row.verdict, style=COLOURS.get(row.verdict, "")),
            row.kind,
            *([row.note] if wide else []),
        )
        last = row.target
    screen.print(printed)


def _figure(row: TargetRow, value: int | None) -> str:
    if value is None:
        return "-"
    if row.unit == "agents":
        return f"{value:,}" if value % 10**6 or not value else f"{value // 10**6} M"
    minutes, rest = divmod(value, _MINUTE_NS)
    return f"{minutes} min" if minutes and not rest else amount(value, "ns", 3)


@app.command(epilog="Example: creto-sim phase --validators 10 --runs 10 --workers 2")
@with_exit_code
def phase(
    validators: Annotated[int, typer.Option(help="Validators of equal weight.")] = 7,
    runs: Annotated[int, typer.Option(min=1, help="Runs a cell.")] = 3,
    seed: Annotated[int, typer.Option(min=0, help="Root seed.")] = 1,
    workers: Annotated[int, typer.Option(min=1, help="Worker processes.")] = 1,
    out: DataFolder = Path("results/phase"),
) -> int:
    """Simulate which Byzantine share breaks safety or halts the chain, by quorum level.

    The phase diagram beside theory, with exact binomial intervals. Data is written as Parquet, the
    figure as SVG and PNG. Exits with 1 if a cell differs from the count of votes.
    """
    from concurrent.futures import ProcessPoolExecutor
    from contextlib import nullcontext
    from multiprocessing import get_context

    from sim.experiments.phase_diagram import DiagramCell, frame, phase_diagram
    from sim.experiments.phase_plot import OUTCOMES, draw

    if not 4 <= validators <= 200:
        raise UsageError(f"--validators {validators}: from 4 to 200")
    screen = console()
    cells: list[DiagramCell] = []
    several = workers > 1
    with (
        ProcessPoolExecutor(workers, mp_context=get_context("spawn")) if several else nullcontext()
    ) as executor:
        for outcome, meaning in OUTCOMES.items():
            found = phase_diagram(outcome, validators, runs=runs, seed=seed, executor=executor)
            agreeing = sum(cell.agrees for cell in found)
            screen.out(f"{meaning}: {agreeing} of {len(found)} cells as the votes count")
            cells += found
    data = frame(cells)
    heads = figures("level", "line (%)", "count says from", "runs say from", "interval (%)")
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
    write_data(screen, data, out / "phase.parquet", lambda: draw(data, seed))
    return MET if all(cell.agrees for cell in cells) else FAILED


def _first_share(part: dict[str, list[int]], column: str) -> str:
    """Return the least Byzantine count from which on the outcome is certain, with its share."""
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
    draws: Annotated[int, typer.Option(min=1, help="Losses drawn for each kind of place.")] = 2_000,
    runs: Annotated[
        int,
        typer.Option(min=0, help="Whole runs in which a region is lost, to compare with."),
    ] = 0,
    out: Out = Path("results/recovery"),
) -> None:
    """Estimate how soon networks recover from the loss of a place, and what data they lose.

    For zones, regions and providers: RTO and RPO by the stages of recovery, against targets of 30
    and 15 minutes, with exact intervals.
    """
    import polars as pl

    from sim.experiments import recovery as study

    screen = console()
    loaded = [load(name) for name in scenarios]
    for name in scenarios:
        print_found(screen, name)
    frames = [
        study.recoveries(each, draws).with_columns(scenario=pl.lit(each.name)) for each in loaded
    ]
    for each, frame in zip(loaded, frames, strict=True):
        screen.print(f"{each.name}: {each.title}")
        screen.print(_recovery_table(frame))
        for scope in ("region", "provider"):
            screen.print(_what_a_loss_leaves(each, scope))
    screen.print(
        "in 30 min, in 15 min: exact 95 % interval of the share of losses that meet the target. "
        "Incidents are as long as those of 2024 at AWS and Azure, stages are the scenario's. "
        "A copy with the provider that is lost is not promoted; without `sites`, copies are taken "
        "to lie with another provider if the network has one.",
        style="dim",
    )
    data = pl.concat(frames)
    if len(loaded) > 1:
        ranked = study.rankings(data)
        screen.print(_ranking_table(ranked))
        screen.print(_choice(ranked))
    write_data(screen, data, out / "recovery.parquet", None)
    for each in loaded if runs else ():
        _compare_with_runs(screen, each, runs, data)


def _recovery_table(data: pl.DataFrame) -> Table:
    """Return RTO and RPO by kind of place."""
    from sim.experiments import recovery as study
    from sim.world.cloud.recovery import BY_ITSELF

    printed = table(
        "lost", *figures("by itself", "RTO p50", "p95", "in 30 min", "RPO p95", "in 15 min")
    )
    for (scope,), rows in data.group_by("scope", maintain_order=True):
        rto = rows["rto_ns"].to_list()
        # A loss costs the chain's age or the records', whichever is older; -1: there is no copy.
        ages = zip(rows["chain_lost_ns"], rows["records_lost_ns"], strict=True)
        lost = [max(chain, records) for chain, records in ages if records >= 0]
        printed.add_row(
            str(scope),
            f"{sum(how == BY_ITSELF for how in rows['how']) / len(rows):.0%}",
            _duration(study.quantile(rto, 0.5)),
            _duration(study.quantile(rto, 0.95)),
            _share(sum(time <= study.RTO_NS for time in rto), len(rows)),
            "no copy" if (rpo_ns := study.rpo_ns(rows)) is None else _duration(rpo_ns),
            _share(sum(age <= study.RPO_NS for age in lost), len(rows)),
        )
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
            f"stands still where one {scope} is lost, by the weight that is left: "
            f"{', '.join(halting)}; {quorum}"
        )
    return (
        f"goes on where any one {scope} is lost: {least.left_ppm / 10_000:.1f} % of the weight is "
        f"left without {least.place.name}; {quorum}"
    )


def _ranking_table(ranked: Sequence[Ranking]) -> Table:
    """Return how often each topology meets both targets."""
    heads = figures(*(f"a {each.scope} is lost" for each in ranked))
    printed = table("topology", *heads, title="both targets met, where ...")
    for name in dict.fromkeys(name for each in ranked for name, _ in each.shares):
        shares = (dict(each.shares)[name] for each in ranked)
        printed.add_row(name, *(f"{100 * s.lower:.1f}-{100 * s.upper:.1f} %" for s in shares))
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
    return f"none is best whatever is lost: choose {first}"


def _share(met: int, count: int) -> str:
    from sim.analysis.stats.intervals import proportion_interval

    interval = proportion_interval(met, count)
    return f"{100 * interval.lower:.1f}-{100 * interval.upper:.1f} %"


def _duration(duration_ns: int) -> str:
    """Return a duration in seconds, or from two minutes on in minutes."""
    if 0 < duration_ns < 10 * 10**9:
        return f"{duration_ns / 10**9:.1f} s"
    if duration_ns < 2 * _MINUTE_NS:
        return f"{duration_ns / 10**9:.0f} s"
    return f"{duration_ns / _MINUTE_NS:.0f} min"


def _compare_with_runs(screen: Console, scenario: Scenario, runs: int, data: pl.DataFrame) -> None:
    """Lose regions in whole runs; print each recovery time beside the range of the stages."""
    from sim.experiments.recovery import confirm, quantile, standing
    from sim.world.cloud.recovery import BY_ITSELF, BY_STANDBY

    with_standby = standing(scenario)
    for region, waited_ns in confirm(scenario, runs):
        how = BY_STANDBY if region in with_standby else BY_ITSELF
        same = data.filter(scenario=scenario.name, scope="region", how=how, place=region)
        drawn = same["rto_ns"].to_list()
        stages = "by stages never"
        if drawn:
            low, high = (_duration(quantile(drawn, q)) for q in (0.005, 0.995))
            stages = f"by stages {low} to {high} (99 %)"
        seen = "not back" if waited_ns < 0 else f"back after {_duration(waited_ns)}"
        screen.out(
            f"{scenario.name}: {region} lost in a run of {scenario.validators.count} validators: "
            f"{seen}; {stages}"
        )
