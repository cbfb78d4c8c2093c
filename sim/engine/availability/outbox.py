"""Carry acknowledgements or certificates between validators, many at a time, in arrays.

Such a message has the delay and the loss of its link, and is sent again until it arrives. Its bytes
are not counted here: they travel with the copies of its batch.
"""

from __future__ import annotations

from typing import NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.engine.transport.bulk_paths import BulkLinks
from sim.engine.transport.paths import NetworkPaths
from sim.world.chance import I64, mix_array
from sim.world.network.links import PPB
from sim.world.network.tcp import TIMEOUT_MARGIN_NS

Flags: TypeAlias = NDArray[np.bool_]
_LOSS_BITS = np.uint64(32)
"""The number of low random bits that decide the loss. The high bits decide the delay."""


class Notices(NamedTuple):
    """Messages about batches, with one entry per message in each array."""

    row: I64
    """The batch's row in the table of certificates."""
    source: I64
    target: I64
    time_ns: I64
    """When it is sent next or, once it has passed its link, when it arrives."""

    def where(self, chosen: Flags) -> Notices:
        """Return the messages that a Boolean mask selects."""
        return Notices(*(column[chosen] for column in self))


class Outbox:
    """The pending messages of one kind, as `message_kinds` names it."""

    def __init__(self, kind: str, paths: NetworkPaths, key: int) -> None:
        self._paths = paths
        self._key = key
        self._source = BulkLinks(paths, kind)
        self._links = self._source.matrices(0)
        self._waiting = Notices(*np.zeros((len(Notices._fields), 0), np.int64))

    def review_links(self, now_ns: int) -> None:
        """Take a snapshot of the links' loss and delay, which applies until the next call."""
        self._links = self._source.matrices(now_ns)

    def add(self, notices: Notices) -> None:
        """Take new messages, none of which a validator sends to itself."""
        self._waiting = Notices(*map(np.concatenate, zip(self._waiting, notices, strict=True)))

    def keep(self, is_kept: Flags) -> None:
        """Drop the pending messages of each batch whose row is false in `is_kept`."""
        self._waiting = self._waiting.where(is_kept[self._waiting.row])

    def send(self, now_ns: int, is_up: Flags) -> Notices:
        """Send the messages that are due, and return those that arrive, with their arrivals."""
        waiting = self._waiting
        is_due = waiting.time_ns <= now_ns
        due = waiting.where(is_due)
        pairs = (due.source, due.target)
        bits = mix_array(self._key, due.source << 32 | due.target, due.time_ns)
        drawn_ppb = (bits << _LOSS_BITS >> _LOSS_BITS).astype(np.int64) * PPB >> int(_LOSS_BITS)
        links = self._links
        passes = is_up[due.source] & is_up[due.target] & (drawn_ppb >= links.loss_ppb[pairs])
        ends = (links.regions[due.source], links.regions[due.target])
        delay_ns = self._paths.tables.delay_array(*ends, bits)
        arrivals_ns = due.time_ns + delay_ns + links.extra_ns[pairs]
        self._waiting = waiting.where(~is_due)
        if not passes.all():
            retries_ns = due.time_ns + links.round_trip_ns[pairs] + TIMEOUT_MARGIN_NS
            self.add(due._replace(time_ns=retries_ns).where(~passes))
        return due._replace(time_ns=arrivals_ns).where(passes)
