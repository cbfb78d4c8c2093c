"""A Matplotlib figure that displays in a notebook even if pyplot was never imported."""

from __future__ import annotations

import io
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from matplotlib import rc_context
from matplotlib.figure import Figure

_TRUETYPE = 42
_SCREEN_DPI = 130
_SHARPNESS = 2
"""Pixels of the image for each pixel of the page, for screens of high density."""


@contextmanager
def missing_glyphs_allowed() -> Iterator[None]:
    """Silence Matplotlib's warning for each letter of a user's text that its font lacks.

    An SVG keeps such letters as text. PNG and PDF show a box in their place.
    """
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", r"Glyph \d+ .*missing|Matplotlib currently does not")
        yield


class NotebookFigure(Figure):
    """A figure that Jupyter shows as a PNG image on white paper."""

    def draw(self, renderer: Any) -> None:
        with missing_glyphs_allowed():
            super().draw(renderer)

    def savefig(self, *given: Any, **named: Any) -> None:
        """Save the figure with TrueType fonts, because many publishers refuse Type 3."""
        with rc_context({"pdf.fonttype": _TRUETYPE, "ps.fonttype": _TRUETYPE}):
            super().savefig(*given, **named)

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, bytes], dict[str, Any]]:
        """Return the figure as a high-resolution PNG and its display width, for notebooks."""
        image = io.BytesIO()
        dpi = _SCREEN_DPI * _SHARPNESS
        self.savefig(image, format="png", dpi=dpi, facecolor="white", transparent=False)
        width = round(self.get_figwidth() * _SCREEN_DPI)
        return {"image/png": image.getvalue()}, {"image/png": {"width": width}}
