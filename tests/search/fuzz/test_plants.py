"""Bugs are planted one by one. The search alone finds all but two, and shrinks them to a few lines.

Workers plant the bug before their first task; the search knows nothing of it. Which monitor catches
what is in `plants.PLANTS`. What was saved is run alone, in a process with the bug and in one
without: it fails there, and holds here.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from sim.scenario.loading.load import load_scenario
from sim.search.fuzz.campaign import fuzz
from sim.search.probe import INTERNAL_ERROR, probe
from sim.settings.fields import to_plain
from tests.search.fuzz.plants import PLANTS, planted
from tests.support.paths import ROOT, python_path

LINES = 15
"""Most lines of YAML of a shrunk scenario, comments apart."""
QUICK = ("quorum off by one",)
DROPPING = "reconciliation that drops transactions"
MISSED = ("lost persistence", DROPPING)
"""Too few scenarios show these. Random schedules find the first, and a test below the second."""

RUN_PLANTED = """
import sys
from tests.search.fuzz.plants import plant
plant(sys.argv[1])
from sim.cli.main import app
app(["run", *sys.argv[2:]])
"""


def found_and_shrunk(name: str, out: Path, first: int, runs: int = 40) -> Path:
    """Search with the bug planted, check the file that reproduces it, and return that file."""
    bug = PLANTS[name]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sim.search.fuzz.campaign.get_ready", planted(name))
        found = fuzz(runs=runs, first=first, workers=1, most_failures=1, out=out)
    caught = [each for each in found.failures if each.monitor in bug.caught_by]
    assert caught, f"{found.tally.runs} scenarios: {[each.monitor for each in found.failures]}"
    assert f"shrinking took {found.shrinking_cpu_ns / 1e9:,.1f} s" in repr(found.card())
    for failure in caught:
        assert failure.shrinking_cpu_ns > 0
        assert failure.path is not None
        assert failure.lines <= LINES, failure.path.read_text(encoding="utf-8")
        assert failure.monitor not in probe(to_plain(load_scenario(failure.path))).monitors
    path, monitor = caught[0].path, caught[0].monitor
    ran = subprocess.run(
        [sys.executable, "-c", RUN_PLANTED, name, str(path), "--out", str(out / "runs")],
        capture_output=True,
        text=True,
        check=False,
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": python_path(), "CRETO_SIM_COMPILED": "0"},
    )
    assert ran.returncode == (70 if monitor == INTERNAL_ERROR else 1), ran.stdout + ran.stderr
    if monitor == INTERNAL_ERROR:
        assert caught[0].breaches[0].text.split(":")[0] in ran.stderr
        return path
    asked = "a commit within" if monitor == "liveness" else monitor
    assert asked in ran.stdout
    assert "violated" in ran.stdout
    return path


@pytest.mark.replay
@pytest.mark.integration
@pytest.mark.parametrize("name", QUICK)
@pytest.mark.interpreted
def test_the_search_finds_a_planted_bug(name: str, tmp_path: Path) -> None:
    found_and_shrunk(name, tmp_path, PLANTS[name].first)


@pytest.mark.replay
@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in PLANTS if name not in QUICK + MISSED])
@pytest.mark.interpreted
def test_the_search_finds_every_planted_bug(name: str, tmp_path: Path) -> None:
    found_and_shrunk(name, tmp_path, PLANTS[name].first)


@pytest.mark.replay
@pytest.mark.integration
@pytest.mark.interpreted
def test_dropped_transactions_show_only_until_they_are_sent_again(monkeypatch) -> None:
    """The fork is undone at 11.29 s. Generated scenarios go on for long after they have healed."""
    short = to_plain(load_scenario("threats/fork_undone", ["duration=11400ms"]))
    assert "reconciliation" not in probe(short).monitors
    PLANTS[DROPPING].plant(monkeypatch)
    assert "reconciliation" in probe(short).monitors


def test_the_bugs_that_detectors_know_are_among_them() -> None:
    from tests.protocol.test_planted_bugs import BUGS

    assert set(BUGS) < set(PLANTS)
    assert len(PLANTS) == 23
