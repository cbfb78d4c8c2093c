"""A Matplotlib figure that displays in a notebook even if pyplot was never imported."""

from __future__ import annotations

import io
from typing import Any

from matplotlib.figure import Figure

from sim.plots.style import missing_glyphs_allowed

_SCREEN_DPI = 130
_SHARPNESS = 2
"""Pixels of the image for each pixel of the page, for screens of high density."""


class NotebookFigure(Figure):
    """A figure that Jupyter shows as a PNG image on white paper."""

    def draw(self, renderer: Any) -> None:
        with missing_glyphs_allowed():
            super().draw(renderer)

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, bytes], dict[str, Any]]:
        image = io.BytesIO()
        dpi = _SCREEN_DPI * _SHARPNESS
        self.savefig(image, format="png", dpi=dpi, facecolor="white", transparent=False)
        width = round(self.get_figwidth() * _SCREEN_DPI)
        return {"image/png": image.getvalue()}, {"image/png": {"width": width}}
