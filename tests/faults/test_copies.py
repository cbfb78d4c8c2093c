"""A user's renamed copy of a fault is treated like the fault: nothing goes by the name."""

from __future__ import annotations

import inspect
import sys
from pathlib import Path
from typing import Any

import pytest

import sim
from sim.analysis.diagnosis import diagnose
from sim.faults.base import ValidatorFault
from sim.faults.effects import FaultEffect
from sim.live.plan import obstacles
from sim.record.tables.definitions import table_of
from sim.scenario.notes.warnings import warnings_of
from sim.settings.errors import ScenarioErrors
from tests.engine.worlds import AGENTS, on_disk, ran, scenario
from tests.faults.test_battery import REGISTER

Settings = dict[str, Any]
COPY = "copied.py:Renamed"
SETTINGS: dict[str, Settings] = {
    "slow_node": {"factor": 1000},
    "throttle": {"bandwidth_left": "0.01 %"},
    "clock_skew": {"rate": 10},
    "slow_disk": {"write": "1 s"},
    "kms_throttle": {"delay": "2 s"},
}
KINDS = sorted(kind for kind, made in REGISTER.items() if issubclass(made, ValidatorFault))
"""Only faults of validators can be written by a user."""
WORDS = {
    "crash": "were down",
    "amnesia_crash": "were down",
    "freeze": "were frozen",
    "failing_disk": "could not write to disk",
    "full_disk": "could not write to disk",
    "kms_outage": "could not sign",
}
"""What the diagnosis says of the faults that keep validators from voting altogether."""
SYNCHRONOUS = """
from sim.protocol.baselines.tendermint import Tendermint

class Synchronous(Tendermint):
    synchrony = "timer_base"
"""
OWN_PROTOCOL: Settings = {
    "protocol": {"kind": "synchronous.py:Synchronous"},
    "quorum": None,
    "consensus": {"epoch_blocks": None},
}


def original_and_copy(folder: Path, kind: str, **times: str) -> list[Settings]:
    """Return a fault of two of four validators, and the same from a copy of its source."""
    made = REGISTER[kind]
    source = inspect.getsource(made).replace(f"class {made.__name__}(", "class Renamed(")
    source = source.replace(f'    kind: Literal["{kind}"]\n', "").replace("@settings\n", "")
    (folder / "copied.py").write_text(f"from {made.__module__} import *\n\n{source}", "utf-8")
    common = {"nodes": {"ids": [2, 3]}, "at": "300 ms", **times}
    own = SETTINGS.get(kind, {})
    return [{"kind": kind, **common, **own}, {"kind": COPY, **common, "settings": own}]


def told(folder: Path, fault: Settings, *others: Settings, **sections: Any) -> list[str]:
    """Return the errors of a scenario, or else its warnings and what `live` refuses of it."""
    try:
        asked = scenario(folder, faults=[fault, *others], **sections)
    except ScenarioErrors as refused:
        lines = [each.message for each in refused.errors]
    else:
        lines = [*warnings_of(asked), *obstacles(asked)]
    return [line.replace(fault["kind"], "KIND") for line in lines]


@pytest.mark.integration
@pytest.mark.parametrize("kind", KINDS)
def test_a_copy_gets_the_same_warnings_and_errors(kind: str, tmp_path: Path) -> None:
    (tmp_path / "synchronous.py").write_text(SYNCHRONOUS, "utf-8")
    liveness = {"expect": [{"liveness": {"commit_within": "2 s"}}]}
    heard = []
    for times, sections in (
        ({}, liveness),
        ({"until": "1 s"}, {}),
        ({"until": "1 s"}, OWN_PROTOCOL),
    ):
        original, copy = original_and_copy(tmp_path, kind, **times)
        heard.append(told(tmp_path, copy, **sections))
        assert heard[-1] == told(tmp_path, original, **sections)
    for_good, passing, under_synchrony = map(" ".join, heard)
    assert ("liveness is expected" in for_good) == (kind in WORDS and kind != "amnesia_crash")
    assert ("data loss has no effect" in for_good) == (kind == "amnesia_crash")
    assert ("can equivocate hold 50 %" in passing) == (kind == "amnesia_crash")
    assert ("can only be simulated" in passing) == (kind not in ("crash", "amnesia_crash"))
    breaks_synchrony = kind in ("crash", "amnesia_crash", "freeze", "clock_skew")
    assert ("every message arrives within" in under_synchrony) == breaks_synchrony


def test_a_copy_is_refused_where_the_original_is(tmp_path: Path) -> None:
    original, copy = original_and_copy(tmp_path, "crash", until="1 s")
    assert "is already down at that time" in told(tmp_path, copy, original)[0]
    _, copy = original_and_copy(tmp_path, "freeze", until="1 s")
    assert "cannot be frozen" in told(tmp_path, copy, agents=AGENTS)[0]


@pytest.mark.integration
@pytest.mark.parametrize(
    "kind",
    [each if each in WORDS else pytest.param(each, marks=pytest.mark.slow) for each in KINDS],
)
def test_a_copy_gets_the_same_diagnosis(kind: str, tmp_path: Path) -> None:
    times = {"until": "1400 ms"} if kind == "amnesia_crash" else {}
    world = {"duration": "1500 ms", "consensus": {"timer_base": "150 ms"}, "expect": None}
    found = []
    for fault in original_and_copy(tmp_path, kind, **times):
        done = on_disk(tmp_path, faults=[fault], **world)
        incidents = diagnose(done.run).incidents
        said = " ".join(line for each in incidents for line in (each.reason, *each.sentences))
        for name in (COPY, kind.replace("_", " ")):
            said = said.replace(f"“{name}”", "“KIND”")
        found.append((said, [each.kind for each in incidents], done.metrics()))
    assert found[1] == found[0]
    assert WORDS.get(kind, "") in found[1][0]


def test_warnings_execute_no_file_that_loading_has_not(tmp_path: Path) -> None:
    (tmp_path / "loud.py").write_text("raise SystemExit('executed')\n", "utf-8")
    fault = {"kind": "loud.py:Loud", "nodes": {"ids": [2, 3]}, "at": "1 s"}
    with pytest.raises(ScenarioErrors, match="executed"):
        scenario(tmp_path, faults=[fault], expect=[{"liveness": {"commit_within": "2 s"}}])
    unchecked = sim.load_scenario(tmp_path / "case.yaml", run_code=False)
    assert "liveness is expected" not in " ".join(warnings_of(unchecked))
    assert not [name for name in sys.modules if name.endswith("_loud")]


def test_each_validator_has_the_effects_that_it_suffered(tmp_path: Path) -> None:
    source = """
from sim.faults.base import ValidatorFault

class Mixed(ValidatorFault):
    def switch_node(self, system, node, *, on):
        if node == 2:
            system.crash(node, on=on, amnesia=True)
        else:
            system.slow(node, 2_000_000, on=on)
"""
    (tmp_path / "mixed.py").write_text(source, "utf-8")
    fault = {"kind": "mixed.py:Mixed", "nodes": {"ids": [2, 3]}, "at": "50 ms", "until": "99 ms"}
    done = ran(tmp_path, duration="100 ms", faults=[fault])
    rows = done.frame("fault_effects").select("node", "effect").rows()
    assert sorted(rows) == [(2, "data_lost"), (2, "down"), (3, "slow_cpu")]


def test_the_table_has_a_word_for_every_effect() -> None:
    assert table_of("fault_effects").columns[-1].values == tuple(FaultEffect)
