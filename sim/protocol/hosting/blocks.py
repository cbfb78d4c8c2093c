"""The block store of a validator that runs `Rules`, which tracks ancestry and finality."""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from sim.protocol.messages import BlocksResponse, Message
from sim.protocol.types import Block, BlockId
from sim.protocol.unchecked import Unchecked
from sim.protocol.words import Certificate, Word

UNCOMMITTED_BLOCKS: Final = 1_024
"""Number of blocks of one proposer that are kept before they are final, besides `store_blocks`."""


class StoreState(NamedTuple):
    """The content of a snapshot."""

    commits: int
    blocks: tuple[tuple[Block, tuple[int, ...]], ...]
    """Final blocks in the order of their commits, each with its `HeldBlock.next_tx`."""
    final_tx: tuple[int, ...]


class HeldBlock:
    """A block whose ancestors have all been received."""

    __slots__ = ("block", "final", "final_tx", "next_tx", "payload", "seen_ns")

    def __init__(self, block: Block, next_tx: tuple[int, ...], seen_ns: int) -> None:
        self.block = block
        self.next_tx = next_tx
        """For each gateway, the number of the next transaction after this block."""
        self.seen_ns = seen_ns
        self.final = False
        self.final_tx: tuple[int, ...] = ()
        """If the rules committed this block of a DAG, and not only a descendant: for each gateway,
        the number of its first transaction that was not final then."""
        self.payload = not block.payload
        """Whether the validator holds the block's transactions."""


