"""The commands `evidence`, `metrics` and `export`, which write files for other programs."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.table import Column, Table
from rich.text import Text

from sim.cli.consent import NoCode, ask_for_consent
from sim.cli.exit_codes import FAILED, MET, UsageError, print_error, with_exit_code
from sim.cli.options import Overrides, ReportFile, RunFolder, ScenarioFile
from sim.cli.scenarios import load, print_found
from sim.cli.terminal import console, figures, plural, print_hanging, table
from sim.study.progress import run_progress

if TYPE_CHECKING:
    from sim.export.report.controls import ControlEvidence
    from sim.world.cloud.deployment import CloudDeployment

app = typer.Typer()
OldOut = Annotated[Path | None, typer.Option("--to", hidden=True)]


@app.command(epilog="Example: creto-sim evidence results/erasure/latest --framework gdpr")
@with_exit_code
def evidence(
    run: RunFolder,
    framework: Annotated[
        str | None,
        typer.Option(
            help="Print the controls of one framework: cmmc_l2, fedramp_moderate, gdpr or ncsc."
        ),
    ] = None,
    out: ReportFile = None,
) -> None:
    """List a run's evidence for each compliance control, and the limits of that evidence.

    Each control has a mechanism, a proof and a level. The complete table is written as Parquet. It
    is not a certification.
    """
    from sim.export.report.controls import DISCLAIMER, FRAMEWORKS, write_evidence
    from sim.record.folder.runs import open_run

    if framework is not None and framework not in FRAMEWORKS:
        raise UsageError(f"--framework {framework}: expected one of {', '.join(FRAMEWORKS)}")
    written, lines = write_evidence(open_run(run), out)
    screen = console()
    if framework is None:
        screen.print(_counts(lines))
    else:
        screen.print(_controls([line for line in lines if line.framework == framework]))
    screen.print(DISCLAIMER, style="dim")
    screen.out(f"wrote {written}")


def _counts(lines: list[ControlEvidence]) -> Table:
    """Return the number of controls by framework, level and result."""
    from sim.export.report.controls import LEVELS, summary

    counts = table("framework", *figures("controls", *LEVELS, "shown", "against", "absent"))
    for row in summary(lines):
        names = ("controls", *LEVELS, "shown", "contradicted", "not_in_this_run")
        counts.add_row(row["framework"], *(str(row[name]) for name in names))
    return counts


def _controls(lines: list[ControlEvidence]) -> Table:
    """Return a table with one row per control."""
    colours = {"shown": "green", "contradicted": "red", "not in this run": "yellow"}
    controls = table(
        Column("control", no_wrap=True),
        Column("level", no_wrap=True),
        Column("in this run", min_width=12),
        Column("rows", justify="right", no_wrap=True),
        Column("mechanism, proof and limit", ratio=1),
    )
    for line in lines:
        proof, limit = line.proof and f"Proof: {line.proof}.", line.limit and f"Limit: {line.limit}"
        shown = Text(line.shown, style=colours.get(line.shown, "dim"))
        text = "\n".join(filter(None, (line.mechanism, proof, limit)))
        controls.add_row(line.control, line.level, shown, f"{line.rows:,}", text)
    return controls


@app.command(epilog="Example: creto-sim metrics results/smoke/latest")
@with_exit_code
def metrics(
    run: RunFolder,
    out: Annotated[
        Path | None,
        typer.Option(
            "--out",
            metavar="FILE",
            help="File to write. Default: metrics.txt in the run.",
            dir_okay=False,
        ),
    ] = None,
    point: Annotated[int, typer.Option(min=0, help="Point of a sweep.")] = 0,
    replicate: Annotated[int, typer.Option(min=0, help="Replicate of the point.")] = 0,
    no_code: NoCode = False,
    to: OldOut = None,
) -> None:
    """Write the values that a run's alert rules saw in each second, as OpenMetrics.

    The dashboards and rules that `export` writes can read this file. Runs do not store these
    values, so the replicate is simulated again, and its tables are compared with those of the run.
    """
    from sim.export import openmetrics
    from sim.record.folder.runs import open_run
    from sim.record.folder.stored_scenario import check_simulated

    opened = open_run(run)
    check_simulated(opened)
    ask_for_consent(opened.path, no_code)
    screen = console()
    with run_progress(screen) as status:
        found = openmetrics.figures(
            opened, point=point, number=replicate, progress=status, phase=status.phase
        )
    stamp = str(opened.manifest["started_utc"])
    file = openmetrics.write_exposition(opened, found, out or to)
    names = dict.fromkeys(series.metric.name for series in found.series)
    screen.out(
        f"{plural(len(names), 'metric')}, {len(found.series)} series, "
        f"{plural(len(found.ends_ns), 'second')} from {stamp}"
    )
    if found.silent:
        silent = ", ".join(metric.name for metric in found.silent)
        screen.out(f"metrics without samples in this run: {silent}")
    screen.out(f"wrote {file}")
    screen.out(
        f"to import it into Prometheus: promtool tsdb create-blocks-from openmetrics {file} DATA"
    )


@app.command(epilog="Example: creto-sim export million_agents --out plans")
@with_exit_code
def export(
    out: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Folder for the plans. Required.", file_okay=False),
    ] = None,
    scenario: ScenarioFile = "seven_nodes",
    overrides: Overrides = None,
    run: Annotated[
        Path | None,
        typer.Option(
            "--run",
            metavar="RUN",
            help="A run of the scenario, whose load the machines are checked against. Default: a "
            "run of three simulated seconds, if that is quick.",
        ),
    ] = None,
    to: OldOut = None,
) -> int:
    """Write plans that deploy a scenario's validators, with its alert rules and dashboards.

    The plans are a Dockerfile, a Helm chart, Kubernetes manifests, and files for Prometheus,
    Grafana, CloudFormation and ARM. Their topology, protocol, signatures and alert rules come from
    the scenario. The validators are a test bed: see the command `live`. The README.md of
    the plans says how to use them, and what was checked. Nothing is deployed.
    """
    from sim.export.deploy import plans as deployment
    from sim.export.deploy.checks import CHECKS
    from sim.export.deploy.measured import measured_use, pilot_limits, stored_limits
    from sim.live.deployed import only_simulated
    from sim.record.folder.runs import open_run

    if (to := out or to) is None:
        raise UsageError("name the folder for the plans with --out")
    loaded = load(scenario, overrides)
    limits = None if run is None else stored_limits(loaded, open_run(run))
    try:
        whole = deployment.deployment(loaded)
        plans = deployment.write(loaded, to)
    except deployment.PlanRefused as refused:
        for check, finding in refused.findings:
            print_error(f"refused: {check.replace('_', ' ')}: {finding}")
        return FAILED
    except (FileExistsError, ValueError) as error:
        raise UsageError(str(error)) from None
    screen = console()
    print_found(screen, scenario)
    screen.print(_regions(whole))
    quota = "Each region needs a quota for its vCPUs. The plans' README.md says how to ask for it."
    print_hanging(screen, "quota     ", quota, None)
    used = measured_use(loaded, limits or pilot_limits(loaded))
    for label, texts in (*deployment.sizes(loaded).items(), *used.items()):
        if texts:
            style = "yellow" if label == "warning" else None
            print_hanging(screen, label.ljust(10), "\n".join(texts), style)
    if keys := only_simulated(loaded):
        print_hanging(screen, "left out  ", f"{', '.join(keys)}: can only be simulated", None)
    screen.print(
        f"The cloud templates passed {plural(len(CHECKS), 'check')}, but have never been deployed."
    )
    for what in dict.fromkeys(plan.what for plan in plans):
        paths = [plan.path for plan in plans if plan.what == what]
        more = f" and {len(paths) - 1} more" if len(paths) > 1 else ""
        screen.out(f"wrote {to / paths[0]}{more} ({what})")
    return MET


def _regions(whole: CloudDeployment) -> Table:
    """Return a table with one row per region of a deployment."""
    sites = table(
        Column("region", no_wrap=True),
        Column("network", no_wrap=True),
        *figures("zones", "validators", "vCPUs"),
        Column("sends to", overflow="fold"),
    )
    for site in whole.sites:
        reached = [other.region for other in whole.reached(site)]
        everywhere = len(reached) == len(whole.sites)
        shown = "all regions" if everywhere else ", ".join(reached) or "no region"
        counts = (site.zones, site.validators, site.validators * site.vcpus)
        sites.add_row(site.region, site.block, *(f"{count:,}" for count in counts), shown)
    return sites
