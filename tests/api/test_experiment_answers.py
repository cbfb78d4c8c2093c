"""The experiments store their answers, use finished runs again, and keep within a budget."""

from pathlib import Path

import pytest

import sim

WARM = "clouds/dr_two_regions_warm"


@pytest.mark.slow
def test_a_budget_claims_nothing_and_a_repetition_continues(tmp_path: Path) -> None:
    cut = sim.phase(4, runs=1, out=tmp_path, workers=0, progress=False, budget="0 s")
    assert cut.exit_code == 3
    assert "CPU time" in repr(cut)
    whole, said = sim.phase(4, runs=1, out=tmp_path, workers=0, progress=False), []
    again = sim.phase(4, runs=1, out=tmp_path, workers=0, progress=said.append)
    assert (again.exit_code, again.frame().equals(whole.frame())) == (0, True)
    assert "reusing stored results: 9 of 9 runs" in said
    assert ["never", "never"] in [row[3:] for row in whole.card().table.rows]
    assert "at most 97.5 %" in repr(whole)


@pytest.mark.integration
def test_topologies_with_one_name_are_ranked_apart_and_own_files_are_kept(tmp_path: Path) -> None:
    (own := tmp_path / "scenario.yaml").write_text("mine")
    four = {
        "validators.count": 4,
        "validators.placement": ["aws:us-gov-west-1", "aws:us-gov-east-1"],
    }
    small = sim.load_scenario(WARM, four)
    found = sim.recovery(small, small, draws=10, out=tmp_path, workers=0, progress=False)
    assert found.values()["chosen"] == ["dr_two_regions_warm", "dr_two_regions_warm (2)"]
    assert own.read_text() == "mine"


def test_all_wrong_arguments_are_named() -> None:
    with pytest.raises(ValueError, match=r"validators 3.*runs 0.*budget"):
        sim.phase(3, runs=0, budget="soon")


def test_the_study_of_cost_refuses_workers() -> None:
    with pytest.raises(ValueError, match="omit workers"):
        sim.dht("cost", workers=2)
