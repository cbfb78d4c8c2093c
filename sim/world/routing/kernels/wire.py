"""The delay and size of DHT messages, and the record of which lookup path has used each node."""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.kernels.shared import cold, inlined, jittered64, mix64, subroutine
from sim.world.routing.nodes import HOP_DRAW, MAX_FAILURES
from sim.world.routing.parameters import AIMED, DROP, HONEST, MAX_PATHS

# Delays are keyed by (ident, attempt << 20 | path << 16 | number of the message).
ATTEMPT_SHIFT = 20
PATH_SHIFT = 16


@subroutine
def behaviour_of(dht: Any, node: int) -> Any:
    """Return how a node behaves in the current lookup: HONEST, DROP or POISON."""
    behaviour = np.int64(dht.node[node].behaviour)
    if behaviour >= AIMED:
        return behaviour - AIMED if dht.running[0].aimed != 0 else HONEST
    return behaviour


@subroutine
def reaches(dht: Any, a: int, b: int) -> bool:
    """Return whether the hosts of nodes a and b can reach each other in both directions."""
    if dht.constants[0].cuts == 0:
        return True
    x, y = dht.node[a].host, dht.node[b].host
    return dht.cut[x, y] == 0 and dht.cut[y, x] == 0


@subroutine
def answers_under_faults(dht: Any, asker: int, node: int) -> bool:
    """Return whether a node responds, when it may be down, malicious or unreachable."""
    return dht.node[node].up == 1 and behaviour_of(dht, node) != DROP and reaches(dht, asker, node)


@inlined
def answers(dht: Any, asker: int, node: int) -> bool:
    """Return whether `node` responds to `asker`. Only the common case is inlined."""
    row = dht.node[node]
    if row.up == 1 and row.behaviour == HONEST and dht.constants[0].cuts == 0:
        return True
    return bool(answers_under_faults(dht, asker, node))


@inlined
def message_ns(dht: Any, a: int, b: int, ident: int, number: int) -> int:
    """Draw the delay of a message from node a to node b."""
    x, y = dht.node[a], dht.node[b]
    bits = mix64(dht.draw[HOP_DRAW], ident, number)
    wire_ns = jittered64(
        dht.median_ns[x.site, y.site], dht.spread_ns[x.site, y.site], dht.shape, bits
    )
    if dht.constants[0].slowed != 0:
        wire_ns += dht.extra_ns[x.host, y.host] + dht.wait_ns[y.host]
    return wire_ns + x.access_ns + y.access_ns


@cold
def note_silence(dht: Any, p: Any, asker: int, node: int, waited_ns: int) -> None:
    """List a silent contact, whose timeout the path `p` has just counted, for its asker to drop.

    A node that is silent only for some keys stays, since its other responses put it back.
    """
    used = dht.running[0].failures
    is_selective = dht.node[node].behaviour >= AIMED and dht.node[node].up == 1
    if p.timeouts <= MAX_FAILURES and used < len(dht.failures) and not is_selective:
        failure = dht.failures[used]
        failure.asker = asker
        failure.contact = node
        failure.failed_ns = p.t_ns
        failure.noticed_ns = p.t_ns + waited_ns
        dht.running[0].failures = used + 1


@inlined
def first_number(attempt: int, path: int) -> int:
    """Return the number of a path's first message."""
    # Widen first: in interpreted mode, a shifted uint8 would stay a uint8 and overflow.
    return int((np.int64(attempt) << ATTEMPT_SHIFT) | (np.int64(path) << PATH_SHIFT))


@inlined
def count_query(dht: Any, p: Any, a: int, b: int) -> None:
    """Count a request from a to b on the path `p`, and trace it if `dht.trail` has room."""
    if dht.running[0].traced < len(dht.trail):
        request = dht.trail[dht.running[0].traced]
        request.sender = a
        request.receiver = b
        request.ring = p.ring
        dht.running[0].traced += 1
    p.rpcs += 1
    p.messages += 1
    p.bytes += dht.constants[0].rpc_bytes
    p.crossings += np.int64(dht.node[a].region != dht.node[b].region)


@inlined
def count_answer(dht: Any, a: int, b: int, contacts: int) -> None:
    """Count a response from b to a that lists `contacts` nodes."""
    p = dht.path[0]
    c = dht.constants[0]
    p.messages += 1
    p.bytes += c.rpc_bytes + contacts * c.contact_bytes
    p.crossings += np.int64(dht.node[a].region != dht.node[b].region)


@inlined
def mark(dht: Any, node: int, path: int) -> None:
    """Note that a node belongs to a path of the running lookup."""
    dht.stamp[node] = dht.running[0].lookups * MAX_PATHS + path


@inlined
def is_marked(dht: Any, node: int) -> bool:
    """Return whether a node belongs to any path of the running lookup."""
    return dht.stamp[node] >= dht.running[0].lookups * MAX_PATHS


@inlined
def unmark(dht: Any, node: int) -> None:
    """Remove a node from the path that it belongs to."""
    dht.stamp[node] = 0


@inlined
def on_other_path(dht: Any, node: int, path: int) -> bool:
    """Return whether a node belongs to another path of the running lookup."""
    start = dht.running[0].lookups * MAX_PATHS
    return dht.stamp[node] >= start and dht.stamp[node] != start + path


@inlined
def is_late(dht: Any, p: Any) -> bool:
    """Return whether the lookup path `p` has missed its deadline."""
    deadline_ns = dht.constants[0].deadline_ns
    return deadline_ns > 0 and p.delay_ns > deadline_ns
