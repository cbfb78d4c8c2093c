"""Dask workers that join late, leave, die or have other software, on a scheduler on loopback."""

import os
import shutil
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack
from pathlib import Path

import pytest

import sim
from sim.engine.run import run
from sim.record.folder.runs import open_run
from sim.study import dask_cluster
from sim.study.runner import WorkerPool, resume_study, run_study
from sim.study.workers import ExecutorLost
from tests.study.studies import ROOT, study, wait_until
from tests.support.paths import python_path

distributed = pytest.importorskip("distributed", reason="needs the extra `cluster`")
LENIENT = pytest.mark.filterwarnings("default::ResourceWarning", "default::DeprecationWarning")
pytestmark = [pytest.mark.integration, LENIENT]


@pytest.fixture
def cluster():
    """A scheduler without workers. `scale` adds workers that are threads of this process."""
    options = {"host": "127.0.0.1", "protocol": "tcp://", "dashboard_address": "127.0.0.1:0"}
    with distributed.LocalCluster(
        n_workers=0, threads_per_worker=1, processes=False, silence_logs=50, **options
    ) as running:
        yield running


@pytest.fixture
def spawn(cluster, tmp_path):
    """Return a function that starts a worker in a process of its own, as a batch job would."""
    words = "-m distributed.cli.dask_worker --nthreads 1 --no-nanny --no-dashboard"
    words += " --host 127.0.0.1 --dashboard-address 127.0.0.1:0 --name"
    with ExitStack() as stack:

        def start(name, package=ROOT):
            command = [sys.executable, *words.split(), name, cluster.scheduler_address]
            environment = {**os.environ, "PYTHONPATH": python_path(package)}
            worker = stack.enter_context(subprocess.Popen(command, cwd=tmp_path, env=environment))
            stack.callback(worker.kill)
            return worker

        yield start


def pool_of(cluster):
    return WorkerPool(scheduler=cluster.scheduler_address)


def test_a_poll_of_the_client_that_leaves_out_workers_removes_none(cluster, monkeypatch):
    monkeypatch.setattr(dask_cluster, "_REFRESH_EVERY_S", 0)
    cluster.scale(1)
    cluster.wait_for_workers(1)
    with dask_cluster.dask_slots(cluster.scheduler_address) as slots:
        (slot,) = slots
        monkeypatch.setattr(distributed.Client, "scheduler_info", lambda *_, **__: {"workers": {}})
        slots.refresh()
        assert list(slots) == [slot]


