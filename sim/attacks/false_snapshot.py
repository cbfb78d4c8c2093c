"""An attack on validators that need a snapshot to rejoin."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from hashlib import sha256
from typing import Literal

from sim.attacks.base import Edited, ValidatorAttack
from sim.protocol.effects import Send
from sim.protocol.state_sync.messages import Chunk, SnapshotOffer


@dataclass(kw_only=True)
class FalseSnapshot(ValidatorAttack):
    """Attackers lie to validators that fetch a snapshot, and otherwise follow the protocol.

    A validator trusts a snapshot offer only if it comes from 2q - 1 of the weight, where q is the
    quorum share, and it checks every chunk against that offer. Attackers with less weight can
    therefore only delay the sync. Offers and chunks are not signed, so no attacker is convicted.
    """

    kind: Literal["false_snapshot"]
    lie: Literal["chunks", "offers", "silence"] = "chunks"
    """`chunks`: attackers make valid offers but send corrupt chunks, which costs the victim one
    chunk per attacker. `offers`: they all offer the same fake epochs and checkpoints, newer than
    the real ones. `silence`: they make valid offers but send no chunks, so the victim waits."""

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterable[Edited]:
        """Falsify the snapshot offers or chunks sent to honest validators, or drop the chunks."""
        if not isinstance(effect, Send) or self.coalition.owns(effect.to):
            return (effect,)
        message = effect.message
        if isinstance(message, SnapshotOffer) and self.lie == "offers":
            return (Send(effect.to, _false_offer(message)),)
        if not isinstance(message, Chunk):
            return (effect,)
        return () if self.lie == "silence" else (Send(effect.to, _false_chunk(message)),)


def _false_offer(true: SnapshotOffer) -> SnapshotOffer:
    """Return a snapshot offer with wrong hashes, and each checkpoint's height raised by one."""
    checkpoints = tuple(
        each._replace(height=each.height + 1, chunks=tuple(map(_rehash, each.chunks)))
        for each in true.checkpoints
    )
    return true._replace(epochs=tuple(map(_rehash, true.epochs)), checkpoints=checkpoints)


def _rehash(digest: bytes) -> bytes:
    return sha256(digest).digest()


def _false_chunk(true: Chunk) -> Chunk:
    """Change the last bit of a chunk. Its size, block, certificate and proof stay genuine."""
    return true._replace(data=true.data[:-1] + bytes(byte ^ 1 for byte in true.data[-1:]))
