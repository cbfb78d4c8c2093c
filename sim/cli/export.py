"""The commands `evidence`, `metrics` and `export`, which write files for other programs."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

import sim
from sim.cli.answers import answer
from sim.cli.consent import NoCode, ask_for_consent
from sim.cli.exit_codes import FAILED, UsageError, print_error, with_exit_code
from sim.cli.options import Csv, Json, Overrides, ReportFile, RunFolder, ScenarioFile, run_option
from sim.cli.scenarios import load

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
    csv: Csv = False,
    json: Json = False,
) -> int:
    """List a run's evidence for each compliance control, and the limits of that evidence.

    Each control has a mechanism, a proof and a level. The complete table is written as Parquet. It
    is not a certification.
    """
    return answer(sim.evidence, run, framework, out, csv=csv, json=json)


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
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Write the values that a run's alert rules saw in each second, as OpenMetrics.

    The dashboards and rules that `export` writes can read this file. Runs do not store these
    values, so the replicate is simulated again, and its tables are compared with those of the run.
    """
    from sim.record.folder.stored_scenario import check_simulated

    check_simulated(sim.open_run(run))
    ask_for_consent(run, no_code)
    return answer(
        sim.export_metrics, run, out or to, point=point, replicate=replicate, csv=csv, json=json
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
        run_option(
            "A run of the scenario, whose load checks the machines and sizes the tunnels. "
            "Default: three simulated seconds check the machines, if that is quick.",
            "--run",
        ),
    ] = None,
    to: OldOut = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Write plans that deploy a scenario's validators, with its alert rules and dashboards.

    The plans are a Dockerfile, a Helm chart, Kubernetes manifests, and files for Prometheus,
    Grafana, CloudFormation and ARM. Their topology, protocol, signatures and alert rules come from
    the scenario. The validators are a test bed: see the command `live`. The README.md of
    the plans says how to use them, and what was checked. Nothing is deployed.
    """
    from sim.export.deploy.plans import PlanRefused

    if (to := out or to) is None:
        raise UsageError("name the folder for the plans with --out")
    loaded = load(scenario, overrides)
    try:
        return answer(sim.export_plans, loaded, to, run=run, names=[scenario], csv=csv, json=json)
    except PlanRefused as refused:
        for check, finding in refused.findings:
            print_error(f"refused: {check.replace('_', ' ')}: {finding}")
        return FAILED
