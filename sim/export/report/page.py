"""The HTML report of a run or a study: the answer, the verdict, figures, and how to repeat it.

The templates beside this module lay the page out. It is one file that needs no scripts and no
network, and its SVG figures take the page's colours in light and in dark mode.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from math import isfinite
from pathlib import Path
from statistics import fmean
from typing import Any, TypeVar

import polars as pl

from sim.analysis.card import title_of
from sim.analysis.diagnosis import Diagnosis
from sim.analysis.diagnosis.recorded import Recorded
from sim.analysis.events import FORK_LABELS, forks, scenario_path
from sim.analysis.formatting import (
    DIGITS,
    in_words,
    join,
    mean_text,
    metric_label,
    quantity,
    quantity_spread,
    rounded_up,
    time_text,
)
from sim.analysis.replicate import RunData
from sim.analysis.results import mean_of_metric, point_label, shown_replicate, stored_scenario
from sim.analysis.series import utilisation
from sim.analysis.stats.censored import survival_of, transaction_times
from sim.analysis.stats.intervals import Interval
from sim.analysis.story.answer import marked_answer
from sim.analysis.story.expectations import parse_lines, verdict_lines, with_remarks
from sim.analysis.story.headlines import EVIDENCE, Headlines, Line
from sim.analysis.story.requests import (
    OUTCOME_WORDS,
    by_attackers,
    count_text,
    of_honest_users,
    share_text,
)
from sim.analysis.story.terms import concessions
from sim.analysis.story.troubles import TROUBLES, study_troubles
from sim.engine.judging.utilisation import resource_name
from sim.escapes import command_line
from sim.export.pages import templates_of
from sim.export.report.controls import compliance_section
from sim.export.report.navigation import with_navigation
from sim.export.report.opening import (
    block_curves,
    incident_rows,
    picture_of,
    request_curves,
    unlisted_pauses,
)
from sim.export.report.simplifications import HEADINGS, simplifications
from sim.export.report.study import study_section
from sim.monitor.verdict import VerdictLine, tally
from sim.paths import path_in_pages
from sim.plots.catalogue import REPORT_PLOTS
from sim.plots.style import can_draw, svg
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import ReadOnce, Run, RunError, portable, restored_metrics
from sim.record.folder.store import write_text
from sim.record.metrics.asked import metric_named
from sim.record.metrics.outcomes import OUTCOMES
from sim.scenario.model import Scenario
from sim.scenario.names import Names
from sim.scenario.sections.checks import HONEST
from sim.scenario.sybils import groups_of
from sim.settings import alerting
from sim.settings.quantities import SHARE, AtLeast
from sim.world.agents.kinds import GROUPS

T = TypeVar("T")
NAME = "report.html"
HEADLINES = (
    "served_in_time_ppm",
    "transactions_offered",
    "transactions_served",
    "messages_offered",
    "messages_served",
    "transactions_refused_share_ppm",
    "messages_refused_share_ppm",
    "blocks_committed",
    "epochs",
    "commit_latency_p99_ns",
    "delivery_latency_p99_ns",
    "longest_commit_gap_ns",
    "level_max",
)
"""The metrics of the tiles. Those of requests are the honest users', where the run records them."""
FIGURES = tuple(kind.draw for kind in REPORT_PLOTS.values())
"""The figures of a report, in order."""
_INCIDENTS = ("forked", "halted", "stalled")
"""The troubles that the table of incidents describes."""
_WITH_CODES = (*GROUPS, "alerts")
"""The headlines that quote recorded names, such as the reason `gateway_down`."""


def _if_recorded(part: Callable[[RunData], T], data: RunData, table: str | None = None) -> T | None:
    """Return a section or a figure; None if its table is empty or was not recorded."""
    with suppress(NotRecorded):
        return part(data) if table is None or data.has(table) else None
    return None


def write_report(run: Run, out: Path | None = None) -> Path:
    """Write the report of a run that has ended to `out`, or else into the run; return its path.

    Without Matplotlib, the page has only its opening picture, and says how to get the other
    figures. Raises RunError if the run has no summary yet.
    """
    page = render(run)
    path = run.path / NAME if out is None else out
    write_text(path, page)
    return path


