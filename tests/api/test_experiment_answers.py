"""The experiments store their answers, use finished runs again, and keep within a budget."""

from pathlib import Path

import pytest

import sim

WARM = "clouds/dr_two_regions_warm"
FOUR = {"validators.count": 4, "validators.placement": ["aws:us-gov-west-1", "aws:us-gov-east-1"]}


@pytest.mark.slow
def test_a_budget_claims_nothing_and_a_repetition_continues(tmp_path: Path) -> None:
    small, options = sim.load_scenario(WARM, FOUR), {"draws": 10, "out": tmp_path, "workers": 0}
    cut = sim.recovery(small, **options, progress=False, budget="0 s")
    assert cut.exit_code == 3
    assert "CPU time" in repr(cut)
    whole, said = sim.recovery(small, **options, progress=False), []
    again = sim.recovery(small, **options, progress=said.append)
    assert (again.exit_code, again.frame().equals(whole.frame())) == (whole.exit_code, True)
    assert "reusing stored results: 3 of 3 runs" in said


@pytest.mark.integration
def test_topologies_with_one_name_are_ranked_apart_and_own_files_are_kept(tmp_path: Path) -> None:
    (own := tmp_path / "scenario.yaml").write_text("mine")
    small = sim.load_scenario(WARM, FOUR)
    found = sim.recovery(small, small, draws=10, out=tmp_path, workers=0, progress=False)
    assert found.values()["chosen"] == ["dr_two_regions_warm", "dr_two_regions_warm (2)"]
    assert own.read_text() == "mine"


def test_all_wrong_arguments_are_named() -> None:
    with pytest.raises(ValueError, match=r"draws 0.*runs -1.*budget"):
        sim.recovery(WARM, draws=0, runs=-1, budget="soon")
