"""`fuzz` and `explore` lose no finished work when a worker, or the search itself, is killed."""

import json
import os
import signal
import subprocess
import sys
import time

import pytest

import sim
from sim.answers.work import Callbacks

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("default::ResourceWarning", "default::DeprecationWarning"),
]


def progress_in(folder):
    return next((json.loads(f.read_text())["progress"] for f in folder.glob("*/progress.json")), {})


@pytest.fixture
def cluster():
    """A scheduler on loopback with one worker process, which is replaced if it dies."""
    distributed = pytest.importorskip("distributed", reason="extra: cluster")
    options = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "silence_logs": 50}
    with distributed.LocalCluster(n_workers=1, threads_per_worker=1, **options) as running:
        yield running


def kill_the_worker(cluster, killed):
    if not killed:
        killed.append(cluster.workers[0].pid)
        os.kill(killed[0], signal.SIGKILL)


def test_fuzz_outlives_a_worker_of_a_cluster(cluster, tmp_path):
    killed, pool = [], sim.WorkerPool(scheduler=cluster.scheduler_address)
    watch = Callbacks(trying=lambda _: progress_in(tmp_path) and kill_the_worker(cluster, killed))
    found = sim.fuzz("simplex", runs=12, workers=pool, out=tmp_path, progress=watch)
    assert (len(killed), found.tally.runs, found.exit_code) == (1, 12, 0)


def test_explore_outlives_a_worker_of_a_cluster(cluster, tmp_path):
    killed, pool = [], sim.WorkerPool(scheduler=cluster.scheduler_address)

    def watch(line):
        reported = sum(bool(each["schedules"]) for each in progress_in(tmp_path)["workers"][1:])
        if reported:
            kill_the_worker(cluster, killed)
        if reported == 2 and len(killed) == 1:
            killed.append(os.getpid())
            signal.raise_signal(signal.SIGINT)

    asked = {"strategies": ["random"], "workers": pool, "out": tmp_path}
    found = sim.explore("simplex", 5, progress=Callbacks(trying=watch), **asked)
    assert (found.interrupted, sum(bool(each.schedules) for each in found.lanes)) == (True, 3)


def test_a_killed_campaign_is_continued(tmp_path):
    words = ["fuzz", "--protocol", "simplex", "--runs", "20", "--workers", "0", "--out", tmp_path]
    with subprocess.Popen([sys.executable, "-m", "sim", *words]) as process:
        while process.poll() is None and not progress_in(tmp_path):
            time.sleep(0.02)
        process.kill()
    lines = []
    found = sim.fuzz("simplex", runs=20, workers=0, out=tmp_path, progress=lines.append)
    assert lines == ["running scenarios with seed 1 (resuming after 10)"]
    assert found.tally.runs == 20
