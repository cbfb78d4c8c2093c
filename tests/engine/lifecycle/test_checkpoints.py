"""A run that stops and goes on has the digests of one that never stopped."""

import os
import signal
import subprocess
import sys
import time
from contextlib import chdir
from types import SimpleNamespace

import numpy as np
import pytest

import sim
from sim.analysis.story.headlines import headlines
from sim.engine.lifecycle import checkpoints
from sim.engine.pickling import read_image, write_image
from sim.engine.run import ReplicateIndex, StopRequest, replicate, run
from sim.study.runner import WorkerPool, resume_study
from sim.world.pages import fresh_bytes
from tests.release.facts import ROOT, STORED, read
from tests.release.worlds import WORLDS
from tests.support.custom_rules import all_three
from tests.test_scenarios import SHIPPED

pytestmark = pytest.mark.integration

S = 10**9


def seven_nodes(*overrides):
    return sim.load_scenario(ROOT / "scenarios" / "seven_nodes.yaml", overrides)


def part_of(scenario, folder, saved, stop_ns, until_ns=None):
    """Run until asked to stop; return where it began, and the result."""
    stop, seen = StopRequest(), []

    def progress(reached):
        seen.append(reached.simulated_ns)
        stop.requested = reached.simulated_ns >= stop_ns

    place = ReplicateIndex(0, 1, 0, 1)
    result, _ = replicate(scenario, folder, place, progress, stop, saved=saved, until_ns=until_ns)
    return seen[0], result


def interrupted(scenario, out, at_ns):
    def progress(reached):
        if reached.simulated_ns == at_ns:
            os.kill(os.getpid(), signal.SIGINT)

    return run(scenario, out, progress=progress)


@pytest.mark.replay
@pytest.mark.parametrize(
    "name", [pytest.param(n, marks=[pytest.mark.slow] * bool(i % 4)) for i, n in enumerate(WORLDS)]
)
def test_a_world_that_stops_twice_has_its_stored_digests(name, tmp_path, caplog):
    with chdir(ROOT):
        scenario = WORLDS[name].load().points()[0].scenario
    is_program = name == "program"
    reached_ns = 0
    saved = tmp_path / "c" / "0-0"
    for third in (1, 2, 4):
        stop_ns = scenario.duration_ns * third // 3
        began_ns, result = part_of(scenario, tmp_path / str(third), saved, stop_ns)
        assert began_ns == (0 if is_program else reached_ns), caplog.text
        reached_ns = result.simulated_ns
        assert reached_ns <= stop_ns + 9 * S // 4
        if result.state == "complete":
            break
        assert ("cannot save" in caplog.text) == is_program
    assert not saved.parent.exists()
    stored = read(STORED / f"{name}.json")
    for table, found in result.tables.items():
        fact = f"{found.rows} rows, {found.digest}"
        assert stored.get(f"point 0, replicate 0: table {table}", fact) == fact, table


@pytest.mark.slow
@pytest.mark.parametrize("name", SHIPPED)
def test_every_shipped_scenario_can_be_resumed(name, tmp_path, caplog):
    """This runs the first seconds of the first point, with at most 20,000 agents."""
    scenario = sim.load_scenario(name).points()[0].scenario
    is_large = scenario.validators.count > 20
    if scenario.agents is not None and scenario.agents.count > 20_000:
        scenario = sim.load_scenario(name, ["agents.count=20000"]).points()[0].scenario
    stop_ns = S // 4 if is_large else min(scenario.duration_ns // 3, 3 * S)
    _, first = part_of(scenario, tmp_path / "first", tmp_path / "saved", stop_ns)
    end_ns = first.simulated_ns + S // 4
    began_ns, resumed = part_of(scenario, tmp_path / "rest", tmp_path / "saved", end_ns, end_ns)
    assert began_ns == first.simulated_ns, caplog.text
    assert resumed.tables == part_of(scenario, tmp_path / "whole", None, end_ns, end_ns)[1].tables


