"""Record what each validator did while no block was committed, in the table `pauses`.

This is the evidence from which `sim.analysis.diagnosis` explains a stall. Every commit discards
what was gathered, unless the pause that it ends was long, so a healthy run writes no row.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from heapq import heappush, heappushpop
from itertools import takewhile
from typing import Any, Final

from sim.engine.events.row_stream import RowStream
from sim.engine.transport.node import Node, state_machine_of
from sim.monitor.base import kind_of
from sim.protocol.baselines.hotstuff import HotStuff
from sim.protocol.duties.election import UNKNOWN
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import Proposal, TimeoutMessage, VoteMessage
from sim.protocol.words import BlockWord, Word
from sim.record.tables.definitions import table_of

PAUSE_TIMERS: Final = 2
"""A time without a commit is a pause if it lasts longer than this many view timers."""
EVERYONE: Final = -1
"""Stands for the receivers of a broadcast."""
_LONGEST_KEPT: Final = 16
"""A pause is recorded if it is among this many longest so far, which bounds a long run's rows."""
_FREE_PERIODS: Final = 32
"""After this many periods of one pause, each further one lasts an eighth of the pause so far."""
_SHORTEST_WAIT: Final = 50
"""A wait of less than the view timer divided by this number is not recorded."""
_OPEN_GAPS: Final = 4
"""The last wait of a run is recorded if it exceeds this many mean gaps between commits."""