def render(run: Run) -> str:
    """Return the report as one HTML page, whose commands name the run without its location."""
    return render_template("report.html.j2", content(run), run.path.resolve())


def render_template(template: str, values: Mapping[str, Any], folder: Path | None = None) -> str:
    """Return one of the report templates, filled with the values of the result in `folder`."""
    environment = templates_of("sim.export.report", folder)
    environment.filters |= {"words": lambda name: name.replace("_", " "), "watched": _meaning_of}
    environment.globals |= {"fork_labels": FORK_LABELS, "scenario_path": scenario_path}
    return with_navigation(environment.get_template(template).render(values, biases=biases()))


def content(run: Run) -> dict[str, Any]:
    """Return the content of the page, by the names that its template uses."""
    summary = run.summary
    run = ReadOnce(run.path.resolve(), run.manifest)
    scenario = stored_scenario(run)
    places = [(entry["point"], entry["replicate"]) for entry in summary["replicates"]]
    if not places:
        raise RunError(f"{run.path.name}: no replicate has ended, the run {run.standing}")
    shown = shown_replicate(run)
    point, replicate = places[0]
    if shown is not None and (shown.result.point, shown.result.replicate) in places:
        point = shown.result.point
        replicate = shown.result.replicate
    entry = summary["replicates"][places.index((point, replicate))]
    of_point = f" of point {point} ({point_label(run, point)})" if len(run.settings) > 1 else ""
    data = RunData(run, scenario.points()[point].scenario, point, replicate)
    drawn = [_if_recorded(draw, data) for draw in FIGURES] if can_draw() else []
    sections = {name: _if_recorded(make, data, table) for name, (table, make) in SECTIONS.items()}
    story = _if_recorded(_story, data)
    lines = story.in_full() if story else None
    opening = _opening(story.diagnosis) if story else None
    metrics = restored_metrics(entry)
    but = concessions(run)
    return {
        **sections,
        **_sorted_lines(lines or [], study_troubles(run, scenario) if len(places) > 1 else None),
        **_how_to_repeat(run, scenario),
        **(opening or {"picture": None, "incidents": []}),
        "outcome_names": OUTCOME_WORDS.values(),
        "outcomes": _outcomes(metrics),
        "title": title_of(scenario),
        "heading": f"{join(run.verdict, but, by=', ')}: {title_of(scenario)}",
        "reservation": but,
        "answer": marked_answer(run, story),
        "question": scenario.question,
        "state": run.state,
        "verdict": run.verdict,
        "evidence": _verdict_rows(verdict_lines(run)),
        "by_point": tally(summary.get("point_verdicts", ())) if len(run.settings) > 1 else "",
        "tiles_of": of_point,
        "first_evidence": _verdict_rows(with_remarks(parse_lines(entry["evidence"]), metrics)),
        "tiles": _tiles(run, summary["replicates"], point),
        "of": f"replicate {replicate}{of_point}",
        "replicates": len(places),
        "figures": [svg(figure) for figure in drawn if figure is not None],
        "lacks_matplotlib": not can_draw(),
        "study": study_section(run, with_figures=can_draw()),
        "metrics": _metrics(metrics),
    }


def _opening(diagnosis: Diagnosis) -> dict[str, Any]:
    """Return the template values for the report's timeline picture and its table of incidents."""
    # This replicate ends where the run did, also if that was interrupted.
    lasted = diagnosis.recorded.data
    blocks = _if_recorded(block_curves, lasted) or []
    requests = _if_recorded(request_curves, lasted) or []
    return {
        "picture": picture_of(diagnosis, [*blocks, *requests]),
        "incidents": incident_rows(diagnosis),
        "unlisted_pauses": unlisted_pauses(diagnosis),
    }


