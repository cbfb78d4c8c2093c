"""The compiled core gives what the sources give; made by the command, in a cache of its own."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

import sim
from tests.support.custom_rules import all_three

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
SCENARIO = """\
schema: creto-sim/1
title: Sixteen validators, two of them dishonest, one crashes
question: Do machine code and sources give the same datasets?
seed: 11
duration: 12 s
network: {bandwidth: 10 Gbit/s}
validators:
  count: 16
  placement: [aws:us-gov-west-1, az:usgovvirginia, aws:eu-west-2]
consensus: {timer_base: 500 ms, epoch_blocks: 8, dissemination: {kind: gossip, fanout: 6}}
operations:
  - {kind: top_up, at: 2 s, validator: 3, amount: 1000}
  - {kind: unbond, at: 3 s, validator: 4, amount: 1000}
faults:
  - {kind: crash, nodes: {ids: [7]}, at: 3 s, until: 7 s}
  - {kind: partition, groups: [{ids: [0, 1, 2]}, {ids: [3, 4, 6]}], at: 8 s, until: 9 s}
adversaries:
  - {kind: equivocate, nodes: {ids: [5]}}
  - {kind: any_message, nodes: {ids: [9]}, every: 50 ms}
expect:
  - safety: held
"""


def environment(cache: Path, compiled: str) -> dict[str, str]:
    return {
        **os.environ,
        "PYTHONPATH": str(ROOT),
        "NUMBA_CACHE_DIR": str(cache),
        "CRETO_SIM_COMPILED": compiled,
    }


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A cache that holds the compiled core. `.ci/run compiled` builds one for all processes."""
    if shared := os.environ.get("CRETO_SIM_TEST_BUILD"):
        return Path(shared)
    cache = tmp_path_factory.mktemp("cache")
    ended = subprocess.run(
        [sys.executable, "-m", "sim", "compile"],
        env=environment(cache, "1"),
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.returncode == 0, ended.stderr
    assert "compiled in" in ended.stdout
    return cache


def manifest(cache: Path, folder: Path, compiled: str) -> dict[str, object]:
    """Run the scenario in a process of its own; return the manifest."""
    scenario = folder / f"same-{compiled}.yaml"
    scenario.write_text(SCENARIO, encoding="utf-8")
    arguments = ["run", str(scenario), "--quiet", "--detail", "messages", "--out", str(folder)]
    ended = subprocess.run(
        [sys.executable, "-m", "sim", *arguments],
        env=environment(cache, compiled),
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.returncode == 0, ended.stderr
    path = Path(ended.stdout.splitlines()[-1]) / "manifest.json"
    found: dict[str, object] = json.loads(path.read_text(encoding="utf-8"))
    return found


@pytest.mark.parametrize("name", ["own/disorder", "own/waves", "baselines/bullshark_crash"])
def test_own_files_run_alike_on_machine_code(built: Path, name: str, tmp_path: Path) -> None:
    code = "import sim, sys; print(sim.run(*sys.argv[1:]).digest)"
    command = [sys.executable, "-c", code, ROOT / f"scenarios/{name}.yaml", tmp_path]
    fast, slow = (subprocess.check_output(command, env=environment(built, on)) for on in "10")
    assert fast == slow


def test_custom_rules_run_alike_on_machine_code(built: Path, tmp_path: Path) -> None:
    forked = sim.load_scenario("threats/fork_undone", all_three()).set({"quorum.levels": None})
    epochs = {"consensus.epoch_blocks": [6, 1000]}  # Only a fork within an epoch is reconciled.
    file = forked.with_sweep(epochs).save(tmp_path / "rules.yaml")
    code = "import sim, sys; r = sim.run_study(*sys.argv[1:], workers=0); print(r.state, r.digest)"
    command = [sys.executable, "-c", code, file, tmp_path]
    fast, slow = (subprocess.check_output(command, env=environment(built, on)) for on in "10")
    assert fast == slow
    assert fast.startswith(b"complete")


@pytest.mark.parametrize("kind", ["core", "hotstuff", "pbft", "bullshark", "autobahn"])
def test_explore_meets_the_same_states_on_machine_code(built: Path, kind: str) -> None:
    code = f"""
from sim.search.explore.workers import STRATEGIES, ExploreRequest, Worker
from sim.search.protocols import parts_of
worker = Worker(ExploreRequest(parts_of("{kind}")["protocol"], (4,), 1, False, STRATEGIES), 0)
worker.sample(lambda: False, 40)
print(worker.covered.states, worker.covered.moves, worker.covered.faults)
"""
    command = [sys.executable, "-c", code]
    fast, slow = (subprocess.check_output(command, env=environment(built, on)) for on in "10")
    assert int(fast.split()[0]) > 0
    assert fast == slow


def test_digests_are_those_of_the_sources(built: Path, tmp_path: Path) -> None:
    fast = manifest(built, tmp_path, "1")
    slow = manifest(built, tmp_path, "0")
    assert str(fast["platform"]["core"]).startswith("compiled by mypyc")  # type: ignore[index]
    assert slow["platform"]["core"] == "interpreted"  # type: ignore[index]
    assert fast["digest"] == slow["digest"]


KILLED_AFTER_A_CHECKPOINT = """
import os, sys, sim, sim.engine.lifecycle.checkpoints as checkpoints
def progress(reached):
    checkpoints.EVERY_S = 0 if reached.simulated_ns == 5 * 10**9 else 1000
    if reached.simulated_ns > 5 * 10**9:
        os._exit(9)
sim.run(*sys.argv[1:], progress=progress)
"""


OF_RULES = """\
duration: 8 s
protocol: {kind: pbft}
validators: {count: 4}
clients: {rate: 100 /s}
faults: [{kind: crash, nodes: {ids: [1]}, at: 3 s, until: 6 s}]
"""


@pytest.mark.parametrize("text", [SCENARIO, OF_RULES], ids=["creto", "pbft"])
@pytest.mark.parametrize("compiled", ["0", "1"])
def test_a_resumed_run_has_the_same_digest(
    built: Path, compiled: str, text: str, tmp_path: Path
) -> None:
    scenario, settings = tmp_path / "killed.yaml", environment(built, compiled)
    scenario.write_text(text, encoding="utf-8")
    command = [sys.executable, "-c", KILLED_AFTER_A_CHECKPOINT, scenario, tmp_path]
    assert subprocess.run(command, env=settings, check=False).returncode == 9
    (path,) = (tmp_path / "killed").glob("2*")
    assert (path / "checkpoints/0-0/world").exists()
    command = [sys.executable, "-m", "sim", "resume", path, "--workers", "0", "--quiet"]
    ended = subprocess.run(command, env=settings, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr
    assert "checkpoint 0-0 at 5 s" in ended.stderr
    assert sim.open_run(path).digest == sim.run(scenario, tmp_path / "whole").digest


def test_a_named_tuple_from_machine_code_hashes_like_its_equal(built: Path) -> None:
    code = """
from sim.compiled.finder import core
from sim.protocol.gate import VerifiedQC
from sim.protocol.safety import SafetyRules
from sim.protocol.types import QC
made = SafetyRules(0, 1).state(VerifiedQC(QC(1, 0, bytes(32), 0)), None)
print(core().split()[0], hash(made) == hash(tuple(made)))
"""
    said = subprocess.check_output([sys.executable, "-c", code], env=environment(built, "1"))
    assert said.split() == [b"compiled", b"True"]
