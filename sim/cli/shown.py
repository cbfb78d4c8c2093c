"""The parts of what `show` prints, and which of them may be left out to fit a screen.

The answer, warnings, troubles and expectations that were not met are never left out.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from rich.console import Console

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import join, plural
from sim.analysis.results import is_single, readable_scenario, stored_results
from sim.analysis.story.answer import answer
from sim.analysis.story.expectations import unmet_in_sweep, verdict_lines
from sim.analysis.story.headlines import EVIDENCE
from sim.analysis.story.overview import (
    checkpoint_count,
    first_directory_lines,
    first_headlines,
    left_out,
    point_table,
    sobol_table,
)
from sim.analysis.story.terms import acceptance, concessions, further_runs
from sim.analysis.story.troubles import TROUBLES, study_troubles
from sim.cli.answers import print_card, print_table
from sim.cli.result_lines import print_gaps, print_labelled, print_lines, print_sentences
from sim.cli.screenful import OutputPart
from sim.cli.terminal import print_hanging
from sim.record.folder.runs import Run
from sim.world.agents.kinds import GROUPS

_TABLE, _EXPLANATIONS, _FIGURES, _EXPECTATIONS, _REST = range(5)
"""The order in which the parts get room."""
_FEWEST_POINTS = 5
"""So many rows of a study's table are printed even if its warnings have filled the screen."""
_WARNINGS = (*TROUBLES, "load", "unlimited")
"""The labels of the headlines that warn."""


def card_parts(screen: Console, card: Card) -> Iterator[OutputPart]:
    """Yield the parts of the answer of a search. The notes of its tables may warn, so they stay."""
    head = replace(card, table=None, more_tables=(), footer="")
    yield OutputPart.fixed(partial(print_card, screen, head))
    tables = [each for each in card.tables if each.rows]

    def show(count: int) -> None:
        hidden = tables[count:]
        kept = [TextTable((), (), notes=t.notes) if t in hidden else t for t in card.tables]
        print_card(screen, Card(title="", more_tables=kept, footer=card.footer))

    # A card without an answer or lines has only its first table to show.
    least = 0 if card.answer or card.lines else 1
    yield OutputPart(show, len(tables), lambda n: plural(n, "more table"), _TABLE, least)


def run_parts(
    screen: Console, run: Run, metrics: Sequence[str], confidence: float
) -> Iterator[OutputPart]:
    """Yield the parts of a run or a study."""
    heading = join(f"{run.path}: {run.state}", run.verdict, concessions(run), by=", ")
    yield OutputPart.fixed(partial(screen.out, heading))
    yield OutputPart.fixed(partial(print_sentences, screen, run, answer(run)))
    yield OutputPart.fixed(partial(_print_state, screen, run))
    if not is_single(run) and (scenario := readable_scenario(run)) is not None:
        yield OutputPart.fixed(partial(print_labelled, screen, study_troubles(run, scenario)))
    if len(run.settings) == 1:
        yield from _headline_parts(screen, run)
    yield _verdict_part(screen, run) if is_single(run) else _study_verdict_part(screen, run)
    indices = sobol_table(run, metrics, confidence)
    # The table of a single run would only repeat the values of its expectations.
    is_explained = is_single(run) and readable_scenario(run) is not None
    if metrics or not is_explained or run.state != "complete" or left_out(run):
        points = point_table(run, metrics, confidence, len(run.settings))

        def show(count: int) -> None:
            if count or not points.rows:
                print_table(screen, replace(points, rows=points.rows[:count]), 4)

        # The points of a Sobol sweep are random, and its indices are the result.
        least = _FEWEST_POINTS if indices is None else 0
        yield OutputPart(show, len(points.rows), lambda n: plural(n, "more point"), _TABLE, least)
        yield OutputPart.fixed(partial(print_gaps, screen, run))
    if indices is not None:
        yield OutputPart.fixed(partial(print_table, screen, indices, len(indices.heads)))


def _print_state(screen: Console, run: Run) -> None:
    """Print a run's error and its number of resumable checkpoints, if it has any."""
    if "error" in run.manifest:
        screen.out(run.manifest["error"])
    if saved := checkpoint_count(run):
        screen.out(f"{plural(saved, 'checkpoint')} to resume from")


def _headline_parts(screen: Console, run: Run) -> Iterator[OutputPart]:
    """Yield the figures of the first replicate, its explanations, and the state of its registry."""
    lines = first_headlines(run)
    figures = [line for line in lines if line[0] != EVIDENCE]
    explanations = [line for line in lines if line[0] == EVIDENCE]
    brief = [(k, text.partition("\n")[0] if k in GROUPS else text) for k, text in figures]
    phrase = "the request outcomes"
    if not is_single(run):
        brief = [line for line in figures if line[0] in _WARNINGS]
        phrase = "the figures of replicate 0"

    def show(is_whole: int) -> None:
        shown = figures if is_whole else brief
        if shown and not is_single(run):
            screen.out("replicate 0:", style="dim")
        print_labelled(screen, shown)

    def show_explanations(count: int) -> None:
        print_labelled(screen, explanations[:count])

    directory = "\n".join(first_directory_lines(run))

    def show_directory(is_shown: int) -> None:
        if is_shown:
            print_hanging(screen, "", directory)

    yield OutputPart(show, int(brief != figures), lambda _: phrase, _FIGURES)
    rank = _EXPLANATIONS if is_single(run) else _REST
    yield OutputPart(
        show_explanations,
        len(explanations),
        lambda n: f"the evidence on {plural(n, 'incident')}",
        rank,
    )
    yield OutputPart(show_directory, int(bool(directory)), lambda _: "the registry's hosts", _REST)


def _verdict_part(screen: Console, run: Run) -> OutputPart:
    """Return the lines of one run's verdict. One that says what was not tested always stays."""
    lines = verdict_lines(run)
    remarked = {each.lines[at][0] for each in stored_results(run) for at in each.remarked}
    needed = [line for line in lines if line.expectation in remarked or line.outcome != "met"]
    met = len(lines) - len(needed)

    def show(is_whole: int) -> None:
        print_lines(screen, lines if is_whole else needed, wrapped=True)
        for text in filter(None, (acceptance(run), further_runs(run))):
            print_hanging(screen, "", text)

    return OutputPart(show, int(met > 0), lambda _: plural(met, "met check"), _EXPECTATIONS)


def _study_verdict_part(screen: Console, run: Run) -> OutputPart:
    """Return the lines of a study's verdict. Those of a sweep can be joined across its points."""
    lines = verdict_lines(run)
    if len(run.settings) == 1:
        return OutputPart.fixed(partial(print_lines, screen, lines, wrapped=True))
    brief = unmet_in_sweep(run)

    def show(is_whole: int) -> None:
        print_lines(screen, lines if is_whole else brief, wrapped=True)

    return OutputPart(show, int(bool(lines)), lambda _: "the verdict of each point", _EXPECTATIONS)
