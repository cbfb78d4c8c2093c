"""Draw a replayed time window as a space-time diagram, with an arrow for each message."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, get_args

import polars as pl

from sim.analysis.formatting import thousands
from sim.analysis.message_trace import NOBODY, ReplayEvent, Scene
from sim.monitor.base import kind_of
from sim.plots.style import FAINT, INK, PALETTE, SERIES, literal, new_figure, shorten_name, style
from sim.protocol.messages import Message

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure
    from matplotlib.lines import Line2D

KINDS = {
    "proposal": SERIES[0],
    "vote": SERIES[1],
    "timeout": SERIES[2],
    "timeout_certificate": SERIES[3],
    "late_votes": SERIES[4],
    "evidence": SERIES[5],
}
"""The colours of the consensus messages. All other kinds share the colour `OTHER`."""
OTHER = SERIES[6]
HEADED = 600
"""Up to this many arrows get heads. With more, a dot marks where each one ends."""
_MS = 1e6
_MARKS: dict[str, tuple[str, str, str]] = {
    "proposed": ("s", KINDS["proposal"], "proposes"),
    "certified": ("D", KINDS["vote"], "forms the first QC"),
    "timeout_certified": ("D", KINDS["timeout_certificate"], "has a timeout certificate"),
    "timed_out": ("v", KINDS["timeout"], "times out"),
    "committed": ("o", INK, "commits"),
    "down": ("X", PALETTE["fault"], "goes down"),
    "up": ("P", SERIES[1], "recovers"),
    "accused": ("*", KINDS["evidence"], "is accused"),
    "violated": ("8", PALETTE["failure"], "invariant violated"),
}
"""The marker, the colour and the label of each event on a validator's line."""
_HISTORIES = (("<", PALETTE["block"]), (">", PALETTE["failure"]))
"""The marker and the colour of commits in each of two conflicting histories."""
_RULED = {"violated": (PALETTE["failure"], "-"), "level": (INK, ":"), "disturbed": (OTHER, ":")}
"""The colour and the line style of the events that concern all validators."""