def _sorted_lines(lines: Sequence[Line], of_study: list[Line] | None) -> dict[str, Any]:
    """Split headlines into template values by section, using a study's failures if given."""
    elsewhere = [EVIDENCE, "unlimited"]
    if of_study is None:
        troubles = [line for line in lines if line[0] in TROUBLES]
        warnings = [line for line in troubles if line[0] not in _INCIDENTS]
        elsewhere += TROUBLES
    else:
        troubles = warnings = of_study
    return {
        "troubles": troubles,
        "warnings": warnings,
        "assumed": [text for label, text in lines if label == "unlimited"],
        "headlines": [
            (label, text.replace("_", " ") if label in _WITH_CODES else text)
            for label, text in lines
            if label not in elsewhere
        ],
    }


def _how_to_repeat(run: Run, scenario: Scenario) -> dict[str, Any]:
    """Return the content of the last section of the page."""
    manifest = run.manifest
    folder = path_in_pages(run.path)
    return {
        "facts": _run_facts(scenario, run),
        "command": shlex.join(manifest["command"]),
        "verify": None if run.is_collected else command_line("verify", folder),
        "rerun": command_line("run", folder / "scenario.yaml"),
        "all_points": command_line("show", folder, "--csv"),
        "top_folder": folder.parts[0],
        "digest": run.digest or "none (the run did not finish)",
        "seed": scenario.seed,
        "versions": sorted(manifest["versions"].items()),
        "scenario": portable(run.scenario_text),
    }


def fork_rows(data: RunData) -> list[dict[str, Any]]:
    """Return one row for each kind of fork, and one for reconciliations."""
    rows = (
        forks(data)
        .group_by("kind")
        .agg(
            count=pl.len(),
            first_ns=pl.col("first_ns").min(),
            last_ns=pl.col("first_ns").max(),
            validators=pl.col("validators").max(),
            branches=pl.col("branches").max(),
            depth=pl.lit(0),
            reverted=pl.lit(0),
        )
        .sort("kind")
    )
    back = data.table("forks").filter(event="reconciled").collect()
    # Every validator on the losing branch reverts the same blocks, so its rows must not be added.
    lost = Recorded(data).committed.filter(status="orphaned")
    reconciled = back.select(
        kind=pl.lit("reconciled"),
        count=pl.len(),
        first_ns=pl.col("time_ns").min(),
        last_ns=pl.col("time_ns").max(),
        validators=pl.col("node").n_unique(),
        branches=pl.lit(0),
        depth=pl.col("depth").max(),
        reverted=pl.when(pl.col("depth").max() > 0).then(lost["transactions"].sum()).otherwise(0),
    )
    return [*rows.to_dicts(), *(reconciled.to_dicts() if back.height else ())]


def alert_rows(data: RunData) -> list[dict[str, Any]]:
    """Return one row for each alert rule that fired: how often, when first, and for how long."""
    end = data.scenario.duration_ns
    over = pl.when(pl.col("resolved_ns") < 0).then(end).otherwise(pl.col("resolved_ns"))
    rows = (
        data.table("alerts")
        .group_by("rule", "severity", "metric")
        .agg(
            times=pl.len(),
            series=pl.col("series").n_unique(),
            first_ns=pl.col("fired_ns").min(),
            longest_ns=(over - pl.col("fired_ns")).max(),
            firing=(pl.col("resolved_ns") < 0).sum(),
        )
        .sort("first_ns", "rule")
        .collect()
    )
    return rows.to_dicts()


def _meaning_of(name: str) -> str:
    """Return the meaning of a metric that alert rules watch, without its finer points."""
    metric = alerting.METRIC.get(name)
    meaning = name.replace("_", " ") if metric is None else metric.meaning
    return meaning.partition(";")[0].replace("`", "")


def _verdict_rows(lines: Sequence[VerdictLine]) -> list[tuple[str, str, str]]:
    """Return the outcome, the expectation and what was found, for each line of a verdict."""
    rows = []
    for line in lines:
        expected = re.sub(r" (?=at (?:least|most) \d)", ": ", in_words(line.expectation), count=1)
        rows.append((line.outcome, expected, in_words(line.found)))
    return rows


