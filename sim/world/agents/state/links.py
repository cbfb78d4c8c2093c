"""The delay, loss, bandwidth and usage of the links between nodes, and of agents' access links."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from sim.world.agents.kinds import PPB
from sim.world.agents.parameters import AgentParameters, per_node
from sim.world.agents.state.codes import CELLS
from sim.world.agents.state.rows import I32, U8
from sim.world.chance import I64
from sim.world.kernels.compiler import by_address
from sim.world.network.jitter import shape_table
from sim.world.network.tables import NetworkTables


class LinkUseArrays(NamedTuple):
    """The link usage of agents' messages. The arrays have no nodes if links are not metered."""

    bits: I64
    """Bits by [direction, node, time step % CELLS], for the steps not yet reported."""
    through_ns: I64
    """When the last message batch finished transmission, by [direction + 2 x leg, node]."""


@by_address
class Timing(NamedTuple):
    """The median delay and spread of each of a set of links, and their common jitter shape."""

    median_ns: I64
    spread_ns: I64
    shape: I64
    packed: I64
    """The values median << 32 | spread."""
    steps: I64
    """The values shape << 32 | difference to the next entry; empty if a value exceeds 31 bits."""


def timing_of(median_ns: I64, spread_ns: I64, shape: I64) -> Timing:
    """Return the `Timing` of links that are numbered in the order of the flattened medians."""
    median_ns = median_ns.ravel()
    spread_ns = spread_ns.ravel()
    rises = np.diff(shape)
    lows = np.concatenate((median_ns, spread_ns, rises))
    fit = lows.min() >= 0 and max(lows.max(), np.abs(shape).max()) < 1 << 31
    steps = shape[:-1] << 32 | rises
    return Timing(
        median_ns, spread_ns, shape, median_ns << 32 | spread_ns, steps[: len(steps) * fit]
    )


@by_address
class Links(NamedTuple):
    """The links between nodes: tables by pair of regions, and the faults on each pair of nodes."""

    flow_bps: I64
    """The limit of one flow by [source, target], or empty if no limit binds."""
    flow_free_ns: I64
    """When each flow has passed all its batches, by [lane, source, target]."""
    window_bytes: I64
    """The TCP window of one flow by [source, target], or empty if there is no limit."""
    acked_ns: I64
    """When all batches of each flow are acknowledged, indexed like `flow_free_ns`."""
    region: I32
    """The region of each node."""
    median_ns: I64
    spread_ns: I64
    shape: I64
    timing: Timing
    """The medians, spreads and shape again, indexed by (source region, target node)."""
    region_loss_ppb: I64
    special: U8
    """By pair of nodes, 1 if a fault changed the link, so that `loss_ppb` and `extra_ns` apply."""
    altered: U8
    """For each node, 1 if a fault changed any link from it."""
    loss_ppb: I64
    """The loss probability of each pair of nodes. A value above 10**9 means that it is blocked."""
    extra_ns: I64


class LastMiles(NamedTuple):
    """The agents' access links, by access class."""

    timing: Timing
    loss_ppb: I64


def build_access_links(p: AgentParameters) -> LastMiles:
    rows = [(one.delay_ns, one.spread_ns, one.loss_ppb) for one in p.access]
    median_ns, spread_ns, loss_ppb = np.array(rows, dtype=np.int64).T.copy()
    # Access links always use the default jitter shape, whatever the links between nodes use.
    return LastMiles(timing_of(median_ns, spread_ns, np.array(shape_table(), np.int64)), loss_ppb)


def empty_link_use(nodes: int) -> LinkUseArrays:
    bits = np.zeros((2, nodes, CELLS), dtype=np.int64)
    return LinkUseArrays(bits, np.zeros((4, nodes), dtype=np.int64))


def link_rates_bps(p: AgentParameters) -> I64:
    """Return the rates of the uplinks, downlinks, and those of relays, as [link, node]."""
    links = (p.uplink, p.downlink, p.onward.uplink, p.onward.downlink)
    return np.array([per_node(link.bits_per_s, len(p.node_region)) for link in links], np.int64)


def flow_limits(p: AgentParameters, network: NetworkTables) -> I64:
    """Return the limit of a flow between any two nodes, or an empty array if none can bind."""
    region = np.array(p.node_region, dtype=np.int64)
    if network.flow_bits_per_s is not None:
        own = network.flow_bits_per_s[region[:, None], region[None, :]]
        return np.where(own > 0, own, p.flow_bits_per_s).astype(np.int64)
    nodes = len(region) if p.flow_bits_per_s < p.most_bits_per_s or p.window_bytes else 0
    return np.full((nodes, nodes), p.flow_bits_per_s, np.int64)


def build_links(p: AgentParameters, network: NetworkTables) -> Links:
    region = np.array(p.node_region, dtype=np.int32)
    loss = network.loss_ppb[region[:, None], region[None, :]]
    shape = np.array(network.shape, np.int64)
    flow_bps = flow_limits(p, network)
    windows = np.array(p.window_bytes, np.int64).reshape(-1, len(network.regions))
    return Links(
        flow_bps=flow_bps,
        flow_free_ns=np.zeros((3, *flow_bps.shape), np.int64),
        window_bytes=windows[np.ix_(region, region)] if p.window_bytes else windows,
        acked_ns=np.zeros((3, *flow_bps.shape), np.int64),
        region=region,
        median_ns=network.median_ns.copy(),
        spread_ns=network.spread_ns.copy(),
        shape=shape,
        timing=timing_of(network.median_ns[:, region], network.spread_ns[:, region], shape),
        region_loss_ppb=network.loss_ppb.copy(),
        special=np.zeros(loss.shape, dtype=np.uint8),
        altered=np.zeros(len(region), dtype=np.uint8),
        loss_ppb=np.minimum(loss, PPB),
        extra_ns=np.zeros_like(loss),
    )
