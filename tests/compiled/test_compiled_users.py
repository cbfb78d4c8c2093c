"""Users' own classes give the same results on compiled validators as on interpreted ones."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.compiled.test_compiled_core import KILLED_AFTER_A_CHECKPOINT, environment
from tests.compiled.test_compiled_core import built as built

pytestmark = pytest.mark.slow

MINE = """
from sim.protocol.baselines.simplex import Simplex, Vote


class Hoarder(Simplex):
    kept = None

    def upon(self):
        self.kept = self.kept or (self.final, self.said(Vote, 0), self.said)
        super().upon()


class SmallQuorum(Hoarder):
    def quorum_of(self, phase):
        return self.n // 2
"""
SCENARIO = """\
duration: 7 s
protocol: {kind: mine.py:Hoarder}
validators: {count: 4, placement: [aws:us-east-1, aws:eu-west-2]}
"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "mine.py").write_text(MINE, encoding="utf-8")
    (tmp_path / "mine.yaml").write_text(SCENARIO, encoding="utf-8")
    return tmp_path


def printed(code: str, folder: Path, built: Path, compiled: str) -> str:
    command = [sys.executable, "-c", f"import sim\n{code}"]
    return subprocess.check_output(command, cwd=folder, env=environment(built, compiled), text=True)


@pytest.mark.parametrize(("name", "breaks"), [("Hoarder", False), ("SmallQuorum", True)])
def test_explore_finds_the_same(name: str, breaks: bool, folder: Path, built: Path) -> None:
    code = f"""
from sim.search.explore.workers import STRATEGIES, ExploreRequest, Worker
worker = Worker(ExploreRequest({{"kind": "mine.py:{name}"}}, (4,), 1, False, STRATEGIES), 0)
worker.sample(lambda: False, 60)
print(worker.covered)
"""
    fast, slow = (printed(code, folder, built, on) for on in "10")
    assert fast == slow
    assert ("finding=None" not in fast) == breaks


def test_a_checkpoint_keeps_the_compiled_objects_of_a_protocol(folder: Path, built: Path) -> None:
    command = [sys.executable, "-c", KILLED_AFTER_A_CHECKPOINT, "mine.yaml", "killed"]
    assert subprocess.call(command, cwd=folder, env=environment(built, "1")) == 9
    (path,) = folder.glob("killed/mine/2*")
    assert (path / "checkpoints/0-0/world").exists()
    resumed = printed(f"print(sim.resume({str(path)!r}, workers=0).digest)", folder, built, "1")
    assert resumed == printed("print(sim.run('mine.yaml').digest)", folder, built, "0")


@pytest.mark.parametrize(("client", "worker"), ["10", "01"])
def test_dask_workers_may_have_the_other_build(
    client: str, worker: str, folder: Path, built: Path
) -> None:
    sweep = "sim.sweep('mine.yaml', {'duration': ['1 s', '2 s']}, workers=workers).digest"
    on_dask = f"""
from distributed import Client
settings = {{"CRETO_SIM_COMPILED": "{worker}"}}
with Client(n_workers=1, threads_per_worker=1, dashboard_address=None, env=settings) as client:
    workers = sim.WorkerPool(scheduler=client.scheduler.address)
    print({sweep})
"""
    alone = printed(f"workers = 0\nprint({sweep})", folder, built, "0")
    assert printed(on_dask, folder, built, client) == alone
