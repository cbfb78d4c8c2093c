"""What every fault of the register must pass: documented, picklable, deterministic, of effect."""

from __future__ import annotations

import inspect
import json
import pickle
import typing
from pathlib import Path
from typing import Any

import pytest

from sim import load_scenario
from sim.engine.faults.resolve import fault_injections
from sim.engine.genesis import Census
from sim.engine.rollouts import rollout_states
from sim.faults.base import Injection, OwnFault
from sim.faults.kinds import AgentFault, AnyFault, Incidents
from sim.world.chance import Chance
from tests.engine.worlds import Ran, ran, scenario
from tests.faults.effects import CASES, one_of_each
from tests.faults.test_scenarios import FILES

REGISTER: dict[str, type[Any]] = {
    typing.get_args(typing.get_type_hints(kind)["kind"])[0]: kind
    for kind in typing.get_args(typing.get_args(AnyFault)[0])
    if kind not in typing.get_args(AgentFault) and kind not in (OwnFault, Incidents)
}
"""By kind, the class of each fault. Faults on agents have a battery of their own, and a table of
incidents only stands for other faults."""
KINDS = sorted(REGISTER)


@pytest.fixture(scope="module")
def faulty(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Ran]:
    """Run each case's fault once, on demand, for the tests that follow."""

    class Runs(dict[str, Ran]):
        def __missing__(self, kind: str) -> Ran:
            case = CASES[kind]
            self[kind] = ran(tmp_path_factory.mktemp(kind), **case.sections(case.faults))
            return self[kind]

    return Runs()


@pytest.fixture(scope="module")
def calm(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Ran]:
    """Run each world of the cases without any fault once, on demand, by its text."""

    class Runs(dict[str, Ran]):
        def __missing__(self, text: str) -> Ran:
            self[text] = ran(tmp_path_factory.mktemp("calm"), **json.loads(text))
            return self[text]

    return Runs()


def made(kind: str, folder: Path) -> list[Injection]:
    """Resolve the faults of a case, as the engine does."""
    world = scenario(folder, **CASES[kind].sections(CASES[kind].faults))
    regions = world.validators.placement.each(world.validators.count)
    census = Census(regions, [1] * len(regions), [1] * len(regions), Chance(1, 0))
    found = fault_injections(world, census)
    for release in rollout_states(world, census):
        waves = release.course.waves
        found += [Injection(release.settings, release.index, wave.nodes) for wave in waves]
    return found


def test_every_kind_has_a_test_case() -> None:
    assert set(CASES) == set(REGISTER)


@pytest.mark.parametrize("kind", KINDS)
def test_it_is_documented(kind: str, tmp_path: Path) -> None:
    (first, *_) = made(kind, tmp_path)
    assert first.kind == kind
    assert type(first.fault) is REGISTER[kind]
    # What happens, and the figure that shows it.
    words = (inspect.getdoc(REGISTER[kind]) or "").split()
    assert len(words) >= 15
    assert "Shows in" in " ".join(words)


@pytest.mark.slow
def test_a_scenario_uses_each() -> None:
    used = {fault.kind for path in FILES for fault in load_scenario(path).faults}
    assert not set(KINDS) - used, "not used under scenarios/faults or scenarios/threats"


@pytest.mark.parametrize("kind", KINDS)
def test_it_can_be_pickled(kind: str, tmp_path: Path) -> None:
    for fault in made(kind, tmp_path):
        again = pickle.loads(pickle.dumps(fault))
        assert type(again) is type(fault)
        assert again == fault


@pytest.mark.integration
@pytest.mark.parametrize("kind", KINDS)
def test_it_does_what_its_docstring_says(
    kind: str, faulty: dict[str, Ran], calm: dict[str, Ran]
) -> None:
    case = CASES[kind]
    control = calm[json.dumps(case.sections([]))]
    figures = case.measure(faulty[kind]), case.measure(control)
    assert case.moves(*figures), figures


@pytest.mark.integration
@pytest.mark.parametrize("kind", KINDS)
def test_it_is_on_the_record_and_harms_nobody_honest(kind: str, faulty: dict[str, Ran]) -> None:
    done = faulty[kind]
    rows = done.rows("faults", source="fault", kind=kind)
    assert {row["event"] for row in rows} == {"begin", "end"}
    assert done.rows("evidence") == []
    assert done.rows("violations") == []


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_it_is_deterministic(kind: str, faulty: dict[str, Ran], tmp_path: Path) -> None:
    case = CASES[kind]
    again = ran(tmp_path, **case.sections(case.faults))
    assert again.digests() == faulty[kind].digests()


@pytest.mark.integration
def test_every_setting_survives_a_round_trip(tmp_path: Path) -> None:
    whole = scenario(tmp_path, **one_of_each())
    path = tmp_path / "case.yaml"
    path.write_text(whole.to_yaml(), encoding="utf-8")
    again = load_scenario(path)
    assert again == whole
    assert {fault.kind for fault in again.faults} == set(REGISTER)
