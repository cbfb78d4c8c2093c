"""All commands agree about one run: on its counts, its troubles, their cause and its limit."""

from __future__ import annotations

import html
import re
from collections.abc import Mapping

from typer.testing import CliRunner

import sim
from sim.analysis.diagnosis import Incident, diagnose
from sim.analysis.diagnosis.wording import INHERENT, UNKNOWN
from sim.cli.main import app
from sim.search.draws import Rng
from tests.laws.case import Case
from tests.laws.lawbook import Claims, law
from tests.laws.requests import GROUPS, requests

_EXIT_CODES = (0, 1, 3)
_FORK_IN_SUMMARY = re.compile(r"Safety violated: (?=honest validators|an honest validator)")
_BLOCKS = re.compile(r"committed ([\d,]+) blocks? in|([\d,]+) blocks? committed in")


def _plain(text: str) -> str:
    """Return the words of a page or of a terminal's output, without markup and line breaks."""
    text = re.sub(r"<(script|style|svg)\b.*?</\1>|</?code>|`", "", text, flags=re.DOTALL)
    return " ".join(html.unescape(re.sub(r"</?[a-z][^>]*>", " ", text)).split())


def _command(*arguments: object) -> str:
    done = CliRunner().invoke(app, list(map(str, arguments)), catch_exceptions=False)
    assert done.exit_code in _EXIT_CODES, done.output
    return done.stdout


def _troubles(case: Case) -> dict[str, bool]:
    """Return for each trouble that tables and metrics settle whether the run had it."""
    found = {
        state: case.metrics[f"{state}_since_ns"] is not None for state in ("halted", "stalled")
    }
    found["forked"] = "agreement" in case.table("violations")["monitor"]
    if case.metrics["machine_overloaded_since_ns"] is not None:
        found["overloaded"] = True
    return found


def _cause(incident: Incident, text: str) -> str:
    """Return the words for a cause. An answer has only the names of several causes of a pause.

    Where no entry is a cause, an answer makes the incident the subject of its sentence.
    """
    unknown = f"the cause of the {incident.kind} is unknown"
    if incident.reason == UNKNOWN and unknown in text.lower():
        return unknown
    if incident.reason.endswith(INHERENT):
        return INHERENT.removeprefix("it ")
    if incident.sufficient and _plain(incident.because_of) in text:
        return incident.because_of
    return incident.reason.removeprefix("probably because ")


def _agree(case: Case, run: sim.Result, outputs: Mapping[str, str], in_full: set[str]) -> Claims:
    """Compare outputs with the tables and the diagnosis. Only those `in_full` must say all."""
    blocks = case.table("blocks").filter(status="committed").height
    diagnosis = diagnose(run)
    busiest = diagnosis.limits.limit or diagnosis.limits.busiest
    for name, output in outputs.items():
        text = _FORK_IN_SUMMARY.sub("forked at ", _plain(output))
        stated = {int("".join(found).replace(",", "")) for found in _BLOCKS.findall(text)}
        yield stated <= {blocks}, f"{name} counts {stated} blocks, and the table {blocks}"
        for label, had in _troubles(case).items():
            is_said = (
                re.search(rf"(?i)\b{label}:? (at|since|from|after|a backlog) ", text) is not None
            )
            yield is_said == had, f"{name} {'omits' if had else 'claims'} that the run {label}"
        quotes = [_cause(incident, text) for incident in diagnosis.incidents[:1]]
        if name in in_full:
            quotes += [busiest.description] if busiest else []
            for group in GROUPS:
                attackers = case.table("attack_traffic")["kind"].is_in(GROUPS[group]).any()
                if (offered := requests(case, group, "offered")) and not attackers:
                    quotes.append(f"of {offered:,} offered")
        for quote in map(_plain, quotes):
            yield quote.lower() in text.lower(), f"{name} does not say “{quote}”"


@law(3)
def the_terminal_and_python_agree(case: Case, rng: Rng) -> Claims:
    """`run`, `show`, the card and the frames describe the run that was made in memory."""
    out = case.folder / "terminal"
    outputs = {"run": _command("run", case.file, "--out", out)}
    run = sim.open_run(out / case.scenario.name / "latest")
    outputs |= {"show": _command("show", run.path, "--all"), "the card": run.card().text()}
    yield run.digest == case.probe.digest, "the run of the file has another digest"
    yield run.verdict == case.probe.verdict.outcome, "the run of the file has another verdict"
    row = run.frame(empty=True).row(0, named=True)
    for name, value in case.metrics.items():
        yield (
            row.get(name, value) == value,
            f"the frame has {row.get(name)} for {name}, not {value}",
        )
    yield from _agree(case, run, outputs, in_full={"show", "the card"})


@law(1)
def the_pages_and_the_bill_agree(case: Case, rng: Rng) -> Claims:
    """The report and the viewer say the same, and the bill warns of an overloaded machine."""
    run = case.stored
    pages = {"the report": run.report(), "the viewer": run.view().path}
    outputs = {name: path.read_text("utf-8") for name, path in pages.items()}
    yield from _agree(case, run, outputs, in_full={"the report"})
    bill, overload = _plain(_command("cost", run.path)), _plain(diagnose(run).limits.overload)
    yield overload.lower() in bill.lower(), f"the bill does not say “{overload}”"