def _story(data: RunData) -> Headlines | None:
    """Return the headlines and the diagnosis of a replicate; None if it has no result."""
    stored = data.run.stored_result(data.point, data.replicate)
    return None if stored is None else Headlines(data.run, data.scenario, stored.result)


def _outcomes(metrics: dict[str, int | None]) -> list[tuple[str, list[str]]]:
    """Return a row of outcomes for each group of requests, with the attackers' rows last."""
    theirs = {name: by_attackers(metrics, name) for name in metrics}
    rows = []
    for whose, figures in (("", of_honest_users(metrics)), ("attackers' ", theirs)):
        for group in GROUPS:
            if offered := figures.get(f"{group}_offered"):
                counts = (figures.get(f"{group}_{outcome}") for outcome in OUTCOMES)
                cells = ["-" if n is None else count_text(n, offered) if n else "0" for n in counts]
                rows.append((whose + group, [f"{offered:,}", *cells]))
    return rows


def _mean_spread(name: str, mean: Interval) -> str:
    """Describe the confidence interval of a metric's mean over several replicates."""
    if mean.width == 0:
        return f"identical in all {mean.n} replicates"
    if mean.is_lopsided:
        return f"mean of {mean.n} replicates, {mean_text(name, mean)} (95 % CI)"
    reach = f",{quantity_spread(name, mean)} (95 % CI)" if mean.reach > 0 else ""
    return f"mean of {mean.n} replicates{reach}"


def _tiles(run: Run, entries: Sequence[dict[str, Any]], point: int) -> list[dict[str, str]]:
    """Return the name, value, meaning and uncertainty of each headline metric of a point."""
    of_point = [entry for entry in entries if entry["point"] == point]
    whole = [restored_metrics(entry) for entry in of_point]
    chosen = [of_honest_users(metrics) for metrics in whole]
    has_attackers = chosen != whole
    tiles = []
    for name in HEADLINES:
        values = [value for m in chosen if (value := m.get(name)) is not None]
        if not values or not (any(values) or name == "served_in_time_ppm"):
            continue
        spread = ""
        if len(values) > 1:
            spread = _mean_spread(name, mean_of_metric(name, values))
        elif name == "commit_latency_p99_ns" and not (
            has_attackers or isinstance(values[0], AtLeast)
        ):
            spread = _commit_spread(run, point, of_point[0]["replicate"])
        more = "> " if any(isinstance(value, AtLeast) for value in values) else ""
        is_apart = has_attackers and HONEST + name in chosen[0]
        label = metric_label(HONEST + name if is_apart else name)
        text = more + quantity(name, fmean(values))
        if len(values) == 1 and name.endswith(("_ppm", "_ns")):
            # The same digits as in the answer and the headlines.
            text = share_text(values[0]) if name.endswith("_ppm") else time_text(values[0])
        tile = {"name": label, "value": text}
        tiles.append({**tile, "meaning": _metric_meaning(name), "spread": spread})
    return tiles


def _commit_spread(run: Run, point: int, replicate: int) -> str:
    """Return the confidence interval of the 99th percentile of commit latency.

    The text is empty if the interval has no upper end, or if its ends round to the same figure.
    """
    found = survival_of(transaction_times(run, point, replicate)).quantile(0.99)
    if not isfinite(found.upper):
        return ""
    if time_text(round(found.lower)) == time_text(round(found.upper)):
        return ""
    # Both ends are rounded outwards, at the last digit that is printed of the upper one.
    decimals = DIGITS - len(str(round(found.upper)))
    ends = -rounded_up(-found.lower, decimals), rounded_up(found.upper, decimals)
    lower, upper = (time_text(round(end)) for end in ends)
    return f"95 % CI: {lower} to {upper}"


