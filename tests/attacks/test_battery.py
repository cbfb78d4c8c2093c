"""What every attack of the register must pass: documented, picklable, deterministic, of effect."""

from __future__ import annotations

import inspect
import json
import pickle
import typing
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from sim import load_scenario
from sim.attacks.base import OwnAttack, ValidatorAttack
from sim.attacks.kinds import Attack
from tests.attacks.effects import CASES, Settings, one_of_each, one_of_the_others
from tests.attacks.test_threats import threats
from tests.engine.worlds import Ran, ran, scenario

ATTACKS: dict[str, type[ValidatorAttack]] = {
    typing.get_args(typing.get_type_hints(kind)["kind"])[0]: kind
    for kind in typing.get_args(typing.get_args(Attack)[0])
    if issubclass(kind, ValidatorAttack) and kind is not OwnAttack
}
"""The register of attacks by validators."""
KINDS = sorted(ATTACKS)


@pytest.fixture(scope="module")
def run_once(tmp_path_factory: pytest.TempPathFactory) -> Callable[[Settings], Ran]:
    """Return a function that runs each world once. Many cases have the same control."""
    of_text = cache(lambda text: ran(tmp_path_factory.mktemp("case"), **json.loads(text)))
    return lambda sections: of_text(json.dumps(sections))


def stated(kind: str, folder: Path) -> Any:
    """Return the attack of a case, as the scenario states it."""
    case = CASES[kind]
    world = scenario(folder, **case.sections(case.attacks))
    return next(attack for attack in world.adversaries if attack.kind == kind)


def test_every_kind_has_a_test_case() -> None:
    assert set(CASES) == set(ATTACKS)


@pytest.mark.parametrize("kind", KINDS)
def test_it_is_documented(kind: str) -> None:
    attack = ATTACKS[kind]
    module, words = inspect.getmodule(attack), (inspect.getdoc(attack) or "").split()
    assert module is not None
    assert module.__doc__
    # What it does, what it costs whom, what it cannot do.
    assert len(words) >= 20


@pytest.mark.parametrize("kind", KINDS)
def test_a_threat_scenario_uses_it(kind: str) -> None:
    used = {adversary.kind for asked in threats() for adversary in asked.adversaries}
    assert kind in used, f"no scenario under scenarios/threats uses {kind}"


@pytest.mark.parametrize("kind", KINDS)
def test_it_can_be_pickled(kind: str, tmp_path: Path) -> None:
    attack = stated(kind, tmp_path)
    assert type(attack) is ATTACKS[kind]
    assert pickle.loads(pickle.dumps(attack)) == attack


@pytest.mark.integration
@pytest.mark.parametrize("kind", KINDS)
def test_it_does_what_its_docstring_says(kind: str, run_once: Callable[[Settings], Ran]) -> None:
    case = CASES[kind]
    figures = [case.measure(run_once(case.sections(each))) for each in (case.attacks, case.control)]
    assert case.moves(*figures), figures


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_it_is_deterministic(
    kind: str, run_once: Callable[[Settings], Ran], tmp_path: Path
) -> None:
    case = CASES[kind]
    again = ran(tmp_path, **case.sections(case.attacks))
    assert again.digests() == run_once(case.sections(case.attacks)).digests()


@pytest.mark.integration
def test_every_setting_survives_a_round_trip(tmp_path: Path) -> None:
    found: set[type[Any]] = set()
    for sections in (one_of_each(), one_of_the_others()):
        whole = scenario(tmp_path, **sections)
        path = tmp_path / "case.yaml"
        path.write_text(whole.to_yaml(), encoding="utf-8")
        again = load_scenario(path)
        assert again == whole
        found |= {type(adversary) for adversary in again.adversaries}
    assert found == set(ATTACKS.values())
