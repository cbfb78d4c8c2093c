"""Examine stored runs: verify their digests, replay a time window, or list their timeline."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from io import BytesIO
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.diagnosis.conclusions import OBSTACLES
from sim.analysis.diagnosis.wording import list_text
from sim.analysis.formatting import amount, join, plural
from sim.analysis.message_trace import GLYPHS, Scene, Stretch, cluster_lines, scene
from sim.answers.answer import FAILED, INCONCLUSIVE, MET, Answer
from sim.answers.errors import Problem, Unworkable
from sim.answers.work import SearchProgress, Work
from sim.api.results import ResultLike, open_run
from sim.engine.run import Progress
from sim.plots.simple import bars, note
from sim.plots.style import save_figure
from sim.record.folder.naming import free_name
from sim.record.folder.runs import Run
from sim.record.folder.store import write_bytes
from sim.record.folder.stored_scenario import check_simulated
from sim.record.machine import changed_versions
from sim.settings.quantities import DURATION, QuantityError
from sim.settings.user_code.trust import trusting
from sim.settings.values import plain_arguments
from sim.study import replay as replaying
from sim.study import verify as verifying

if TYPE_CHECKING:
    from matplotlib.figure import Figure

EVENTS = 60
"""The number of events that the card of a replay shows. The rest are only counted."""
_GLYPHS_BESIDE = 40
"""With more validators than this, their state symbols get lines of their own."""
_TIMES = {"start": "attack_s", "alert": "alerted_s", "proof": "detected_s", "level": "level_s"}
_TIMES |= {"punished": "punished_s", "out": "excluded_s"}
_TIMES |= {"worst gap": "longest_gap_s", "recovered": "recovered_s"}
_LEGEND = (
    "start: when the attack or fault began; worst gap: the longest time without a commit.",
    "The other columns are seconds from that start to: the first alert that it caused, the first "
    "proof of an offence, a higher quorum level, slashing or jailing (punished), the offenders' "
    "exclusion from voting (out), and the end of the last stall or service outage (0 if there "
    "was none). A dash means never.",
)
_SHARED = "*: may have been caused by a concurrent attack or fault"
_UNKNOWN_RECOVERY = {
    "victims": "unknown: individual victims went unserved, and their recovery is not recorded",
    "waiting": "unknown: requests still pending at the end may miss their deadline; run for longer",
    "offline": "unknown: service may have recovered while the agents were offline",
}
_OF_THE_NETWORK = ("level_s", "longest_gap_s", "recovered_s")
_RUN = ("scenario", "point", "replicate")
_PARTY = ("source", "index", "kind")
_RANGE = r"\s*(\d+)(?:\s*-\s*(\d+))?\s*"


@dataclass(frozen=True, repr=False)
class Verified(Answer):
    """Whether a run's files match its manifest and a rerun produced the same tables."""

    run: Run
    found: verifying.Verification
    kind = "verify"
    path = None

    @property
    def exit_code(self) -> int:
        """0 if all tables match, 1 if not, and 3 if a version change may explain the mismatch."""
        if self.found.different and self.found.other_versions:
            return INCONCLUSIVE
        return FAILED if self.found.damaged or self.found.different else MET

    def values(self) -> dict[str, Any]:
        """Return the run's digest, the differences, and the versions that have changed."""
        lists = {name: [*map(str, getattr(self.found, name))] for name in ("damaged", "different")}
        return {"digest": self.run.digest, **lists, "other_versions": self.found.other_versions}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `tables`. `equal` is null if damaged files prevented the rerun."""
        other = {(each.point, each.replicate, each.table) for each in self.found.different}
        rows = [
            (*key, digest.rows, None if self.found.damaged else key not in other)
            for key, digest in self.run.digests().items()
        ]
        columns = {"point": int, "replicate": int, "table": str, "rows": int, "equal": bool}
        return {"tables": pl.DataFrame(rows, columns, orient="row")}

    def plot(self) -> Figure:
        """Draw the number of rows in each table."""
        rows = self.frame().group_by("table", maintain_order=True).agg(pl.sum("rows")).rows()
        return bars(self.card().title, "rows", dict(rows))

    def card(self) -> Card:
        """Return the verdict, and a line for each difference."""
        found = self.found
        rows = self.frame()["rows"]
        files = f"the files match the manifest ({len(rows)} tables with {rows.sum():,} rows)"
        lines = [
            f"version mismatch: {name} was {then[:16]}, is now {now[:16]}"
            for name, (then, now) in found.other_versions.items()
        ]
        lines += [f"file and manifest differ: {each}" for each in found.damaged] or [files]
        lines += [f"runs differ: {each}" for each in found.different]
        if self.exit_code == INCONCLUSIVE:
            lines += [
                "digests are only guaranteed to match for equal versions; see sim/docs/stability.md"
            ]
        elif self.exit_code == MET:
            lines += [f"rerunning in a fresh process gave the same digest, {self.run.digest}"]
        verdict = {MET: "met", FAILED: "violated"}.get(self.exit_code, "inconclusive")
        return Card(title=f"verify {self.run.path}", verdict=verdict, footer="\n".join(lines))


def verify(
    result: ResultLike, *, confirm: Callable[[], None] | None = None, trust: bool = False
) -> Verified:
    """Check a completed run's files, repeat it in a fresh process and compare every digest.

    This executes any custom classes stored with the run.

    Args:
        result: The result of a run or a study, or its folder.
        confirm: Called after the files are checked and before any code is executed. Raise an
            exception from it to abort.
        trust: Whether to execute the code in a result that somebody else made. Without it, such
            a result raises a RunError that lists the code.

    Raises:
        RunError: If the run is incomplete or is a replay, or if one of its input files has changed.
    """
    run = open_run(result)
    with trusting(trust):
        return Verified(run, verifying.verify(run, lambda _: confirm() if confirm else None))


@dataclass(frozen=True, repr=False)
class Replayed(Answer):
    """A time window of a run, repeated in more detail. `path` is the folder of the new run."""

    run: Run
    path: Path
    stretch: Stretch
    comparison: replaying.ReplayComparison
    scene: Scene | None
    """The events and messages of the window, or None if only blocks were recorded."""
    validators: tuple[int, ...]
    """The validators that are shown, or none for all."""
    rows: int
    """The number of messages that the card shows."""
    pictures: list[str] = field(default_factory=list)
    """A line for each file of the diagram, or one that says why there is none."""
    kind = "replay"

    @property
    def exit_code(self) -> int:
        """1 if the tables common to both runs differ within the window, otherwise 0."""
        return FAILED if self.comparison.different else MET

    def values(self) -> dict[str, Any]:
        """Return the window, the number of rows compared and the tables that differ."""
        same = self.comparison
        return self.stretch._asdict() | {"rows": same.rows, "different": same.different}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `messages` of the chosen validators, or else the recorded `blocks`."""
        if self.scene is None:
            return {"blocks": open_run(self.path).frame("blocks")}
        nodes = list(self.validators or range(self.scene.validators))
        ends = pl.col("source").is_in(nodes) | pl.col("destination").is_in(nodes)
        return {"messages": self.scene.messages.filter(ends)}

    def plot(self) -> Figure:
        """Draw the window as a space-time diagram."""
        from sim.plots.spacetime import draw

        if self.scene is None:
            return note("A space-time diagram requires `detail='messages'`.")
        return draw(self.scene, int(self.run.manifest["seed"]), self.validators or None)

    def card(self) -> Card:
        """Return the events, the first messages, and whether the replay matches the run."""
        stretch = self.stretch
        same = self.comparison
        start, end = (amount(time_ns, "ns", 7) for time_ns in (stretch.from_ns, stretch.to_ns))
        place = f", point {stretch.point}, replicate {stretch.replicate}"
        place = place if len(self.run.settings) > 1 else ""
        ending = [f"exact: {same.rows:,} rows of {same.tables} tables in the window match the run"]
        if same.different:
            ending = [f"runs differ: {line}" for line in same.different]
            changed = changed_versions(self.run.manifest["versions"])
            ending += [f"recorded with a different version of {name}" for name in changed]
        elif same.left_out:
            ending.insert(
                0, f"not compared, because their rows have no timestamp: {', '.join(same.left_out)}"
            )
        return Card(
            title=f"replay of {start} to {end} of {self.run.path}{place}",
            lines=[("", line) for line in self._events(self.scene)] if self.scene else (),
            table=self._message_table() if self.scene else None,
            footer="\n".join([*self.pictures, *ending]),
        )

    def _events(self, shown: Scene) -> Iterator[str]:
        """Yield one line per event, with a state symbol for each validator."""
        nodes = self.validators or tuple(range(shown.validators))
        lines = cluster_lines(shown, nodes)
        legend = "  ".join(f"{glyph} {state.replace('_', ' ')}" for state, glyph in GLYPHS.items())
        is_range = len(nodes) > 1 and nodes == tuple(range(nodes[0], nodes[-1] + 1))
        names = f"{nodes[0]} to {nodes[-1]}" if is_range else ", ".join(map(str, nodes))
        yield f"validators {names}: {legend}"
        for line in lines[:EVENTS]:
            head = f"{line.time_ns / 1e9:11.6f} e{line.place[0]:<2} v{line.place[1]:<4}"
            is_beside = len(nodes) <= _GLYPHS_BESIDE
            yield (
                f"{head} {line.glyphs}  {line.text}"
                if is_beside
                else f"{head} {line.text}\n{line.glyphs}"
            )
        if len(lines) > EVENTS:
            yield f"{plural(len(lines) - EVENTS, 'more event')}: shorten the window to see all"

    def _message_table(self) -> TextTable:
        """Tabulate the window's first messages, with a note that counts all of them by outcome."""
        messages = self.frame()
        own = self.scene.names if self.scene else {}
        rows = [
            [
                row["kind"].replace("_", " "),
                f"{row['outcome']} {row['reason']}".strip().replace("_", " "),
                f"{row['sent_ns'] / 1e9:.6f}",
                *(
                    own.get(row[end], str(row[end])) if row[end] >= 0 else ""
                    for end in ("source", "destination")
                ),
                str(row["view"]) if row["view"] >= 0 else "",
                f"{row['size_bytes']:,}",
                f"{(row['ended_ns'] - row['sent_ns']) / 1e6:.3f}",
            ]
            for row in messages.head(self.rows).iter_rows(named=True)
        ]
        counts = messages.group_by("outcome").len().sort("outcome").rows()
        text = ", ".join(f"{count:,} {outcome.replace('_', ' ')}" for outcome, count in counts)
        more = f", {len(rows):,} shown" if len(rows) < messages.height else ""
        total = f"{plural(messages.height, 'message')} in the window: {text or 'none'}{more}"
        heads = ("kind", "outcome", "sent (s)", "from", "to", "view", "bytes", "delay (ms)")
        return TextTable(heads, rows, 2, [total])


