"""Headline figures agree with an independent recount, and never get better in a worse network."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import polars as pl
import pytest

from sim import open_run
from sim.settings.quantities import Approximate, AtLeast
from tests.analysis.recount import quorum_times, recount, table_reader
from tests.engine.worlds import AGENTS, WEST, Ran, on_disk

SEVEN = {"count": 7, "placement": [WEST]}


def down(nodes: Sequence[int], at: str, until: str | None = None) -> dict[str, Any]:
    fault = {"kind": "crash", "nodes": {"ids": list(nodes)}, "at": at}
    return fault if until is None else fault | {"until": until}


WORLDS: dict[str, dict[str, Any]] = {
    "a restart and a link that doubles": {
        "faults": [
            down([5], "1 s", "3 s"),
            {"kind": "link_duplication", "from": {"ids": [1]}, "at": "1 s", "probability": "30 %"},
        ],
    },
    "a halted chain": {"faults": [down([4, 5, 6], "2 s")]},
    "a final stall": {"faults": [down([4, 5, 6], "2 s", "7 s")]},
    "double voters": {"adversaries": [{"kind": "double_vote", "nodes": {"ids": [0, 1]}}]},
}


def _agrees(metric: int | None, recounted: int | None, is_bucketed: bool) -> bool:
    """Compare two figures. The recount of a large run takes the upper edges of its fine buckets."""
    if is_bucketed and isinstance(metric, Approximate) and recounted is not None:
        return metric.least <= recounted <= metric.most
    if is_bucketed and isinstance(metric, AtLeast) and recounted is not None:
        return metric <= recounted <= metric + metric // 512
    return metric == recounted


def differences(done: Any) -> list[str]:
    """Return the figures of a run that the recount does not find, by replicate."""
    found = []
    opened = open_run(done.path)
    for result in done.results:
        halted = result.metrics["halted_since_ns"] is not None
        stalled = bool(result.metrics["stalled_since_ns"])
        read = table_reader(opened, result.point, result.replicate)
        bounds = [name for name, value in result.metrics.items() if isinstance(value, AtLeast)]
        anew = recount(read, halted=halted, stalled=stalled, bounds=bounds)
        has_buckets = bool((read("fine_latency")["second"] < 0).any())
        found += [
            f"point {result.point}, replicate {result.replicate}, {name}: "
            f"{result.metrics[name]}, recounted {value}"
            for name, value in anew.items()
            if not _agrees(result.metrics[name], value, has_buckets and "_latency_p" in name)
        ]
    return found


@pytest.mark.integration
@pytest.mark.parametrize("name", WORLDS)
def test_the_recount_finds_the_same_figures(name: str, tmp_path: Path) -> None:
    sections = {"duration": "6 s", "agents": AGENTS, "validators": SEVEN, **WORLDS[name]}
    done = on_disk(tmp_path, record={"detail": "messages"}, **sections)
    assert not differences(done.outcome)
    read = table_reader(done.run, 0, 0)
    had = read("blocks").filter(pl.col("quorum_committed_ns") >= 0)
    anew = had.join(quorum_times(read), on="block", how="left")
    assert had.height > 20
    assert anew.filter(pl.col("when") != pl.col("quorum_committed_ns")).is_empty()
    _messages_add_up(done)


def _messages_add_up(done: Ran) -> None:
    """Every copy that the wires saw was offered, and ended as the traffic says."""
    copies = done.frame("messages").group_by("outcome").len()
    seen = {str(outcome): count for outcome, count in copies.iter_rows()}
    rows = done.frame("traffic").filter(pl.col("lane") == "consensus")
    told = dict(rows.group_by("outcome").agg(pl.col("messages").sum()).iter_rows())
    assert told["offered"] == sum(seen.values())
    assert told["delivered"] == seen["delivered"] + seen.get("corrupted", 0)
    assert told.get("dropped", 0) == seen.get("dropped", 0)


# -- worse networks -------------------------------------------------------------------------------

CRASHED = {
    f"{n} of 7 down": {"faults": [down(range(7 - n, 7), "2 s")] if n else []} for n in (0, 2, 4)
}
CUT_LINKS = {
    f"{share} % lost": {
        "faults": [
            {
                "kind": "link_loss",
                "from": {"ids": [0, 1, 2]},
                "at": "2 s",
                "probability": f"{share} %",
            }
        ]
        if share
        else []
    }
    for share in (0, 5, 20)
}
SLOW_LINKS = {
    f"{ms} ms more": {
        "faults": [
            {"kind": "link_delay", "from": {"ids": [0, 1, 2]}, "at": "2 s", "amount": f"{ms} ms"}
        ]
        if ms
        else []
    }
    for ms in (0, 200, 3000)
}


def load_of(rate: str, what: str = "transactions") -> dict[str, Any]:
    flow = {"arrivals": {"kind": "poisson", "rate": rate}, "size": "20 KiB"}
    return {
        "network": {"bandwidth": "100 Mbit/s"},
        "agents": {**AGENTS, "workload": {what: flow}},
    }


LOADS = {rate: load_of(rate) for rate in ("0.5 /s", "5 /s", "15 /s")}
MESSAGES = {rate: load_of(rate, "messages") for rate in ("1 /s", "20 /s", "60 /s")}


@pytest.mark.integration
@pytest.mark.parametrize(
    "steps",
    [
        pytest.param(CRASHED, id="crashed"),
        pytest.param(LOADS, id="load", marks=pytest.mark.slow),
        pytest.param(MESSAGES, id="message load", marks=pytest.mark.slow),
        pytest.param(CUT_LINKS, id="loss", marks=pytest.mark.slow),
        pytest.param(SLOW_LINKS, id="delay"),
    ],
)
def test_no_figure_gets_better_as_a_network_gets_worse(
    steps: Mapping[str, dict[str, Any]], tmp_path: Path
) -> None:
    """The worst network's latencies and gaps are the largest, but for a tenth."""
    seen = [
        on_disk(
            tmp_path / name.split()[0],
            **{"duration": "12 s", "agents": AGENTS, "validators": SEVEN, **step},
        )
        .outcome.results[0]
        .metrics
        for name, step in steps.items()
    ]
    has_stalled = seen[-1]["stalled_since_ns"] is not None
    for name in seen[0]:
        if has_stalled and name.startswith("block_latency"):
            # A stall delays only a few blocks, so the latency may be low, but must be marked.
            assert isinstance(seen[-1][name], AtLeast), name
        elif name.endswith(("_p50_ns", "_p99_ns", "_gap_ns")):
            values = [metrics[name] for metrics in seen if metrics[name] is not None]
            # Under any overload the longest gap is one view that times out, sooner or later.
            least = 0.8 if steps is LOADS and name == "longest_commit_gap_ns" else 0.9
            assert not values or values[-1] >= least * max(values), (name, values)
