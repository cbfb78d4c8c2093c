"""Paths are resolved once, and a stored result does not depend on where it is."""

import shutil
from pathlib import Path

import pytest

import sim

NET = {"name": "small", "duration": "500 ms", "validators": {"count": 4}}
STAKES = b"name,stake\na,400000\nb,300000\nc,200000\nd,250000\n"
ATTACK = """from sim.attacks.base import ValidatorAttack
class Idle(ValidatorAttack):
    def change(self, me, effect, now_ns):
        yield effect
"""
QUIET = {"workers": 0, "progress": False}
DEPTH = {"nodes": 1024, "lookups": 100, "replicates": 1, **QUIET}


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    for name in ("home", "work"):
        (tmp_path / name).mkdir()
    for variable in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(variable, str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path / "work")
    return tmp_path / "home"


def test_a_change_of_directory_changes_no_result(home, monkeypatch):
    run = sim.run(NET)
    opened = sim.open("results/small/latest")
    blocks = run.frame("blocks")
    assert str(home.parent) not in repr(run) + run._repr_html_()
    monkeypatch.chdir(home)
    for each in (run, opened, sim.open(run.path)):
        assert each.frame("blocks").equals(blocks)
        assert each.frame()["blocks_committed"][0] > 0


@pytest.mark.integration
def test_a_tilde_means_the_home_directory(home):
    (home / "stakes.csv").write_bytes(STAKES)
    sim.load_scenario(NET).save("~/net.yaml")
    scenario = sim.load_scenario({"extends": "~/net.yaml"})
    assert scenario.validators == sim.load_scenario("~/net.yaml").validators
    run = sim.run({**NET, "validators": {"file": "~/stakes.csv"}}, out="~/runs")
    assert sim.open_run("~/runs/small/latest").path == run.path
    assert run.view("~/view.html").path == home / "view.html"
    assert sim.recovery(NET, out="~/losses", budget="0 s", **QUIET).path.parent == home / "losses"
    assert list(Path().iterdir()) == []


@pytest.mark.integration
@pytest.mark.parametrize("line_end", [b"\n", b"\r\n"])
def test_a_run_survives_an_archive_and_other_line_ends(home, line_end):
    other = b"\r\n" if line_end == b"\n" else b"\n"
    Path("stakes.csv").write_bytes(STAKES.replace(b"\n", other))
    Path("idle.py").write_bytes(ATTACK.encode().replace(b"\n", other))
    adversaries = [{"kind": "idle.py:Idle", "nodes": {"ids": [0]}}]
    run = sim.run({**NET, "validators": {"file": "stakes.csv"}, "adversaries": adversaries})
    shutil.unpack_archive(shutil.make_archive("run", "zip", run.path), home / "run")
    for file in (home / "run").rglob("*"):
        if file.is_file() and file.suffix != ".parquet":
            file.write_bytes(file.read_bytes().replace(b"\r\n", b"\n").replace(b"\n", line_end))
    moved = sim.open(home / "run")
    assert moved.scenario.digest == run.scenario.digest
    assert moved.frame().equals(run.frame())
    assert sim.run(moved.scenario, "again").digest == run.digest


@pytest.mark.integration
def test_a_report_shows_no_absolute_path(home, monkeypatch):
    monkeypatch.setattr("sim.export.report.page.can_draw", lambda: False)
    out = home / "my results"
    (home / "stakes.csv").write_bytes(STAKES)
    run = sim.run({**NET, "validators": {"file": home / "stakes.csv"}}, out)
    answers = run, sim.fuzz("pbft", runs=1, out=out, **QUIET)
    for page in (answers[0].view().path, *(each.report() for each in answers)):
        assert "my results" not in page.read_text(encoding="utf-8")
        assert str(home) not in page.read_text(encoding="utf-8")
