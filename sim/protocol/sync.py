"""Block synchronisation: serving the blocks that a peer asks for, and validating the responses.

`sim.protocol.duties.fetching` decides which peers are asked.
"""

from __future__ import annotations

from itertools import pairwise

from sim.protocol.chain import Chain
from sim.protocol.gate import Refused, VerifiedBlock
from sim.protocol.messages import BlocksRequest, BlocksResponse, Message

ANYTHING = b""
"""As `wanted`, this asks for the peer's highest certified block."""


def serve_blocks(chain: Chain, request: BlocksRequest, limit: int) -> BlocksResponse:
    """Return up to `limit` blocks of the requester's epoch, ascending, with their certificate.

    A requester in an earlier epoch gets that epoch's blocks, and the epoch proof with the last one.
    """
    tree = chain.tree
    proof = None
    if request.epoch < chain.epoch.epoch:
        proof = chain.proofs.get(request.epoch)
        if proof is None:
            return BlocksResponse(())
        target = proof.root.id
    elif request.epoch > chain.epoch.epoch:
        return BlocksResponse(())
    else:
        target = request.wanted if request.wanted in tree else chain.high_qc.block
    whole = tree.path(target, request.above_height, 1 << 30)
    blocks = whole[:limit]
    if len(blocks) < len(whole):
        # The response is truncated. The next block carries the certificate of the last one sent.
        return BlocksResponse(blocks, None, whole[limit].justify)
    certificate = tree.certificate(blocks[-1].id) if blocks else None
    return BlocksResponse(blocks, proof, certificate)


def check_response(chain: Chain, response: BlocksResponse) -> tuple[VerifiedBlock, ...] | Refused:
    """Return the blocks of a response as verified, or the reason why they cannot be trusted.

    The certificates in every block must be valid. The last block must be certified by the
    response's certificate or proof, or by a pending certificate. Otherwise a peer could feed a
    lagging validator a forged chain. The reason is wrong_epoch, broken_chain, unconnected,
    uncertified, or that of an invalid certificate.
    """
    blocks = response.blocks
    gate = chain.gate
    if any(block.epoch != chain.epoch.epoch for block in blocks):
        return _blocks_refusal("wrong_epoch")
    for parent, block in pairwise(blocks):
        if block.parent != parent.id or block.justify.block != parent.id:
            return _blocks_refusal("broken_chain")
    if blocks[0].parent not in chain.tree:
        return _blocks_refusal("unconnected")
    reason = _why_uncertified(chain, response)
    if reason is not None:
        return _blocks_refusal(reason)
    verified = []
    for block in blocks:
        verdict = gate.block(block)
        if isinstance(verdict, Refused):
            return _blocks_refusal(verdict.reason)
        verified.append(verdict)
    return tuple(verified)


def _blocks_refusal(reason: str) -> Refused:
    return Refused("blocks", reason)


def _why_uncertified(chain: Chain, response: BlocksResponse) -> str | None:
    """Return why the last block of a response is not certified, or None if it is."""
    last = response.blocks[-1]
    known = chain.pending.get(last.id)
    if known is not None and known.view == last.view:
        return None
    proof = response.proof
    if proof is not None and proof.root.id == last.id:
        proven = chain.gate.proof(proof)
        return proven.reason if isinstance(proven, Refused) else None
    qc = response.certificate
    if qc is None or qc.block != last.id or qc.view != last.view:
        return "uncertified"
    certificate = chain.gate.certificate(qc)
    return certificate.reason if isinstance(certificate, Refused) else None


def message_name(message: Message) -> str:
    """Return the name of a message's type in lower case, as a rejection reports it."""
    return type(message).__name__.removesuffix("Message").lower()
