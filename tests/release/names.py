"""What `sim` offers, and what the manual, the notebooks and the examples import, as facts."""

from __future__ import annotations

import ast
import inspect
import json
import pkgutil
import re
import types
import typing
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import sim
from tests.release.facts import Facts

_BLOCK = re.compile(r"^```python\n(.*?)^```", re.MULTILINE | re.DOTALL)


def imported(root: Path) -> list[str]:
    """List what the manual, the notebooks and the examples import, and what `sim` offers."""
    texts = [text for path in sorted((root / "notebooks").glob("*.ipynb")) for text in _code(path)]
    for folder in ("", "sim/docs", "scenarios", "notebooks", "results"):
        pages = (root / folder).rglob("*.md") if folder else root.glob("*.md")
        pages = (page for page in pages if page.parent.name != "contributing")
        texts += [b for page in sorted(pages) for b in _BLOCK.findall(page.read_text("utf-8"))]
    texts += [path.read_text("utf-8") for path in sorted((root / "scenarios").rglob("*.py"))]
    names = {f"sim.{name}" for name in sim.__all__}
    # The reference also shows signatures as Python blocks; those do not parse.
    for text in (text for text in texts if "from sim" in text):
        for node in ast.walk(ast.parse(text)):
            if isinstance(node, ast.ImportFrom) and str(node.module).split(".")[0] == "sim":
                names |= {f"{node.module}.{alias.name}" for alias in node.names}
    return sorted(names)


def _code(notebook: Path) -> list[str]:
    cells = json.loads(notebook.read_text(encoding="utf-8"))["cells"]
    lines = [cell["source"] for cell in cells if cell["cell_type"] == "code"]
    return ["".join(line for line in cell if line[:1] not in "%!") for cell in lines]


def described(names: Iterable[str]) -> Facts:
    """Return names that can be imported, with parameters and the members of what they return."""
    return {fact: value for name in names for fact, value in _described(name).items()}


def _described(name: str) -> Facts:
    try:
        found = pkgutil.resolve_name(name)
    except (ImportError, AttributeError):
        return {}
    if not callable(found) or (inspect.isclass(found) and issubclass(found, BaseException)):
        return {name: "there"}
    facts: Facts = {name: "there", **_parameters(name, found)}
    is_of_sim = name.removeprefix("sim.") in sim.__all__
    given = typing.get_type_hints(found).get("return") if is_of_sim else found
    # A search that may run out of time names its usual answer first.
    given = typing.get_args(given)[0] if isinstance(given, types.UnionType) else given
    if inspect.isclass(given) and given.__module__.startswith("sim."):
        members = {m for m in {*dir(given), *given.__annotations__} if m[0] != "_"}
        facts |= {f"{name} -> {member}": "member" for member in members}
    return facts


def _parameters(name: str, found: Any) -> Facts:
    facts: Facts = {}
    for place, parameter in enumerate(inspect.signature(found).parameters.values()):
        by_place = parameter.kind in (parameter.POSITIONAL_ONLY, parameter.POSITIONAL_OR_KEYWORD)
        must = parameter.default is parameter.empty and "*" not in str(parameter)
        where = f"place {place}" if by_place else "by name"
        facts[f"{name}({parameter.name})"] = f"{where}, {'required' if must else 'optional'}"
    return facts
