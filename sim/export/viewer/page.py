"""Assemble the viewer: its data, its script and Plotly's script, in one HTML file."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from html import escape
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import numpy as np

from sim.analysis.card import title_of
from sim.analysis.diagnosis import Diagnosis, Incident, diagnose
from sim.analysis.diagnosis.service import honest_outcomes
from sim.analysis.diagnosis.wording import offenders_text, sentence
from sim.analysis.events import lanes, merge_spans
from sim.analysis.formatting import in_words, join, plural, time_text
from sim.analysis.replicate import RunData
from sim.analysis.results import is_single, point_label, shown_replicate
from sim.analysis.standing import STATES, Standing, standing_of
from sim.analysis.story.incidents import narrate_incidents
from sim.analysis.story.terms import concessions
from sim.analysis.story.troubles import troubles_of
from sim.export.pages import templates_of
from sim.export.viewer import chain, load
from sim.export.viewer.messages import messages_of
from sim.export.viewer.source import ReplicateWindow, seconds
from sim.export.viewer.steps import MOST_CELLS, step_starts
from sim.extras import missing_library
from sim.paths import path_in_pages
from sim.record.folder.runs import Run, RunError, StoredResult
from sim.record.folder.store import write_text
from sim.scenario.loading.used_data import used_labels
from sim.scenario.names import Names

_ASSETS = (
    *("viewer.css", "drawing.js", "charts.js", "cursor.js"),
    *("following.js", "messages.js", "input.js"),
)
_MOST_SPANS = 400
_MOST_LANES = 40
_MOST_BANDS = 600
_FIRST_EVENTS = 6
"""Single views are kept around the beginnings of this many faults and attacks."""


@dataclass(frozen=True, slots=True)
class Viewer:
    """A written viewer. It can be used as the path of its file, and a notebook displays it."""

    path: Path

    def __fspath__(self) -> str:
        return str(self.path)

    __str__ = __fspath__

    def _repr_html_(self) -> str:
        """Embed the viewer's page in a sandboxed iframe for notebooks."""
        page = escape(self.path.read_text("utf-8"))
        look = "width:100%;height:900px;border:0"
        return f'<iframe sandbox="allow-scripts" style="{look}" srcdoc="{page}"></iframe>'


def write_viewer(
    run: Run,
    out: Path | None = None,
    *,
    point: int | None = None,
    replicate: int | None = None,
    from_ns: int | None = None,
    to_ns: int | None = None,
    announce: Callable[[], object] | None = None,
) -> Viewer:
    """Write the viewer of one replicate to `out`, or else into the run's folder.

    Without `point` and `replicate` it shows the first replicate with the worst verdict.
    `announce` is called if the run is repeated to test causes. Raises RunError if there is no such
    replicate or window, and ModuleNotFoundError without Plotly.
    """
    library = _plotly()
    data = RunData.of(replace(run, path=run.path.resolve()), *_place(run, point, replicate))
    end_ns = data.scenario.duration_ns
    source = ReplicateWindow(data, from_ns or 0, end_ns if to_ns is None else min(to_ns, end_ns))
    if source.from_ns >= source.to_ns:
        raise RunError(
            "the time window must start before its own end and before the end of the run "
            f"({time_text(end_ns)})"
        )
    environment = templates_of("sim.export.viewer", data.run.path)
    environment.policies["json.dumps_kwargs"] = {"separators": (",", ":"), "allow_nan": False}
    css, *scripts = (Path(__file__).with_name(name).read_text("utf-8") for name in _ASSETS)
    template = environment.get_template("viewer.html.j2")
    diagnosis = diagnose(data.run, data.point, data.replicate, announce=announce)
    page = template.render(content(source, diagnosis), library=library, css=css, scripts=scripts)
    place = "" if is_single(run) else f"-point-{data.point}-replicate-{data.replicate}"
    path = run.path / f"view{place}.html" if out is None else out
    write_text(path, page)
    return Viewer(path)


def _plotly() -> str:
    """Return the script that Plotly's Python package ships, without importing the package."""
    spec = find_spec("plotly")
    if spec is None or spec.origin is None:
        raise missing_library("the viewer", "plotly")
    return (Path(spec.origin).parent / "package_data" / "plotly.min.js").read_text("utf-8")


def _place(run: Run, point: int | None, replicate: int | None) -> tuple[int, int]:
    """Return the point and the replicate to show."""
    if point is None and replicate is None:
        if (worst := shown_replicate(run)) is not None:
            return worst.result.point, worst.result.replicate
        return next(iter(run.replicates()), (0, 0))
    return point or 0, replicate or 0


