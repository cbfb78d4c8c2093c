"""Record what a notebook's outputs were made from, and notice when that has changed.

The digests cover the code, the stored data that the code names, and the style of the charts.
Changes to the simulator are left to the fingerprints in `notebooks/evidence`.
"""

from __future__ import annotations

import ast
import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from sim.plots.notebook import NAMED_COLOURS
from sim.plots.style import COLOURS, HOUSE_STYLE

METADATA_KEY = "made_from"
ANSWER = "answer.png"
"""The opening's attachment, which repeats the picture of the cell that is tagged `answer`."""


def digests(book: Mapping[str, Any], data: Path) -> dict[str, str]:
    """Return a digest of each input of a notebook whose stored results are in the folder `data`."""
    code = ["".join(cell["source"]) for cell in book["cells"] if cell["cell_type"] == "code"]
    style = repr((COLOURS, NAMED_COLOURS)) + HOUSE_STYLE.read_text("utf-8")
    found = {"code": _digest(map(str.encode, code)), "style": _digest([style.encode()])}
    for path in sorted(set(_named_data("\n".join(code), data))):
        found[f"data/{path.relative_to(data).as_posix()}"] = _digest(_contents(path))
    return found


def answer_picture(book: Mapping[str, Any]) -> str:
    """Return the first picture of the cell that is tagged `answer`, in Base64."""
    (tagged,) = [cell for cell in book["cells"] if "answer" in cell["metadata"].get("tags", ())]
    shown = (output.get("data", {}) for output in tagged["outputs"])
    return next("".join(each["image/png"]) for each in shown if "image/png" in each)


def stale_parts(notebook: Path) -> list[str]:
    """Describe each reason why a notebook's stored outputs must be regenerated."""
    book = json.loads(notebook.read_bytes())
    stored = book["metadata"].get(METADATA_KEY, {})
    current = digests(book, notebook.with_name("data"))
    changed = sorted(name for name in stored | current if stored.get(name) != current.get(name))
    reasons = [f"{notebook.name}: {name} has changed" for name in changed]
    if "".join(book["cells"][0]["attachments"][ANSWER]["image/png"]) != answer_picture(book):
        reasons.append(f"{notebook.name}: the opening's chart differs from the answer cell's")
    return reasons


def _named_data(code: str, data: Path) -> Iterator[Path]:
    """Yield the arguments of `example`, and the measurements that any string literal names."""
    measurements = {path.name: path for path in (data / "evidence").iterdir()}
    for node in ast.walk(ast.parse(code)):
        match node:
            case ast.Call(ast.Attribute(attr="example"), [ast.Constant(str(name))]):
                if name != "evidence":
                    yield data / name
            case ast.Constant(str(name)) if name in measurements:
                yield measurements[name]


def _contents(path: Path) -> Iterator[bytes]:
    """Yield the name and bytes of a file, or of each file in a folder."""
    for file in sorted([path, *path.rglob("*")], key=Path.as_posix):
        if file.is_file():
            yield file.relative_to(path).as_posix().encode()
            yield file.read_bytes()


def _digest(parts: Iterable[bytes]) -> str:
    return hashlib.sha256(b"\0".join(parts)).hexdigest()[:16]
