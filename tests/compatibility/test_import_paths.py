"""The import paths of the releases lead somewhere, and the project itself uses only today's."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

import pytest

from sim.moved import MOVED
from tests.compatibility.releases import since

ROOT = Path(__file__).parents[2]
MAY_USE_OLD_PATHS = ("sim/moved.py", "tests/compatibility/")
DELETED = {
    *(f"sim.analysis.diagnosis.{name}" for name in ("blame", "obstacles", "quorums")),
    *(f"sim.docs.findings.{name}" for name in ("measure", "origin")),
}
"""Rules that guessed causes, and the makers of an earlier notebook's data.

No page or notebook of a release offered them.
"""


def test_every_old_import_path_leads_somewhere():
    for path in MOVED:
        assert import_module(path).__name__ == path


def test_no_old_import_path_hides_a_module():
    files = [ROOT / path.replace(".", "/") for path in MOVED]
    assert [f for f in files if f.with_suffix(".py").exists() or (f / "__init__.py").exists()] == []


@pytest.mark.integration
@pytest.mark.parametrize(
    ("release", "commit"), [(name, name) for name in since("fcdf6e9e")], indirect=["release"]
)
def test_every_module_of_the_release_can_be_imported(release, commit):
    command = ["git", "ls-tree", "-r", "--name-only", commit, "sim"]
    files = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    modules = [
        file.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
        for file in files
        if file.endswith(".py")
    ]
    assert len(modules) > 500
    for module in modules:
        if module.endswith(".__main__"):
            assert find_spec(module), module
        elif module not in DELETED:
            import_module(module)


def old_paths_in(text: str) -> Iterator[str]:
    """Yield the forwarded paths that a text imports or names, in strings too."""
    names = re.findall(r"(?<![\w.])sim(?:\.\w+)+", text)
    for package, imported in re.findall(r"from (sim[\w.]*) import (\([^)]*\)|[\w, ]+)", text):
        names += [f"{package}.{name}" for name in re.findall(r"(?<!as )\b\w+", imported)]
    for name in names:
        parts = name.split(".")
        beginnings = (".".join(parts[:length]) for length in range(2, len(parts) + 1))
        yield from (path for path in beginnings if path in MOVED)


@pytest.mark.parametrize(
    "text",
    [
        "import sim.engine.halts",
        "from sim.engine.halts import anything",
        "from sim.engine import run, halts as h",
        "from sim.engine import (\n    run,\n    halts,\n)",
        'monkeypatch.setattr("sim.engine.halts.LIMIT", 1)',
    ],
)
def test_each_way_to_use_an_old_path_is_noticed(text):
    assert set(old_paths_in(text)) == {"sim.engine.halts"}
    assert not set(old_paths_in(text.replace("engine", "engine.judging")))


@pytest.mark.integration
def test_the_project_uses_no_old_import_path():
    """A forwarding module holds copies of the names, so a patch of it would change nothing."""
    used = {
        f"{name}: {path}"
        for folder in ("sim", "tests")
        for file in (ROOT / folder).rglob("*.py")
        if not (name := file.relative_to(ROOT).as_posix()).startswith(MAY_USE_OLD_PATHS)
        for path in old_paths_in(file.read_text("utf-8"))
    }
    assert sorted(used) == []
