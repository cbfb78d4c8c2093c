"""The advice about optional libraries can be followed, and the rest works without them."""

from __future__ import annotations

import pickle
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from sim.cli.exit_codes import INTERNAL, USAGE, _error_code
from sim.extras import REQUIREMENTS, install_command, missing_library

ROOT = Path(__file__).parents[1]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
EXTRAS = PROJECT["optional-dependencies"]


def test_the_advice_asks_for_the_versions_of_the_extras() -> None:
    assert set(REQUIREMENTS.values()) <= {each for extra in EXTRAS.values() for each in extra}


def test_the_extra_all_has_every_extra_for_users() -> None:
    assert EXTRAS["all"] == [f"creto-sim[{','.join(sorted(EXTRAS.keys() - {'all', 'dev'}))}]"]


def test_the_notebooks_can_run_the_access_control_of_phase_7() -> None:
    assert set(EXTRAS["compliance"]) <= set(EXTRAS["notebooks"])


def test_nothing_tells_users_to_install_this_package_by_its_name() -> None:
    files = [ROOT / "README.md", *ROOT.glob("notebooks/*.ipynb"), *ROOT.glob("scenarios/**/*.md")]
    files += [file for end in ("py", "md", "j2") for file in ROOT.glob(f"sim/**/*.{end}")]
    by_name = re.compile(r"creto-sim\[|pip install \W?creto.sim\b")
    assert [file for file in files if by_name.search(file.read_text(encoding="utf-8"))] == []


def test_a_missing_library_is_the_users_to_install(capsys: pytest.CaptureFixture[str]) -> None:
    error = pickle.loads(pickle.dumps(missing_library("the search", "optuna")))  # as from a worker
    assert isinstance(error, ModuleNotFoundError)
    assert _error_code(error) == USAGE
    said = f"creto-sim: the search needs optuna: {install_command('optuna')}\n"
    assert capsys.readouterr().err == said
    assert _error_code(ModuleNotFoundError("No module named 'sim.gone'")) == INTERNAL


@pytest.mark.parametrize(
    ("files", "command"),
    [
        ({}, "'/my env/python' -m pip install {}"),
        ({"pyvenv.cfg": "home = /uv/bin\n"}, "'/my env/python' -m pip install {}"),
        ({"pyvenv.cfg": "home = /bin\nuv = 0.9\n"}, "uv pip install {} --python '/my env/python'"),
        ({"pyvenv.cfg": "uv = 0.9\n", "pipx_metadata.json": "{}"}, "pipx inject creto-sim-old {}"),
    ],
    ids=["system", "venv", "uv", "pipx"],
)
def test_the_advice_installs_into_the_environment_that_runs(
    files: dict[str, str], command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    environment = tmp_path / "creto-sim-old"
    environment.mkdir()
    for name, text in files.items():
        (environment / name).write_text(text)
    monkeypatch.setattr(sys, "prefix", str(environment))
    monkeypatch.setattr(sys, "executable", "/my env/python")
    assert install_command("plotly", "pandas") == command.format("'plotly>=6.0' pandas")


@pytest.mark.slow
def test_every_module_can_be_imported_without_the_optional_libraries() -> None:
    code = f"""
import importlib, pkgutil, sys
sys.modules.update(dict.fromkeys({[*REQUIREMENTS, "boto3", "dask", "IPython", "pandas"]}))
import sim
for module in pkgutil.walk_packages(sim.__path__, "sim."):
    if module.name != "sim.plots.figure":  # It is imported when a figure is drawn.
        importlib.import_module(module.name)
"""
    ended = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr
