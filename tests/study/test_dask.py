"""The same study on a Dask cluster: the same digests, nothing lost, clear words where it cannot.

One cluster on loopback for all tests, of two worker processes with one thread each.
"""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sim.record.folder.runs import open_run
from sim.study.runner import WorkerPool, resume_study, run_study
from sim.study.workers import ExecutorLost, dask_slots
from tests.study.studies import silent_address, start, study, study_file
from tests.study.tasks import Task
from tests.study.test_supervision import Listed, supervise
from tests.support.paths import ROOT

distributed = pytest.importorskip("distributed", reason="extra: cluster")
LENIENT = pytest.mark.filterwarnings("default::ResourceWarning", "default::DeprecationWarning")
pytestmark = [pytest.mark.integration, LENIENT]
"""Sockets that the cluster closes at its leisure are not ours."""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Any]:
    """A scheduler and two workers, which are processes of their own."""
    with distributed.LocalCluster(
        n_workers=2,
        threads_per_worker=1,
        processes=True,
        host="127.0.0.1",
        dashboard_address="127.0.0.1:0",
        silence_logs=50,
    ) as running:
        yield running


def test_a_cluster_gives_the_digests_of_one_process(cluster: Any, tmp_path: Path) -> None:
    scenario = study(tmp_path, replicates=3, sweep={"grid": {"validators.count": [4, 7]}})
    workers = WorkerPool(scheduler=cluster.scheduler_address)
    there = run_study(scenario, tmp_path / "cluster", workers=workers)
    here = run_study(scenario, tmp_path / "here", workers=WorkerPool(count=0))
    assert there.state == "complete"
    assert there.digest == here.digest
    assert open_run(there.path).summary["supervision"]["workers"] == 2


@pytest.mark.slow
def test_a_cluster_runs_a_file_of_ones_own(cluster: Any, tmp_path: Path) -> None:
    scenario = ROOT / "scenarios/own/disorder.yaml"
    there = run_study(scenario, tmp_path, workers=WorkerPool(scheduler=cluster.scheduler_address))
    assert (there.state, there.digest) == (
        "complete",
        run_study(scenario, tmp_path, workers=0).digest,
    )


@pytest.mark.slow
def test_a_unit_over_its_time_is_paused_and_is_resumed_elsewhere(
    cluster: Any, tmp_path: Path
) -> None:
    scenario = study(tmp_path, sweep={"grid": {"duration": ["500 ms", "5 min"]}})
    workers = WorkerPool(scheduler=cluster.scheduler_address, time_limit_s=2.5)
    outcome = run_study(scenario, tmp_path / "out", workers=workers)
    assert outcome.state == "paused"
    states = {result.point: result.state for result in outcome.results}
    assert states == {0: "complete", 1: "paused"}
    resumed = resume_study(outcome.path, workers=WorkerPool(count=0))
    assert resumed.state == "complete"
    assert open_run(outcome.path).summary["supervision"]["units_kept"] == 1


@pytest.mark.slow
def test_a_killed_worker_loses_no_task(cluster: Any) -> None:
    source = Listed([Task(n, "wait") for n in range(12)])
    killed: list[int] = []

    def look(supervisor: Any) -> None:
        if source.results and not killed:
            killed.append(next(iter(source.results.values())))
            os.kill(killed[0], signal.SIGKILL)

    with dask_slots(cluster.scheduler_address) as slots:
        supervise(source, slots, look=look)
    assert sorted(source.results) == list(range(12))
    assert killed
    assert not source.reasons


@pytest.mark.slow
def test_the_command_takes_a_scheduler(cluster: Any, tmp_path: Path) -> None:
    path = study_file(tmp_path, replicates=2)
    process = start(
        *("run", path, "--out", tmp_path / "out", "--quiet"),
        *("--scheduler", cluster.scheduler_address),
    )
    said, _ = process.communicate(timeout=90)
    assert process.returncode == 0, said
    run = open_run(said.splitlines()[-1])
    assert run.summary["supervision"]["workers"] == 2
    assert len(run.replicates()) == 2


@pytest.mark.slow
def test_an_address_without_a_scheduler_is_reported(tmp_path: Path) -> None:
    with (
        silent_address() as address,
        pytest.raises(ExecutorLost, match=f"cannot reach a Dask scheduler at {re.escape(address)}"),
        dask_slots(address, timeout_s=1),
    ):
        pass
    assert not (tmp_path / "out").exists()
