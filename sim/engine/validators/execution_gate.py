"""Keep a validator from signing while its execution lags too far behind its commits.

It goes on receiving, committing and serving its peers, so no inbox grows. Its timers stop as well,
because a slow execution is no sign of a failed leader.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final

from sim.engine.network import ResolvedNetwork
from sim.engine.payload.execution import Execution
from sim.engine.recording.chain_rows import ChainRows
from sim.engine.transport.node import Node
from sim.protocol.effects import Broadcast, Committed, RequestPayload, Send, SetTimer
from sim.world.crypto.signing import Signatures

_STALE_AFTER: Final = 8
"""A withheld message is dropped once its peers have committed this many blocks without it."""
_COMMIT_WAIT: Final = "commit"
"""The timer that runs during execution, as CometBFT counts its commit wait from the commit."""


@dataclass(slots=True)
class _Withheld:
    """What a lagging validator will do when it has caught up."""

    timers: dict[str, SetTimer]
    effects: deque[tuple[int, Any]] = field(default_factory=deque)
    """Each with the validator's height when it was withheld."""


class ExecutionGate:
    """Withholds the effects of validators with more than `lag` unexecuted blocks.

    The blocks of a round in a DAG count as one. A block counts as missed if a validator commits it
    more than a view timeout after the first one did. `resume` carries out withheld effects.
    """

    def __init__(
        self,
        resolved: ResolvedNetwork,
        execution: Execution[Any],
        lag: int,
        rows: ChainRows,
        signatures: Signatures,
        resume: Callable[[Node, list[Any]], None],
    ) -> None:
        self._queue = resolved.env.queue
        self._execution = execution
        self._rows = rows
        self._signatures = signatures
        self._resume = resume
        width = 1 if resolved.chained else len(resolved.nodes)
        self._most = lag * width
        self._stale_after = _STALE_AFTER * width
        self._timer_ns = resolved.scenario.consensus.timer_base_ns
        self._withheld: dict[int, _Withheld] = {}
        self._lagging = rows.pauses.executing
        self._front = 0
        self._first: Node | None = None
        """The only validator that has committed the greatest height, `_front`."""
        execution.on_executed = self._release

    def on_commit(self, node: Node, seen: Committed) -> None:
        """Have a validator execute a block, and hold it if it now lags too far."""
        first_ns = self._execution.on_commit(node.id, seen.block, self._rows.blocks.block_of)
        if seen.height > self._front and self._most:
            # A collector of votes commits first, and its next proposal tells the others. If that
            # waited, their timers would go on running, so it is held only once they know.
            self._front = seen.height
            self._first = node
            return
        first = self._first
        if first is not None and seen.height == self._front:
            self._first = None
            if first.up and self._lags(first):
                self._hold(first, False)
        if self._lags(node):
            effects = self._hold(node, self._queue.now_ns - first_ns > self._timer_ns).effects
            while effects and effects[0][0] < seen.height - self._stale_after:
                effects.popleft()

    def on_restart(self, node: Node) -> None:
        """Forget what a crash has lost. The unexecuted blocks remain to be executed."""
        self._withheld.pop(node.id, None)
        self._lagging.pop(node.id, None)
        self._rows.rejoins.on_executed(node.id)
        self._execution.on_restart(node.id)
        if self._lags(node):
            self._hold(node, True)

    def _lags(self, node: Node) -> bool:
        """Return whether a validator has more unexecuted blocks than it may have."""
        return len(self._execution.unexecuted[node.id]) > self._most

    def _hold(self, node: Node, has_missed: bool) -> _Withheld:
        """Stop a lagging validator's timers, and return where its effects are withheld."""
        now_ns = self._queue.now_ns
        if node.id not in self._withheld:
            stopped = {key: node.timers.pop(key) for key in [*node.timers] if key != _COMMIT_WAIT}
            timers = {key: SetTimer(t.id, t.due_ns - now_ns) for key, t in stopped.items()}
            self._withheld[node.id] = _Withheld(timers)
            self._lagging[node.id] = ("execution", now_ns)
        if has_missed:
            self._lagging[node.id] = ("missed blocks", self._lagging[node.id][1])
            self._rows.rejoins.on_executing(node.id, self._rows.heights[node.id])
        return self._withheld[node.id]

    def withholds(self, node: Node, effect: Any) -> bool:
        """Return whether an effect of a lagging validator must wait, and keep it if so."""
        held = self._withheld[node.id]
        kind = type(effect)
        if kind is SetTimer and effect[0][2] != _COMMIT_WAIT:
            held.timers[effect[0][2]] = effect
            return True
        entry = (self._rows.heights[node.id], effect)
        if kind is Send or kind is Broadcast:
            if not self._signatures.needs_signature(node.id, effect.message):
                return False
        elif kind is not RequestPayload or effect.refs:
            return False
        elif entry in held.effects:
            return True  # A leader fills its block only afterwards, and need not ask twice.
        held.effects.append(entry)
        return True

    def _release(self, node: Node) -> None:
        """Resume a validator's timers and withheld effects, if its execution has caught up."""
        if node.id not in self._withheld or self._lags(node):
            return
        if node.is_frozen:
            node.postpone(self._release, node)
        elif node.up:
            held = self._withheld.pop(node.id)
            self._rows.pauses.record_execution(node.id, self._queue.now_ns)
            del self._lagging[node.id]
            self._rows.rejoins.on_executed(node.id)
            self._resume(node, [*held.timers.values(), *(each for _, each in held.effects)])