@plain_arguments
def replay(
    result: ResultLike,
    start: str | None = None,
    end: str | None = None,
    *,
    detail: str = "messages",
    point: int | None = None,
    replicate: int | None = None,
    validators: str | Sequence[int] | None = None,
    rows: int = 30,
    png: bool = False,
    out: str | os.PathLike[str] | None = None,
    progress: SearchProgress = True,
    confirm: Callable[[], None] | None = None,
    command: Sequence[str] = (),
    trust: bool = False,
) -> Replayed:
    """Replay a time window of a run exactly, record its messages and compare with the original.

    This simulates from the start and executes any custom classes stored with the run.

    Args:
        result: The result of a run or a study, or its folder.
        start: The start of the window, such as "12.5 s". The default window surrounds the first
            violation.
        end: The end of the window, inclusive.
        detail: What to record: "blocks" or "messages".
        point: The point of a sweep.
        replicate: The replicate of that point.
        validators: The validators to show, as numbers or as a string such as "0,3,10-14".
        rows: The number of messages to show in the summary card.
        png: Whether to save the space-time diagram as PNG in addition to SVG.
        out: The folder for the new run. By default it is next to the original.
        progress: Set to False to hide progress output.
        confirm: Called before any code is executed. Raise an exception from it to abort.
        command: The command line to record in the new run's manifest.
        trust: Whether to execute the code in a result that somebody else made. Without it, such
            a result raises a RunError that lists the code.

    Raises:
        ValueError: If an argument is invalid, or no window is given and the run has no violation.
        RunError: If the run has no such window.
    """
    named = validators if isinstance(validators, str | None) else ",".join(map(str, validators))
    work = Work(0, progress, problems=_replay_problems(start, end, detail, named))
    run = open_run(result)
    check_simulated(run)
    stretch = _window(run, start, end, point, replicate)
    if confirm is not None:
        confirm()

    def show(now: Progress) -> None:
        work.status(f"simulating {now.simulated_ns / 1e9:.1f} of {now.duration_ns / 1e9:g} s")

    with trusting(trust), work:
        options: dict[str, Any] = {"detail": detail, "out": out, "command": command}
        outcome = replaying.replay(run, stretch, progress=show, **options)
    if outcome.state != "complete":
        raise KeyboardInterrupt
    second = open_run(outcome.path)
    shown = scene(second, stretch) if detail == "messages" else None
    nodes = _parse_validators(named, shown.validators) if shown and named else ()
    same = replaying.compare_replay(run, second)
    found = Replayed(run, outcome.path, stretch, same, shown, nodes, rows)
    try:
        files = save_figure(found.plot(), found.path, "spacetime", png=png) if shown else []
        found.pictures.extend(f"wrote {file}" for file in files)
    except (ModuleNotFoundError, ValueError) as error:
        found.pictures.append(f"no picture: {error}")
    return found


