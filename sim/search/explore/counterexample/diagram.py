"""The space-time diagram of a counterexample, with the names of its blocks and its faults."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from textwrap import fill
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias

import polars as pl

from sim.analysis.message_trace import STATEMENTS, Scene, Stretch, scene
from sim.plots.spacetime import draw
from sim.plots.style import literal
from sim.record.folder.runs import Run
from sim.search.explore.rounds.network import SmallNetwork

if TYPE_CHECKING:
    from matplotlib.figure import Figure

Labels: TypeAlias = Mapping[tuple[int, int], list[str]]
"""The names of blocks, by round and validator, in the order of time."""
_LABELS = 2
"""The most blocks that one label of the diagram names."""
_WIDTH = 150
"""The most characters in a line below the diagram."""
_LABELS_ACROSS = 20
"""About how many labels fit side by side in the diagram."""


class DelayedMessage(NamedTuple):
    """A message that a script rule holds back until the round `released`."""

    kind: str
    view: int | None
    source: int
    destination: int
    released: int


def diagram(
    run: Run,
    network: SmallNetwork,
    last: int,
    proposed: Labels,
    final: Labels,
    faults: Sequence[tuple[int, str]],
    delayed: Mapping[DelayedMessage, int],
) -> Figure:
    """Draw a run of a counterexample up to round `last`.

    Each of `faults` has its round, and each of `delayed` the round in which its sender made it.
    """
    window = Stretch(0, 0, 0, (2 * last + 1) * network.round_ns // 2)
    shown = _from_their_making(scene(run, window), delayed, network.round_ns)
    # What an attacker commits means nothing, and the names of blocks replace their heights.
    events = tuple(
        each._replace(note="") if each.kind == "committed" else each
        for each in shown.happenings
        if each.kind != "committed" or each.node not in shown.attackers
    )
    figure = draw(replace(shown, happenings=events), network.seed, range(network.size))
    axis = figure.axes[0]
    rounds = range(1, last + 1, 1 + last // 30)
    axis.set_xticks([at * network.round_ns / 1e6 for at in rounds], list(map(str, rounds)))
    axis.set_xlabel("round")
    label: dict[str, Any] = {"textcoords": "offset points", "fontsize": 7, "zorder": 8}
    label["bbox"] = {"fc": "white", "ec": "none", "alpha": 0.8, "pad": 0.3}
    for labels, rise in ((final, 7), (proposed, -12)):
        for (at, node), names in _merge_labels(labels, last).items():
            text = ", ".join(names) if len(names) <= _LABELS else f"{len(names)} blocks"
            place = (at * network.round_ns / 1e6, node)
            axis.annotate(text, place, (0, rise), ha="center", **label)
    edge = axis.get_xaxis_transform()
    for at in dict.fromkeys(at for at, _ in faults):
        place = (at * network.round_ns / 1e6, 1)
        axis.annotate("!", place, (0, -19), edge, ha="center", weight=700, **label)
    below = "\n".join(fill(f"! round {at}: {text}", _WIDTH) for at, text in faults)
    axis.annotate(literal(below), (0, 0), (0, -32), "axes fraction", va="top", **label)
    figure.set_figheight(figure.get_figheight() + 0.125 * len(below.splitlines()))
    return figure


def _from_their_making(shown: Scene, delayed: Mapping[DelayedMessage, int], round_ns: int) -> Scene:
    """Move each delayed message's send time from its release, as recorded, to its creation."""
    times_ns = []
    events_ns: dict[tuple[str | None, int, int, int], int] = {}
    columns = "kind", "view", "source", "destination", "sent_ns"
    for kind, view, source, destination, sent_ns in shown.messages.select(columns).iter_rows():
        message = DelayedMessage(kind, view, source, destination, sent_ns // round_ns)
        made = delayed.get(message) or delayed.get(message._replace(view=None))
        times_ns.append(sent_ns if made is None else made * round_ns)
        if made is not None:
            events_ns[STATEMENTS.get(kind), source, view, sent_ns] = times_ns[-1]
    events = [
        e._replace(time_ns=events_ns.get((e.kind, e.node, e.view, e.time_ns), e.time_ns))
        for e in shown.happenings
    ]
    events.sort(key=lambda each: each.time_ns)
    messages = shown.messages.with_columns(sent_ns=pl.Series(times_ns, dtype=pl.Int64))
    return replace(shown, happenings=tuple(events), messages=messages)


def _merge_labels(labels: Labels, last: int) -> Labels:
    """Return the labels up to round `last`, and join those of a validator that would overlap."""
    merged = dict[tuple[int, int], list[str]]()
    before = dict[int, int]()
    for (at, node), names in labels.items():
        if at <= last:
            if node not in before or at - before[node] > last // _LABELS_ACROSS:
                before[node] = at
            merged.setdefault((before[node], node), []).extend(names)
    return merged
