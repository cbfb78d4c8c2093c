"""Write files for other programs: compliance evidence, OpenMetrics and deployment plans."""

from __future__ import annotations

import os
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import polars as pl

from sim.analysis.card import Card, TextTable, title_of
from sim.analysis.formatting import plural
from sim.answers.answer import Answer
from sim.answers.errors import Unworkable
from sim.answers.work import SearchProgress, Work
from sim.api.results import ResultLike, open_run
from sim.api.running import ScenarioLike
from sim.api.scenarios import load_scenario
from sim.experiments.base import PlainAnswer
from sim.export import openmetrics
from sim.export.deploy import plans
from sim.export.deploy.checks import CHECKS
from sim.export.deploy.files import PlanFile
from sim.export.deploy.measured import billed, measured_use, pilot_limits, stored_limits
from sim.export.report import controls
from sim.live.deployed import only_simulated
from sim.paths import user_path
from sim.plots.simple import bars
from sim.record.folder.stored_scenario import check_simulated
from sim.settings.user_code.trust import trusting
from sim.settings.values import plain_arguments
from sim.study.progress import RunStatus
from sim.world.cloud.deployment import CloudDeployment

_QUOTA = "Each region needs enough vCPU quota. See the exported README.md to request it."


def evidence(
    result: ResultLike, framework: str | None = None, out: str | os.PathLike[str] | None = None
) -> Answer:
    """List a run's evidence for each compliance control, and write it as Parquet.

    Args:
        result: A run, or its folder.
        framework: The framework whose controls the summary card lists, such as "gdpr". By default
            the card shows counts per framework. The frame always has all controls.
        out: The file to write. By default it is in the run's folder.
    """
    if framework is not None and framework not in controls.FRAMEWORKS:
        known = ", ".join(controls.FRAMEWORKS)
        raise Unworkable(("framework", f"{framework}: expected one of {known}"))
    file, lines = controls.write_evidence(open_run(result), None if out is None else user_path(out))
    counts = controls.summary(lines)
    texts = list[tuple[str, str]]()
    for line in (each for each in lines if each.framework == framework):
        support = plural(line.rows, "supporting row")
        head = f"{line.shown} (level: {line.level}; {support}). {line.mechanism}"
        proof = line.proof and f"Proof: {line.proof}."
        limit = line.limit and f"Limit: {line.limit}"
        texts.append((line.control, "\n".join(filter(None, (head, proof, limit)))))
    names = ("framework", "controls", *controls.LEVELS, "shown", "contradicted", "not_in_this_run")
    rows = [] if framework else [[str(row[name]) for name in names] for row in counts]
    table = TextTable((*names[:-1], "not in this run"), rows, 1, [controls.DISCLAIMER])
    card = Card(title="Compliance evidence", lines=texts, table=table, footer=f"wrote {file}")
    shown = {row["framework"]: row["shown"] for row in counts}
    draw = partial(bars, card.title, "controls demonstrated by this run", shown)
    return PlainAnswer("evidence", card, {"controls": controls.frame(lines)}, draw, {"file": file})


@plain_arguments
def export_metrics(
    result: ResultLike,
    out: str | os.PathLike[str] | None = None,
    *,
    point: int = 0,
    replicate: int = 0,
    progress: SearchProgress = None,
    trust: bool = False,
) -> Answer:
    """Export the per-second metrics behind a run's alert rules as OpenMetrics.

    The replicate is simulated again, which executes any custom classes stored with the run.

    Args:
        result: A run or a study, or its folder.
        out: The file to write. The default is `metrics.txt` in the run's folder, or in a study
            `metrics-point-P-replicate-R.txt`.
        point: The point of a sweep.
        replicate: The replicate of that point.
        progress: Set to False to hide progress output.
        trust: Whether to execute the code in a result that somebody else made. Without it, such
            a result raises a RunError that lists the code.
    """
    run = open_run(result)
    status = RunStatus()
    check_simulated(run)
    with trusting(trust), Work(0, progress) as work:
        found = openmetrics.figures(
            run, point=point, number=replicate, phase=status.phase, progress=work.following(status)
        )
    file = openmetrics.write_exposition(run, found, None if out is None else user_path(out))
    series = pl.DataFrame({"metric": [each.metric.name for each in found.series]})
    counts = series.group_by("metric", maintain_order=True).len("series")
    silent = ", ".join(metric.name for metric in found.silent)
    card = Card(
        title=f"{plural(counts.height, 'metric')}, {len(found.series)} series, "
        f"{plural(len(found.ends_ns), 'second')} from {run.manifest['started_utc']}",
        answer=silent and f"metrics without samples in this run: {silent}",
        footer=f"wrote {file}\nto import it into Prometheus: "
        f"promtool tsdb create-blocks-from openmetrics {file} DATA",
    )
    return PlainAnswer("metrics", card, {"metrics": counts}, findings={"file": file})


