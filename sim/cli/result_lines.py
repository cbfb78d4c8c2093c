"""Print the lines of a result that `run` and `show` have in common."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from rich.console import Console

from sim.cli.terminal import COLOURS, print_hanging
from sim.escapes import command_line

if TYPE_CHECKING:
    from sim.analysis.card import TextTable
    from sim.monitor.verdict import VerdictLine
    from sim.record.folder.runs import Run

TROUBLE_STYLES = {
    "violated": "red",
    "forked": "red",
    "halted": "red",
    "stalled": "yellow",
    "stranded": "red",
    "unserved": "red",
    "overloaded": "yellow",
}


def print_sentences(screen: Console, run: Run, sentences: Sequence[str]) -> None:
    """Print an answer. Its command begins a line and is not wrapped, so that it can be copied."""
    from sim.analysis.diagnosis.incidents import causes_command

    before, command, after = " ".join(sentences).partition(causes_command(run))
    if before:
        print_hanging(screen, "", before, "bold")
    if command:
        end, stop, rest = after.partition(". ")
        screen.out(command + end + stop.rstrip(), style="bold")
        if rest:
            print_hanging(screen, "", rest, "bold")


def print_labelled(
    screen: Console, lines: Sequence[tuple[str, str]], troubles: Mapping[str, str] | None = None
) -> None:
    """Print (label, text) lines, coloured if the label names a failure or maps to one."""
    for label, text in lines:
        trouble = (troubles or {}).get(label, label.lower())
        print_hanging(screen, f"{label:<14}", text, TROUBLE_STYLES.get(trouble))


def print_rates(screen: Console, rates: TextTable) -> None:
    """Print the small table of a run's summary, aligned with the labelled lines above it."""
    rows = [rates.heads, *rates.rows]
    widths = [max(8, *map(len, column)) for column in zip(*rows, strict=True)][1:]
    for label, *cells in rows:
        text = "  ".join(cell.rjust(width) for cell, width in zip(cells, widths, strict=True))
        screen.out(f"{label:<14}{text}", style=None if label else "dim")
    screen.out("")


def print_lines(screen: Console, lines: Sequence[VerdictLine], *, wrapped: bool) -> None:
    """Print lines of a verdict, wrapped to the screen or whole for programs that read them.

    Wrapped lines have the titles of the metrics, and whole lines their names.
    """
    from sim.analysis.story.expectations import line_text

    for line in lines:
        if wrapped:
            print_hanging(screen, f"{line.outcome}: ", line_text(line), COLOURS.get(line.outcome))
        else:
            screen.out(str(line))


def print_gaps(screen: Console, run: Run) -> None:
    """Print the replicates that are in no mean, and how to finish an incomplete run."""
    from sim.analysis.story.overview import ENDINGS, left_out

    for line in left_out(run):
        screen.out(line)
    if ended := ENDINGS.get(run.state):
        screen.out(f"the run {ended}; to finish it, run {command_line('resume', run.path)}")
