"""Take questions through the DHT to the host that answers them.

Owns: what a lookup means for a question. Must not know: how lookups are solved, who is a node.
Apart from the other kernels, so that a plane without a DHT does not compile lookups (24 s).
"""

from __future__ import annotations

from typing import Any

from sim.world.agents import state
from sim.world.agents.kernels.resolve import fail
from sim.world.agents.kernels.ways import link_delay, lost_on_link
from sim.world.agents.kinds import LOOKUP_CAPABILITY, RE_HOME, REGISTRATION, RENEWAL
from sim.world.kernels.events import schedule
from sim.world.kernels.shared import compiled, inlined, mix64, prefetch
from sim.world.routing.kernels.lookups import agent_key, capability_key, route
from sim.world.routing.parameters import FOUND

AHEAD_LOOKUPS = 2
"""How many lookups ahead memory is asked for: each takes microseconds."""


@compiled
def dht_pass(plane: Any, bundle: Any, askers: Any) -> None:
    """Look up the hosts of all questions that were raised in this slice."""
    due = plane.pending.due[state.ROUTING]
    count = plane.pending.size[state.ROUTING]
    for i in range(count):
        if i + 3 * AHEAD_LOOKUPS < count:
            prefetch(plane.queries.row, due[i + 3 * AHEAD_LOOKUPS].slot)
        if bundle.constants[0].agents != 0:
            ask_ahead_for_nodes(plane, bundle, due, i, count)
        look_up(plane, bundle, askers, due[i].slot, due[i].time_ns)
    plane.pending.size[state.ROUTING] = 0


@inlined
def ask_ahead_for_nodes(plane: Any, bundle: Any, due: Any, i: int, count: int) -> None:
    """Prefetch the nodes at which coming lookups begin and for which they look, step by step."""
    if i + 2 * AHEAD_LOOKUPS < count:
        question = plane.queries.row[due[i + 2 * AHEAD_LOOKUPS].slot]
        prefetch(bundle.node_of, question.following)
        if question.kind != LOOKUP_CAPABILITY:
            prefetch(bundle.node_of, question.key)
    if i + AHEAD_LOOKUPS < count:
        question = plane.queries.row[due[i + AHEAD_LOOKUPS].slot]
        prefetch(bundle.node, bundle.node_of[question.following])
        if question.kind != LOOKUP_CAPABILITY:
            prefetch(bundle.node, bundle.node_of[question.key])


@compiled
def look_up(plane: Any, bundle: Any, askers: Any, query: int, t: int) -> None:
    """Find a question's host; it arrives there, or is lost, when the lookup has ended."""
    question, constants, links = plane.queries.row[query], plane.constants[0], plane.links
    gateway = question.gateway
    source = askers.node[gateway]
    if source < 0:
        source = bundle.node_of[question.following]
    found = askers.found[0]
    if question.kind == LOOKUP_CAPABILITY:
        key = capability_key(bundle, question.key - constants.agents)
        route(bundle, source, key, -1, t, question.ident, question.attempt, found)
    else:
        home = askers.home_region[plane.contacts[question.key].region]
        route(
            bundle,
            source,
            agent_key(bundle, question.key),
            home,
            t,
            question.ident,
            question.attempt,
            found,
        )
    host = found.host if found.outcome == FOUND else -1
    here = links.region[gateway]
    there = links.region[host] if host >= 0 else here
    sums = plane.counts.lookups[question.kind, here, there, found.outcome]
    sums[0] += 1
    sums[1] += found.depth
    sums[2] += found.rounds
    sums[3] += found.rpcs
    sums[4] += found.messages
    sums[5] += found.bytes
    sums[6] += found.crossings
    sums[7] += found.timeouts
    if host < 0:
        fail(plane, query, t + found.delay_ns)
        return
    arrival = t + found.delay_ns
    if host != gateway:
        if (
            lost_on_link(
                links, gateway, host, plane.draw[0].query_loss, question.ident, question.attempt
            )
            != 0
        ):
            fail(plane, query, t)
            return
        if bundle.constants[0].iterative and question.kind in (REGISTRATION, RENEWAL, RE_HOME):
            # What is to be stored goes out when the lookup is over; what is asked went with it.
            bits = mix64(plane.draw[0].query_delay, question.ident, question.attempt)
            arrival = t + found.back_ns + link_delay(links, gateway, host, bits)
    schedule(plane.pending, state.ASKING, arrival, query, host, 0)