def export_plans(
    scenario: ScenarioLike, out: str | os.PathLike[str], *, run: ResultLike | None = None
) -> Answer:
    """Generate deployment files, alert rules and dashboards for a scenario's validators.

    Args:
        scenario: A scenario, the path of a file, a shipped name or a dict.
        out: The folder for the deployment files.
        run: A run of the scenario, whose bill gives the instance types and the tunnels. By
            default, both are those that a run would have, and the types are checked with a
            three-second simulation if that is quick.

    Raises:
        ValueError: The scenario cannot be deployed, or `out` holds other files.
        sim.export.deploy.plans.PlanRefused: The files failed validation and were not written.
    """
    loaded = load_scenario(scenario)
    folder = user_path(out)
    stored = None if run is None else open_run(run)
    limits = None if stored is None else stored_limits(loaded, stored)
    rates, groups = billed(loaded, stored)
    try:
        whole = plans.deployment(loaded, rates, groups)
        written = plans.write(loaded, folder, rates, groups)
    except (FileExistsError, ValueError) as error:
        raise Unworkable(str(error)) from None
    found = {"quota": [_QUOTA, *plans.quotas(whole)], **plans.sizes(loaded, groups)}
    regions = _regions(whole)
    used = measured_use(loaded, limits or pilot_limits(loaded))
    texts = [(label, "\n".join(each)) for label, each in (*found.items(), *used.items()) if each]
    if keys := only_simulated(loaded):
        texts.append(("left out", f"{', '.join(keys)}: can only be simulated"))
    note = (
        f"The cloud templates passed {plural(len(CHECKS), 'check')}, but have never been deployed."
    )
    rows = [[e if isinstance(e, str) else f"{e:,}" for e in row] for row in regions.rows()]
    card = Card(
        title=f"Deployment plans: {title_of(loaded)}",
        warnings=[each for each in texts if each[0] == "warning"],
        lines=[each for each in texts if each[0] != "warning"],
        table=TextTable(regions.columns, rows, 3, [note]),
        footer="\n".join(_written_file_lines(folder, written)),
    )
    draw = partial(bars, card.title, "vCPUs", dict(regions.select("region", "vCPUs").rows()))
    return PlainAnswer("export", card, {"regions": regions}, draw, {"folder": folder})


def _regions(whole: CloudDeployment) -> pl.DataFrame:
    """Return one row for each region of a deployment."""
    rows = []
    for site in whole.sites:
        reached = [other.region for other in whole.reached(site)]
        everywhere = len(reached) == len(whole.sites)
        shown = "all regions" if everywhere else ", ".join(reached) or "no region"
        of_edges = site.edges * site.edge_machine.vcpus if site.edge_machine else 0
        counts = (site.zones, site.validators, site.validators * (site.vcpus + of_edges))
        rows.append((site.region, site.block, shown, *counts))
    columns = ["region", "network", "sends to", "zones", "validators", "vCPUs"]
    return pl.DataFrame(rows, columns, orient="row")


def _written_file_lines(folder: Path, written: Sequence[PlanFile]) -> list[str]:
    """Return a "wrote ..." line for each kind of file, naming the first and counting the rest."""
    lines = []
    for what in dict.fromkeys(plan.what for plan in written):
        first, *others = (plan.path for plan in written if plan.what == what)
        more = f" and {len(others)} more" if others else ""
        lines.append(f"wrote {folder / first}{more} ({what})")
    return lines
