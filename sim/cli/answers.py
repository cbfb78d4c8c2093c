"""How every command calls its function of `sim`, and prints the answer."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from rich.console import Console
from rich.measure import Measurement
from rich.table import Column, Table
from rich.text import Text

from sim.analysis.card import Card, TextTable
from sim.cli.consent import resume_command
from sim.cli.exit_codes import INTERRUPTED, UsageError, print_error
from sim.cli.scenarios import print_found
from sim.cli.terminal import COLOURS, console, figures, print_data, print_hanging, table
from sim.study.progress import SearchStatus, live_line

if TYPE_CHECKING:
    import polars as pl

    from sim.answers.answer import Answer


def answer(
    function: Callable[..., Answer],
    /,
    *given: Any,
    csv: bool = False,
    json: bool = False,
    names: Sequence[str] = (),
    **named: Any,
) -> int:
    """Call a function with a progress display, print its answer, and return the exit code.

    `names` are the scenarios as the user gave them. With `csv` or `json`, standard output gets only
    the data, and the progress goes to standard error.
    """
    from sim.answers.work import Callbacks
    from sim.study.workers import ExecutorLost

    screen = screen_for(csv, json)
    status = SearchStatus()
    folders = list[Path]()
    for name in names:
        print_found(screen, name)

    def on_start(folder: Path) -> None:
        folders.append(folder)
        screen.out(folder)

    def remedy() -> str:
        resume = f", or run: {resume_command(folders[0])}" if folders else ""
        return f"repeat the command to continue{resume}"

    try:
        with ExitStack() as stack:
            if "progress" in inspect.signature(function).parameters:
                stack.enter_context(live_line(screen, status.line, status.details))
                named["progress"] = Callbacks(
                    on_start,
                    status.trying,
                    lambda finding: print_hanging(screen, "  ", finding, "dim"),
                    status,
                    lambda advice: screen.out(advice, style="yellow"),
                )
            found = function(*given, **named)
    except ExecutorLost as error:
        raise UsageError(f"{error}; {remedy()}") from None
    except KeyboardInterrupt:
        print_error(f"creto-sim: interrupted; {remedy()}")
        return INTERRUPTED
    print_answer(found, csv, json, names=_written_files(found.path) if folders else ())
    return found.exit_code


def _written_files(folder: Path | None) -> list[str]:
    """Return the names of a stored search's output files, or [] if there is no search."""
    from sim.answers.stored import read_search

    stored = None if folder is None else read_search(folder)
    return [] if stored is None else list(stored.get("files", ()))


def screen_for(csv: bool, json: bool) -> Console:
    """Return the console for people: standard error if standard output is to get data."""
    if csv and json:
        raise UsageError("--csv and --json cannot be used together")
    return console(stderr=csv or json)


def print_answer(
    found: Answer, csv: bool, json: bool, files: Sequence[Path] = (), names: Sequence[str] = ()
) -> None:
    """Print an answer as its card with its files and its folder, as CSV, or as JSON.

    `names` are the files inside the answer's folder, and `files` those elsewhere.
    """
    from sim.analysis.frames import csv_text

    screen = screen_for(csv, json)
    if json:
        print_data(found.to_json() + "\n")
    elif csv:
        print_card(screen, Card(title="", warnings=found.card().warnings))
        print_data(csv_text(next(iter(found.frames().values()), found.frame())))
    else:
        card = found.card()
        print_card(screen, replace(card, footer="") if card.footer == str(found.path) else card)
        for file in files:
            screen.out(f"wrote {file}")
        if names:
            print_hanging(screen, "wrote ", f"{', '.join(names)} to:")
        if found.path is not None:
            screen.out(found.path)


def print_card(screen: Console, card: Card) -> None:
    """Print a card, wrapped to the screen."""
    if card.title:
        head = f"{card.title}: {card.verdict}" if card.verdict else card.title
        print_hanging(screen, "", head, f"bold {COLOURS.get(card.verdict, '')}")
    if card.answer:
        print_hanging(screen, "", card.answer, "bold")
    width = max((len(label) + 2 for label, _ in (*card.warnings, *card.lines) if label), default=0)
    for pairs, style in ((card.warnings, "yellow"), (card.lines, None)):
        for label, text in pairs:
            print_hanging(screen, label.ljust(width), text, "bold" if label == "answer" else style)
    for each in card.tables:
        print_table(screen, each, max(1, each.labels))
    if card.footer:
        screen.out(card.footer)


def print_table(screen: Console, text: TextTable, repeated: int) -> None:
    """Print a table and its notes.

    A table that is too wide is split into several, which all repeat the first `repeated` columns.
    """

    def draw(chosen: Sequence[int], label_width: int = screen.width * 2 // 5) -> Table:
        places = [*range(repeated), *chosen]
        widest = label_width if chosen else None
        labels = (Column(h, overflow="fold", max_width=widest) for h in text.heads[: text.labels])
        drawn = table(*labels, *figures(*(text.heads[place] for place in places[text.labels :])))
        for row in text.rows:
            drawn.add_row(*(Text(row[place]) for place in places))
        return drawn

    rest = range(repeated, len(text.heads))
    if text.title:
        screen.out(text.title, style="bold")
    if text.rows:
        parts = list(_fitting(screen, rest, draw)) if rest else [draw(())]
        if len(parts) > 1:
            # Labels that wrap between words read better than a table in two parts.
            words = (
                word for row in text.rows for cell in row[: text.labels] for word in cell.split()
            )
            width = max([screen.width // 4, *map(len, words)])
            wrapped = list(_fitting(screen, rest, lambda chosen: draw(chosen, width)))
            parts = wrapped if len(wrapped) == 1 else parts
        for part in parts:
            screen.print(part)
    for note in text.notes:
        print_hanging(screen, "", note, "dim")


def _fitting(
    screen: Console, columns: Sequence[int], draw: Callable[[Sequence[int]], Table]
) -> Iterator[Table]:
    """Yield tables that share out the `columns`, each no wider than the screen if possible."""
    wide = screen.options.update(max_width=2 * screen.width)
    begin = 0
    for end in range(1, len(columns) + 1):
        more = draw(columns[begin : end + 1])
        full = Measurement.get(screen, wide, more).maximum > screen.width
        if end == len(columns) or full:
            yield draw(columns[begin:end])
            begin = end


def print_frame(frame: pl.DataFrame, csv: bool) -> None:
    """Print a frame to stdout as CSV, or as JSON if `csv` is false."""
    from sim.analysis.frames import csv_text

    print_data(csv_text(frame) if csv else frame.write_json() + "\n")
