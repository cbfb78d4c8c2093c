"""The transactions of a validator that runs as a service, with a clock of its own."""

from __future__ import annotations

from typing import Any

from sim.engine.clients.clients import ClientPayload
from sim.protocol.types import PayloadRef
from sim.protocol.units import SECOND_NS
from sim.world.agents.kinds import NEVER

CLOCK_SKEW_NS = SECOND_NS
"""A validator accepts transactions that its own clock places up to this far in the future."""


class ServiceClients(ClientPayload):
    """Offers only full batches, because each process would cut an unfilled one elsewhere."""

    def __init__(self, *parts: Any, **options: Any) -> None:
        super().__init__(*parts, **options)
        self._handed = [int(NEVER)] * len(self._handed)

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        ready_ns = super().ready_ns(validator, refs, now_ns + CLOCK_SKEW_NS)
        return now_ns if ready_ns == now_ns + CLOCK_SKEW_NS else ready_ns
