"""Take snapshots of the main protocol's chain, and install them in it."""

from __future__ import annotations

from dataclasses import replace

from sim.protocol.chain import Chain
from sim.protocol.effects import Effect, SnapshotInstalled
from sim.protocol.gate import VerifiedBlock, VerifiedProof, VerifiedQC
from sim.protocol.ledger import LedgerState
from sim.protocol.state_sync.download import FetchedSnapshot
from sim.protocol.state_sync.server import Source
from sim.protocol.types import QC, Block


class ChainSource(Source):
    """A snapshot is the ledger's state after a final block, with that block and its QC."""

    def __init__(self, chain: Chain) -> None:
        tree = chain.tree
        height = chain.tree.final.height
        super().__init__(
            chain.epoch,
            chain.history,
            height=height,
            lowest_height=tree.lowest_height,
            commits=height,
        )
        self._chain = chain

    def checkpoint_block(self, commits: int) -> Block | None:
        """Return the certified final block to snapshot, avoiding an epoch's root, or None."""
        tree = self._chain.tree
        block = tree.final_at(commits)
        if block is not None and self._chain.ledger.is_root(block.id):
            # A validator that starts from an epoch's last block would not know which epoch it is
            # in, so the block before takes its place.
            block = tree.final_at(commits - 1)
        return None if block is None or tree.certificate(block.id) is None else block

    def state(self, block: Block) -> object:
        return self._chain.ledger.state(block.id)

    def attachments(self, block: Block) -> tuple[Block | None, QC | None]:
        return block, self._chain.tree.certificate(block.id)


def install(chain: Chain, fetched: FetchedSnapshot, out: list[Effect]) -> bool:
    """Continue the chain from a snapshot. Return False if blocks have brought it there already."""
    block = fetched.block
    qc = fetched.certificate
    state: LedgerState = fetched.state
    assert block is not None, "the download has verified the block"
    assert qc is not None, "the download has verified its certificate"
    reached = (chain.epoch.epoch, chain.high_qc.view) >= (block.epoch, block.view)
    if reached or block.height <= chain.tree.final.height:
        return False
    epoch = chain.epoch
    if block.epoch > epoch.epoch:
        # The history keeps its own copy, so that the caches of this epoch are freed when it ends.
        epoch = replace(fetched.epoch, memo={})
    chain.ledger.restore(block.id, state)
    chain.skip_to(VerifiedBlock(block), VerifiedQC(qc), epoch)
    for proof, parameters in fetched.starts:
        chain.record(VerifiedProof(proof), parameters)
    proofs = len(fetched.starts)
    size = fetched.size_bytes
    out.append(SnapshotInstalled(block.id, block.epoch, block.height, state.digest(), proofs, size))
    return True
