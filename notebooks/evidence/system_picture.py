"""Draw the picture of the whole system in "How it works" from the scenario `phase7`.

Run `python -m notebooks.evidence.system_picture` after changing that scenario. The picture is plain
SVG text, so a test can require the stored file to equal it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby, zip_longest
from math import cos, sin, tau
from typing import NamedTuple

import sim
from notebooks.evidence.measurement import IMAGES
from sim.plots.style import PALETTE, SERIES
from sim.record.folder.store import write_text
from sim.world.agents.directory_settings import Hierarchical

FILE = IMAGES / "system.svg"
_CLOUDS = {"aws": "AWS GovCloud", "az": "Azure Government"}
_AGENTS_PER_DOT = 4_000
_DOTS_PER_ROW = 10
_WIDTH = 900
_MARGIN = 20
_BUS_Y = 196
"""The height of the line that joins the regions to the chain and to the global ring."""
_RING_Y = 345
_RING_RADIUS = 56
_GREY = "#8A8A8A"


class DrawnRegion(NamedTuple):
    """A region's contents, its colour and the middle of its column."""

    name: str
    validators: int
    agents: int
    colour: str
    x: float


def system_svg(scenario: sim.Scenario) -> str:
    """Return the picture. Raises ValueError for a network that it would misrepresent."""
    agents = scenario.agents
    if agents is None or agents.gateways is not None:
        raise ValueError("the picture needs agents, and every validator as a gateway")
    routing = agents.directory.routing
    if not isinstance(routing, Hierarchical) or routing.nodes.kind != "gateways":
        raise ValueError("the picture needs a hierarchical DHT of the gateways")
    total = scenario.validators.count
    validators = Counter(scenario.validators.placement.each(total))
    users = Counter(agents.placement.each(agents.count))
    width = (_WIDTH - 2 * _MARGIN) / len(validators)
    regions = [
        DrawnRegion(name, count, users[name], SERIES[at], _MARGIN + (at + 0.5) * width)
        for at, (name, count) in enumerate(sorted(validators.items()))
    ]
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {_WIDTH} 580" width="{_WIDTH}" '
        'font-family="DejaVu Sans, Verdana, sans-serif" text-anchor="middle">',
        '<rect width="100%" height="100%" fill="white"/>',
        *_clouds(regions, width),
        _line(regions[0].x, _BUS_Y, regions[-1].x, _BUS_Y),
        *_chain(total, scenario.quorum.levels_ppm[0] / 1e4),
        *_global_ring(regions, agents.directory.replicas),
        *(part for region in regions for part in _region(region)),
        _text(
            _WIDTH / 2,
            568,
            "Each large dot is one validator, which is also a gateway and a DHT node. "
            f"Each small dot is {_AGENTS_PER_DOT:,} agents.",
        ),
        "</svg>\n",
    ]
    return "\n".join(parts)


def _clouds(regions: Sequence[DrawnRegion], width: float) -> Iterator[str]:
    for provider, group in groupby(regions, lambda region: region.name.partition(":")[0]):
        inside = list(group)
        left = inside[0].x - width / 2 + 4
        yield _box(left, 214, len(inside) * width - 8, 332, "#F1F3F5")
        yield _text(left + len(inside) * width / 2 - 4, 536, _CLOUDS[provider], 14, "bold")
        for region in inside:
            yield _box(region.x - width / 2 + 11, 224, width - 22, 290, "white")


def _chain(validators: int, quorum_percent: float) -> Iterator[str]:
    x = 215
    yield _text(x, 28, "One chain", 14, "bold")
    yield _line(x - 130, 80, x + 130, 80)
    for left in range(x - 150, x + 150, 65):
        yield _box(left, 62, 40, 36, PALETTE["block"])
    yield _text(x, 128, f"All {validators} validators vote on each block of transactions.")
    yield _text(x, 146, f"A quorum is at least {quorum_percent:g} % of the voting weight.")
    yield _line(x, 158, x, _BUS_Y)


def _global_ring(regions: Sequence[DrawnRegion], replicas: int) -> Iterator[str]:
    x, y = 655, 104
    yield _text(x, 28, "One global DHT ring", 14, "bold")
    yield _line(x, y + 62, x, _BUS_Y)
    # Node ids are random, so the regions are mixed along the ring.
    mixed = zip_longest(*([region.colour] * region.validators for region in regions))
    yield from _ring(x, y, 205, 62, [colour for turn in mixed for colour in turn if colour])
    yield _text(x, y - 4, f"The registry keeps {replicas} replicas of an agent's record")
    yield _text(x, y + 14, f"here, and {replicas} in the ring of its home region.")


def _region(region: DrawnRegion) -> Iterator[str]:
    x = region.x
    yield _line(x, _BUS_Y, x, 224)
    yield _text(x, 248, region.name.partition(":")[2], 13, "bold")
    yield _text(x, 268, f"{region.validators} validators")
    for side in (-1, -0.4, 0.4, 1):
        angle = 0.7 * side
        end = x + _RING_RADIUS * sin(angle), _RING_Y + _RING_RADIUS * cos(angle)
        yield _line(x + 45 * side, 432, *end)
    yield from _ring(x, _RING_Y, _RING_RADIUS, _RING_RADIUS, [region.colour] * region.validators)
    yield _text(x, _RING_Y - 4, "regional")
    yield _text(x, _RING_Y + 12, "DHT ring")
    for dot in range(round(region.agents / _AGENTS_PER_DOT)):
        row, column = divmod(dot, _DOTS_PER_ROW)
        yield _dot(x + 12 * (column - (_DOTS_PER_ROW - 1) / 2), 440 + 10 * row, 2, region.colour)
    yield _text(x, 503, f"{region.agents:,} agents")


def _ring(x: float, y: float, across: float, up: float, colours: Sequence[str]) -> Iterator[str]:
    yield f'<ellipse cx="{x:g}" cy="{y:g}" rx="{across}" ry="{up}" fill="none" stroke="{_GREY}"/>'
    for at, colour in enumerate(colours):
        angle = tau * at / len(colours)
        yield _dot(x + across * sin(angle), y - up * cos(angle), 3.6, colour)


def _dot(x: float, y: float, radius: float, colour: str) -> str:
    return f'<circle cx="{x:.1f}" cy="{y:.1f}" r="{radius}" fill="{colour}"/>'


def _box(x: float, y: float, width: float, height: float, colour: str) -> str:
    return f'<rect x="{x:g}" y="{y:g}" width="{width:g}" height="{height}" rx="6" fill="{colour}"/>'


def _line(x1: float, y1: float, x2: float, y2: float) -> str:
    return f'<path d="M{x1:.1f} {y1:.1f}L{x2:.1f} {y2:.1f}" stroke="{_GREY}"/>'


def _text(x: float, y: float, text: str, size: int = 12, weight: str = "normal") -> str:
    return f'<text x="{x:g}" y="{y:g}" font-size="{size}" font-weight="{weight}">{text}</text>'


if __name__ == "__main__":
    write_text(FILE, system_svg(sim.load_scenario("phase7")))
