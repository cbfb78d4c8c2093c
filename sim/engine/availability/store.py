"""The interface through which certificates access the batches of agents or clients."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from sim.protocol.types import PayloadRef
from sim.world.chance import I64


class BatchStore(Protocol):
    """The batches of a run, and the links that carry their copies: the agent model, or clients."""

    def held_ns(self, refs: Sequence[PayloadRef]) -> I64:
        """Return from when each validator holds each batch, by [batch, validator].

        The time is at least UNDER_WAY if the batch has not reached the validator.
        """

    def fetch(self, refs: Sequence[PayloadRef], validators: I64, signers: I64) -> None:
        """Have `validators[i]` ask `signers[i]` for `refs[i]`."""

    def batch_backlog_ns(self, validator: int) -> int:
        """Return how long batches wait at a validator's own downlink or workers."""