class BlockStore:
    """Blocks by id. `kept` heights below the final block are retained for lagging peers."""

    def __init__(self, genesis: Block, gateways: int, kept: int, *, chained: bool) -> None:
        self.tip = HeldBlock(genesis, (0,) * gateways, -1 << 60)
        """The last final block."""
        self.tip.final = True
        self.tip.final_tx = self.tip.next_tx
        self.held = {genesis.id: self.tip}
        self.loose: dict[BlockId, Block] = {}
        """Blocks that lack an ancestor."""
        self._genesis = genesis
        self.kept = kept
        self.chained = chained
        self._open: dict[BlockId, Block] = {}
        """The held blocks that are not final."""
        self.final: deque[Block] = deque()
        """The final blocks that are kept, in the order of their commits."""
        self.commits = 0
        """Number of final blocks, including those that are pruned."""
        self.lowest_height = 0
        """The height from which all final blocks are kept."""

    def become(self, other: BlockStore) -> None:
        """Copy the state of another store. Final blocks never change, so they are shared."""
        self.tip = other.tip
        self.held = other.held.copy()
        self.loose = other.loose.copy()
        self._open = other._open.copy()
        self.final.extend(other.final)
        self.commits = other.commits
        self.lowest_height = other.lowest_height
        for block_id in self._open:
            held = other.held[block_id]
            own = self.held[block_id] = HeldBlock(held.block, held.next_tx, held.seen_ns)
            own.payload = held.payload

    def parent(self, block: Unchecked[Block]) -> Block:
        """Return a block's first parent, or the genesis block if it has none or it was pruned."""
        held = self.held.get(block.parent)
        return self._genesis if held is None else held.block

    def offer(self, signed: Word, first: bool, now_ns: int) -> bool:
        """Store a proposal if it is the `first` of its sender in its slot. Return if it is new."""
        if first:
            self.add((signed.value,), now_ns)
        return first

    def certify(self, certificate: Certificate, now_ns: int) -> bool:
        """Ignore a certificate and return False. Only the store of a DAG keeps certificates."""
        return False

    def add(self, blocks: tuple[Block, ...], now_ns: int) -> None:
        """Store blocks, and connect every block whose ancestors are now all present."""
        connected = False
        for block in blocks:
            if block.id in self.held:
                continue
            if self._connect(block, now_ns):
                connected = True
            else:
                self.loose[block.id] = block
        if connected and self.loose:
            self._connect_loose(now_ns)

    def skip_to(self, state: StoreState, now_ns: int) -> None:
        """Continue from the final blocks of a snapshot."""
        self.held = {self._genesis.id: self.held[self._genesis.id]}
        self._open.clear()
        self.final.clear()
        for block, next_tx in state.blocks:
            self.tip = self.held[block.id] = HeldBlock(block, next_tx, now_ns)
            self.tip.final = True
            self.final.append(block)
        self.tip.final_tx = state.final_tx
        self.commits = state.commits
        self.lowest_height = lowest = min([block.height for block in self.final])
        self.loose = {i: block for i, block in self.loose.items() if block.height > lowest}
        self._connect_loose(now_ns)

    def _connect_loose(self, now_ns: int) -> None:
        for block in sorted(self.loose.values(), key=commit_order):
            if block.id in self.held or self._connect(block, now_ns):
                del self.loose[block.id]

    def _connect(self, block: Block, now_ns: int) -> bool:
        """Connect a block if its parents are present and its height and payload continue theirs."""
        parent = self.held.get(block.parent)
        if parent is None:
            return False
        height = parent.block.height
        next_tx = parent.next_tx
        for other in block.others:
            if other not in self.held:
                return False
            height = max(height, self.held[other].block.height)
        if block.height != height + 1:
            return False
        if block.payload:
            after = list(next_tx)
            for gateway, first, last, _ in block.payload:
                allowed = 0 <= gateway < len(after) if self.chained else gateway == block.proposer
                if not allowed or not after[gateway] <= first <= last:
                    return False
                # In a DAG, a proposer that returns with a snapshot cannot extend its own pruned
                # block, so its transactions need not continue those of the first parent.
                if self.chained and after[gateway] != first:
                    return False
                after[gateway] = last + 1
            next_tx = tuple(after)
        self.held[block.id] = HeldBlock(block, next_tx, now_ns)
        self._open[block.id] = block
        return True

    def gaps(self, block_id: BlockId) -> list[BlockId]:
        """Return the ids to fetch in order to connect a block to its ancestors."""
        found = []
        seen = {block_id}
        waiting = [block_id]
        while waiting:
            step = waiting.pop()
            block = self.loose.get(step)
            if block is None:
                found.append(step)
            elif block.height > self.tip.block.height - self.kept:
                below = [i for i in block.parents if i not in self.held and i not in seen]
                seen.update(below)
                waiting += below
        return found

    def reply(self, block_id: BlockId, above: int, most: int) -> Message | None:
        """Return the answer to a peer's request for a block, or None if the block is unknown."""
        blocks = self.history(block_id, above, most)
        return BlocksResponse(blocks) if blocks else None

    def history(self, block_id: BlockId, above: int, most: int) -> tuple[Block, ...]:
        """Return a block and its nearest ancestors above a height: at most `most`, ascending."""
        found: dict[BlockId, Block] = {}
        waiting = deque([block_id])
        while waiting and len(found) < most:
            held = self.held.get(waiting.popleft())
            if held is None or held.block.id in found or (found and held.block.height <= above):
                continue
            found[held.block.id] = held.block
            waiting += held.block.parents
        return tuple(sorted(found.values(), key=commit_order))

    def finalize(self, top: HeldBlock) -> list[Block] | None:
        """Finalize a block and its ancestors and return them in order, or None on a conflict."""
        path = [top.block]
        if top.block.parent != self.tip.block.id or top.block.others:
            path = sorted(self._uncommitted([top.block.id]).values(), key=commit_order)
            if self.chained and path[0].parent != self.tip.block.id:
                return None
        for block in path:
            self.held[block.id].final = True
            del self._open[block.id]
        self.final += path
        self.commits += len(path)
        if not self.chained:
            final_tx = list(self.tip.final_tx)
            for ref in [ref for block in path for ref in block.payload]:
                final_tx[ref.gateway] = max(final_tx[ref.gateway], ref.last + 1)
            top.final_tx = tuple(final_tx)
        self.tip = top
        return path

    def _uncommitted(self, waiting: list[BlockId]) -> dict[BlockId, Block]:
        """Return those of the given blocks and their ancestors that are present and not final."""
        found: dict[BlockId, Block] = {}
        while waiting:
            step = waiting.pop()
            block = self._open.get(step) or self.loose.get(step)
            if block is not None and step not in found:
                found[step] = block
                waiting += block.parents
        return found

    def forget(self, needed: list[BlockId]) -> None:
        """Drop old final blocks, and other blocks that are not `needed` or an ancestor of one."""
        self._drop_old_final()
        reached = self._within_quota(self._uncommitted(needed))
        for block_id in [each for each in self._open if each not in reached]:
            del self._open[block_id], self.held[block_id]
        self.loose = {i: block for i, block in self.loose.items() if i in reached}

    def _drop_old_final(self) -> None:
        while self.final and self.final[0].height < self.tip.block.height - self.kept:
            oldest = self.final.popleft()
            del self.held[oldest.id]
            self.lowest_height = max(self.lowest_height, oldest.height + 1)

    def _within_quota(self, blocks: dict[BlockId, Block]) -> dict[BlockId, Block]:
        """Return each proposer's lowest blocks up to a quota, minus descendants of the excess.

        Otherwise an attacker could fill the store with a chain of its own proposals. A lagging
        validator may need `kept` blocks of one honest proposer.
        """
        most = self.kept + UNCOMMITTED_BLOCKS
        if len(blocks) <= most:
            return blocks
        counts: dict[int, int] = {}
        found: dict[BlockId, Block] = {}
        for block in sorted(blocks.values(), key=commit_order):
            count = counts[block.proposer] = counts.get(block.proposer, 0) + 1
            if count <= most and all(i in found or i not in blocks for i in block.parents):
                found[block.id] = block
        return found


def commit_order(block: Block) -> tuple[int, int, bytes]:
    """Return the sort key of the commit order, in which parents precede their children."""
    return block.height, block.proposer, block.id
