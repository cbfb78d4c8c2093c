"""The base class of everything that a run, a search or an experiment returns."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Displayed, TextTable
from sim.answers.errors import Unworkable
from sim.paths import user_path, with_page_paths
from sim.record.folder.runs import portable
from sim.record.folder.store import write_text
from sim.settings.spellings import hint

if TYPE_CHECKING:
    from matplotlib.figure import Figure

FORMAT = "creto-sim-answer/1"

# The exit codes of answers.
MET = 0
FAILED = 1
INCONCLUSIVE = 3


class Answer(Displayed):
    """A result with a summary card, data frames, a plot, a report, an exit code and a JSON form.

    A subclass sets `kind`, has a `path`, and defines `card`, `frames` and `plot`.
    """

    __slots__ = ()

    if TYPE_CHECKING:

        @property
        def kind(self) -> str:
            """The name of the command that gives such an answer."""

        @property
        def path(self) -> Path | None:
            """The folder in which the answer is stored, if it is."""

    @property
    def exit_code(self) -> int:
        """The command's exit code: 0 for success, 1 if a problem was found, 3 if inconclusive."""
        return MET

    def values(self) -> dict[str, Any]:
        """Return the main findings by name, as plain numbers and strings."""
        return {}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return all data frames by name, with the main frame first."""
        raise NotImplementedError

    def frame(self, name: str | None = None, /) -> pl.DataFrame:
        """Return one of the `frames`, by default the main one."""
        frames = self.frames()
        if name is None:
            return next(iter(frames.values()), pl.DataFrame())
        if name not in frames:
            advice = hint(name, list(frames), f"choose {' or '.join(frames)}")
            raise Unworkable(f"unknown frame {name!r}: {advice}")
        return frames[name]

    def plot(self) -> Figure:
        """Plot the result and return the figure."""
        raise NotImplementedError

    def report(self, file: str | os.PathLike[str] | None = None) -> Path:
        """Write a one-page HTML report, by default to the result's folder, and return its path."""
        path = (self.path or Path()) / "report.html" if file is None else user_path(file)
        write_text(path, self._page())
        return path

    def to_json(self) -> str:
        """Return the full result as JSON, in the `creto-sim-answer/1` format."""
        frames = {name: json.loads(frame.write_json()) for name, frame in self.frames().items()}
        head = {"format": FORMAT, "kind": self.kind, "path": self.path and str(self.path)}
        return json.dumps(head | summary_of(self) | {"frames": frames}, ensure_ascii=False)

    def _page(self, more: Sequence[TextTable] = ()) -> str:
        """Return the report: the card, the figure, `more` tables, and the stored scenario."""
        from sim.export.report.page import render_template

        file = self.path and self.path / "scenario.yaml"
        card = self.card().rewritten(lambda t: portable(with_page_paths(t, self.path or Path())))
        values = {
            "heading": card.title,
            "kind": self.kind,
            "card": card,
            "figure": self._figure_html(),
            "tables": [*card.tables, *more],
            "scenario": portable(file.read_text("utf-8")) if file and file.is_file() else "",
        }
        return render_template("answer.html.j2", values)

    def _figure_html(self) -> str:
        """Return the answer's plot as inline SVG."""
        from sim.plots.style import svg

        return svg(self.plot())


def summary_of(answer: Answer, rewrite: Callable[[str], str] = str) -> dict[str, Any]:
    """Return the exit code, the values and the card of an answer, as JSON stores them."""
    card = asdict(answer.card().rewritten(rewrite))
    tables = [*filter(None, [card.pop("table")]), *card.pop("more_tables")]
    # JSON has no numbers that are infinite or undefined.
    values = json.loads(json.dumps(answer.values(), default=str), parse_constant=lambda _: None)
    return {"exit_code": answer.exit_code, "values": values, "card": card | {"tables": tables}}
