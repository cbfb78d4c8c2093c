"""How much the search of a program gains by keeping its process between runs."""

from math import inf
from pathlib import Path

import pytest

import sim
from sim.cli.program_starters import STARTERS
from sim.engine.programs.core import ProgramValidator
from sim.search.explore.programs.series import RUNS_PER_PROCESS, Series, run_series
from sim.search.explore.programs.trials import under_test


@pytest.mark.benchmark
def test_runs_that_share_a_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "program.yaml"
    for path, text in STARTERS["python"].texts(file).items():
        path.write_text(text)
    tested = under_test(sim.load_scenario(file), None)
    replies = []
    translated = ProgramValidator._decode_effects

    def recorded(core, effects):
        replies.append(effects)
        return translated(core, effects)

    def measured(all_numbers):
        replies.clear()
        runs = [ran for each in all_numbers for ran in run_series(Series(tested, 1, each, inf))]
        assert [ran.trouble for ran in runs] == [None] * RUNS_PER_PROCESS
        return sum(ran.counts["cpu_ns"] for ran in runs) / 1e9, replies.copy()

    monkeypatch.setattr(ProgramValidator, "_decode_effects", recorded)
    run_series(Series(tested, 1, range(2), inf))  # The first runs also build the scenario's reader.
    numbers = range(RUNS_PER_PROCESS, 2 * RUNS_PER_PROCESS)
    apart_s, replies_apart = measured([range(number, number + 1) for number in numbers])
    shared_s, replies_shared = measured([numbers])
    assert replies_shared == replies_apart
    assert len(replies_shared) > 200 * RUNS_PER_PROCESS
    print(
        f"\n{len(numbers)} runs with {len(replies_shared):,} events: {apart_s:.2f} CPU-s in a "
        f"process each, {shared_s:.2f} in one, which is {apart_s / shared_s:.2f} times as fast"
    )
