"""Nothing crosses a cut: no message, block, batch, transaction or message of an agent."""

from __future__ import annotations

import math
from itertools import permutations, product

import polars as pl

from sim.protocol.units import SECOND_NS
from sim.search.draws import Rng
from tests.laws.case import Case
from tests.laws.lawbook import Claims, law
from tests.laws.reach import Reach

ARRIVED = pl.col("outcome").is_in(("delivered", "corrupted"))
_BATCH_SLACK = 4
"""Simple clients give their transactions to the validators in batches of up to this many."""


@law()
def no_message_crosses_a_cut(case: Case, rng: Rng) -> Claims:
    """No message arrives that left over a cut link, or came from or to a crashed validator."""
    if (reach := Reach(case)).is_whole:
        return
    is_mesh = case.records_whole_paths
    rows = case.table("messages").filter(ARRIVED)
    for source, target, kind, sent_ns, left_ns, ended_ns, size in rows.select(
        "source", "destination", "kind", "sent_ns", "departed_ns", "ended_ns", "size_bytes"
    ).iter_rows():
        is_open = reach.opens_ns(source, target, left_ns) == left_ns
        # One row stands for a whole path through a mesh, or for a block rebuilt from chunks.
        if (is_mesh or not size) and not is_open:
            is_open = reach.earliest_ns([source], sent_ns)[target] <= ended_ns
        are_up = not (reach.is_down(source, sent_ns) or reach.is_down(target, ended_ns))
        yield is_open and are_up, f"a {kind} of {source} at {sent_ns:,} ns reached {target}"


@law()
def no_block_crosses_a_cut(case: Case, rng: Rng) -> Claims:
    """No validator commits a block before the proposer can have reached it."""
    if (reach := Reach(case)).is_whole:
        return
    blocks = case.table("blocks").filter(pl.col("proposed_ns") >= 0)
    earliest = {
        block: reach.earliest_ns([proposer], at_ns)
        for block, proposer, at_ns in blocks.select("block", "proposer", "proposed_ns").iter_rows()
    }
    for block, node, at_ns in case.table("commits").select("block", "node", "time_ns").iter_rows():
        if block in earliest:
            yield at_ns >= earliest[block][node], f"{node} committed {block[:8]} at {at_ns:,} ns"


@law()
def no_bytes_cross_a_cut(case: Case, rng: Rng) -> Claims:
    """No lane delivers anything between two regions that have been apart since the start."""
    if (reach := Reach(case)).is_whole:
        return
    for source, target in permutations(dict.fromkeys(case.regions), 2):
        earliest = reach.earliest_ns(case.nodes_ever_in(source), 0)
        apart_ns = min(earliest[node] for node in case.nodes_ever_in(target))
        if apart_ns > SECOND_NS:
            early = (pl.col("second") + 1) * SECOND_NS < apart_ns, pl.col("lane") != "agents"
            pair = {"source_region": source, "destination_region": target}
            crossed = case.total("traffic", "bytes", *early, ARRIVED, **pair)
            yield not crossed, f"{crossed:,} bytes from {source} reached {target}"


def _majority_ns(earliest: list[float], weights: list[dict[int, int]]) -> float:
    """Return when more than half of the weight, in any epoch, can first know something."""
    return min(
        at_ns
        for at_ns, weight in product(earliest, weights)
        if 2 * sum(share for node, share in weight.items() if earliest[node] <= at_ns)
        > sum(weight.values())
    )


@law()
def no_transaction_of_a_client_crosses_a_cut(case: Case, rng: Rng) -> Claims:
    """A client's transaction commits only once its validator can have reached a majority."""
    if "clients" not in case.draft.settings or (reach := Reach(case)).is_whole:
        return
    weights, seconds = case.weights, range(case.draft.end_ns // SECOND_NS)
    commits_ns = [
        [_majority_ns(reach.earliest_ns([node], s * SECOND_NS), weights) for s in seconds]
        for node in reach.nodes
    ]
    rows = case.table("traffic").filter(lane="agents")
    for (region,), own in rows.partition_by("source_region", as_dict=True).items():
        nodes = case.nodes_in(region)
        offered = own.filter(outcome="offered").select("second", "messages").rows()
        for last in seconds:
            possible = sum(
                math.ceil(count / len(nodes)) + _BATCH_SLACK
                for (second, count), node in product(offered, nodes)
                if commits_ns[node][second] < (last + 1) * SECOND_NS
            )
            served = own.filter(ARRIVED, pl.col("second") <= last)["messages"].sum()
            words = f"{served:,} transactions from {region} were committed in {last + 1} s"
            yield served <= possible, f"{words}, but at most {possible:,} reached a majority"


def _gateways(case: Case, reach: Reach, region: str) -> list[int]:
    """Return the validators that the agents of a region may use."""
    own = case.nodes_in(region)
    agents = case.scenario.agents
    if agents is None:
        return list(reach.nodes) if len(own) < 2 else own
    is_re_homed = agents.directory.re_home and any(reach.down[n] for n in own)
    # With failover, they also leave a gateway that is cut off, slow or lying.
    may_move = agents.failover is not None or is_re_homed
    return list(reach.nodes) if may_move or len(own) < 2 else own


@law()
def no_request_of_an_agent_crosses_a_cut(case: Case, rng: Rng) -> Claims:
    """A message needs a path between the two agents' gateways, and a transaction to a majority."""
    reach = Reach(case)
    if "agents" not in case.draft.settings or reach.is_whole:
        return
    gateways = {region: _gateways(case, reach, region) for region in case.regions}
    weights = case.weights
    rows = case.table("samples").filter(ARRIVED, pl.col("kind").is_in(("message", "transaction")))
    for kind, source, target, created_ns, finished_ns in rows.select(
        "kind", "source_region", "destination_region", "created_ns", "finished_ns"
    ).iter_rows():
        earliest = reach.earliest_ns(gateways[source], created_ns)
        if kind == "message":
            least_ns = min(earliest[node] for node in gateways[target])
        else:
            least_ns = _majority_ns(earliest, weights)
        words = f"a {kind} from {source} at {created_ns:,} ns was served at {finished_ns:,} ns"
        yield finished_ns >= least_ns, f"{words}, but there was no path before {least_ns:,} ns"
