"""The recorded messages of a replicate: its own, and those of the replays stored beside it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import polars as pl

from sim.analysis.events import merge_spans
from sim.export.viewer.source import ReplicateWindow, columns, seconds
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import Run, RunError, open_run
from sim.record.tables.definitions import table_of

MOST_MESSAGES = 30_000


def messages_of(source: ReplicateWindow, focus_ns: int) -> dict[str, Any]:
    """Return the messages of the window, at most `MOST_MESSAGES` around the time `focus_ns`.

    `recorded` lists the periods in which messages were recorded, and `held` is the period whose
    messages the page has.
    """
    data = source.data
    table = table_of("messages")
    frames = [pl.LazyFrame(schema=table.schema)]
    periods = list[tuple[int, int]]()
    for run in (data.run, *_replays(source)):
        with suppress(NotRecorded):
            rows = run.table("messages", point=data.point, replicate=data.replicate)
            window = None if run.detail == "messages" else run.window
            end_ns = source.end_ns if run.replay_of is None else run.replay_of["end_ns"]
            for from_ns, to_ns in periods:  # Recordings may overlap.
                rows = rows.filter((pl.col("ended_ns") < from_ns) | (pl.col("sent_ns") > to_ns))
            frames.append(rows.select(table.names))
            periods.append((0, end_ns) if window is None else (window.from_ns, window.to_ns))
    sent = pl.col("sent_ns")
    inside = pl.concat(frames).filter(pl.col("ended_ns") >= source.from_ns, sent <= source.to_ns)
    order = ("sent_ns", "source", "destination", "ended_ns", "kind")
    nearest = inside.bottom_k(MOST_MESSAGES + 1, by=[(sent - focus_ns).abs(), *order]).collect()
    kept = nearest.sort(order)
    held = (source.from_ns, source.to_ns)
    if kept.height > MOST_MESSAGES:
        held = (kept["sent_ns"][1] + 1, kept["sent_ns"][-1] - 1)
        kept = kept[1:]
    fate = pl.concat_str(pl.col("outcome").cast(pl.String), "reason", separator=" ")
    kept = kept.with_columns(fate=fate.str.strip_chars())
    labels = {name: kept[name].unique().sort().to_list() for name in ("kind", "fate")}
    numbered = (pl.col(n).cast(pl.Enum(labels[n])).to_physical() for n in labels)
    shown = kept.select(*order[:4], "epoch", "view", "size_bytes", *numbered)
    return {
        "rows": columns(shown),
        "kinds": labels["kind"],
        "fates": labels["fate"],
        "recorded": [list(map(seconds, period)) for period in merge_spans(periods)],
        "held": list(map(seconds, held)),
    }


def _replays(source: ReplicateWindow) -> Iterator[Run]:
    """Yield the complete replays of the replicate that are in the same folder as its run."""
    data = source.data
    own = source.data.run.path.resolve()
    wanted = {"run": own.name, "point": data.point, "replicate": data.replicate}
    for manifest in sorted(own.parent.glob("*/manifest.json")):
        with suppress(RunError, OSError):
            run = open_run(manifest.parent)
            if wanted.items() <= dict(run.replay_of or {}).items() and run.state == "complete":
                yield run
