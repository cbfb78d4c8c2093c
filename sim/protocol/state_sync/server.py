"""Offer snapshots to peers that have fallen behind, and serve their chunks.

Nothing is prepared in advance. A snapshot is encoded when a peer first needs it, from the blocks
and states that the validator keeps anyway, so serving costs nothing while no validator is behind.
"""

from __future__ import annotations

from hashlib import sha256
from itertools import count, islice, takewhile
from typing import Any, Final, NamedTuple

from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.state_sync.encoding import encode
from sim.protocol.state_sync.messages import (
    APPLICATION,
    EPOCH,
    LEDGER,
    OFFERED_CHECKPOINTS,
    OFFERED_EPOCHS,
    Checkpoint,
    Chunk,
    ChunkRequest,
    EpochStart,
    SnapshotOffer,
    StateSyncParameters,
)
from sim.protocol.types import QC, Block, EpochParameters, digest

_SNAPSHOTS_CACHED: Final = 4 * OFFERED_CHECKPOINTS


class Source:
    """A validator's chain as state sync sees it. Each kind of protocol has a subclass."""

    def __init__(
        self,
        epoch: EpochParameters,
        history: dict[int, EpochStart],
        *,
        height: int,
        lowest_height: int,
        commits: int,
    ) -> None:
        self.epoch = epoch
        self.history = history
        """The starts of the latest epochs by their numbers, ascending and without a gap."""
        self.height = height
        """The height of the last final block."""
        self.lowest_height = lowest_height
        """The height from which the validator holds all final blocks."""
        self.commits = commits
        """Number of final blocks. It exceeds `height` only if the blocks form a DAG."""

    def checkpoint_block(self, commits: int) -> Block | None:
        """Return the block of the checkpoint that is due after this many commits, if it is held."""
        raise NotImplementedError

    def state(self, block: Block) -> object:
        """Return all that a validator needs in order to continue from a checkpoint's block."""
        raise NotImplementedError

    def attachments(self, block: Block) -> tuple[Block | None, QC | None]:
        """Return a checkpoint's block and its certificate, unless they are part of the state."""
        return None, None


class _Snapshot(NamedTuple):
    checkpoint: Checkpoint
    chunks: tuple[bytes, ...]


def offer(source: Source, epoch: int, parameters: ConsensusParameters) -> SnapshotOffer:
    """Return the epochs and checkpoints on offer to a peer that has verified up to `epoch`."""
    blocks = _checkpoint_blocks(source, parameters)
    checkpoints = tuple([_snapshot(source, block, parameters).checkpoint for block in blocks])
    history = source.history
    last = blocks[0].epoch if blocks else 0
    first = max(epoch + 1, next(iter(history), 0))
    # The peer must not go past the epoch of the newest checkpoint, whose weights judge that one.
    held = takewhile(lambda number: number <= last and number in history, count(first))
    epochs = [_encoding(history[number].parameters)[1] for number in islice(held, OFFERED_EPOCHS)]
    return SnapshotOffer(source.lowest_height, first if epochs else 0, tuple(epochs), checkpoints)


def serve(source: Source, request: ChunkRequest, parameters: ConsensusParameters) -> Chunk:
    """Return the requested chunk, or an empty one if this validator does not hold it."""
    part, number, position = request
    if part == APPLICATION and 0 <= position < application_chunks(parameters.state_sync):
        return application_chunk(position, parameters.state_sync)
    if part == EPOCH and number in source.history:
        start = source.history[number]
        return Chunk(request, _encoding(start.parameters)[0], proof=start.proof)
    for block in _checkpoint_blocks(source, parameters) if part == LEDGER else ():
        chunks = _snapshot(source, block, parameters).chunks if block.height == number else ()
        if 0 <= position < len(chunks):
            attached = (None, None) if position else source.attachments(block)
            return Chunk(request, chunks[position], 0, *attached)
    return Chunk(request, b"")


def application_chunks(parameters: StateSyncParameters) -> int:
    """Return the number of chunks of the application's state."""
    return -(-parameters.application_bytes // parameters.chunk_bytes)


def application_chunk(position: int, parameters: StateSyncParameters) -> Chunk:
    """Return a genuine chunk of the application's state.

    Transactions are not executed, so this state has a size but no content. A digest stands for the
    content, and comparing with it stands for checking the chunk against a Merkle root.
    """
    size = parameters.chunk_bytes
    data = digest("application", position)
    filler = min(size, parameters.application_bytes - position * size) - len(data)
    return Chunk(ChunkRequest(APPLICATION, 0, position), data, max(0, filler))


def _checkpoint_blocks(source: Source, parameters: ConsensusParameters) -> list[Block]:
    """Return the blocks of the latest checkpoints, newest first.

    All validators choose the same ones. The newest is at most a quarter of `store_blocks` old,
    which leaves a peer the other three quarters to fetch it and the blocks that follow it.
    """
    interval = max(1, parameters.store_blocks // (OFFERED_CHECKPOINTS + 1))
    due = range(source.commits - source.commits % interval, 0, -interval)[:OFFERED_CHECKPOINTS]
    found = [source.checkpoint_block(commits) for commits in due]
    return list({block.id: block for block in found if block is not None}.values())


def _snapshot(source: Source, block: Block, parameters: ConsensusParameters) -> _Snapshot:
    """Return the snapshot at a block. It is a function of the block, so validators share it."""
    cache: dict[Any, _Snapshot] = source.epoch.memo.setdefault("snapshots", {})
    known = cache.get(block.id)
    if known is None:
        if len(cache) >= _SNAPSHOTS_CACHED:
            del cache[next(iter(cache))]
        data = encode(source.state(block))
        size = parameters.state_sync.chunk_bytes
        chunks = tuple([data[start : start + size] for start in range(0, len(data), size)])
        digests = tuple([sha256(chunk).digest() for chunk in chunks])
        # Without epochs, the field `epoch` of a block holds its height.
        epoch = block.epoch if source.epoch.epoch else 0
        checkpoint = Checkpoint(epoch, block.height, block.id, digests)
        known = cache[block.id] = _Snapshot(checkpoint, chunks)
    return known


def _encoding(epoch: EpochParameters) -> tuple[bytes, bytes]:
    """Return the bytes of an epoch's parameters, and their digest."""
    known: tuple[bytes, bytes] | None = epoch.memo.get("encoded")
    if known is None:
        data = encode(epoch)
        known = epoch.memo["encoded"] = (data, sha256(data).digest())
    return known
