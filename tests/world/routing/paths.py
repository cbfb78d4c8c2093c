"""The reference model of DHT lookups, written for readability rather than speed.

It writes out every bucket of a node, sorts contacts by distance over the whole table, and finds the
closest node by scanning all of them. For the same DHT it gives the same result as `kernels`, to
the nanosecond. The reference agent model and the tests use it.

A ring is a set of nodes that route among themselves, and its kind is zone, region or world. A
lookup follows one or more disjoint paths.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import chain
from typing import Any

import numpy as np

from sim.protocol.units import PPM
from sim.world.chance import interpolate, mix, proceed
from sim.world.routing import nodes, parameters

_LOW = (1 << 32) - 1


@dataclass(slots=True)
class Lookup:
    """The result of a lookup or of one of its paths, with the fields of `nodes.LOOKUP`."""

    depth: int = 0
    rounds: int = 0
    rpcs: int = 0
    messages: int = 0
    bytes: int = 0
    crossings: int = 0
    timeouts: int = 0
    delay_ns: int = 0
    back_ns: int = 0
    owner: int = -1
    host: int = -1
    outcome: int = parameters.TIMED_OUT
    ring: int = parameters.WORLD


@dataclass(slots=True)
class _ShortlistEntry:
    """A node on a shortlist."""

    node: int
    depth: int
    status: str = "unasked"


@dataclass(slots=True)
class _Flight:
    """A request that is in flight."""

    finish_ns: int
    number: int
    entry: _ShortlistEntry
    wave: int
    arrive_ns: int | None = None
    """When the request reaches its node; None if that node is silent."""
    is_late: bool = False


class Paths:
    """Runs lookups over a DHT, using the nodes' states at the time of each call."""

    def __init__(self, dht: nodes.DhtArrays) -> None:
        self.dht = dht
        self.c = dht.constants.view(np.recarray)[0]
        self.ids = [int(ident) for ident in dht.node["ident"]]
        self.region = [int(region) for region in dht.node["region"]]
        self.planted = [int(place) for place in dht.planted if place < self.c.nodes]
        """The nodes that an attacker planted in routing tables, as global ring positions."""
        self.aimed = False
        """Whether attackers target the key of the current lookup."""
        self.shape = dht.shape.tolist()
        self.path_of: dict[int, int] = {}
        """The path of the current lookup to which each visited node belongs."""
        self.trail: list[tuple[int, int, int]] = []
        """The requests of the last lookup: sender, receiver, and the kind of ring searched."""
        self.failures: list[tuple[int, int, int, int]] = []
        """The silent contacts of the last lookup, with the fields of `nodes.FAILURE`."""

    def route(
        self, source: int, key: int, home_region: int, t_ns: int, ident: int, attempt: int,
        *, record: int = -1, purpose: int = 0,
    ) -> Lookup:  # fmt: skip
        """Look up `key`; see `kernels.lookups.route`."""
        c = self.c
        self.path_of = {}
        self.trail = []
        self.failures = []
        self.aimed = key in self.dht.aims.tolist()
        if record >= 0:
            groups = self.stored(record)
        else:
            groups = [self.targets(ring, key) for ring in self.rings_of_record(home_region)]
        replicas = groups[0] if purpose & parameters.QUORUM else list(chain(*groups))
        whole = Lookup()
        for number in range(c.disjoint_paths):
            run = _LookupPath(self, source, key, replicas, t_ns, (ident, attempt, number))
            writes = bool(purpose & parameters.WRITE)
            path = run.run_iterative(writes) if c.iterative else run.run_recursive()
            whole = path if number == 0 else _merge_path(whole, path)
        if whole.outcome in (parameters.POISONED, parameters.TIMED_OUT):
            whole.owner = -1
        whole.host = int(self.dht.node["host"][whole.owner]) if whole.owner >= 0 else -1
        return whole

    def rings_of_record(self, home_region: int) -> list[int]:
        """Return the rings that store a record, the global one first."""
        if self.c.replicas_per_region:
            return list(range(1 + int(self.c.regions)))
        return [0, 1 + home_region] if self.c.regional and home_region >= 0 else [0]

    def group_size(self, ring: int) -> int:
        """Return how many replicas of a record a ring keeps."""
        return int(self.c.regional if ring else self.c.holders)

    def targets(self, ring: int, key: int, is_up: Callable[[int], bool] | None = None) -> list[int]:
        """Return the nodes to which a ring sends a record: the live ones closest to its key."""
        alive = filter(is_up or self.up, self.members(ring))
        return sorted(alive, key=lambda node: self.ids[node] ^ key)[: self.group_size(ring)]

    def stored(self, record: int) -> list[Any]:
        """Return views of the slots of a stored record, one for each of `rings_of_record`."""
        rings = self.rings_of_record(int(self.dht.record["home_region"][record]))
        slots = self.dht.replicas[record * int(self.c.slots) :]
        return np.split(slots, np.cumsum([self.group_size(ring) for ring in rings]))[:-1]

    def closest(self, ring: int, key: int) -> int:
        """Return the live node of a ring that is closest to `key`, or -1 if there is none."""
        alive = [node for node in self.members(ring) if self.up(node)]
        return min(alive, key=lambda node: self.ids[node] ^ key, default=-1)

    def agent_key(self, agent: int) -> int:
        """Return the key of an agent."""
        if self.c.agents:
            return self.ids[int(self.dht.node_of[agent])]
        return self._truncate_to_id_bits(mix(int(self.dht.draw[nodes.AGENT_KEY]), agent))

    def capability_key(self, capability: int) -> int:
        """Return the key of a capability."""
        return self._truncate_to_id_bits(mix(int(self.dht.draw[nodes.CAPABILITY_KEY]), capability))

    def _truncate_to_id_bits(self, bits: int) -> int:
        shift = 64 - int(self.c.id_bits)
        return bits >> shift << shift

    # -- paths ----------------------------------------------------------------------------------

    def message_ns(self, a: int, b: int, ident: int, number: int) -> int:
        """Draw the delay of a message from node a to node b."""
        x, y = self.dht.node[a], self.dht.node[b]
        drawn = interpolate(self.shape, mix(int(self.dht.draw[nodes.HOP_DRAW]), ident, number))
        median_ns = int(self.dht.median_ns[x["site"], y["site"]])
        spread_ns = int(self.dht.spread_ns[x["site"], y["site"]])
        wire_ns = max(1, median_ns + (spread_ns * drawn >> 20))
        wire_ns += int(self.dht.extra_ns[x["host"], y["host"]] + self.dht.wait_ns[y["host"]])
        return wire_ns + int(x["access_ns"]) + int(y["access_ns"])

    def taken(self, node: int, path: int) -> bool:
        """Return whether a node belongs to another path of the running lookup."""
        return self.path_of.get(node, path) != path

    # -- nodes and their states --------------------------------------------------------------------

    def ring_of(self, node: int, kind: int) -> int:
        """Return the node's ring of the given kind: its zone, its region or the world."""
        zone = 1 + int(self.c.regions) + int(self.dht.node["zone"][node])
        return (0, 1 + self.region[node], zone)[kind]

    def members(self, ring: int) -> list[int]:
        """Return the nodes of a ring in the order of their ids."""
        row = self.dht.rings[ring]
        return [int(node) for node in self.dht.at[int(row["first"]) : int(row["last"])]]

    def up(self, node: int) -> bool:
        """Return whether a node is alive."""
        return bool(self.dht.node["up"][node])

    def behaviour(self, node: int) -> int:
        """Return how a node misbehaves in the running lookup."""
        behaviour = int(self.dht.node["behaviour"][node])
        if behaviour < parameters.AIMED:
            return behaviour
        return behaviour - parameters.AIMED if self.aimed else parameters.HONEST

    def reaches(self, a: int, b: int) -> bool:
        """Return whether the hosts of nodes a and b can reach each other in both directions."""
        x, y = (int(self.dht.node["host"][node]) for node in (a, b))
        return not self.dht.cut[x, y] and not self.dht.cut[y, x]

    def answers(self, asker: int, node: int) -> bool:
        """Return whether `node` responds to `asker`, truthfully or not."""
        return (
            self.up(node) and self.behaviour(node) != parameters.DROP and self.reaches(asker, node)
        )

    def was_up(self, node: int, t_ns: int) -> bool:
        """Return whether a node was alive at `t_ns`.

        Only its current and previous states are stored, so it counts as absent at any earlier time.
        """
        row = self.dht.node[node]
        if t_ns >= row["since_ns"]:
            return bool(row["up"])
        return bool(t_ns >= row["before_ns"] and not row["up"])

    def shuns(self, asker: int, node: int, t_ns: int) -> bool:
        """Return whether `asker` has been cut off from `node` since `t_ns`, or dropped it since."""
        dht = self.dht
        x, y = (int(dht.node["host"][each]) for each in (asker, node))
        links = (x, y), (y, x)
        if any(dht.cut[link] and dht.cut_ns[link] <= t_ns for link in links):
            return True
        slots = int(self.c.dropped_slots)
        entry = int(dht.dropped[asker * slots + node % slots])
        failed_ns = entry >> nodes.NODE_BITS << nodes.FAILED_SHIFT
        if entry & nodes.NODE_MASK != node + 1 or failed_ns < t_ns:
            return False
        is_back = self.has_joined(node, failed_ns)
        return not is_back and all(dht.cut_ns[link] <= failed_ns for link in links)

    def has_joined(self, node: int, t_ns: int) -> bool:
        """Return whether a node is up, and has joined after `t_ns`."""
        return self.up(node) and bool(self.dht.node["since_ns"][node] > t_ns)

    def was_heard(self, asker: int, node: int, t_ns: int) -> bool:
        """Return whether `node` was alive at `t_ns`, and `asker` does not shun it."""
        return self.was_up(node, t_ns) and not self.shuns(asker, node, t_ns)

    def holds(self, node: int, kind: int, key: int) -> bool:
        """Return whether a record published now would reach a node in its ring of a kind."""
        return node in self.targets(self.ring_of(node, kind), key)

    def colluders(self, key: int, want: int) -> list[int]:
        """Return the live malicious nodes that are closest to `key`."""
        bad = [int(node) for node in self.dht.bad if self.up(int(node))]
        return sorted(bad, key=lambda node: self.ids[node] ^ key)[:want]

    # -- tables ---------------------------------------------------------------------------------

    def table(self, x: int, outer: int, t_ns: int) -> list[int]:
        """Return all contacts of node x in rings from the innermost to kind `outer`."""
        return [node for rings in self.contacts(x, outer, t_ns) for node in next(rings, [])]

    def contacts(self, x: int, outer: int, t_ns: int) -> list[Iterator[list[int]]]:
        """Return for each bucket of x its contacts in each ring that has any, innermost first.

        The contacts in the outer rings are only backups.
        """
        c = self.c
        row = self.dht.node[x]
        refresh_ns = int(c.refresh_ns)
        phase = mix(int(self.dht.draw[nodes.REFRESH_DRAW]), self.ids[x]) % refresh_ns
        period = (t_ns + phase) // refresh_ns
        filled_ns = period * refresh_ns - phase
        if row["up"]:
            filled_ns = max(filled_ns, int(row["since_ns"]))
        rings = [(kind, self._buckets(x, kind)) for kind in range(int(c.inner), outer - 1, -1)]

        def by_ring(bucket: tuple[int, int]) -> Iterator[list[int]]:
            for kind, buckets in rings:
                here = buckets.get(bucket, [])
                if chosen := self._choose_contacts(x, kind, bucket, here, period, filled_ns):
                    yield chosen

        return list(map(by_ring, sorted({name for _, buckets in rings for name in buckets})))

    def _buckets(self, x: int, kind: int) -> dict[tuple[int, int], list[int]]:
        """Sort the other nodes of x's ring into buckets (level, digit)."""
        b = int(self.c.b)
        buckets: dict[tuple[int, int], list[int]] = {}
        for node in self.members(self.ring_of(x, kind)):
            if node != x:
                level = (64 - (self.ids[node] ^ self.ids[x]).bit_length()) // b
                width = min(b, 64 - level * b)
                digit = self.ids[node] >> (64 - level * b - width) & ((1 << width) - 1)
                buckets.setdefault((level, digit), []).append(node)
        return buckets

    def _choose_contacts(
        self,
        x: int,
        kind: int,
        bucket: tuple[int, int],
        here: list[int],
        period: int,
        filled_ns: int,
    ) -> list[int]:
        """Choose the contacts of one bucket of node x from `here`, the nodes in its id range.

        If the bucket has room, it takes the nodes that have joined since it was filled. If an
        attacker has planted nodes in the range, they replace each contact with the probability
        `planted_ppm`.
        """
        code = period << 18 | bucket[0] << 10 | kind << 8 | bucket[1]
        chosen = self._draw_contacts(x, kind, here, code, filled_ns)
        if len(here) <= nodes.TRIES * self.c.k:
            joined = (node for node in here if self.has_joined(node, filled_ns))
            chosen += [node for node in joined if not self.shuns(x, node, filled_ns)]
            del chosen[int(self.c.k) :]
        planted = [node for node in here if node in self.planted]
        if not planted:
            return chosen
        begun = mix(int(self.dht.draw[nodes.PLANTED_DRAW]), self.ids[x], code)
        for place, node in enumerate(chosen):
            bits = mix(begun, self.ids[node])
            if (bits >> 32) * PPM >> 32 < self.c.planted_ppm:
                chosen[place] = planted[(bits & _LOW) * len(planted) >> 32]
        return chosen

    def _draw_contacts(
        self, x: int, kind: int, here: list[int], code: int, filled_ns: int
    ) -> list[int]:
        """Draw a bucket's contacts from the nodes in its range that x heard at `filled_ns`."""
        c = self.c
        k = int(c.k)
        if len(here) <= k:
            return [node for node in here if self.was_heard(x, node, filled_ns)]
        begun = mix(int(self.dht.draw[nodes.CONTACT_DRAW]), self.ids[x], code)
        near = c.proximity and kind == parameters.WORLD and c.regions > 1
        drawn: list[int] = []
        for draw, place in enumerate(_draw_indices(begun, len(here), nodes.TRIES * k)):
            if len(drawn) >= k and draw >= (2 * k if near else k):
                break
            node = here[place]
            if self.was_heard(x, node, filled_ns) and node not in drawn:
                drawn.append(node)
        if near:
            drawn.sort(key=lambda node: self.region[node] != self.region[x])
        return drawn[:k]