class PauseRows:
    """Gathers the messages, waits and leaders since the last commit.

    A pause is divided into periods at the times when a fault or an attack begins or ends.
    """

    def __init__(self, rows: RowStream, nodes: list[Node], timer_ns: int) -> None:
        self._rows = rows
        self._nodes = nodes
        self._timer_ns = timer_ns
        self.shortest_wait_ns = timer_ns // _SHORTEST_WAIT
        self.sent: list[tuple[int, type, int]] = []
        """The sender, the type and the receiver of each message. The driver appends to it."""
        self._values: dict[tuple[int, str, str], int] = {}
        self._pending: dict[tuple[int, str, str], tuple[int, int]] = {}
        """The length and start of each validator's last hold, which may outlast a commit."""
        self.executing: dict[int, tuple[str, int]] = {}
        """The validators that lagging execution keeps from signing: the wait, and its start."""
        self._periods: list[list[tuple[object, ...]]] = []
        self._commit_ns = 0
        self._period_ns = 0
        self._gaps = 0
        self._longest_ns: list[int] = []
        self._newest_view = (-1, -1)
        rows.on_row["faults"].append(self._split_period_at_fault)

    def record_wait(self, node: int, what: str, wait_ns: int) -> None:
        """Record a validator's wait for the resource `what`, keeping the longest of each period."""
        if wait_ns > self.shortest_wait_ns:
            key = (node, "waited", what)
            self._values[key] = max(wait_ns, self._values.get(key, 0))

    def record_payload_wait(self, node: int, since_ns: int, until_ns: int) -> None:
        """Note a wait for a block's transactions. Only its part after the last commit counts."""
        self.record_wait(node, "transactions", until_ns - max(since_ns, self._commit_ns))

    def record_hold(self, node: int, what: str, wait_ns: int, now_ns: int) -> None:
        """Note that a disk, a key service or an attack holds back a validator's message."""
        if wait_ns > self.shortest_wait_ns:
            self.record_wait(node, what, wait_ns)
            self._pending[node, "waited", what] = (wait_ns, now_ns)

    def record_execution(self, node: int, now_ns: int) -> None:
        """Note for how long in this period a validator has waited for its execution."""
        what, since_ns = self.executing[node]
        self.record_wait(node, what, now_ns - max(since_ns, self._period_ns))

    def on_timer(self, node: Node, now_ns: int) -> None:
        """Note a validator's queues and whom it has waited for, if commits are overdue."""
        if 2 * (now_ns - self._commit_ns) < self._timer_ns:
            return
        self._record_backlogs(node, now_ns)
        self._count_awaited_leaders(state_machine_of(node), node.id)

    def _count_awaited_leaders(self, validator: Any, observer: int) -> None:
        """Count who leads the view of `observer`, unless that view was counted before."""
        view = (validator.epoch, validator.view)
        leaders = _leaders(validator) if view > self._newest_view else []
        # A proposer's own timer may only pace its block.
        if leaders and leaders[0] != observer:
            self._newest_view = view
            for role, leader in zip(("proposer", "collector"), leaders, strict=False):
                key = (leader, "led", role)
                self._values[key] = self._values.get(key, 0) + 1

    def on_commit(self, now_ns: int) -> None:
        """End the wait for a commit, and write its rows if it was one of the longest pauses."""
        gap_ns = now_ns - self._commit_ns
        longest = self._longest_ns
        if gap_ns > PAUSE_TIMERS * self._timer_ns:
            if len(longest) < _LONGEST_KEPT:
                heappush(longest, gap_ns)
                self._write_pause_rows(now_ns)
            elif heappushpop(longest, gap_ns) < gap_ns:
                self._write_pause_rows(now_ns)
        self._gaps += int(gap_ns > 0)
        self.begin_wait(now_ns)

    def begin_wait(self, now_ns: int) -> None:
        """Discard what was gathered, because a new wait for a commit begins."""
        self.sent.clear()
        self._values.clear()
        self._periods.clear()
        self._newest_view = (-1, -1)
        if self._pending:
            self._pending = {k: held for k, held in self._pending.items() if sum(held) > now_ns}
            self._values.update({key: held[0] for key, held in self._pending.items()})
        self._commit_ns = self._period_ns = now_ns

    def close_second(self, now_ns: int) -> None:
        """Count the messages of a long wait, so that their list stays short."""
        if now_ns - self._commit_ns > self._timer_ns:
            self._count_messages()

    def finish(self, now_ns: int) -> None:
        """Write the rows of the wait that the end of the run interrupts, if it is unusual."""
        gap_ns = now_ns - self._commit_ns
        if gap_ns > self._timer_ns or gap_ns * max(1, self._gaps) > _OPEN_GAPS * self._commit_ns:
            if validators := [state_machine_of(node) for node in self._nodes if node.up]:
                self._count_awaited_leaders(max(validators, key=lambda v: (v.epoch, v.view)), -1)
            self._write_pause_rows(now_ns)

    def _split_period_at_fault(self, row: Mapping[str, Any]) -> None:
        """Begin a new period at a fault's row, unless the current one is too short to keep."""
        now_ns: int = row["time_ns"]
        least_ns = self._timer_ns // 2
        if len(self._periods) >= _FREE_PERIODS:
            least_ns = max(least_ns, (now_ns - self._commit_ns) // 8)
        if now_ns - self._period_ns > least_ns:
            self._close_period(now_ns)
        elif not self._periods and now_ns - self._commit_ns <= least_ns:
            # The few messages before it would hide that a validator has fallen silent.
            self.sent.clear()
            self._period_ns = now_ns

    def _record_backlogs(self, node: Node, now_ns: int) -> None:
        """Record the current backlogs of a validator's uplink, downlink and CPU as waits."""
        self.record_wait(node.id, "uplink", node.uplink.backlog_ns(now_ns))
        self.record_wait(node.id, "downlink", node.downlink.backlog_ns(now_ns))
        self.record_wait(node.id, "cpu", node.cpu.backlog_ns(now_ns))

    def _count_messages(self) -> None:
        """Add the messages sent in this period to its values, by sender and kind."""
        labels: dict[type, tuple[str, str]] = {}
        for (node, kind, to), count in Counter(self.sent).items():
            if kind not in labels:
                labels[kind] = (_message_category(kind), kind_of(kind))
            if to != node:
                key = (node, labels[kind][0], labels[kind][1])
                copies = count * (len(self._nodes) - 1 if to == EVERYONE else 1)
                self._values[key] = self._values.get(key, 0) + copies
        self.sent.clear()

    def _close_period(self, now_ns: int) -> None:
        """End the current period of a pause, and keep its rows until the pause is written."""
        self._count_messages()
        for node in self._nodes:
            self._record_backlogs(node, now_ns)
            if node.up and node.id in self.executing:
                self.record_execution(node.id, now_ns)
        span = (self._period_ns, now_ns)
        # The first row shows that the period was watched, even if nobody did anything.
        rows: list[tuple[object, ...]] = [(*span, -1, "watched", "", 0)]
        rows += [(*span, *key, value) for key, value in self._values.items()]
        self._periods.append(rows)
        self._values.clear()
        self._period_ns = now_ns

    def _write_pause_rows(self, now_ns: int) -> None:
        """Close the current period, and write all periods of this pause to the table `pauses`."""
        if now_ns > self._period_ns:
            self._close_period(now_ns)
        for rows in self._periods:
            self._rows.append_rows("pauses", table_of("pauses").names, rows)


def _message_category(kind: type) -> str:
    """Classify a message type as `proposed`, `signed` (votes and the like) or `sent`."""
    if kind is Proposal or issubclass(kind, BlockWord):
        return "proposed"
    is_signed = kind is VoteMessage or kind is TimeoutMessage or issubclass(kind, Word)
    return "signed" if is_signed else "sent"


def _leaders(validator: Any) -> list[int]:
    """Return who proposes in a validator's view, and who collects the votes if one validator does.

    The list is empty for a DAG, and for a user's protocol, which may choose its leaders in any way.
    """
    if hasattr(validator, "leaders"):
        return list(validator.leaders())
    # An experiment may wrap a validator of the main protocol.
    if not isinstance(validator, Replica):
        view = validator.view
        known = (validator.known_leader(view), validator.collector(view))
        return list(takewhile(lambda who: who != UNKNOWN, known))
    rules = validator.rules
    if not rules.chained or not type(rules).__module__.startswith("sim.protocol."):
        return []
    views = range(validator.view, validator.view + (2 if isinstance(rules, HotStuff) else 1))
    return [rules.leader(rules.turn(view, validator.epoch)) for view in views]
