"""The messages of one connection keep their order."""

from __future__ import annotations

import polars as pl

from sim.search.draws import Rng
from sim.world.network.links import DELAY, DUPLICATE
from tests.laws.case import Case
from tests.laws.cuts import ARRIVED
from tests.laws.lawbook import Claims, law


def _is_handled_in_order(case: Case) -> bool:
    """Return whether nothing may change the order after the messages have left their sender."""
    if case.draft.get("protocol.kind") == "program":
        return bool(case.draft.get("protocol.ordered"))
    if case.draft.get("consensus.dissemination.graph"):
        return False  # The row of a hop that is only passed on ends without any verification.
    rules = case.probe.world.transport.paths.rules
    is_ruled = any(rule.verdict in (DELAY, DUPLICATE) for rule in rules)
    has_one_worker = all(node.cpu.workers == 1 for node in case.probe.world.nodes)
    return has_one_worker and not is_ruled


@law()
def messages_of_a_connection_keep_their_order(case: Case, rng: Rng) -> Claims:
    """Of two messages for one peer, the later one does not leave first, nor is it handled first."""
    if case.records_whole_paths:
        return
    if case.draft.get("consensus.fair_queueing") is not None:
        return  # A message waits in a fair queue before it enters its connection.
    # A row without a size stands for a block that was rebuilt from chunks.
    rows = case.table("messages").filter(ARRIVED, pl.col("size_bytes") > 0)
    rows = rows.unique(("source", "destination", "sent_ns", "departed_ns"), keep="first")
    steps = {"departed_ns": "left"}
    if _is_handled_in_order(case):
        steps["ended_ns"] = "was handled"
    for column, verb in steps.items():
        latest_ns = pl.col(column).cum_max().over("source", "destination")
        early = rows.sort("sent_ns", column).filter(pl.col(column) < latest_ns)
        for row in early.head(1).iter_rows(named=True):
            message = f"a {row['kind']} from {row['source']} to {row['destination']}"
            yield False, f"{message} {verb} at {row[column]:,} ns, before an earlier one"
        if len(rows):
            yield True, ""
