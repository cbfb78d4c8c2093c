"""The agent model as the validators' source of certified batches."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from sim.engine.availability.quorum_store import QuorumStore
from sim.engine.clients.payload import AgentPayload
from sim.engine.network import ResolvedNetwork
from sim.engine.transport.transport import Transport
from sim.protocol.types import Block, EpochParameters, PayloadRef
from sim.world.chance import I64
from sim.world.payload import FinalTx

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


class AgentBatchStore(AgentPayload):
    """The base of the payloads whose batches are certified, and the `BatchStore` that they use.

    Voters do not wait for such batches, so they pull none. `epoch_of` gives an epoch's parameters.
    """

    def __init__(
        self,
        agent_model: AgentModel,
        horizon: Callable[[int], int],
        resolved: ResolvedNetwork,
        epoch_of: Callable[[int], EpochParameters | None],
    ) -> None:
        super().__init__(agent_model, horizon, resolved, None)
        self._resolved = resolved
        self._epoch_of = epoch_of
        self._taken = [0] * len(resolved.nodes)
        """By gateway: `take_closed` has returned the transactions below this number."""

    def connect(self, transport: Transport) -> None:
        """Begin to certify and fetch batches over a simulated network."""
        raise NotImplementedError

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        """Ignore batches that a validator returns, as all uncommitted ones are offered again."""

    def take_closed(self, now_ns: int) -> list[PayloadRef]:
        """Return the uncommitted batches that have closed since the previous call."""
        self._agent_model.advance(now_ns, self._horizon(now_ns))
        taken = self._taken
        refs = [ref for ref in self._agent_model.uncommitted() if ref.first >= taken[ref.gateway]]
        for ref in refs:
            taken[ref.gateway] = ref.last + 1
        return refs

    def held_ns(self, refs: Sequence[PayloadRef]) -> I64:
        return self._agent_model.held_ns(refs)

    def fetch(self, refs: Sequence[PayloadRef], validators: I64, signers: I64) -> None:
        self._agent_model.fetch(refs, validators, signers)

    def batch_backlog_ns(self, validator: int) -> int:
        return self._agent_model.batch_backlog_ns(validator)


class CertifiedAgentPayload(AgentBatchStore):
    """A `Payload` whose batches are certified by signed acknowledgements."""

    _quorum_store: QuorumStore

    def connect(self, transport: Transport) -> None:
        """Send the acknowledgements and the certificates over a simulated network."""
        self._quorum_store = QuorumStore(self, self._resolved, transport, self._epoch_of)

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
