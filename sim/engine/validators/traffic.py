"""Count validators' messages by second, kind and region pair, without an object a message."""

from __future__ import annotations

from sim.engine.row_stream import RowStream
from sim.monitor.base import kind_of
from sim.protocol.messages import Message
from sim.record.tables import table_of

_SECOND = 1_000_000_000


class Flow:
    """One kind of message in the running second, by region pair (source * regions + target)."""

    __slots__ = ("delivered", "delivered_bytes", "name", "offered", "offered_bytes")

    def __init__(self, name: str, pairs: int) -> None:
        self.name = name
        self.offered = [0] * pairs
        self.offered_bytes = [0] * pairs
        self.delivered = [0] * pairs
        self.delivered_bytes = [0] * pairs

    # Not `+=`: on an item of a list, compiled code leaves that to Python's integers.
    def offer(self, pair: int, size_bytes: int) -> None:
        self.offered[pair] = self.offered[pair] + 1
        self.offered_bytes[pair] = self.offered_bytes[pair] + size_bytes

    def deliver(self, pair: int, size_bytes: int) -> None:
        self.delivered[pair] = self.delivered[pair] + 1
        self.delivered_bytes[pair] = self.delivered_bytes[pair] + size_bytes


class ConsensusTraffic:
    """The flows of all kinds.

    `delivered`: messages handed to cores in the whole run, up to the last closed second.
    """

    __slots__ = ("_closed", "_flows", "_lost", "_names", "_rows", "delivered", "regions")

    def __init__(self, rows: RowStream, regions: tuple[str, ...]) -> None:
        self._rows = rows
        self._names = regions
        self.regions = len(regions)
        self._flows: dict[type, Flow] = {}
        self._lost: dict[tuple[str, type, int], list[int]] = {}
        self.delivered = 0
        self._closed = (0, 0)
        """Messages and bytes offered in the seconds that are closed."""

    def offered(self) -> tuple[int, int]:
        """Return how many messages, and bytes, have been sent in the whole run until now."""
        messages, size = self._closed
        for flow in self._flows.values():
            messages += sum(flow.offered)
            size += sum(flow.offered_bytes)
        return messages, size

    def flow(self, message: Message) -> Flow:
        """Return the flow of a message's kind."""
        found = self._flows.get(type(message))
        if found is None:
            found = self._flows[type(message)] = Flow(
                kind_of(type(message)), self.regions * self.regions
            )
        return found

    def lost(self, reason: str, message: Message, pair: int, size_bytes: int) -> None:
        """Count one message that was lost."""
        cell = self._lost.setdefault((reason, type(message), pair), [0, 0])
        cell[0] += 1
        cell[1] += size_bytes

    def close_second(self, now_ns: int) -> None:
        """Write the second that ends with `now_ns`, that instant included."""
        counted: list[tuple[str, int, str, str, int, int]] = []
        busy = [flow for flow in self._flows.values() if any(flow.offered) or any(flow.delivered)]
        for flow in busy:
            self.delivered += sum(flow.delivered)
            for outcome, messages, sizes in (
                ("offered", flow.offered, flow.offered_bytes),
                ("delivered", flow.delivered, flow.delivered_bytes),
            ):
                for pair, count in enumerate(messages):
                    if count:
                        counted.append((flow.name, pair, outcome, "", count, sizes[pair]))
        for (reason, kind, pair), (count, size) in self._lost.items():
            counted.append((kind_of(kind), pair, "dropped", reason, count, size))
        second, names, regions = (now_ns - 1) // _SECOND, self._names, self.regions
        rows = [
            (
                second,
                "consensus",
                name,
                names[pair // regions],
                names[pair % regions],
                end,
                why,
                n,
                size,
            )
            for name, pair, end, why, n, size in counted
        ]
        self._rows.append_rows("traffic", table_of("traffic").names, rows)
        self._closed = self.offered()
        for flow in busy:
            for counts in (flow.offered, flow.offered_bytes, flow.delivered, flow.delivered_bytes):
                # In place: messages on their way hold the flow.
                counts[:] = [0] * len(counts)
        self._lost.clear()
