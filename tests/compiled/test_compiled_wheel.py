"""A wheel holds compiled validators if they can be built, and their sources in any case."""

from __future__ import annotations

import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from packaging.tags import sys_tags
from packaging.utils import parse_wheel_filename
from typer.testing import CliRunner

from sim.cli.main import app
from sim.compiled import build, cache, toolchain, wheel

pytestmark = pytest.mark.integration


@pytest.fixture
def build_wheel(tmp_path, monkeypatch):
    """Run the project's build in this process, with a stand-in for the slow compilation."""
    from hatchling.builders.wheel import WheelBuilder

    def compiled(tell, root):
        toolchain.check()
        library = tmp_path / "library"
        library.touch(mode=0o600)
        build._install(library, root / "compiled-0123", {})

    def made(version="standard"):
        builder = WheelBuilder(str(cache.PACKAGE.parent))
        (file,) = builder.build(directory=str(tmp_path), versions=[version])
        (tag,) = parse_wheel_filename(Path(file).name)[3]
        with zipfile.ZipFile(file) as archive:
            code = [each for each in archive.infolist() if "machine_code" in each.filename]
        return tag, code, builder.config.dependencies

    monkeypatch.setattr(build, "build", compiled)
    monkeypatch.setattr(sys, "path", sys.path.copy())
    monkeypatch.delenv(cache.SWITCH)
    return made


def test_a_wheel_has_machine_code_and_the_tag_of_this_python(build_wheel):
    tag, code, tools = build_wheel()
    assert tag in sys_tags()
    assert "none" not in (tag.abi, tag.platform)
    assert {Path(each.filename).name for each in code} == {
        "build.json",
        cache.library_file(Path()).name,
    }
    assert all(each.external_attr >> 16 & 0o004 for each in code), "others cannot read it"
    assert any(each.startswith("mypy") for each in tools)


@pytest.mark.parametrize("setting", [("CC", "no-such-compiler"), (cache.SWITCH, "0")])
def test_without_a_compiler_or_when_switched_off_a_wheel_has_only_sources(
    build_wheel, setting, monkeypatch
):
    monkeypatch.setenv(*setting)
    tag, code, tools = build_wheel()
    assert (str(tag), code, tools) == ("py3-none-any", [], [])


def test_an_editable_installation_is_not_compiled(build_wheel):
    assert build_wheel("editable")[1] == []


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
