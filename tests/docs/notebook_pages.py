"""Turn the shipped notebooks, with their stored outputs, into pages of the manual's site."""

from __future__ import annotations

import json
import re
from base64 import b64decode
from pathlib import Path
from typing import Any

from sim.docs.starters import notebook_files

_FOLDER = "notebooks"


def add_notebooks(docs: Path) -> dict[str, str]:
    """Add a page for each notebook to a copy of the manual, and return their paths by title.

    The manual's links to the notebooks then lead to these pages.
    """
    for page in docs.rglob("*.md"):
        link = rf"\.\./\.\./({_FOLDER}/\w+)\.ipynb\)"
        page.write_text(re.sub(link, r"\1.md)", page.read_text("utf-8")), "utf-8")
    (docs / _FOLDER).mkdir()
    paths = {}
    for notebook in notebook_files().values():
        page = docs / _FOLDER / f"{notebook.stem}.md"
        cells = json.loads(notebook.read_bytes())["cells"]
        text = "\n\n".join(_cell_text(cell, page) for cell in cells)
        page.write_text(f"{text}\n", "utf-8")
        title = text.partition("\n")[0].removeprefix("# ")
        paths[title] = page.relative_to(docs).as_posix()
    return paths


def _cell_text(cell: dict[str, Any], page: Path) -> str:
    source = "".join(cell["source"])
    if cell["cell_type"] == "code":
        outputs = [
            _output_text(output, page, f"{cell['id']}-{number}.png")
            for number, output in enumerate(cell["outputs"])
        ]
        return "\n\n".join([f"```python\n{source}\n```", *outputs])
    for name, data in cell.get("attachments", {}).items():
        source = source.replace(f"attachment:{name}", _save_picture(data, page, name))
    return source.replace(".ipynb)", ".md)").replace("](../sim/docs/", "](../")


def _output_text(output: dict[str, Any], page: Path, picture: str) -> str:
    data = output.get("data", {})
    if "image/png" in data:
        return f"![The picture that the code above draws]({_save_picture(data, page, picture)})"
    if "text/html" in data:
        # The theme styles only tables without a class.
        return re.sub(r"<table[^>]*>", "<table>", "".join(data["text/html"]))
    text = "".join(output.get("text") or data["text/plain"])
    return f"```text\n{text.rstrip()}\n```"


def _save_picture(data: dict[str, Any], page: Path, name: str) -> str:
    """Write a picture beside its page, and return the name of its file."""
    file = page.with_name(f"{page.stem}-{name}")
    file.write_bytes(b64decode("".join(data["image/png"])))
    return file.name
