"""A small model of the published HotStuff nodes, with quirks that no protocol of the engine has.

The engine's blocks name unbroken ranges of transactions, and its honest leaders propose once. The
authors' nodes keep a set of digests, which can lose a batch or hold it twice. This model measures
what that costs, on the engine's delays and TCP. It has no jitter, CPU time or limit of bandwidth.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from heapq import heappop, heappush
from itertools import count
from statistics import fmean
from typing import Any

from sim.engine.resolved import resolve
from sim.scenario.model import Scenario
from sim.world.chance import Chance, mix
from sim.world.network.tcp import Connection

QUIRKS = ("pause", "unfilled", "block TCP", "fetch", "repeats")
"""The quirks in the order in which they are added. They are described in
`scenarios/published/README.md`."""
_MS = 1_000_000
_PAUSE_NS = 100 * _MS
_DIGEST_BYTES = 32
_VOTE_BYTES = 116
_WINDOW = 10


@dataclass(eq=False)
class _Block:
    view: int
    leader: int
    batches: list[int]
    ancestors: list[_Block]
    """The three nearest ancestors, the parent first."""
    votes: int = 0
    committed: bool = False


@dataclass(eq=False)
class _ModelNode:
    id: int
    high: _Block
    blocks: set[_Block]
    view: int = 0
    voted: int = 0
    free_ns: int = 0
    closed_ns: int = 0
    held: set[int] = field(default_factory=set)
    asked: set[int] = field(default_factory=set)
    pool: set[int] = field(default_factory=set)
    waiting: list[_Block] = field(default_factory=list)
    timeouts: Counter[int] = field(default_factory=Counter)


class Model:
    """One run of a scenario with batches, in the authors' 2-chain or 3-chain version.

    The scenario's faults are not read. Instead, the `dead` validators never start. `stretch`
    multiplies all delays.
    """

    def __init__(
        self,
        scenario: Scenario,
        chain: int,
        dead: Collection[int],
        quirks: Collection[str],
        stretch: int,
    ) -> None:
        if (
            not (clients := scenario.clients)
            or not (batches := clients.batches)
            or not clients.rate_nhz
        ):
            raise ValueError(f"{scenario.name}: the model needs clients.rate and clients.batches")
        resolved = resolve(scenario, Chance(scenario.seed, 0))
        regions = [node.region for node in resolved.nodes]
        medians = resolved.tables.median_ns
        self._delay_ns = [[stretch * int(medians[a, b]) for b in regions] for a in regions]
        size = len(regions)
        self._key = resolved.streams.key("published/quirks")
        self._chain = chain
        self._quirks = quirks
        self._limits = scenario.consensus
        self._quorum = 2 * size // 3 + 1
        self._order = sorted(range(size), key=lambda each: mix(self._key, each))
        self._bytes_per_ns = clients.rate_nhz * clients.size_bytes / size / 10**18
        full_ns = round(batches.size_bytes / self._bytes_per_ns)
        self._period_ns = min(full_ns, batches.age_ns or full_ns)
        self._now = 0
        self._numbers = count()
        self._events: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self._links: dict[tuple[str, int, int], Connection] = defaultdict(
            lambda: Connection(_WINDOW, nagle=True)
        )
        self._spans: list[tuple[int, int]] = []
        """For each batch, the start and the end of the time in which it was filled."""
        self._proposed: dict[int, int] = {}
        self._committed: dict[int, int] = {}
        genesis = _Block(0, 0, [], [], committed=True)
        genesis.ancestors = [genesis] * 3
        self._up = {i: _ModelNode(i, genesis, {genesis}) for i in range(size) if i not in dead}
        for node in self._up.values():
            self._at(1 + mix(self._key, node.id, 1) % self._period_ns, self._due, node, 0)
            self._lead(node, 1)

    def run(self, warm_ns: int, until_ns: int) -> dict[str, float]:
        """Return mean `block` and `client` latency in ms, and the `lost %` of the load."""
        while self._events and self._now < until_ns:
            self._now, _, call, arguments = heappop(self._events)
            call(*arguments)
        done = {each: at for each, at in self._committed.items() if at >= warm_ns}
        proposed = [self._proposed[each] for each in done]
        first_ns = min(proposed)
        last_ns = max(proposed)
        decided = [each for each, at in self._proposed.items() if first_ns <= at <= last_ns]
        lost = [each not in self._committed for each in decided]
        spans = [self._spans[each] for each in done]
        loads = [end - start for start, end in spans]
        waits = [at - fmean(span) for at, span in zip(done.values(), spans, strict=True)]
        return {
            "block": (fmean(done.values()) - fmean(proposed)) / _MS,
            "client": fmean(waits, loads) / _MS,
            "lost %": 100 * fmean(lost, list(map(self._bytes, decided))),
        }

    def _at(self, at_ns: int, call: Callable[..., None], *arguments: Any) -> None:
        heappush(self._events, (at_ns, next(self._numbers), call, arguments))

    def _arrival_ns(
        self, node: _ModelNode, to: _ModelNode, link: str = "", size: int = 0, next_ns: int = 0
    ) -> int:
        """Return a message's arrival time, over TCP if it has a size.

        `next_ns` is the time until the next message on that connection.
        """
        now = self._now
        delay = self._delay_ns[node.id][to.id]
        if to is node:
            return now
        if size:
            now = self._links[link, node.id, to.id].send(now, size, 2 * delay, now + next_ns)
        return now + delay

    def _acknowledged_ns(self, node: _ModelNode, arrivals: dict[_ModelNode, int]) -> int:
        answers = sorted(at + self._delay_ns[to.id][node.id] for to, at in arrivals.items())
        return answers[: self._quorum][-1]

    def _bytes(self, batch: int) -> int:
        start, end = self._spans[batch]
        return round((end - start) * self._bytes_per_ns)

    def _due(self, node: _ModelNode, since_ns: int) -> None:
        if node.closed_ns == since_ns:
            self._close(node)

    def _close(self, node: _ModelNode) -> None:
        """Seal the node's current batch, broadcast it, and schedule the next one."""
        batch = len(self._spans)
        self._spans.append((node.closed_ns, self._now))
        node.closed_ns = self._now
        size = self._bytes(batch)
        arrivals = {
            to: self._arrival_ns(node, to, "batches", size, self._period_ns)
            for to in self._up.values()
        }
        if self._chain == 2:
            arrivals[node] = self._acknowledged_ns(node, arrivals)
        else:
            del arrivals[node]
            self._store(node, batch)
        for to, at in arrivals.items():
            self._at(at, self._store, to, batch)
        self._at(self._now + self._period_ns, self._due, node, self._now)

    def _store(self, node: _ModelNode, batch: int) -> None:
        """Store a batch at a node. A second copy lets the node propose it again."""
        node.held.add(batch)
        node.pool.add(batch)
        if node.waiting:
            self._awake(self._resume, node)

    def _serve(self, node: _ModelNode, to: _ModelNode, batches: list[int]) -> None:
        """Send the requested batches from `node` to `to`."""
        link = "answers" if self._chain == 2 else "batches"
        for batch in batches:
            self._at(self._arrival_ns(node, to, link, self._bytes(batch)), self._store, to, batch)

    def _awake(self, call: Callable[..., None], node: _ModelNode, *arguments: Any) -> None:
        """Handle an event once the node is no longer busy. In 2-chain, only proposals wait."""
        if node.free_ns > self._now and (self._chain == 3 or call == self._propose):
            self._at(node.free_ns, self._awake, call, node, *arguments)
        else:
            call(node, *arguments)

    def _tell(
        self, node: _ModelNode, to: _ModelNode, call: Callable[..., None], *arguments: Any
    ) -> None:
        self._at(self._arrival_ns(node, to), self._awake, call, to, *arguments)

    def _leader(self, view: int) -> _ModelNode | None:
        return self._up.get(self._order[view % len(self._order)])

    def _enter(self, node: _ModelNode, view: int, certified: _Block) -> None:
        """Update the node's highest certified block, and enter `view` with a timer if it is new."""
        if certified.view > node.high.view:
            node.high = certified
        if view > node.view:
            node.view = view
            self._at(self._now + self._limits.timer_base_ns, self._give_up, node, view)

    def _lead(self, node: _ModelNode, view: int) -> None:
        """Enter a view by its certificate. With the quirk `repeats`, an old one counts too."""
        if view > node.view or "repeats" in self._quirks:
            self._enter(node, view, node.high)
            if self._leader(node.view) is node:
                self._awake(self._propose, node, node.view, node.high)

    def _propose(self, node: _ModelNode, view: int, parent: _Block) -> None:
        """Build a block on `parent` from the node's pooled batches, and broadcast it."""
        if (
            self._chain == 3
            and "unfilled" in self._quirks
            and not node.pool
            and node.closed_ns < self._now
        ):
            self._close(node)
        batches = sorted(node.pool)
        if self._chain == 3:
            batches.sort(key=lambda each: mix(self._key, node.id, each))
            del batches[self._limits.max_block_refs :]
        node.pool.difference_update(batches)
        for batch in batches:
            self._proposed.setdefault(batch, self._now)
        block = _Block(view, node.id, batches, [parent, *parent.ancestors[:2]])
        size = 0
        if "block TCP" in self._quirks:
            size = len(batches) * _DIGEST_BYTES + self._quorum * _VOTE_BYTES
        arrivals = {to: self._arrival_ns(node, to, "blocks", size) for to in self._up.values()}
        for to, at in arrivals.items():
            if to is not node:
                self._at(at, self._awake, self._receive, to, block)
        self._receive(node, block)
        if "pause" in self._quirks:
            node.free_ns = (
                self._acknowledged_ns(node, arrivals) if self._chain == 2 else self._now + _PAUSE_NS
            )

    def _receive(self, node: _ModelNode, block: _Block) -> None:
        """Handle a proposal: enter its view, fetch missing batches if enabled, and queue it."""
        self._enter(node, block.view, block.ancestors[0])
        if "fetch" in self._quirks and (missing := set(block.batches) - node.held - node.asked):
            node.asked |= missing
            leader = self._up[block.leader]
            self._at(self._arrival_ns(node, leader), self._serve, leader, node, sorted(missing))
        node.waiting.append(block)
        node.waiting.sort(key=lambda each: each.view)
        self._resume(node)

    def _resume(self, node: _ModelNode) -> None:
        """Accept each queued block whose parent and batches the node now has."""
        for block in list(node.waiting):
            if block.ancestors[0] in node.blocks and node.held.issuperset(block.batches):
                node.waiting.remove(block)
                self._accept(node, block)

    def _accept(self, node: _ModelNode, block: _Block) -> None:
        """Store a block, apply the two- or three-chain commit rule, and vote if it is current."""
        node.blocks.add(block)
        chain = block.ancestors[: self._chain]
        for each in (block, *chain):
            node.pool.difference_update(each.batches)
        final = chain[-1]
        if chain[0].view - final.view == self._chain - 1:
            while not final.committed:
                final.committed = True
                for batch in final.batches:
                    self._committed.setdefault(batch, self._now)
                final = final.ancestors[0]
        if node.voted < block.view == node.view:
            node.voted = block.view
            if leader := self._leader(block.view + 1):
                self._tell(node, leader, self._count_vote, block)

    def _count_vote(self, node: _ModelNode, block: _Block) -> None:
        """Count a vote, and at a quorum certify the block and lead the next view."""
        block.votes += 1
        if block.votes == self._quorum and block.view >= node.view:
            node.high = block
            self._lead(node, block.view + 1)

    def _give_up(self, node: _ModelNode, view: int) -> None:
        """Broadcast a timeout and stop voting in `view`, if the node is still in it."""
        if node.view == view:
            node.voted = view
            for to in self._up.values():
                self._tell(node, to, self._count_timeout, view, node.high)

    def _count_timeout(self, node: _ModelNode, view: int, high: _Block) -> None:
        """Count a timeout message, and at a quorum move every node to the next view."""
        if view < node.view:
            return
        self._enter(node, high.view + 1, high)
        node.timeouts[view] += 1
        if node.timeouts[view] == self._quorum:
            for to in self._up.values():
                if to is not node:
                    self._tell(node, to, self._lead, view + 1)
            self._lead(node, view + 1)
