"""A few validators on loopback sockets in one process, for a bounded time.

Owns who runs, for how long, and what they committed. The run ends when it is left, when its time
is over, or with the first exception in a core or a driver.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from sim.engine.genesis import leader_seed
from sim.engine.payload.base import Payload
from sim.live.node import LiveNode, NodeEnvironment, seconds
from sim.live.plan import MAX_LIMIT_NS
from sim.protocol.effects import Committed, Observation
from sim.protocol.ledger import GenesisAccount, Ledger, LedgerParameters
from sim.protocol.limits import Limits
from sim.protocol.messages import Message, Sizes
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.types import Operation
from sim.protocol.validator import Validator
from sim.world.chance import Chance
from sim.world.crypto.signer import RealSigner, Signer
from sim.world.crypto.signing import Signatures
from sim.world.crypto.suites import SIGNATURE_BYTES, suite
from tests.support.signers import ModelledSigner

MAX_IDENTITIES = 16
"""Sockets grow with the square: 16 identities hold 496, both ends counted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterPlan:
    """What a cluster runs. `suite`: None where signatures are modelled. `limit_ns`: wall time.

    `operations`: each goes to its own validator right after its first event, in the order given.
    """

    consensus: ConsensusParameters
    ledger: LedgerParameters
    genesis: tuple[GenesisAccount, ...]
    operations: tuple[Operation, ...] = ()
    suite: str | None = None
    seed: int = 0
    limit_ns: int = 30_000_000_000

    def __post_init__(self) -> None:
        if not 1 <= len(self.genesis) <= MAX_IDENTITIES:
            raise ValueError(
                f"{len(self.genesis)} identities: a live cluster runs 1 to {MAX_IDENTITIES}"
            )
        if not 0 < self.limit_ns <= MAX_LIMIT_NS:
            raise ValueError(
                f"limit_ns {self.limit_ns} must be positive and at most {MAX_LIMIT_NS}"
            )

    def new_ledger(self) -> Ledger:
        """Return a ledger at genesis, with the leaders of the seed's first simulated replicate."""
        return Ledger(self.ledger, self.genesis, leader_seed(Chance(self.seed, 0)))


@dataclass(frozen=True, slots=True)
class ClusterRun:
    """What a run came to. `reached`: whether all committed the height before the time was over."""

    reached: bool
    commits: tuple[tuple[Committed, ...], ...]
    """By validator, in the order in which they were observed."""
    elapsed_ns: int


def run_cluster(plan: ClusterPlan, payload: Payload | None = None, *, height: int) -> ClusterRun:
    """Run a cluster until every validator has committed `height`, or until its time is over."""

    async def run() -> ClusterRun:
        began = time.monotonic_ns()
        async with Cluster(plan, payload) as cluster:
            reached = await cluster.committed(height)
        commits = tuple(tuple(chain) for chain in cluster.commits)
        return ClusterRun(reached, commits, time.monotonic_ns() - began)

    return asyncio.run(run())