def _window(
    run: Run, start: str | None, end: str | None, point: int | None, replicate: int | None
) -> Stretch:
    """Return the window that was asked for, or else that of the first violation."""
    if start is not None and end is not None:
        return Stretch(point or 0, replicate or 0, DURATION.parse(start), DURATION.parse(end))
    if (first := replaying.first_violation(run, point=point, replicate=replicate)) is None:
        raise Unworkable("the run has no violation to replay; specify a window's start and end")
    return first


def _replay_problems(
    start: str | None, end: str | None, detail: str, named: str | None
) -> Iterator[Problem]:
    """Yield the errors in a replay's arguments: window, detail level and validator list."""
    if detail not in ("blocks", "messages"):
        yield "detail", f"{detail}: expected blocks or messages"
    if (start is None) != (end is None):
        yield "specify both the start and the end of the window, or neither"
    for name, text in (("start", start), ("end", end)):
        try:
            DURATION.parse("0 s" if text is None else text)
        except QuantityError as error:
            yield f"the {name} of the window, {text}: {error}"
    if named is not None and not re.fullmatch(f"{_RANGE}(,{_RANGE})*", named):
        yield "validators", f"{named}: expected numbers and ranges, such as 0,3,10-14"


def _parse_validators(named: str, count: int) -> tuple[int, ...]:
    """Return the validators that a text such as `0,3,10-14` names, in that order."""
    ranges = [range(int(low), int(high or low) + 1) for low, high in re.findall(_RANGE, named)]
    if not all(each and each[-1] < count for each in ranges):
        raise Unworkable(("validators", f"{named}: validator ids range from 0 to {count - 1}"))
    return tuple(dict.fromkeys(number for each in ranges for number in each))


