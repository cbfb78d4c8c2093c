"""Execute committed transactions, queueing them while a machine's cores are overloaded."""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Generic, NamedTuple, TypeVar

from sim.engine.network import ResolvedNetwork
from sim.engine.payload.first_commits import FirstCommits
from sim.engine.stations.rows import StationSums
from sim.engine.stations.servers import EXECUTION, Servers
from sim.engine.stations.stage import Stage
from sim.engine.transport.node import Node
from sim.protocol.types import BlockId
from sim.scenario.demand import execution_of
from sim.world.agents.kinds import GRID_NS

Parts = TypeVar("Parts")
"""The transactions of one block, in the form that their source uses."""


@dataclass(eq=False, slots=True)
class _CommittedBlock:
    """A committed block whose executions are counted one by one."""

    work_ns: int
    committed_ns: int
    parts: Any = None
    """Its transactions, from a quorum's commit until their response is scheduled."""
    needed: int = 0
    """How many validators must execute it before the senders have their answers."""
    executed: int = 0


class _BlockExecution(NamedTuple):
    """One validator's execution of a block, which began to wait at `queued_ns`."""

    stage: Stage
    block: _CommittedBlock
    queued_ns: int
    life: int


class Execution(Generic[Parts]):
    """The validators' workers for execution. `answer` is called when senders learn of a result.

    That is `delay_ns` after more than two thirds of the validators, or all that run, have it.
    """

    def __init__(
        self, resolved: ResolvedNetwork, answer: Callable[[Parts], None], delay_ns: int = 0
    ) -> None:
        self._env = resolved.env
        self._count = len(resolved.nodes)
        stated = execution_of(resolved.scenario)
        self._each_ns = stated.service_ns
        hardware = Servers(resolved.scenario).hardware
        nodes = resolved.nodes if stated.service_ns else []
        self.stages = [Stage(node, hardware[node.id].at_once(stated.servers)) for node in nodes]
        """One for each validator, or none if execution takes no time."""
        self._delay_ns = delay_ns
        self._on_answer = answer
        self.unanswered: deque[Parts] = deque()
        """The transactions of each committed block whose senders have no answer yet."""
        self._held: dict[int, deque[_BlockExecution]] = {}
        """The blocks that wait for cores, for each validator at which new ones must wait."""
        self.on_executed: Callable[[Node], None] | None = None
        """Set if validators execute their own commits, and called after each block."""
        self.unexecuted: list[deque[_CommittedBlock]] = [deque() for _ in nodes]
        """By validator: the blocks passed to `on_commit` that it has yet to execute."""
        self._blocks: OrderedDict[BlockId, _CommittedBlock] = OrderedDict()
        self._first_commits = FirstCommits(self._count)
        consensus = resolved.scenario.consensus
        heights = consensus.store_blocks + (consensus.execution_lag or 0)
        self._kept = heights * (1 if resolved.chained else self._count)

    def station_sums(self) -> list[StationSums]:
        """Return the workers as stations to record."""
        return [StationSums(EXECUTION, "agents", s.node.id, s, s.workers) for s in self.stages]

    def run(self, block_id: BlockId, parts: Parts, transactions: int, now_ns: int) -> None:
        """Answer the transactions of a block that a quorum has committed, once it is executed.

        Without a bound on the lag, all running validators begin to execute it now.
        """
        self.unanswered.append(parts)
        most = 2 * self._count // 3 + 1
        if (block := self._blocks.get(block_id)) is not None:
            block.parts = parts
            block.needed = min(block.needed, most)
            self._respond_if_executed(block)
            return
        work_ns = transactions * self._each_ns
        running = [stage for stage in self.stages if stage.node.is_running]
        needed = min(len(running), most)
        if not any(stage.node.id in self._held for stage in running):
            ends_ns = sorted([stage.serve(now_ns, work_ns) for stage in running])
            self._schedule_response(parts, ends_ns[needed - 1] if running else now_ns)
            return
        block = _CommittedBlock(work_ns, now_ns, parts, needed)
        for stage in running:
            self._submit(stage, block)

    def on_commit(self, node: int, block_id: BlockId, find: Callable[[BlockId], Any]) -> int:
        """Queue a block that a validator has committed, and return when it was first committed.

        `find` returns a recent block, or None.
        """
        block = self._blocks.get(block_id)
        if block is None:
            found = find(block_id)
            refs = [r for r in found.payload if 0 <= r.gateway < self._count] if found else []
            transactions = sum([ref.tx_count for ref in refs if self._first_commits.add(ref)])
            block = _CommittedBlock(transactions * self._each_ns, self._env.now)
            self._blocks[block_id] = block
            if len(self._blocks) > self._kept:
                self._blocks.popitem(last=False)
        queue = self.unexecuted[node]
        # A validator that lags by more than its peers store would skip blocks with a snapshot.
        if (block.work_ns or queue) and len(queue) < self._kept:
            block.needed += block.parts is None
            queue.append(block)
            self._submit(self.stages[node], block)
        return block.committed_ns

    def on_restart(self, node: int) -> None:
        """Begin again with the blocks that a validator had not executed when it crashed."""
        stage = self.stages[node]
        lost_ns = stage.backlog_ns(self._env.now)
        stage.busy_ns -= stage.workers * lost_ns
        stage.free_ns -= lost_ns
        self._held.pop(node, None)
        for block in self.unexecuted[node]:
            self._submit(stage, block)

    def _submit(self, stage: Stage, block: _CommittedBlock) -> None:
        """Start to execute a block at one validator, or queue it if that machine is overloaded."""
        job = _BlockExecution(stage, block, self._env.now, stage.node.life)
        if stage.node.id in self._held:
            self._held[stage.node.id].append(job)
        else:
            self._start_execution(job)

    def _start_execution(self, job: _BlockExecution) -> None:
        self._env.at(job.stage.serve(self._env.now, job.block.work_ns), self._finish_execution, job)

    def _finish_execution(self, job: _BlockExecution) -> None:
        """Count a validator's execution of a block, and respond if enough have executed it."""
        node = job.stage.node
        if self.on_executed is not None:
            if job.life != node.life:
                return
            self.unexecuted[node.id].remove(job.block)
            self.on_executed(node)
        job.block.executed += 1
        self._respond_if_executed(job.block)

    def _respond_if_executed(self, block: _CommittedBlock) -> None:
        """Schedule the response to the block's senders, once, when enough have executed it."""
        if block.parts is not None and block.executed >= block.needed:
            parts, block.parts = block.parts, None
            self._schedule_response(parts, self._env.now)

    def _schedule_response(self, parts: Parts, done_ns: int) -> None:
        """Respond to the senders one response delay after `done_ns`, or now if that is past."""
        if done_ns + self._delay_ns > self._env.now:
            self._env.at(done_ns + self._delay_ns, self._respond, parts)
        else:
            self._respond(parts)

    def _respond(self, parts: Parts) -> None:
        """Answer the transactions of an executed block."""
        self.unanswered.remove(parts)
        self._on_answer(parts)

    def done_ns(self, now_ns: int) -> list[int]:
        """Return the time that each validator's cores have spent on execution so far."""
        done = [each.busy_ns - each.workers * each.backlog_ns(now_ns) for each in self.stages]
        return done or [0] * self._count

    def backlogs(self, now_ns: int) -> list[tuple[int, int]]:
        """Return for each validator the work that waits for cores, and its longest wait so far."""
        found = [(0, 0)] * self._count
        for node, jobs in self._held.items():
            if jobs:
                work_ns = self.stages[node].slowed_ns(sum(job.block.work_ns for job in jobs))
                found[node] = work_ns, now_ns - jobs[0].queued_ns
        return found

    def release(self, behind_ns: list[int], capacity_ns: list[int], now_ns: int) -> None:
        """Start the blocks whose turn comes in the next step, and decide whether new ones wait."""
        for node, stage in enumerate(self.stages):
            blocks = self._held.pop(node, deque())
            capacity = capacity_ns[node]
            if not blocks and behind_ns[node] <= capacity:
                continue
            # What the workers have begun and not finished is ahead too, as far as it fits the step.
            ahead = behind_ns[node] + stage.workers * min(stage.backlog_ns(now_ns), GRID_NS)
            started_ns = stage.workers * stage.backlog_ns(now_ns)
            while blocks and ahead < capacity and started_ns < stage.workers * GRID_NS:
                job = blocks.popleft()
                start_ns = now_ns + behind_ns[node] * GRID_NS // capacity
                self._env.at(start_ns, self._start_execution, job)
                ahead += stage.slowed_ns(job.block.work_ns)
                started_ns += stage.slowed_ns(job.block.work_ns)
            if blocks or ahead > capacity:
                self._held[node] = blocks
