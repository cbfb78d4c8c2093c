"""The agent model as the validators' source of certified batches."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from sim.engine.availability.quorum_store import QuorumStore
from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import FinalTx
from sim.engine.payload.of_agents import AgentPayload
from sim.engine.transport.transport import Transport
from sim.protocol.types import Block, EpochParameters, PayloadRef

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


class CertifiedAgentPayload(AgentPayload):
    """A `Payload` whose batches are certified by signed acknowledgements.

    Voters do not wait for such batches, so they pull none. `epoch_of` gives an epoch's parameters.
    """

    def __init__(
        self,
        agent_model: AgentModel,
        horizon: Callable[[int], int],
        resolved: ResolvedNetwork,
        rows: RowStream,
        epoch_of: Callable[[int], EpochParameters | None],
    ) -> None:
        super().__init__(agent_model, horizon, resolved, rows)
        self._epoch_of = epoch_of
        self._taken = [0] * len(resolved.nodes)
        """By gateway: `_take_closed` has returned the transactions below this number."""
        self._quorum_store: QuorumStore

    def connect(self, transport: Transport) -> None:
        given = self._take_closed, self._resolved, transport, self._epoch_of
        self._quorum_store = QuorumStore(self._agent_model, *given)

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        """Ignore batches that a validator returns, as all uncommitted ones are offered again."""

    def _take_closed(self, now_ns: int) -> list[PayloadRef]:
        """Return the uncommitted batches that have closed since the previous call."""
        self._agent_model.advance(now_ns, self._horizon(now_ns))
        taken = self._taken
        refs = [ref for ref in self._agent_model.uncommitted() if ref.first >= taken[ref.gateway]]
        for ref in refs:
            taken[ref.gateway] = ref.last + 1
        return refs

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Return the batches whose certificates a validator has.

        Of a batch that only another history has committed, it has the certificate with the batch.
        """
        certified = self._quorum_store.new_refs(validator, now_ns)
        return (*self.committed_elsewhere(validator, now_ns, final_tx), *certified)

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        return self._quorum_store.ready_ns(validator, refs, now_ns)

    def commit(self, block: Block, now_ns: int) -> None:
        self._quorum_store.commit(block, now_ns)
        super().commit(block, now_ns)
