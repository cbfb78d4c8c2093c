"""What the figures of several experiments share: the look of each protocol, and plain log axes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sim.analysis.formatting import thousands
from sim.plots.style import SERIES

if TYPE_CHECKING:
    from matplotlib.axis import Axis

_PROTOCOLS = {
    "creto": ("Creto", "o", 4.0),
    "hotstuff": ("HotStuff", "s", 4.0),
    "pbft": ("PBFT", "D", 7.0),
    "tendermint": ("Tendermint", "x", 5.5),
    "streamlet": ("Streamlet", "^", 4.5),
    "simplex": ("Simplex", "+", 7.5),
}
"""Name, marker and its size. PBFT, Tendermint and Simplex stay visible where they coincide."""


def protocol_look(kind: str) -> dict[str, Any]:
    """Return the label, colour and marker of a protocol, as arguments for `Axes.plot`."""
    label, marker, size = _PROTOCOLS[kind]
    colour = SERIES[list(_PROTOCOLS).index(kind)]
    return {"label": label, "color": colour, "marker": marker, "ms": size, "mfc": "none"}


def plain_numbers(axis: Axis) -> None:
    """Label a logarithmic axis with numbers such as 60 and 10,000. Call it after drawing."""
    from matplotlib.ticker import LogLocator, NullFormatter

    low, high = axis.get_view_interval()
    steps: tuple[float, ...] = (1,)
    if high < 10 * low:
        steps = (1, 1.5, 2, 3, 4, 6, 8)
    elif high < 200 * low:
        steps = (1, 2, 5)
    axis.set_major_locator(LogLocator(subs=steps))
    axis.set_major_formatter(thousands)
    axis.set_minor_formatter(NullFormatter())