@style()
def draw(
    shown: Scene, seed: int, validators: Sequence[int] | None = None, *, ax: Axes | None = None
) -> Figure:
    """Draw a time window, for the given `validators` or for all that are involved.

    Duplicates that a receiver drops are left out. Raises ValueError if there is nothing to draw,
    and ModuleNotFoundError if Matplotlib is not installed.
    """
    nodes = shown.involved() if validators is None else tuple(validators)
    if not nodes:
        raise ValueError("this time window has no events; choose a longer one")
    rank = {node: place for place, node in enumerate(nodes)}
    rows = shown.messages.filter(
        pl.col("source").is_in(nodes),
        pl.col("destination").is_in(nodes),
        pl.col("reason") != "duplicate",
    )
    start = shown.stretch.from_ns
    caption = f"seed {seed}, replicate {shown.stretch.replicate}, {rows.height:,} messages"
    size = (9.5, min(10.5, 2.0 + 0.34 * len(nodes)))
    figure, (axis,) = new_figure(caption, size=size, ax=ax)
    end = max(start + 1, shown.stretch.to_ns)
    margin = (end - start) / 50
    axis.set_xlim((start - margin) / _MS, (end + margin) / _MS)
    _lines(axis, shown, rank)
    _draw_messages(axis, rows, rank)
    _draw_event_marks(axis, shown.inside(), rank)
    _heights(axis, shown.inside(), rank)
    _rules(axis, shown.inside())
    step = max(1, len(nodes) // 30)
    names = [
        literal(f"{node} {shorten_name(shown.names.get(node, ''))}".strip())
        + (" (attacker)" if node in shown.attackers else "")
        for node in nodes
    ]
    axis.set_yticks(range(0, len(nodes), step), names[::step])
    axis.set(ylim=(len(nodes) - 0.4, -0.6 - 0.9 * step), ylabel="validator")
    axis.set(xlabel="simulated time (ms)", title="Messages between validators")
    axis.xaxis.set_major_formatter(thousands)
    axis.grid(visible=False, axis="y")
    look: dict[str, Any] = {"fontsize": 7, "columnspacing": 1.2, "handletextpad": 0.4}
    handles = _legend(rows, [seen for seen in shown.inside() if seen.node in rank])
    if step > 1 and rank.keys() & shown.attackers:
        # Not every row has a label, so the legend must explain the bands.
        handles += axis.plot([], [], color=PALETTE["attack"], alpha=0.3, lw=6, label="attacker")
    if ax is None:
        figure.legend(handles=handles, loc="outside upper center", ncols=7, **look)
    else:
        ax.legend(handles=handles, loc="upper left", bbox_to_anchor=(1.01, 1), **look)
    return figure


def _lines(axis: Axes, shown: Scene, rank: dict[int, int]) -> None:
    """Draw each validator's line, dotted while it is down and on a band if it is an attacker."""
    start, end = shown.stretch.from_ns, shown.stretch.to_ns
    wide = 0.7 if len(rank) <= 30 else 0.25
    for node, place in rank.items():
        if node in shown.attackers:
            band = [place - 0.3] * 2, [place + 0.3] * 2
            axis.fill_between(axis.get_xlim(), *band, color=PALETTE["attack"], alpha=0.18, lw=0)
        since = 0
        up = True
        for seen in shown.happenings:
            if seen.node == node and seen.kind in ("down", "up"):
                _draw_lifeline(axis, place, (max(since, start), seen.time_ns), up, wide)
                since = seen.time_ns
                up = seen.kind == "up"
        _draw_lifeline(axis, place, (max(since, start), end), up, wide)


def _draw_lifeline(axis: Axes, place: int, ends: tuple[int, int], up: bool, wide: float) -> None:
    """Draw a validator's line in row `place` between two times in ns, dotted while it is down."""
    began, ended = ends
    if ended > began:
        look: dict[str, Any] = {"color": FAINT, "alpha": 0.6, "lw": wide}
        if not up:
            look = {"color": PALETTE["fault"], "alpha": 0.5, "lw": 0.7, "ls": (0, (1, 3))}
        axis.plot([began / _MS, ended / _MS], [place, place], zorder=1, **look)


def _draw_messages(axis: Axes, rows: pl.DataFrame, rank: dict[int, int]) -> None:
    """Draw messages between the rows that `rank` gives validators, with dropped ones dashed."""
    from matplotlib.collections import LineCollection
    from matplotlib.patches import FancyArrowPatch

    heads = rows.height <= HEADED
    alpha = 0.8 if heads else max(0.12, min(0.6, 1500 / rows.height))
    colours = _colours(rows)
    for kind in [*colours, ""]:
        mine = pl.col("kind") == kind if kind else ~pl.col("kind").is_in(list(colours))
        colour = colours.get(kind, OTHER)
        whole = []
        broken = []
        ends = []
        for r in rows.filter(mine).iter_rows(named=True):
            sent = r["sent_ns"] / _MS
            ended = r["ended_ns"] / _MS
            a, b = rank[r["source"]], rank[r["destination"]]
            if r["outcome"] != "dropped":
                whole.append(((sent, a), (ended, b)))
                continue
            # A lost message has no arrival time, so its line breaks off part of the way.
            last = max(ended, r["departed_ns"] / _MS)
            broken.append(((sent, a), (last, a + 0.6 * (b - a))))
            ends.append((last, a + 0.6 * (b - a)))
        if heads:
            for begin, end in whole:
                arrow = FancyArrowPatch(
                    begin, end, arrowstyle="-|>", mutation_scale=5, shrinkA=0, shrinkB=0,
                    color=colour, lw=0.7, alpha=alpha, zorder=2 + (kind == "proposal"),
                )  # fmt: skip
                axis.add_patch(arrow)
        else:
            axis.add_collection(LineCollection(whole, colors=colour, linewidths=0.45, alpha=alpha))
            points = [end for _, end in whole]
            axis.plot(*_xs_and_ys(points), ".", ms=1.2, color=colour, alpha=alpha, zorder=2)
        lost = LineCollection(broken, colors=colour, linewidths=0.6, alpha=alpha, linestyles="--")
        axis.add_collection(lost)
        axis.plot(*_xs_and_ys(ends), "x", ms=4 if heads else 2, color=colour, alpha=alpha, zorder=3)


def _colours(rows: pl.DataFrame) -> dict[str, str]:
    """Return a colour for each kind of message. Other protocols' kinds get the unused ones."""
    sent = rows["kind"].unique(maintain_order=True).to_list()
    fixed = {kind: colour for kind, colour in KINDS.items() if kind in sent}
    left = [colour for colour in KINDS.values() if colour not in fixed.values()]
    built_in = [kind_of(each) for each in get_args(Message)]
    return fixed | dict(zip((kind for kind in sent if kind not in built_in), left, strict=False))


def _xs_and_ys(points: Sequence[tuple[float, float]]) -> tuple[list[float], list[float]]:
    return [x for x, _ in points], [y for _, y in points]


def _look(seen: ReplayEvent) -> tuple[str, str, str] | None:
    """Return the marker, the colour and the label of an event on a validator's line."""
    if seen.kind == "entered" and seen.note == "timeout":
        return "|", KINDS["timeout"], "enters a view on timeout"
    if seen.branch:
        marker, colour = _HISTORIES[(seen.branch - 1) % len(_HISTORIES)]
        return marker, colour, f"commits on branch {seen.branch}"
    return _MARKS.get(seen.kind)


def _draw_event_marks(axis: Axes, events: Sequence[ReplayEvent], rank: dict[int, int]) -> None:
    """Draw a marker for each event on the row that `rank` gives its validator."""
    size = 4.5 if len(rank) <= 30 else 2.2
    points: dict[tuple[str, str, str], list[tuple[float, float]]] = {}
    for seen in events:
        if (look := _look(seen)) and seen.node in rank:
            points.setdefault(look, []).append((seen.time_ns / _MS, rank[seen.node]))
    for (marker, colour, label), places in points.items():
        # Other events can coincide with a commit, so larger markers lie beneath smaller ones.
        # Conflicting commits lie above everything.
        scale = {"s": 1.3, "D": 1.9, "8": 3.4, "|": 2.0, "<": 1.8, ">": 1.8}.get(marker, 1.0)
        edge: dict[str, Any] = {} if marker == "|" else {"mec": "white", "mew": 0.4}
        axis.plot(
            *_xs_and_ys(places), marker, ms=size * scale, color=colour, label=label,
            zorder=7 if marker in "<>" else 7 - scale, **edge,
        )  # fmt: skip


def _heights(axis: Axes, events: Sequence[ReplayEvent], rank: dict[int, int]) -> None:
    """Label the first commit of each conflicting history with its height."""
    conflicting = [seen for seen in events if seen.branch and seen.note and seen.node in rank]
    for seen in {seen.branch: seen for seen in reversed(conflicting)}.values():
        x = seen.time_ns / _MS
        is_late = x > sum(axis.get_xlim()) / 2
        axis.annotate(
            literal(seen.note), (x, rank[seen.node]), xytext=(-3 if is_late else 3, 8), fontsize=7,
            textcoords="offset points", ha="right" if is_late else "left", color=INK, zorder=7,
        )  # fmt: skip


def _rules(axis: Axes, events: Sequence[ReplayEvent]) -> None:
    """Draw a labelled vertical line for each event that concerns all validators."""
    left, right = axis.get_xlim()
    named: dict[str, None] = {}
    for seen in events:
        if seen.kind in _RULED and (seen.node == NOBODY or seen.note not in named):
            colour, line = _RULED[seen.kind]
            x = seen.time_ns / _MS
            axis.axvline(x, color=colour, lw=0.9, ls=line, zorder=1)
            # The label points to the middle, so that the edge of the figure cannot cut it.
            is_late = x > (left + right) / 2
            text = f"{seen.note} violated" if seen.kind == "violated" else seen.note
            axis.annotate(
                literal(text.replace("_", " ")), (x, 1.0), xycoords=("data", "axes fraction"),
                xytext=(-3 if is_late else 3, -8 - 8 * (len(named) % 3)), fontsize=7, color=colour,
                textcoords="offset points", ha="right" if is_late else "left",
            )  # fmt: skip
            named[seen.note] = None


def _legend(rows: pl.DataFrame, events: Sequence[ReplayEvent]) -> list[Line2D]:
    """Return a legend entry for each kind of message and event that is drawn."""
    from matplotlib.lines import Line2D

    sent = rows["kind"].unique().to_list()
    kinds = [(kind.replace("_", " "), colour) for kind, colour in _colours(rows).items()]
    if len(kinds) < len(sent):
        kinds.append(("other messages", OTHER))
    handles = [Line2D([], [], color=colour, lw=1.2, label=kind) for kind, colour in kinds]
    if (rows["outcome"] == "dropped").any():
        look: dict[str, Any] = {"ls": "--", "marker": "x", "ms": 4, "lw": 0.8}
        handles.append(Line2D([], [], color=OTHER, label="lost", **look))
    for marker, colour, label in dict.fromkeys(filter(None, map(_look, events))):
        handles.append(Line2D([], [], color=colour, marker=marker, ls="", ms=5, label=label))
    return handles
