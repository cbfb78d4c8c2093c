"""Count validators' messages by second, kind and region pair, without an object per message."""

from __future__ import annotations

from sim.engine.events.row_stream import RowStream
from sim.monitor.base import kind_of
from sim.protocol.messages import Message
from sim.protocol.units import SECOND_NS
from sim.record.tables.definitions import table_of


class PairCounts:
    """Messages of one kind between two regions in the running second, and their bytes."""

    __slots__ = ("delivered", "delivered_bytes", "offered", "offered_bytes")

    def __init__(self) -> None:
        self.offered = self.offered_bytes = self.delivered = self.delivered_bytes = 0


class Flow:
    """Counts of one kind of message in this second, by region pair (source * regions + target).

    Only pairs with traffic have counts, since a network may have a million pairs.
    """

    __slots__ = ("busy", "name", "pairs")

    def __init__(self, name: str, pairs: int) -> None:
        self.name = name
        self.pairs: list[PairCounts | None] = [None] * pairs
        self.busy: list[tuple[int, PairCounts]] = []

    def offer(self, pair: int, size_bytes: int) -> None:
        """Count one sent message and its bytes for a region pair."""
        counts = self.pairs[pair] or self._begin(pair)
        counts.offered += 1
        counts.offered_bytes += size_bytes

    def deliver(self, pair: int, size_bytes: int) -> None:
        """Count one delivered message and its bytes for a region pair."""
        counts = self.pairs[pair] or self._begin(pair)
        counts.delivered += 1
        counts.delivered_bytes += size_bytes

    def _begin(self, pair: int) -> PairCounts:
        """Create the counts of a pair of regions that has had no message in this second."""
        counts = self.pairs[pair] = PairCounts()
        self.busy.append((pair, counts))
        return counts


class ConsensusTraffic:
    """The message counts of all kinds.

    `delivered` counts the messages that reached validators, from the start up to the last closed
    second.
    """

    __slots__ = (
        "_batches",
        "_closed",
        "_flows",
        "_lost",
        "_names",
        "_other",
        "_rows",
        "delivered",
        "regions",
    )

    def __init__(self, rows: RowStream, regions: tuple[str, ...]) -> None:
        self._rows = rows
        self._names = regions
        self.regions = len(regions)
        self._flows: dict[object, Flow] = {}
        self._batches: list[Flow] = []
        self._lost: dict[tuple[str, str, str, int], list[int]] = {}
        """Messages and bytes by lane, kind, reason and pair of regions."""
        self._other: dict[tuple[str, str, int], list[int]] = {}
        self.delivered = 0
        self._closed = (0, 0)
        """Messages and bytes offered in the seconds that are closed."""

    def offered_totals(self) -> tuple[int, int]:
        """Return how many messages, and bytes, have been sent in the whole run until now."""
        messages, size = self._closed
        for flow in self._flows.values():
            for _, counts in flow.busy:
                messages += counts.offered
                size += counts.offered_bytes
        return messages, size

    def flow(self, message: Message) -> Flow:
        """Return the counters for a message's kind."""
        found = self._flows.get(type(message))
        if found is None:
            found = self._flows[type(message)] = Flow(
                kind_of(type(message)), self.regions * self.regions
            )
        return found

    def named_flow(self, kind: str) -> Flow:
        """Return the counters for a kind of message that only the transport knows."""
        return self._flows.setdefault(kind, Flow(kind, self.regions * self.regions))

    def batch_flow(self, kind: str) -> Flow:
        """Return new counters for one kind of copies of clients' batches."""
        self._batches.append(Flow(kind, self.regions * self.regions))
        return self._batches[-1]

    def count_loss(self, reason: str, flow: Flow, pair: int, size_bytes: int) -> None:
        """Count one message that was lost."""
        self._count_lost(("consensus", flow.name, reason, pair), size_bytes)

    def count_batch_loss(self, reason: str, flow: Flow, pair: int, size_bytes: int) -> None:
        """Count one copy of a batch that was lost."""
        self._count_lost(("batches", flow.name, reason, pair), size_bytes)

    def _count_lost(self, key: tuple[str, str, str, int], size_bytes: int) -> None:
        """Add one message and its bytes to the losses under `key`."""
        cell = self._lost.setdefault(key, [0, 0])
        cell[0] += 1
        cell[1] += size_bytes

    def offer_other(self, lane: str, kind: str, source: int, target: int, size_bytes: int) -> None:
        """Count a message other than consensus that a validator sends between two regions."""
        cell = self._other.setdefault((lane, kind, source * self.regions + target), [0, 0])
        cell[0] += 1
        cell[1] += size_bytes

    def close_second(self, now_ns: int) -> None:
        """Write the table `traffic` for the second that ends at `now_ns`, that instant included."""
        second = (now_ns - 1) // SECOND_NS
        names = self._names
        regions = self.regions
        rows: list[tuple[object, ...]] = []

        def add(lane: str, kind: str, pair: int, *values: object) -> None:
            rows.append(
                (second, lane, kind, names[pair // regions], names[pair % regions], *values)
            )

        self._closed = self.offered_totals()
        flows = list(self._flows.values())
        self.delivered += sum([counts.delivered for flow in flows for _, counts in flow.busy])
        for flow in flows + self._batches:
            lane = "batches" if flow in self._batches else "consensus"
            kind = flow.name
            for pair, counts in sorted(flow.busy):
                if counts.offered:
                    add(lane, kind, pair, "offered", "", counts.offered, counts.offered_bytes)
                if counts.delivered:
                    add(lane, kind, pair, "delivered", "", counts.delivered, counts.delivered_bytes)
                flow.pairs[pair] = None
            flow.busy.clear()
        for (lane, kind, reason, pair), (count, size) in self._lost.items():
            add(lane, kind, pair, "dropped", reason, count, size)
        self._lost.clear()
        for (lane, kind, pair), (count, size) in self._other.items():
            add(lane, kind, pair, "offered", "", count, size)
        self._other.clear()
        self._rows.append_rows("traffic", table_of("traffic").names, rows)