def _draw_indices(begun: int, size: int, tries: int) -> Iterator[int]:
    """Draw indices below `size`, two from every 64 random bits."""
    for draw in range(tries):
        bits = proceed(begun, draw >> 1)
        half = bits & _LOW if draw & 1 else bits >> 32
        yield half * size >> 32


def _merge_path(whole: Lookup, path: Lookup) -> Lookup:
    """Merge the result of a path into the result of the earlier paths."""

    def rank(lookup: Lookup) -> tuple[int, int]:
        if lookup.outcome == parameters.FOUND:
            return 0, lookup.delay_ns
        return (2 if lookup.outcome == parameters.TIMED_OUT else 1), -lookup.delay_ns

    best = path if rank(path) < rank(whole) else whole
    return replace(
        best,
        rpcs=whole.rpcs + path.rpcs,
        messages=whole.messages + path.messages,
        bytes=whole.bytes + path.bytes,
        crossings=whole.crossings + path.crossings,
        timeouts=whole.timeouts + path.timeouts,
        back_ns=max(whole.back_ns, path.back_ns),
    )


class _DeadlinePassed(Exception):
    """Raised when a lookup's deadline has passed."""


class _LookupPath:
    """One path of one lookup."""

    def __init__(
        self, paths: Paths, source: int, key: int, replicas: list[int], t_ns: int,
        draws: tuple[int, int, int],
    ) -> None:  # fmt: skip
        self.p = paths
        self.source = source
        self.key = key
        self.replicas = replicas
        self.t_ns = t_ns
        self.ident, attempt, self.path = draws
        self.number = attempt << 20 | self.path << 16
        self.deadline_ns = int(paths.c.deadline_ns)
        self.out = Lookup()
        self.shortlist: list[_ShortlistEntry] = []
        self.avoided: list[int] = []

    def distance(self, node: int) -> int:
        return self.p.ids[node] ^ self.key

    def count_query(self, a: int, b: int) -> None:
        self.p.trail.append((a, b, self.out.ring))
        self.out.rpcs += 1
        self.out.messages += 1
        self.out.bytes += int(self.p.c.rpc_bytes)
        self.out.crossings += self.p.region[a] != self.p.region[b]

    def count_silence(self, asker: int, node: int, waited_ns: int) -> None:
        """List a contact whose timeout was just counted, unless it answers for other keys."""
        p = self.p
        is_selective = p.dht.node["behaviour"][node] >= parameters.AIMED and p.up(node)
        if self.out.timeouts <= nodes.MAX_FAILURES and not is_selective:
            p.failures.append((asker, node, self.t_ns, self.t_ns + waited_ns))

    # -- recursive ------------------------------------------------------------------------------

    def run_recursive(self) -> Lookup:
        """Run one recursive path. If a replica withholds the record, begin again without it."""
        p = self.p
        out = self.out
        self.first = -1
        self.run_from_source()
        for _ in range(int(p.c.holders + p.c.regional) - 1):
            if out.outcome != parameters.POISONED or self.at not in self.replicas:
                break
            self.avoid(self.at)
            self.count_hop(self.at, self.source)
            self.run_from_source()
            if out.outcome == parameters.NOT_FOUND:
                out.outcome = parameters.POISONED
                break
        if out.outcome == parameters.FOUND and self.at != self.first:
            p.path_of.pop(self.at, None)
        out.owner = self.at
        out.rounds = min(1, out.rpcs)
        out.back_ns = out.delay_ns
        return out

    def avoid(self, node: int) -> None:
        self.p.path_of[node] = self.path
        self.avoided = [*self.avoided, node][: nodes.MAX_AVOIDED]

    def run_from_source(self) -> None:
        """Forward the query from node to node, from the innermost ring outwards."""
        out = self.out
        out.ring = int(self.p.c.inner)
        out.depth = 0
        self.at = self.source
        try:
            out.outcome = self.descend()
        except _DeadlinePassed:
            out.outcome = parameters.TIMED_OUT

    def descend(self) -> int:
        """Forward the query until it reaches a replica, a poisoner or a dead end; say which."""
        p = self.p
        out = self.out
        while self.at not in self.replicas:
            node = self.next_hop()
            if node is None:
                if out.ring == parameters.WORLD:
                    return parameters.NOT_FOUND
                out.ring -= 1
                continue
            p.path_of[node] = self.path
            self.first = node if self.first < 0 else self.first
            self.at = node
            if p.behaviour(node) == parameters.POISON:
                liars = p.colluders(self.key, 1)
                if liars and liars[0] != node and p.reaches(node, liars[0]):
                    self.count_hop(node, liars[0])
                return parameters.POISONED
        return parameters.FOUND

    def closer_contacts(self) -> Iterator[int]:
        """Yield the current node's contacts that are closer to the key, in the order of trying.

        A source that is no live server tries its closest contacts, wherever they lie.
        """
        if self.at >= self.p.c.nodes or not self.p.up(self.at):
            yield from self.nearest(self.at)
            return
        buckets = self.p.contacts(self.at, self.out.ring, self.t_ns)
        filled = [(first, backups) for backups in buckets if (first := next(backups, None))]
        for first, backups in sorted(filled, key=lambda each: self.distance(each[0][0])):
            if self.distance(first[0]) < self.distance(self.at):
                for contacts in chain([first], backups):
                    yield from sorted(contacts, key=self.distance)

    def next_hop(self) -> int | None:
        """Forward to the closest responding contact that is nearer the key than this node."""
        x = self.at
        out = self.out
        for node in self.closer_contacts():
            if node in self.avoided or self.p.taken(node, self.path):
                continue
            number = self.number + out.rpcs
            ends = (x, node), (node, x)
            trip_ns = sum(self.p.message_ns(a, b, self.ident, number) for a, b in ends)
            if self.p.answers(x, node) and trip_ns <= self.p.c.rpc_timeout_ns:
                self.count_hop(x, node)
                self.check_deadline()
                return node
            self.count_query(x, node)
            self.avoid(node)
            out.timeouts += 1
            out.delay_ns += int(self.p.c.rpc_timeout_ns)
            if not self.p.answers(x, node):
                self.count_silence(x, node, out.delay_ns)
            self.check_deadline()
        return None

    def count_hop(self, a: int, b: int) -> None:
        self.out.delay_ns += self.p.message_ns(a, b, self.ident, self.number + self.out.rpcs)
        self.count_query(a, b)
        self.out.depth += 1

    def check_deadline(self) -> None:
        if 0 < self.deadline_ns < self.out.delay_ns:
            raise _DeadlinePassed

    # -- iterative ------------------------------------------------------------------------------

    def run_iterative(self, writes: bool) -> Lookup:
        """Run one iterative path, from the innermost ring outwards."""
        out = self.out
        self.writes = writes
        out.ring = int(self.p.c.inner)
        out.owner = self.source
        out.outcome = parameters.FOUND if self.source in self.replicas else parameters.NOT_FOUND
        while self.is_searching():
            self.seed_shortlist()
            self.query_until_converged()
            is_late = 0 < self.deadline_ns < out.back_ns
            if is_late and out.outcome != parameters.FOUND:
                out.outcome = parameters.TIMED_OUT
            if is_late or out.ring == parameters.WORLD or not self.is_searching():
                break
            out.ring -= 1
        return out

    def is_searching(self) -> bool:
        """Return whether the path goes on. A write has to find all the closest nodes."""
        return self.writes or self.out.outcome != parameters.FOUND

    def nearest(self, node: int) -> list[int]:
        """Return the k contacts of a node that are closest to the key."""
        table = self.p.table(node, self.out.ring, self.t_ns)
        return sorted(table, key=self.distance)[: int(self.p.c.k)]

    def seed_shortlist(self) -> None:
        p = self.p
        paths = int(self.p.c.disjoint_paths)
        self.shortlist = [heard for heard in self.shortlist if heard.status != "silent"]
        for heard in self.shortlist:
            heard.status = "unasked"
        for place, node in enumerate(self.nearest(self.source)):
            if self.path == 0 and place % paths:
                p.path_of.setdefault(node, place % paths)
            if place % paths == self.path and not p.taken(node, self.path):
                self.add_to_shortlist(node, 1)

    def add_to_shortlist(self, node: int, depth: int) -> None:
        if any(heard.node == node for heard in self.shortlist):
            return
        self.shortlist.append(_ShortlistEntry(node, depth))
        self.shortlist.sort(key=lambda heard: self.distance(heard.node))
        del self.shortlist[nodes.SHORTLIST_FACTOR * int(self.p.c.k) :]

    def next_unasked(self) -> _ShortlistEntry | None:
        hopeful = [heard for heard in self.shortlist if heard.status != "silent"]
        unasked = [h for h in hopeful[: int(self.p.c.k)] if h.status == "unasked"]
        return unasked[0] if unasked and self.is_searching() else None

    def query_until_converged(self) -> None:
        out = self.out
        wave = out.rounds + 1
        flights: list[_Flight] = []
        while True:
            while len(flights) < self.p.c.alpha and (entry := self.next_unasked()):
                flights.append(self.send_request(entry, out.back_ns, wave))
            if not flights or 0 < self.deadline_ns < out.back_ns:
                break
            flight = min(flights, key=lambda f: (f.finish_ns, f.number))
            flights.remove(flight)
            if self.is_searching():
                out.back_ns = flight.finish_ns
            wave = flight.wave + 1
            has_failed = flight.arrive_ns is None or flight.is_late
            for heard in self.shortlist:
                if heard.node == flight.entry.node:
                    heard.status = "silent" if has_failed else "answered"
            out.timeouts += has_failed
            if flight.arrive_ns is None:
                self.count_silence(self.source, flight.entry.node, flight.finish_ns)
            elif flight.is_late:
                self.count_response(flight.entry.node, int(self.p.c.k))
            else:
                self.take_record(flight.entry, flight.arrive_ns)
                self.learn_contacts(flight.entry)

    def send_request(self, entry: _ShortlistEntry, now_ns: int, wave: int) -> _Flight:
        p = self.p
        out = self.out
        node = entry.node
        entry.status = "asked"
        p.path_of[node] = self.path
        order = out.rpcs
        number = self.number + 2 * out.rpcs
        self.count_query(self.source, node)
        out.rounds = max(out.rounds, wave)
        expiry_ns = now_ns + int(p.c.rpc_timeout_ns)
        if not p.answers(self.source, node):
            return _Flight(expiry_ns, order, entry, wave)
        arrive_ns = now_ns + p.message_ns(self.source, node, self.ident, number)
        back_ns = arrive_ns + p.message_ns(node, self.source, self.ident, number + 1)
        return _Flight(min(back_ns, expiry_ns), order, entry, wave, arrive_ns, back_ns > expiry_ns)

    def count_response(self, node: int, contacts: int) -> None:
        p = self.p
        self.out.messages += 1
        self.out.bytes += int(p.c.rpc_bytes) + contacts * int(p.c.contact_bytes)
        self.out.crossings += p.region[self.source] != p.region[node]

    def learn_contacts(self, entry: _ShortlistEntry) -> None:
        p = self.p
        if p.behaviour(entry.node) == parameters.POISON:
            named = p.colluders(self.key, int(p.c.k))
        else:
            named = self.nearest(entry.node)
        self.count_response(entry.node, len(named))
        for node in named:
            if node != self.source and not p.taken(node, self.path):
                self.add_to_shortlist(node, entry.depth + 1)

    def take_record(self, entry: _ShortlistEntry, arrive_ns: int) -> None:
        """Set the outcome after a response, unless an honest replica has already answered."""
        out = self.out
        if out.outcome == parameters.FOUND:
            return
        if self.p.behaviour(entry.node) == parameters.POISON:
            out.outcome = parameters.POISONED
        elif entry.node in self.replicas and not 0 < self.deadline_ns < arrive_ns:
            out.outcome = parameters.FOUND
            out.owner = entry.node
            out.depth = entry.depth
            out.delay_ns = arrive_ns