def content(source: ReplicateWindow, diagnosis: Diagnosis) -> dict[str, Any]:
    """Return the content of the page, by the names that its template uses."""
    data = source.data
    stored = data.run.stored_result(data.point, data.replicate)
    assert stored is not None, "`diagnose` refuses a replicate that has not ended"
    found = diagnosis.between(source.from_ns, source.to_ns)
    events = _lanes(source)
    stalls = diagnosis.pauses(source.from_ns, source.to_ns)
    stalls = [(each.from_ns, each.to_ns) for each in found if each is diagnosis.stop] + stalls
    moments = [each.from_ns for each in found]
    moments += [
        *(round(lane["spans"][0][0] * 1e9) for lane in events[:_FIRST_EVENTS]),
        source.to_ns,
    ]
    kept = [*moments, *(time_ns for each in found for time_ns in (each.at_ns, each.to_ns))]
    standing = standing_of(diagnosis.course, found, step_starts(source, diagnosis.course, kept))
    blocks = chain.blocks_of(source)
    has_stopped = diagnosis.stop is not None
    offenders = diagnosis.fork.offenders if diagnosis.fork else ()
    views = chain.with_outcomes(source, diagnosis.course.views_by_branch, stalls, has_stopped)
    outcomes, whose = honest_outcomes(data.run, stored.result)
    cursor_ns = found[0].at_ns if found else (source.from_ns + source.to_ns) // 2
    troubles = [(label, _plain(text)) for label, text in troubles_of(diagnosis)]
    count = len(standing.regions)
    limit = _plain(diagnosis.limits.summary)
    plotted = {
        "window": [seconds(source.from_ns), seconds(source.to_ns)],
        "cursor": seconds(min(max(cursor_ns, source.from_ns), source.to_ns)),
        "stalls": [[seconds(a), seconds(b), time_text(b - a)] for a, b in stalls[:_MOST_SPANS]],
        "resources": load.resources(source, diagnosis.limits),
        "waiting": load.waiting(source, outcomes),
        "fork": None if source.fork_ns is None else seconds(source.fork_ns),
        "lanes": events,
        **_standing(standing),
        "stated_quorum": asdict(diagnosis.recorded.stated_quorum),
        "validators": _validators(source, standing),
        "offenders": offenders,
        "progress": chain.progress(source, count),
        "commits": chain.commit_bands(source, blocks, count, min(_MOST_BANDS, MOST_CELLS // count)),
        "outcomes": chain.OUTCOMES,
        "views": chain.view_strip(source, views, moments, found),
        "blocks": chain.block_tree(source, blocks, moments),
        "certificates": chain.certificates(source, moments),
        "messages": messages_of(source, moments[0]),
        "has_epochs": data.scenario.protocol.has_epochs,
        "has_substitutes": data.scenario.consensus.leader_reputation is not None,
        "target": _target(data),
    }
    return {
        **_heading(source, stored, standing),
        "troubles": troubles,
        "blame": sentence(offenders_text(offenders, source.names)) if diagnosis.fork else "",
        "findings": _findings(found),
        "shortfalls": _findings(diagnosis.shortfalls),
        "limit": "" if any(limit in text for _, text in troubles) else limit,
        "whose": whose.rstrip(","),
        "notes": _notes(source, diagnosis),
        "data": plotted,
    }


def _findings(incidents: list[Incident]) -> list[dict[str, Any]]:
    """Return the incidents in the order of time. `text` leaves out what earlier ones said."""
    return [
        {
            "title": each.title,
            "length": time_text(each.to_ns - each.from_ns) if each.to_ns > each.from_ns else "",
            "times": [seconds(time_ns) for time_ns in (each.from_ns, each.at_ns, each.to_ns)],
            "text": _plain(" ".join(text)),
            "whole": _plain(" ".join(each.sentences)),
        }
        for each, text in narrate_incidents(incidents)
    ]


def _plain(text: str) -> str:
    """Return a sentence with each unit tied to its number."""
    return re.sub(r"(?<=\d) (?=%|m?s\b)", "\u00a0", text)


def _notes(source: ReplicateWindow, diagnosis: Diagnosis) -> list[str]:
    """Return the sentences about what the page leaves out."""
    if omitted := diagnosis.omitted_pauses_text(source.from_ns, source.to_ns):
        source.note(omitted)
    if source.rivals.height and source.data.run.detail == "rounds":
        source.note("Without --detail blocks, views of the same number on two branches are merged.")
    return list(source.notes)


def _heading(source: ReplicateWindow, stored: StoredResult, standing: Standing) -> dict[str, Any]:
    """Return the values that the top of the viewer shows about a replicate."""
    data = source.data
    result = stored.result
    start, end = (time_text(time_ns, 6) for time_ns in (source.from_ns, source.to_ns))
    blocks = source.committed.filter(status="committed").height
    is_part = (source.from_ns, source.to_ns) != (0, source.end_ns)
    count = data.scenario.validators.count
    others = len(standing.regions) - count
    facts = [
        data.caption,
        point_label(data.run, data.point) if len(data.run.settings) > 1 else "",
        plural(count, "validator") + (f" and {plural(others, 'candidate')}" if others > 0 else ""),
        f"{plural(blocks, 'block')} committed in {time_text(source.end_ns)}",
        f"showing {start} to {end}" if is_part else "",
        "" if result.state == "complete" else f"the run is {result.state}",
    ]
    if not is_single(data.run):
        source.note("This is one run of a study. Use --point and --replicate to view another.")
    lines = [(outcome, in_words(what), in_words(seen)) for what, outcome, seen in stored.lines]
    return {
        "title": title_of(data.scenario),
        "top_folder": path_in_pages(data.run.path).parts[0],
        "verdict": result.verdict.replace("_", " "),
        "reservation": concessions(data.run),
        "caption": join(*facts, by=" · "),
        "expectations": [line for line in lines if line[0] != "met"],
        "met": sum(line[0] == "met" for line in lines),
    }


def _lanes(source: ReplicateWindow) -> list[dict[str, Any]]:
    """Return the faults, attacks, reactions and alerts. Spans that lie close together merge."""
    found = []
    every = lanes(source.data)
    for lane in every:
        spans = [(a, b) for a, b in lane.spans if b >= source.from_ns and a <= source.to_ns]
        if len(spans) > _MOST_SPANS:
            gap_ns = (source.to_ns - source.from_ns) // _MOST_SPANS
            spans = [(a, b - gap_ns) for a, b in merge_spans((a, b + gap_ns) for a, b in spans)]
        if spans:
            times = [list(map(seconds, span)) for span in spans]
            found.append({"name": lane.label, "group": lane.group, "spans": times})
    if len(found) > _MOST_LANES:
        source.note(f"Only the first {_MOST_LANES} of {len(found):,} event rows are shown.")
    return found[:_MOST_LANES]


def _standing(standing: Standing) -> dict[str, Any]:
    """Return the steps of time, with the weights in per cent and a digit for each state."""
    shares = {name: getattr(standing, name) for name in ("quorum", "signing", "voting", "second")}
    shares["attackers"] = standing.weights[:, standing.attackers].sum(axis=1)
    return {
        "steps": [seconds(time_ns) for time_ns in standing.starts_ns],
        "weight": {
            name: [None if np.isnan(share) else round(100 * share, 4) for share in values.tolist()]
            for name, values in shares.items()
        },
        "state_names": STATES,
        "states": ["".join(map(str, row)) for row in standing.states.T.tolist()],
    }


def _validators(source: ReplicateWindow, standing: Standing) -> list[dict[str, Any]]:
    """Return each validator's region, name, labels and largest share of the weight in per cent."""
    roster = {row["validator"]: row for row in source.table("roster").collect().to_dicts()}
    names = Names(source.data.scenario)
    used = used_labels(source.data.scenario)
    found = []
    for node, region in enumerate(standing.regions):
        row = roster.get(node, {"labels": "{}"})
        pairs = json.loads(row["labels"]).items()
        labels = ", ".join(f"{key}: {text}" for key, text in pairs if key in used)
        found.append(
            {
                "region": region,
                "name": names.own(node),
                "labels": labels,
                "weight": round(100 * float(standing.weights[:, node].max()), 2),
                "attacker": bool(standing.attackers[node]),
            }
        )
    return found


def _target(data: RunData) -> str:
    """Return the arguments that name the replicate in a command, or the original of a replay."""
    path = path_in_pages(data.run.path)
    if data.run.replay_of is not None:
        path = path.with_name(data.run.replay_of["run"])
    place = [] if is_single(data.run) else ["--point", data.point, "--replicate", data.replicate]
    return shlex.join(map(str, [path, *place]))