@dataclass(frozen=True, repr=False)
class Timeline(Answer):
    """The frame of `sim.timeline`, as the command shows it.

    `missed` are the scenarios that did not meet their expectations. With `has_alerts`, the card
    names the first alerts.
    """

    data: pl.DataFrame
    missed: Sequence[str]
    has_alerts: bool
    kind = "timeline"
    path = None

    @property
    def exit_code(self) -> int:
        """1 if a scenario missed its expectations, otherwise 0."""
        return FAILED if self.missed else MET

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `timeline`, with times in seconds."""
        return {"timeline": self.data}

    def plot(self) -> Figure:
        """Draw the longest time without a commit after each attack and fault."""
        gaps = {self._name(row): row["longest_gap_s"] for row in self.data.iter_rows(named=True)}
        return bars("Longest time without a commit", "seconds", gaps, "{:.2f}")

    def save(self, file: Path, *, replace: bool = True) -> Path:
        """Write the frame as Parquet, with times in nanoseconds as in all stored tables.

        Without `replace`, a number is added to the name of a file that holds something else.
        """
        names = {name: f"{name[:-2]}_ns" for name in self.data.columns if name.endswith("_s")}
        file.parent.mkdir(parents=True, exist_ok=True)
        times = (pl.col(*names) * 1e9).round().cast(pl.Int64)
        self.data.with_columns(times).rename(names).write_parquet(content := BytesIO())
        file = file if replace else free_name(file, content.getvalue())
        write_bytes(file, content.getvalue())
        return file

    def card(self) -> Card:
        """Return one row for each attack and fault."""
        labels = ["scenario", "first alerts"][: 2 if self.has_alerts else 1]
        rows = []
        for row in self.data.iter_rows(named=True):
            times = (self._time_cell(row, column) for column in _TIMES.values())
            rows.append([*[self._name(row), row["alert"].replace("_", " ")][: len(labels)], *times])
        is_shared = any(cell.endswith("*") for row in rows for cell in row[len(labels) :])
        reasons = set(self.data["recovery_unknown"])
        marks = [_SHARED] * is_shared
        marks += [note for reason, note in _UNKNOWN_RECOVERY.items() if reason in reasons]
        notes = (*_LEGEND, *marks, *self._notes_on_alerts())
        table = TextTable([*labels, *_TIMES], rows, len(labels), notes)
        title = f"timeline of {plural(len(rows), 'run')}"
        if self.data.n_unique([*_RUN, *_PARTY]) > self.data.n_unique(_RUN):
            title = f"timeline of {len(rows)} attacks and faults"
        footer = "\n".join(f"expectations not met: {name}" for name in self.missed)
        return Card(title=title, table=table, footer=footer)

    def _notes_on_alerts(self) -> Iterator[str]:
        """Yield which alerts did not count, and why some were not compared with a control run."""
        # Each row has its own control run, and an alert that one row lacks may count for another.
        rows_of: dict[str, list[str]] = {}
        for row in self.data.filter(pl.col("other_alerts") != "").iter_rows(named=True):
            rows_of.setdefault(row["other_alerts"].replace("_", " "), []).append(self._name(row))
        for others, names in rows_of.items():
            rows = f" for {list_text(names)}" if self.data.height > 1 else ""
            yield f"Not counted{rows}, since they also fire without that attack or fault: {others}."
        for obstacle in filter(None, self.data["no_control"].unique(maintain_order=True)):
            why = OBSTACLES[obstacle]
            yield f"?: the alert may have another cause. No control run was made because {why}."

    def _time_cell(self, row: dict[str, Any], column: str) -> str:
        """Format seconds, with ? for an alert without a control run and * for a shared effect."""
        if column == "recovered_s" and row["recovery_unknown"]:
            return "unknown"
        if (time_s := row[column]) is None:
            return "-"
        if column == "alerted_s" and row["no_control"]:
            return f"{time_s:.2f}?"
        is_shared = column in _OF_THE_NETWORK and row["shared_s"] is not None
        if is_shared and column != "longest_gap_s":
            is_shared = time_s >= row["shared_s"]
        return f"{time_s:.2f}{'*' * is_shared}"

    def _name(self, row: dict[str, Any]) -> str:
        """Return the label of a row in the printed table."""
        is_swept = self.data.filter(scenario=row["scenario"])["point"].n_unique() > 1
        place = (
            str(row["point"]) if is_swept else "",
            f"r{row['replicate']}" if row["replicate"] else "",
        )
        name = join(row["scenario"], *place, by=" ").replace("_", " ")
        own = self.data.filter(**{key: row[key] for key in _RUN})
        if own.n_unique(_PARTY) > 1:
            validators = row["validators"].split(", ")
            named = row["validator_names"]
            whose = plural(len(validators), "validator") if validators[3:] else named
            what = join(row["kind"].replace("_", " "), row["name"] and f"“{row['name']}”", by=" ")
            name = join(f"{name}: {what}", whose and f"({whose})", by=" ")
        return name