@pytest.mark.parametrize("suite", ["pqcrypto", "pycryptodome"])
def test_real_signatures_survive_a_checkpoint(suite, tmp_path):
    crypto = {"signatures": "real", "suite": suite}
    scenario = sim.load_scenario({"validators": {"count": 4}, "duration": "1 s", "crypto": crypto})
    first = interrupted(scenario, tmp_path, S // 2)
    assert (first.path / "checkpoints" / "0-0" / "world").exists()
    assert resume_study(first.path, workers=0).digest == sim.run(scenario, tmp_path).digest


HOLDS_A_GENERATOR = """
from sim.attacks.base import ValidatorAttack

NUMBERS = (number for number in range(9))


class Idle(ValidatorAttack):
    def change(self, me, effect, now_ns):
        yield effect
"""


@pytest.mark.parametrize("what", ["class", "process"])
def test_a_run_without_checkpoints_says_so_before_it_advances(what, tmp_path, caplog):
    def process(env, _):
        yield env.timeout(1)

    (tmp_path / "idle.py").write_text(HOLDS_A_GENERATOR)
    attack = {"kind": f"{tmp_path}/idle.py:Idle", "nodes": {"ids": [0]}}
    network = {"validators": {"count": 4}, "duration": "250 ms"}
    network |= {"adversaries": [attack]} if what == "class" else {}
    told, processes = [], [process] if what == "process" else []
    sim.run(network, tmp_path, progress=lambda _: told.append(caplog.text), processes=processes)
    assert "cannot save checkpoints" in told[0]


@pytest.mark.slow
def test_ctrl_c_stops_agents_in_their_thread_and_another_process_goes_on(tmp_path, monkeypatch):
    monkeypatch.setattr("sim.scenario.kernel_choice.takes_sources", lambda _: False)
    scenario = sim.load_scenario(
        ROOT / "scenarios" / "a_day.yaml", ["agents.count=20000", "duration=6 s", "record.step=4 s"]
    )
    first = interrupted(scenario, tmp_path, 9 * S // 4)
    assert first.results[0].simulated_ns == 4 * S
    assert (first.path / "checkpoints" / "0-0" / "world").exists()
    assert resume_study(first.path, workers=1).digest == sim.run(scenario, tmp_path).digest


@pytest.mark.parametrize(
    "how", ["{kind: coded, chunks: 8}", "{kind: mesh, graph: {file: ring.txt}}"]
)
def test_chunks_and_hops_in_flight_survive_a_checkpoint(how, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    ring = tmp_path / "ring.txt"
    ring.write_text("".join(f"{node} {(node + 1) % 7} 5ms\n" for node in range(7)))
    scenario = seven_nodes("duration=2 s", f"consensus.dissemination={how}")
    first = interrupted(scenario, tmp_path, S)
    ring.unlink()
    assert (first.path / "checkpoints" / "0-0" / "world").exists()
    assert resume_study(first.path, workers=0).digest == sim.run(scenario, tmp_path).digest


@pytest.mark.parametrize(
    "load",
    [
        {"clients": {"rate": "200 /s", "spacing": "poisson", "costs": {"execute": "10 ms"}}},
        {"agents": {"count": 2_000, "execution": {"service": "100 ms"}}},
    ],
)
@pytest.mark.parametrize("lag", [None, 1])
def test_transactions_that_wait_for_execution_survive_a_checkpoint(lag, load, tmp_path):
    network = {"duration": "5 s", "validators": {"count": 4}, "consensus": {"execution_lag": lag}}
    scenario = sim.load_scenario(network | load)
    first = interrupted(scenario, tmp_path, 2 * S)
    assert (first.path / "checkpoints" / "0-0" / "world").exists()
    assert resume_study(first.path, workers=0).digest == sim.run(scenario, tmp_path).digest


def test_ctrl_c_that_comes_too_late_leaves_a_complete_run(tmp_path):
    done = interrupted(seven_nodes("duration=2 s"), tmp_path, 2 * S)
    assert done.state == "complete"
    assert done.exit_code != 130


def test_an_interrupted_run_has_the_headlines_of_one_as_short(tmp_path):
    long, short = seven_nodes("duration=20 s"), seven_nodes("duration=3 s")
    told = [
        dict(headlines(sim.open_run(done.path), scenario, done.results[0]))
        for scenario in (long, short)
        for done in [interrupted(scenario, tmp_path, 3 * S)]
    ]
    assert "%" in told[1]["busiest"]
    assert told[0]["busiest"] == told[1]["busiest"]


@pytest.mark.slow
def test_a_chain_longer_than_the_stack_is_saved(tmp_path):
    scenario = seven_nodes("duration=10 h", "consensus.store_blocks=2000")
    stop = StopRequest()

    def progress(reached):
        stop.requested = reached.blocks > 600

    place, saved = ReplicateIndex(0, 1, 0, 1), tmp_path / "saved"
    first, _ = replicate(scenario, tmp_path / "a", place, progress, stop, saved=saved)
    assert part_of(scenario, tmp_path / "b", saved, 0)[0] == first.simulated_ns


@pytest.mark.slow
def test_a_killed_run_goes_on_from_its_last_checkpoint(tmp_path):
    script = f"""
import os, sim, sim.engine.lifecycle.checkpoints as checkpoints
def progress(reached):
    checkpoints.EVERY_S = 0 if reached.simulated_ns in (10**9, 2 * 10**9) else 1000
    if reached.simulated_ns == 3 * 10**9:
        os._exit(9)
scenario = sim.load_scenario("scenarios/seven_nodes.yaml", ["duration=4 s"])
sim.run(scenario, {str(tmp_path)!r}, progress=progress)
"""
    assert subprocess.run([sys.executable, "-c", script], cwd=ROOT, check=False).returncode == 9
    path = (tmp_path / "seven_nodes" / "latest").resolve()
    scenario = seven_nodes("duration=4 s")
    assert part_of(scenario, tmp_path / "look", checkpoints.folder_of(path, 0, 0), 0)[0] == 2 * S
    assert resume_study(path, workers=0).digest == sim.run(scenario, tmp_path).digest


@pytest.mark.parametrize("limit_s", [0.5, 8])
def test_time_limits_add_up_to_the_whole_run(limit_s, tmp_path, monkeypatch):
    scenario = seven_nodes("duration=1500 ms")
    whole, ticks = sim.run(scenario, tmp_path), iter(range(1000))
    clock = SimpleNamespace(monotonic=lambda: next(ticks), monotonic_ns=time.monotonic_ns)
    monkeypatch.setattr("sim.study.units.time", clock)
    pool = WorkerPool(count=0, time_limit_s=limit_s)
    turns = [sim.run_study(scenario, tmp_path, workers=pool)]
    while turns[-1].state != "complete" and len(turns) < 9:
        turns.append(resume_study(turns[0].path, workers=pool))
    assert {turn.state for turn in turns[:-1]} == {"paused"}
    assert turns[-1].digest == whole.digest


@pytest.mark.parametrize(
    ("file", "old", "new", "said"),
    [
        ("world", b"Replicate", b"replicate", "world is damaged"),
        ("traffic-000000.parquet", b"PAR1", b"", "traffic-000000.parquet is damaged"),
        ("made_by.json", b'"validators": "', b'"validators": "x', "its validators were x"),
        ("made_by.json", b'"replicate": "', b'"replicate": "0', "another scenario"),
    ],
)
def test_an_unusable_checkpoint_is_named_and_kept(tmp_path, file, old, new, said):
    first = interrupted(seven_nodes("duration=2 s"), tmp_path, S)
    path = checkpoints.folder_of(first.path, 0, 0) / file
    path.write_bytes(path.read_bytes().replace(old, new))
    assert resume_study(first.path, workers=0).state == "failed"
    assert said in sim.open_run(first.path).manifest["error"]
    assert path.exists()


def test_a_run_goes_on_when_its_checkpoint_cannot_be_written(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(checkpoints, "EVERY_S", 0)
    (tmp_path / "file").touch()
    scenario = seven_nodes("duration=1 s")
    assert part_of(scenario, tmp_path / "a", tmp_path / "file" / "c", S)[1].state == "complete"
    assert "cannot save a checkpoint at 0.25 s" in caplog.text


def test_views_share_their_memory_again_and_zeros_take_no_room(tmp_path):
    large, small, outside = (
        fresh_bytes(1 << 24).view(np.int64),
        np.arange(6).reshape(2, 3),
        object(),
    )
    large[-1] = 7
    write_image(tmp_path / "image", (large, large[::-2], small, small.T, outside), outside)
    assert (tmp_path / "image").stat().st_size < 1 << 19
    large, backwards, small, turned, other = read_image(tmp_path / "image", "other")
    large[-3], small[0, 2] = 8, 9
    assert (backwards[:3].tolist(), turned[2].tolist(), other) == ([7, 8, 0], [9, 5], "other")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["own/disorder", "own/waves", "baselines/mysticeti_equivocation"])
def test_classes_of_ones_own_go_on_in_another_process(name, tmp_path):
    scenario = sim.load_scenario(ROOT / f"scenarios/{name}.yaml", ["duration=4 s"])
    first = interrupted(scenario, tmp_path, 2 * S)
    assert (checkpoints.folder_of(first.path, 0, 0) / "world").exists()
    assert resume_study(first.path, workers=1).digest == sim.run(scenario, tmp_path).digest


@pytest.mark.slow
def test_custom_rules_go_on_in_another_process(tmp_path):
    scenario = sim.load_scenario({"duration": "3 s", "validators": {"count": 4}}, all_three())
    first = interrupted(scenario, tmp_path, S)
    assert (checkpoints.folder_of(first.path, 0, 0) / "world").exists()
    whole = sim.run(scenario, tmp_path)
    assert whole.results[0].metrics["level_last"] == 1
    assert resume_study(first.path, workers=1).digest == whole.digest