def _faults(data: RunData) -> list[dict[str, Any]]:
    """Return one row for each fault or attack: when, how often, and on which validators."""
    begun, ended = (pl.col("time_ns").filter(pl.col("event") == word) for word in ("begin", "end"))
    rows = (
        data.table("faults")
        .sort("time_ns")
        .group_by("source", "index", maintain_order=True)
        .agg(
            kind=pl.col("kind").first(),
            first_ns=begun.min(),
            last_ns=pl.when(begun.len() == ended.len()).then(ended.max()),
            times=begun.n_unique(),
            validators=pl.col("node").filter(pl.col("node") >= 0).unique().sort(),
        )
    )
    names = Names(data.scenario)
    return [
        row | {"validators": names.several(row["validators"]) if row["validators"] else "none"}
        for row in rows.collect().to_dicts()
    ]


def _rollouts(data: RunData) -> list[tuple[str, str, str, str, str]]:
    """Return the name, outcome, reach, cause of the abort and time to abort of each rollout."""
    found = []
    for row in data.table("rollouts").sort("index").collect().iter_rows(named=True):
        which = f"{row['name'] or row['index']} ({row['strategy'].replace('_', '-')})"
        share = SHARE.format(row["reached_weight_ppm"])
        reached = f"{row['reached']} of {row['validators']}, {share} of the weight"
        cause = row["cause"].replace("_", " ")
        cause = "" if cause == "none" else " ".join((cause, row["what"])).strip()
        took = ""
        if row["aborted_ns"] >= 0 <= row["new_ns"]:
            took = quantity("time_to_abort_ns", row["aborted_ns"] - row["new_ns"])
        found.append((which, row["outcome"], reached, cause, took))
    return found


def _metrics(values: dict[str, int | None]) -> list[tuple[str, str, str, str]]:
    """Return the title, value, meaning and name of each metric."""
    return [
        (metric_label(name), quantity(name, value), _metric_meaning(name), name)
        for name, value in values.items()
    ]


def _metric_meaning(name: str) -> str:
    metric = metric_named(name)
    return "" if metric is None else metric.meaning.replace("`", "")


def biases() -> tuple[list[str], list[list[str]]]:
    """Return the heading and the rows of the simplifications that reports show."""
    shown = (each.cells for each in simplifications() if each.is_in_reports)
    return list(HEADINGS), [[cell.replace("`", "") for cell in cells] for cells in shown]


def _run_facts(scenario: Scenario, run: Run) -> list[tuple[str, str]]:
    """Return (label, text) pairs for a run's duration, size, folder, detail and CPU time."""
    agents = scenario.agents
    validators = f"{scenario.validators.count:,}"
    if joined := sum(
        each.identities for each in groups_of(scenario.adversaries) if not each.seated
    ):
        validators += f", plus {joined:,} registered by attackers"
    facts = [
        ("simulated time", time_text(scenario.duration_ns, 6)),
        ("validators", validators),
        ("agents", f"{agents.count:,}" if agents is not None else "none"),
        ("run", f"{run.path.parent.name}/{run.path.name}"),
        ("detail", run.detail),
    ]
    taken = run.manifest.get("cpu_ns")
    if taken is not None:
        facts.append(("CPU time", f"{taken / 1e9:.1f} s"))
    return facts


def _busiest(data: RunData) -> list[dict[str, Any]]:
    """Return the utilisation of each kind of resource."""
    # Work that begins late in one second ends in the next, so a second can exceed 100 %.
    shares = pl.col("mean", "p99", "largest").clip(upper_bound=100.0)
    rows = utilisation(data).with_columns(shares, step=pl.lit(data.step_name)).to_dicts()
    names = Names(data.scenario)
    for row in rows:
        row["resource"] = resource_name(row["class"], row["lane"])
        row["station"] = names.short(row["station"])
    return rows


SECTIONS: dict[str, tuple[str, Callable[[RunData], Any]]] = {
    "compliance": ("audit", lambda data: compliance_section(data.run)),
    "busiest": ("stations", _busiest),
    "faults": ("faults", _faults),
    "forks": ("forks", fork_rows),
    "alerts": ("alerts", alert_rows),
    "rollouts": ("rollouts", _rollouts),
    "violations": ("violations", lambda data: data.table("violations").collect().to_dicts()),
}
"""The sections of the page: the table that each needs, and the function that makes its rows."""