class Cluster(NodeEnvironment):
    """Validators 0 to n - 1, each with its own ledger, keys of its own, and sockets.

    An async context manager: entering starts all, leaving stops all. `sent(node, message, bytes)`
    sees every copy as it is queued, `observe(node, now_ns, observation)` what each core observes.
    """

    def __init__(
        self,
        plan: ClusterPlan,
        payload: Payload | None = None,
        *,
        sent: Callable[[int, Message, int], None] | None = None,
        observe: Callable[[int, int, Observation], None] | None = None,
        defences: dict[str, Any] | None = None,
    ) -> None:
        self.plan, self._defences = plan, defences or {}
        network = plan.new_ledger().genesis_block.id
        order_key = Chance(plan.seed, 0).key("live/broadcast-order")
        super().__init__(network, len(plan.genesis), order_key, payload or Payload())
        self.sent = sent
        self.commits: list[list[Committed]] = [[] for _ in plan.genesis]
        self.ended = False
        self.failure: BaseException | None = None
        self._final: dict[bytes, None] = {}
        self._observe = observe
        self._changed = asyncio.Event()
        self._alarm: asyncio.TimerHandle | None = None
        self._ending: asyncio.Task[None] | None = None
        self.nodes = [self._node(index) for index in range(len(plan.genesis))]

    def _node(self, index: int) -> LiveNode:
        plan = self.plan
        core = Validator(index, plan.consensus, plan.new_ledger())
        limits = Limits(plan.consensus, len(plan.genesis), Sizes(SIGNATURE_BYTES), **self._defences)
        if plan.suite is None:
            return LiveNode(core, Signatures(None, 0), ModelledSigner(), self, limits)
        # One signer each: nobody's verification stands in for another's.
        signer: Signer = RealSigner(suite(plan.suite), len(plan.genesis), plan.seed)
        return LiveNode(core, Signatures(signer, 0), signer, self, limits)

    # -- running ------------------------------------------------------------------------------

    async def __aenter__(self) -> Cluster:
        loop = asyncio.get_running_loop()
        self._alarm = loop.call_later(seconds(self.plan.limit_ns), self._end)
        try:
            for node in self.nodes:
                await node.open()
        except BaseException:
            await self._close()
            raise
        # Nothing is read between two of these: each core has its first event before any message.
        for node in self.nodes:
            own = tuple(op for op in self.plan.operations if op.validator == node.id)
            node.start(own)
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._end()
        assert self._ending is not None
        await self._ending
        # Again: a node that was being opened when the time was over has opened since.
        await self._close()
        if self.failure is not None and error is None:
            raise self.failure

    async def committed(self, height: int, nodes: Iterable[int] | None = None) -> bool:
        """Wait until `nodes` (all) have committed `height`; False when the run ended before.

        Errors: whatever a core or a driver raised.
        """
        awaited = tuple(range(len(self.nodes)) if nodes is None else nodes)
        while any(self.height(node) < height for node in awaited):
            if self.failure is not None:
                raise self.failure
            if self.ended:
                return False
            self._changed.clear()
            await self._changed.wait()
        return True

    def height(self, node: int) -> int:
        """Return the highest height that `node` has committed."""
        chain = self.commits[node]
        return chain[-1].height if chain else 0

    async def crash(self, node: int) -> None:
        """Take a validator down: its sockets close, its timers and queues are lost."""
        await self.nodes[node].close()

    async def restart(self, node: int, *, amnesia: bool = False) -> None:
        """Bring it back on another port with what it had persisted, or with nothing."""
        if self.ended:
            return
        await self.nodes[node].open()
        self.nodes[node].restart(amnesia=amnesia)

    # -- ending -------------------------------------------------------------------------------

    def _end(self) -> None:
        """Stop all, once."""
        if self._ending is None:
            self.ended = True
            for node in self.nodes:
                node.silence()
            self._ending = asyncio.create_task(self._close())
            self._changed.set()

    async def _close(self) -> None:
        if self._alarm is not None:
            self._alarm.cancel()
        await asyncio.gather(*(node.close() for node in self.nodes))

    def failed(self, error: BaseException) -> None:
        """End the run: a core or a driver raised an exception, which is a bug."""
        if self.failure is None:
            self.failure = error
        self._end()

    def observed(self, node: LiveNode, observation: Any) -> None:
        """Take in an observation of a validator."""
        now_ns = self.now_ns()
        if type(observation) is Committed:
            self.commits[node.id].append(observation)
            if observation.block not in self._final:
                self._final[observation.block] = None
                block = node.validator.chain.tree.get(observation.block)
                assert block is not None, "a core holds what it has just committed"
                self.payload.commit(block, now_ns)
            self._changed.set()
        if self._observe is not None:
            self._observe(node.id, now_ns, observation)
