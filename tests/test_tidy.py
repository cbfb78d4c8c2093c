"""What linters cannot say: the protocol's purity, functions that fit a screen, paths, tone."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Any, get_args

import networkx
import pytest

from sim.engine.lifecycle.garbage import no_collections

ROOT = Path(__file__).resolve().parent.parent
SOURCES = sorted((ROOT / "sim").rglob("*.py"))
EVIDENCE = sorted((ROOT / "notebooks" / "evidence").rglob("*.py"))
TESTS = sorted((ROOT / "tests").rglob("*.py"))
PROTOCOL = sorted((ROOT / "sim" / "protocol").rglob("*.py"))
TOP_LEVEL = {"sim", "scenarios", "notebooks", "results", "tests", "pyproject.toml", "README.md"}
SUITES_ACROSS_PACKAGES = {
    "benchmarks",
    "compatibility",
    "conformance",
    "laws",
    "notebooks",
    "paper",
    "release",
    "search/explore/scoring",
    "traces",
}

SHARED_CLASS_NAMES = {
    "Scenario": "the public class wraps the scenario's settings",
}

FOLDER_MODULES = 24
FUNCTION_LINES = 70
LINE_COLUMNS = 100


def _name(path: Path) -> str:
    return str(path.relative_to(ROOT))


@cache
def _tree(path: Path) -> ast.Module:
    return ast.parse(path.read_text(encoding="utf-8"), filename=_name(path))


def _walk_statements(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the nested statements of a node. They are a small part of what `ast.walk` visits."""
    for block in ("body", "orelse", "finalbody", "handlers", "cases"):
        for statement in getattr(node, block, ()):
            yield statement
            yield from _walk_statements(statement)


def _nodes(paths: Iterable[Path], kinds: Any) -> Iterator[tuple[str, Any]]:
    """Yield the nodes of some kinds in some files, each with its place."""
    are_statements = all(issubclass(kind, ast.stmt) for kind in get_args(kinds) or [kinds])
    for path in paths:
        name = _name(path)
        for node in (_walk_statements if are_statements else ast.walk)(_tree(path)):
            if isinstance(node, kinds):
                yield f"{name}:{node.lineno}", node


@pytest.fixture(scope="module", autouse=True)
def _forget_trees() -> Iterator[None]:
    with no_collections():
        yield
        _tree.cache_clear()


@pytest.mark.integration
def test_protocol_imports_the_standard_library_and_itself_only() -> None:
    banned = {"asyncio", "random", "time", "datetime", "secrets", "socket", "threading"}
    for where, node in _nodes(PROTOCOL, ast.Import | ast.ImportFrom):
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        else:
            assert node.level == 0, f"{where}: relative import"
            names = [node.module or ""]
        for name in names:
            top = name.split(".")[0]
            inside = name.startswith("sim.protocol")
            assert inside or (top in sys.stdlib_module_names and top not in banned), (
                f"{where}: imports {name}"
            )


def test_protocol_has_no_float_and_no_true_division() -> None:
    for where, node in _nodes(PROTOCOL, ast.Constant | ast.BinOp | ast.AugAssign | ast.Name):
        if isinstance(node, ast.Constant):
            assert not isinstance(node.value, float | complex), f"{where}: float literal"
        if isinstance(node, ast.BinOp | ast.AugAssign):
            assert not isinstance(node.op, ast.Div), f"{where}: true division"
        if isinstance(node, ast.Name):
            assert node.id != "float", f"{where}: float"


def test_lines_stay_readable() -> None:
    long = [
        f"{_name(path)}:{number}"
        for path in SOURCES + TESTS + EVIDENCE
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1)
        if len(line) > LINE_COLUMNS
        and len(re.sub(r"\s*# (type: ignore|noqa).*", "", line)) > LINE_COLUMNS  # as ruff counts
    ]
    assert not long


@pytest.mark.integration
def test_functions_stay_readable() -> None:
    long = [
        f"{where}: {node.name}"
        for where, node in _nodes(
            SOURCES + TESTS + EVIDENCE, ast.FunctionDef | ast.AsyncFunctionDef
        )
        if node.end_lineno - node.lineno >= FUNCTION_LINES
    ]
    assert not long


@pytest.mark.integration
def test_every_module_says_what_it_owns() -> None:
    assert not [_name(path) for path in SOURCES if not ast.get_docstring(_tree(path))]


