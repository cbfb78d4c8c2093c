"""The platform wheel holds the machine code, and is tagged for this Python and platform only."""

from __future__ import annotations

import subprocess
import sys
import zipfile
from importlib.metadata import version

import pytest
from packaging.tags import sys_tags
from packaging.utils import parse_wheel_filename
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.compiled import cache, wheel


@pytest.mark.slow
def test_machine_code_is_added_to_the_wheel_and_listed_in_its_record(tmp_path):
    command = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", tmp_path / "pure"]
    subprocess.run(command, cwd=cache.PACKAGE.parent, check=True, capture_output=True)
    kernel = tmp_path / "code" / "kernels-0123" / "a.code"
    kernel.parent.mkdir(parents=True)
    kernel.touch(mode=0o600)
    made = wheel.repack(next((tmp_path / "pure").iterdir()), tmp_path / "code", tmp_path)
    (tag,) = parse_wheel_filename(made.name)[3]
    assert tag in sys_tags()
    assert "none" not in (tag.abi, tag.platform)
    with zipfile.ZipFile(made) as archive:
        name = "sim/machine_code/kernels-0123/a.code"
        assert archive.getinfo(name).external_attr >> 16 & 0o004, "others cannot read it"
        (record,) = (each for each in archive.namelist() if each.endswith("/RECORD"))
        assert name in archive.read(record).decode()
        needs = archive.read(record.replace("RECORD", "METADATA")).decode().splitlines()
        assert f"Requires-Dist: librt=={version('librt')}" in needs
        assert "sim/scenarios/phase7_under_fire.yaml" in archive.namelist()
        assert "sim/py.typed" in archive.namelist()
        assert f"Version: {sim.__version__}" in needs


def test_an_installation_without_its_sources_says_where_to_build(tmp_path, monkeypatch):
    monkeypatch.setattr(cache, "PACKAGE", tmp_path / "sim")
    result = CliRunner().invoke(app, ["compile", "--wheel", str(tmp_path / "dist")])
    assert result.exit_code == 2
    assert "requires a git clone" in result.output


@pytest.mark.slow
def test_an_installed_wheel_runs_the_main_job_without_compiling_anything(tmp_path, monkeypatch):
    # `test_compiled_core.py` checks the optimised build, which takes several times as long.
    monkeypatch.setenv("CFLAGS", "-O0")
    made = wheel.build_wheel(tmp_path)
    with zipfile.ZipFile(made) as archive:
        archive.extractall(tmp_path / "installed")
    monkeypatch.setenv("NUMBA_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.delenv(cache.SWITCH)
    program = (
        "import sim; from sim.cli.scenarios import find; from sim.compiled.finder import core\n"
        "print(sim.run(find('phase7_under_fire')).verdict.outcome, core(), sim.__file__)"
    )
    said = subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path / "installed")
    assert said.startswith(b"met compiled by mypyc")
    assert b"installed" in said
    assert not list((tmp_path / "cache").rglob("*.code"))
