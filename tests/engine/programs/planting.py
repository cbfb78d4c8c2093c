"""Plant bugs in the programs that `creto-sim new --program` writes, and bound their searches."""

import shutil
from itertools import chain, repeat
from pathlib import Path

import pytest

import sim
from sim.cli.program_starters import STARTERS
from sim.scenario.model import Scenario


def planted(file: Path, folder: Path, right: str, wrong: str) -> Path:
    """Copy a program in Python with one change, and return the scenario of the copy."""
    shutil.copytree(file.parent, folder / "planted")
    source = folder / "planted/node.py"
    assert right in source.read_text()
    source.write_text(source.read_text().replace(right, wrong))
    return source.with_name(file.name)


def small_raft(folder: Path, flaw: str | None, **protocol: object) -> Scenario:
    """Return five servers of `raft_node.py` with a flaw or none, on links that keep no order."""
    file = folder / "raft.yaml"
    for path, text in STARTERS["pysyncobj"].texts(file).items():
        path.write_text(text)
    shutil.copy(Path(__file__).with_name("raft_node.py"), folder / "node.py")
    values = {"ordered": False, "settings": {"flaw": flaw or "none"}} | protocol
    return sim.load_scenario(file, {f"protocol.{key}": value for key, value in values.items()})


def limit_runs(monkeypatch: pytest.MonkeyPatch, count: int) -> None:
    """End the next search without workers after one series of `count` runs."""
    late = chain([False], repeat(True))
    monkeypatch.setattr("sim.answers.work.Work.is_late", property(lambda _: next(late)))
    monkeypatch.setattr("sim.search.explore.programs.search.RUNS_PER_PROCESS", count)
