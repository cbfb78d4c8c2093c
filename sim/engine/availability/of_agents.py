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


class CertifiedAgentPayload:
    """A `Payload` for the validators, and the `BatchStore` of its own certificates.

    `horizon` is that of `AgentPayload`.
    """

    def __init__(
        self,
        agent_model: AgentModel,
        horizon: Callable[[int], int],
        resolved: ResolvedNetwork,
        epoch_of: Callable[[int], EpochParameters | None],
    ) -> None:
        self._agent_model = agent_model
        self._horizon = horizon
        self._resolved = resolved
        self._epoch_of = epoch_of
        self._commits = AgentPayload(agent_model, horizon, resolved, None)
        self.execution = self._commits.execution
        self._taken = [0] * len(resolved.nodes)
        """By gateway: `take_closed` has returned the transactions below this number."""
        self._quorum_store: QuorumStore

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
        return (*self._commits.committed_elsewhere(validator, now_ns, final_tx), *certified)

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        return self._quorum_store.ready_ns(validator, refs, now_ns)

    def own_batch_ns(self, validator: int, first: int, now_ns: int) -> int:
        return self._commits.own_batch_ns(validator, first, now_ns)

    def next_batch_ns(self, validator: int, next_tx: tuple[int, ...], now_ns: int) -> int:
        return self._commits.next_batch_ns(validator, next_tx, now_ns)

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        """Ignore batches that a validator returns, as all uncommitted ones are offered again."""

    def commit(self, block: Block, now_ns: int) -> None:
        self._quorum_store.commit(block, now_ns)
        self._commits.commit(block, now_ns)

    def take_closed(self, now_ns: int) -> list[PayloadRef]:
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
