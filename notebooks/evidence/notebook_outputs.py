"""Run a notebook in Jupyter, and store its outputs compactly."""

from __future__ import annotations

import tempfile
from base64 import b64decode, b64encode
from importlib import import_module
from io import BytesIO
from pathlib import Path
from typing import Any

from notebooks.evidence.notebook_digests import ANSWER, METADATA_KEY, answer_picture, digests
from sim.experiments.examples import DATA


def execute(notebook: Path) -> str:
    """Run a notebook in Jupyter in an empty folder, and return its text with the outputs."""
    nbclient = import_module("nbclient")
    nbformat = import_module("nbformat")
    book = nbformat.read(notebook, as_version=4)
    with tempfile.TemporaryDirectory() as folder:
        nbclient.execute(book, folder, record_timing=False, coalesce_streams=True)
    _compact(book)
    book.cells[0].attachments = {ANSWER: {"image/png": answer_picture(book)}}
    book.metadata[METADATA_KEY] = digests(book, DATA)
    book.metadata.language_info = {"name": "python"}
    return f"{nbformat.writes(book)}\n"


def _pictures(cell: Any) -> list[Any]:
    return [out.data for out in cell.outputs if "image/png" in out.get("data", ())]


def _compact(book: Any) -> None:
    """Drop the empty outputs that progress bars leave, and store the figures with 128 colours."""
    for cell in (cell for cell in book.cells if "outputs" in cell):
        cell.outputs = [out for out in cell.outputs if out.get("data") != {"text/plain": ""}]
        for data in _pictures(cell):
            small = with_few_colours(b64decode(data["image/png"]))
            data["image/png"] = b64encode(small).decode()


def with_few_colours(png: bytes) -> bytes:
    """Return a picture with 128 colours, which is several times smaller."""
    from PIL import Image

    small = BytesIO()
    drawn = Image.open(BytesIO(png)).convert("RGBA")
    picture = Image.alpha_composite(Image.new("RGBA", drawn.size, "white"), drawn).convert("RGB")
    # An octree would merge the pale bands that mark faults with the white background.
    picture.quantize(128, Image.Quantize.MAXCOVERAGE, kmeans=1).save(small, "png", optimize=True)
    return small.getvalue()