def test_workers_may_be_absent_join_and_leave(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(dask_cluster, "_REFRESH_EVERY_S", 0)
    scenario, counts, sizes = study(tmp_path, replicates=8), [], [(0, 2), (2, 0), (0, 1)]

    def progress(at):
        counts.append((at.workers, len(at.in_hand)))
        if sizes and counts[-1] == (sizes[0][0],) * 2:
            cluster.scale(sizes.pop(0)[1])

    outcome = run_study(scenario, tmp_path, workers=pool_of(cluster), progress=progress)
    assert (sizes, counts[0], counts[-1]) == ([], (0, 0), (1, 0))
    assert outcome.digest == run(scenario, tmp_path).digest


def test_an_adaptive_cluster_starts_its_first_worker(cluster, tmp_path):
    cluster.adapt(minimum=0, maximum=1, interval="100ms", wait_count=100)
    assert run_study(study(tmp_path), tmp_path, workers=pool_of(cluster)).state == "complete"


def test_ctrl_c_ends_the_wait_for_workers(cluster, tmp_path):
    def progress(at):
        assert (at.workers, at.in_hand) == (0, [])
        signal.raise_signal(signal.SIGINT)

    outcome = run_study(study(tmp_path), tmp_path, workers=pool_of(cluster), progress=progress)
    assert outcome.state == "interrupted"
    assert resume_study(outcome.path, workers=0).state == "complete"


def test_a_worker_with_another_library_is_refused_by_name(cluster, tmp_path, monkeypatch):
    difference = dask_cluster._difference
    monkeypatch.setattr(
        dask_cluster, "_difference", lambda theirs: difference({**theirs, "numpy": "1.0"})
    )
    cluster.scale(1)
    cluster.wait_for_workers(1)
    said = r"rejected Dask worker 0 at tcp://127.0.0.1:\d+: it has numpy 1.0 instead of \d"
    with pytest.raises(ExecutorLost, match=said):
        run_study(study(tmp_path), tmp_path / "out", workers=pool_of(cluster))
    assert not (tmp_path / "out").exists()


@pytest.mark.slow
def test_a_scheduler_that_goes_away_ends_the_study(cluster, tmp_path):
    def progress(_):
        cluster.close()

    with pytest.raises(ExecutorLost, match="lost the Dask cluster"):
        run_study(study(tmp_path), tmp_path, workers=pool_of(cluster), progress=progress)
    assert open_run(tmp_path / "study" / "latest").state == "failed"


@pytest.mark.slow
def test_a_worker_with_another_data_file_gets_no_work(cluster, spawn, tmp_path, caplog):
    other = shutil.copytree(Path(sim.__file__).parent, tmp_path / "other" / "sim")
    with (other / "scenario" / "sections" / "alert_rules.toml").open("a") as file:
        file.write("\n")
    spawn("good")
    spawn("stale", other.parent)
    cluster.wait_for_workers(2, timeout=120)
    scenario, seen = study(tmp_path, replicates=2), []
    outcome = run_study(scenario, tmp_path, workers=pool_of(cluster), progress=seen.append)
    assert {(each.workers, each.refused) for each in seen} == {(1, 1)}
    assert "rejected Dask worker 'stale' at tcp://127.0.0.1:" in caplog.text
    assert "source or data files" in caplog.text
    assert outcome.digest == run(scenario, tmp_path).digest


@pytest.mark.slow
def test_workers_are_added_killed_and_replaced(cluster, spawn, tmp_path):
    scenario = study(tmp_path, duration="200 s", replicates=3)
    saved = tmp_path / "study" / "latest" / "checkpoints"

    def simulating(at):
        return sum(0 < each.simulated_ns < each.duration_ns * 0.8 for each in at.in_hand)

    def course():
        at = yield
        assert (at.workers, at.in_hand) == (0, [])
        first, second = spawn("first"), spawn("second")
        cluster.wait_for_workers(2, timeout=120)
        while simulating(at := (yield)) < 2:
            assert at.done < 2
        first.kill()
        second.terminate()  # As at the end of a batch job: this one saves its replicate.
        wait_until(lambda: second.poll() is not None)
        while (at := (yield)).workers or at.in_hand:
            pass
        assert at.broken == 2
        assert len(list(saved.glob("*/world"))) == 1
        spawn("third")
        steps.append("replaced")
        while True:
            yield

    steps, script = [], course()
    next(script)
    outcome = run_study(scenario, tmp_path, workers=pool_of(cluster), progress=script.send)
    assert (outcome.state, steps) == ("complete", ["replaced"])
    assert open_run(outcome.path).summary["supervision"]["workers"] == 2
    assert open_run(outcome.path).digests() == open_run(run(scenario, tmp_path).path).digests()


@pytest.mark.slow
def test_worst_gives_the_same_answer_if_a_worker_is_killed(cluster, spawn, tmp_path):
    net = {"validators": {"count": 4}, "consensus": {"min_block_interval": "100 ms"}}
    asked = {"stake": "60 %", "trials": 1, "seeds": 1, "small": 4, "progress": False}
    asked["goal"] = "fork"  # The floods that a halt would try take minutes.
    doomed, _ = spawn("doomed"), spawn("survivor")
    wait_until(lambda: len(cluster.scheduler.workers) == 2)

    def kill_during_a_run():
        workers = cluster.scheduler.workers
        wait_until(lambda: any(w.name == "doomed" and w.processing for w in [*workers.values()]))
        doomed.kill()

    killer = threading.Thread(target=kill_during_a_run)
    killer.start()
    found = sim.worst(net, out=tmp_path / "cluster", workers=pool_of(cluster), **asked)
    killer.join()
    assert doomed.poll() == -signal.SIGKILL
    assert (found.errors, found.is_complete) == ((), True)
    here = sim.worst(net, out=tmp_path / "here", workers=0, **asked)
    assert found.frame("tried").equals(here.frame("tried"))
