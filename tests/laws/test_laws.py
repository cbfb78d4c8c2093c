"""The laws hold on a seeded sample of scenarios, and each catches the fault planted for it."""

from __future__ import annotations

from pathlib import Path

import pytest

from sim.engine.probe import Probe
from sim.scenario.loading.load import load_scenario
from tests.laws import pairs, planted_causes
from tests.laws.__main__ import campaign
from tests.laws.case import Case, drawn_case
from tests.laws.features import FEATURES, features_of
from tests.laws.generate import AIMED, OPERATING, drafts, rng_of, with_features
from tests.laws.lawbook import RUNS, examine, laws
from tests.laws.pairs import coverage, refusal_of
from tests.laws.plants import PLANTS
from tests.laws.reach import Reach
from tests.tiers import slow_after

SEED = 1
QUICK = (1, 12, 29)
SAMPLE, AT_ONCE = range(400, 460), 10
EFFECTS = {
    "standby sites": ("recovery", {"step": "promoted"}),
    "compliance": ("requests", {"kind": "erasure"}),
    "rollout": ("rollouts", {"outcome": "complete"}),
    "stake operations": ("operations", {"event": "applied"}),
}
"""For each feature of operation, a table and the values of a row that shows it at work."""


@pytest.mark.integration
@pytest.mark.parametrize("number", QUICK)
def test_a_few_scenarios_break_no_law(number: int, tmp_path: Path) -> None:
    found = examine(SEED, number, tmp_path)
    assert found.applied
    assert not found.breaches


@pytest.mark.integration
@pytest.mark.parametrize("first", slow_after(1, SAMPLE[::AT_ONCE]))
def test_a_sample_of_scenarios_breaks_no_law(first: int, tmp_path: Path) -> None:
    arguments = f"--seed {SEED} --first {first} --scenarios {AT_ONCE}".split()
    assert campaign([*arguments, "--out", str(tmp_path)]) == 0


@pytest.mark.slow
def test_planted_causes_are_found_among_decoys(tmp_path: Path) -> None:
    arguments = ["--seed", str(SEED), "--scenarios", "8", "--out", str(tmp_path)]
    assert planted_causes.campaign(arguments) == 0


@pytest.mark.integration
def test_every_feature_alone_is_valid_and_recognised(tmp_path: Path) -> None:
    for name in FEATURES:
        assert not refusal_of([name], tmp_path)
        assert name in features_of(with_features(rng_of(SEED, 0, "alone"), [name]))


@pytest.mark.integration
@pytest.mark.parametrize("name", OPERATING)
def test_a_feature_of_operation_is_drawn_freely_and_takes_effect(name: str, tmp_path: Path) -> None:
    table, row = EFFECTS[name]
    numbers = [k for k in range(300) if name in features_of(next(drafts(SEED, k)))]
    assert len(numbers) >= 5
    # Other faults may halt the chain first, so not every scenario shows the effect.
    cases = (drawn_case(SEED, number, tmp_path / str(number)) for number in numbers[:5])
    assert any(len(case.table(table).filter(**row)) for case in cases)


@pytest.mark.integration
def test_a_validator_is_not_down_while_it_runs_at_its_standby_site(tmp_path: Path) -> None:
    case = Case(with_features(rng_of(SEED, 0, "alone"), ["standby sites"]), tmp_path)
    stay = case.stays[0]
    reach = Reach(case)
    assert reach.is_down(stay.node, stay.from_ns - 1)
    assert not reach.is_down(stay.node, stay.from_ns + 1)
    assert stay.node in case.nodes_ever_in(stay.site)
    assert stay.node not in case.nodes_in(stay.site)


@pytest.mark.slow
def test_every_pair_of_features_is_drawn_or_refused(tmp_path: Path) -> None:
    found = coverage(SEED, AIMED, tmp_path)
    assert not found.missing
    assert ("graph", "newcomers") in found.drawn
    assert ("graph", "standby sites") in found.drawn
    assert "cannot fail over to a recovery site" in found.refused["agents", "standby sites"]
    assert "not supported with a peer `graph`" in found.refused["graph", "fair queueing"]


def test_a_pair_that_no_scenario_has_is_missing_unless_it_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pairs, "pairs", lambda: [("graph", "crash"), ("program", "agents")])
    found = coverage(SEED, [], tmp_path)
    assert found.missing == [("graph", "crash")]
    assert list(found.refused) == [("program", "agents")]


def test_every_law_has_a_plant() -> None:
    assert set(PLANTS) == set(laws())


@pytest.mark.replay
@pytest.mark.integration
@pytest.mark.interpreted
@pytest.mark.parametrize("number", sorted({plant.number for plant in PLANTS.values()}))
def test_a_law_catches_its_plant_and_holds_without_it(number: int, tmp_path: Path) -> None:
    names = [name for name in laws() if PLANTS[name].number == number]
    sound = examine(SEED, number, tmp_path / "sound", names)
    assert (sound.applied, sound.breaches) == (names, {})
    for name in names:
        with pytest.MonkeyPatch.context() as patch:
            PLANTS[name].plant(patch)
            breaches = examine(SEED, number, tmp_path / name, [name]).breaches
        assert list(breaches) == [name]
        assert "Traceback" not in breaches[name], name


@pytest.mark.integration
def test_a_breach_leaves_a_file_that_repeats_its_run(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    name = "nothing_is_faster_than_the_network"
    number = PLANTS[name].number
    arguments = f"--first {number} --scenarios 1 --law {name} --plant {name}".split()
    assert campaign([*arguments, "--out", str(tmp_path)]) == 1
    printed = capsys.readouterr().out
    assert f"scenario {number} breaks {name}" in printed
    file = printed.partition("creto-sim run ")[2].splitlines()[0]
    drawn = drawn_case(SEED, number, tmp_path / "again")
    assert Probe(load_scenario(file)).run().digest == drawn.probe.digest


def test_an_exception_in_the_product_is_a_breach(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Probe, "run", lambda self: 1 // 0)
    assert "ZeroDivisionError" in examine(SEED, 0, tmp_path).breaches[RUNS]
