"""Measure the cost of signatures on the machine that runs the simulator."""

from __future__ import annotations

import os
from dataclasses import asdict
from functools import partial

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.answers.answer import Answer
from sim.answers.errors import Unworkable
from sim.experiments.base import PlainAnswer
from sim.paths import user_path
from sim.plots.simple import bars
from sim.record.folder.store import write_text
from sim.settings.values import plain_arguments
from sim.world.crypto import costs


@plain_arguments
def calibrate(file: str | os.PathLike[str] = "costs.json", samples: int = 200) -> Answer:
    """Benchmark signatures on this machine and write a cost table for `crypto.costs`.

    Args:
        file: The file to write.
        samples: The number of signatures to time for each suite.
    """
    if not (path := user_path(file)).parent.is_dir():
        raise Unworkable(f"{path.parent}: no such folder")
    models = costs.calibrate(samples=samples)
    write_text(path, costs.costs_text(models))
    data = pl.DataFrame(map(asdict, models.values()))
    times = data.select(
        "suite", "verify_ns", "sign_fixed_ns", "sign_attempt_ns", "keygen_ns"
    ).rows()
    heads = ("verify", "sign: fixed part", "sign: each attempt", "generate keys")
    rows = [(suite, *(f"{ns / 1000:,.1f}" for ns in each)) for suite, *each in times]
    card = Card(
        title="CPU time per signature on this machine",
        table=TextTable(("suite", *(f"{head} (us)" for head in heads)), rows),
        footer=f"wrote {path}; use it with --set crypto.costs={path}",
    )
    draw = partial(bars, card.title, "time to verify (us)", {e[0]: e[1] / 1000 for e in times})
    return PlainAnswer("calibrate", card, {"costs": data}, draw, {"file": path})
