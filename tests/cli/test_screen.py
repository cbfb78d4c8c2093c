"""How a run looks: right at 80 and at 120 columns, plain where there is no terminal."""

from __future__ import annotations

import io
from pathlib import Path

import pytest
from rich.console import Console

from sim.analysis.formatting import amount, interval
from sim.analysis.stats.intervals import Interval
from sim.cli import runs
from sim.cli.results import print_verdict
from sim.engine.run import RunOutcome
from sim.monitor.verdict import Verdict, VerdictLine
from sim.scenario.loading.load import load_scenario

ROOT = Path(__file__).parents[2]


def _console(width: int, *, terminal: bool) -> tuple[Console, io.StringIO]:
    text = io.StringIO()
    made = Console(file=text, width=width, force_terminal=terminal, color_system=None)
    return made, text


def _tell(monkeypatch: pytest.MonkeyPatch, size: str, warning: str) -> None:
    """Make every scenario have this size and this one warning, and no run have stored terms."""
    monkeypatch.setattr("sim.analysis.story.terms.stored_results", lambda run: [])
    monkeypatch.setattr(runs, "size_of", lambda scenario: size)
    monkeypatch.setattr("sim.scenario.notes.warnings.warnings_of", lambda scenario: [warning])


def _outcome(state: str = "complete") -> RunOutcome:
    lines = (
        VerdictLine("safety held", "met", "no invariant broke"),
        VerdictLine("commit_latency_p99 at most 10 s", "missed", "11.2346 s"),
        VerdictLine("agreement holds", "violated", "two blocks at height 31, " + "ab" * 64),
    )
    return RunOutcome(Path("results/x"), state, Verdict("violated", lines), "f" * 64)


@pytest.mark.parametrize("width", [80, 120])
def test_banner_and_verdict_fit_the_terminal(width: int, monkeypatch: pytest.MonkeyPatch) -> None:
    made, text = _console(width, terminal=True)
    scenario = load_scenario(ROOT / "scenarios" / "million_agents.yaml")
    _tell(monkeypatch, "150 validators in 14 regions, " * 4, "weights.cap: " * 9)
    runs.print_banner(made, scenario)
    print_verdict(made, _outcome())
    lines = text.getvalue().splitlines()
    assert max(len(line) for line in lines) <= width
    whole = " ".join(text.getvalue().replace("│", " ").split())
    assert scenario.question.partition("?")[0] in whole
    assert "violated" in whole
    assert "11.2346 s" in whole
    assert lines[0].startswith("╭─ A million agents on 150 validators")


def test_without_a_terminal_there_are_plain_whole_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    made, text = _console(80, terminal=False)
    scenario = load_scenario(ROOT / "scenarios" / "smoke.yaml")
    _tell(monkeypatch, "facts " * 30, "take care " * 20)
    runs.print_banner(made, scenario)
    print_verdict(made, _outcome("interrupted"))
    lines = text.getvalue().splitlines()
    assert lines[0] == f"{scenario.title}: {'facts ' * 30}"
    assert lines[1] == f"warning: {'take care ' * 20}"
    assert "missed: commit_latency_p99 at most 10 s: 11.2346 s" in lines
    assert "verdict: violated (the run was interrupted)" in lines


@pytest.mark.parametrize(
    ("value", "unit", "text"),
    [
        (352_145_678, "ns", "352.1 ms"),
        (250_300_000.4, "ns", "250.3 ms"),
        (60 * 10**9, "ns", "60 s"),
        (1_858, "count", "1,858"),
        (14.3333333, "count", "14.33"),
        (-2_889_000, "bytes", "-2.889 MB"),
        (0, "ns", "0 ns"),
    ],
)
def test_figures_have_few_digits_and_no_exponent(value: float, unit: str, text: str) -> None:
    assert amount(value, unit) == text


def test_half_of_an_interval_has_two_digits_and_no_exponent() -> None:
    found = Interval(352_145_678.0, 102_145_678.0, 602_145_678.0, 0.95, 5)
    # With 250 ms, the printed interval would end before 602.145678 ms.
    assert interval(found, "ns") == "352.1 ms ± 260 ms"