def test_no_floats_carry_time() -> None:
    """Inside the engine nothing named `_ns` is divided with `/`."""
    for where, node in _nodes((ROOT / "sim" / "engine").rglob("*.py"), ast.Assign):
        if isinstance(node.value, ast.BinOp):
            targets = [t.id for t in node.targets if isinstance(t, ast.Name)]
            if any(t.endswith("_ns") for t in targets):
                assert not isinstance(node.value.op, ast.Div), where


@pytest.mark.integration
def test_nothing_iterates_over_a_set() -> None:
    """Order of a set of bytes or str depends on PYTHONHASHSEED: sort it, or keep a dict."""
    for path in SOURCES:
        for node in ast.walk(_tree(path)):
            loops = []
            if isinstance(node, ast.For):
                loops = [node.iter]
            elif isinstance(node, ast.ListComp | ast.GeneratorExp | ast.DictComp):
                loops = [g.iter for g in node.generators]
            for iterated in loops:
                called = isinstance(iterated, ast.Call) and isinstance(iterated.func, ast.Name)
                bad = isinstance(iterated, ast.Set | ast.SetComp) or (
                    called and iterated.func.id in {"set", "frozenset"}  # type: ignore[attr-defined]
                )
                assert not bad, f"{_name(path)}:{node.lineno}"


def test_the_top_level_holds_what_was_agreed() -> None:
    listed = subprocess.run(
        ["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=False
    )
    if listed.returncode != 0:
        pytest.skip("not a git checkout")
    tops = {line.split("/")[0] for line in listed.stdout.splitlines()}
    assert {top for top in tops if not top.startswith(".")} <= TOP_LEVEL


@pytest.mark.integration
def test_no_path_of_a_machine_in_what_is_shipped() -> None:
    pattern = re.compile(r"(?<![\w.])/(?:home|root|Users|work|tmp)/\w")
    for path in [*SOURCES, *(ROOT / "scenarios").rglob("*.yaml"), ROOT / "README.md"]:
        text = path.read_text(encoding="utf-8")
        assert not pattern.search(text), f"{_name(path)}: {pattern.search(text)}"


@pytest.mark.integration
def test_no_modules_import_each_other_in_a_cycle() -> None:
    grimp = pytest.importorskip("grimp", reason="needs import-linter")
    found = grimp.build_graph("sim", exclude_type_checking_imports=True, cache_dir=None)
    # The package itself imports its names only when they are used.
    modules = found.modules - {"sim"}
    graph = networkx.DiGraph({m: found.find_modules_directly_imported_by(m) for m in modules})
    assert [part for part in networkx.strongly_connected_components(graph) if len(part) > 1] == []


def test_no_folder_holds_too_many_modules() -> None:
    """Snapshots name the modules of the protocol, and a module of `cli` is a command."""
    exempt = {ROOT / "sim" / "protocol", ROOT / "sim" / "cli"}
    modules = Counter(path.parent for path in SOURCES if path.name != "__init__.py")
    full = [folder for folder, count in modules.items() if count > FOLDER_MODULES]
    assert not [_name(folder) for folder in full if folder not in exempt]


def test_no_two_classes_share_a_name() -> None:
    """The baselines are exempt: each names its messages as its paper does, such as `Vote`."""
    baselines = ROOT / "sim" / "protocol" / "baselines"
    names = Counter(
        name
        for path in SOURCES
        if path.parent != baselines
        for name in re.findall(r"(?m)^class (\w+)[(:\[]", path.read_text(encoding="utf-8"))
    )
    assert {name for name, count in names.items() if count > 1} == set(SHARED_CLASS_NAMES)


def test_the_folders_of_tests_mirror_the_packages() -> None:
    tests = ROOT / "tests"
    folders = {path.parent.relative_to(tests) for path in TESTS if path.name.startswith("test_")}
    unmatched = {str(folder) for folder in folders if not (ROOT / "sim" / folder).is_dir()}
    assert unmatched == SUITES_ACROSS_PACKAGES


@pytest.mark.integration
def test_an_assignment_states_one_fact() -> None:
    """Two values may form a pair, such as `low, high`, or a swap. Three may not."""
    packed = [
        where
        for where, node in _nodes(SOURCES, ast.Assign)
        if isinstance(node.targets[0], ast.Tuple)
        and isinstance(node.value, ast.Tuple)
        and len(node.value.elts) > 2
    ]
    assert not packed
