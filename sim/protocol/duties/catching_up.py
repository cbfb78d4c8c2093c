"""Serve peers' requests for certificates, blocks and snapshots, and process their responses.

`fetching` decides which peers are asked. A peer's answer leads to further requests only to that
peer, so that a false answer costs no other peer its turn.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.protocol.duties.claims import NEAR, epoch_claim
from sim.protocol.duties.fetching import PendingFetch
from sim.protocol.effects import Effect, Rejected, Send
from sim.protocol.events import BlocksReceived
from sim.protocol.gate import Refused, VerifiedBlock, justification
from sim.protocol.messages import (
    BlocksRequest,
    BlocksResponse,
    CertificateResponse,
    TimeoutCertificateMessage,
)
from sim.protocol.proposing import is_padded_copy
from sim.protocol.state_sync.messages import StateSyncMessage
from sim.protocol.state_sync.of_chain import ChainSource, install
from sim.protocol.sync import ANYTHING, check_response, serve_blocks
from sim.protocol.types import QC, CertificateRef, ValidatorId

if TYPE_CHECKING:
    from sim.protocol.validator import Validator


def on_certificate_request(
    validator: Validator, sender: ValidatorId, ref: CertificateRef, out: list[Effect]
) -> None:
    """Send the requested certificate, or a higher one, which serves the requester as well."""
    validator.leading.release(validator, sender, ref.block, out)
    qc = validator.chain.certificate(ref.block) or validator.chain.high_qc
    tc = validator.timeouts.last_tc
    if qc.epoch != ref.epoch:
        # Views of different epochs cannot be compared, so this QC does not answer the request.
        return
    if qc.view >= ref.view:
        out.append(Send(sender, CertificateResponse(qc)))
    elif ref.block == ANYTHING and tc is not None and tc.view >= ref.view:
        # No QC here is high enough, but the requester only needs to know that the view has ended. A
        # TC shows that too, and lets it enter the next view.
        out.append(Send(sender, TimeoutCertificateMessage(tc)))


def on_certificate(validator: Validator, sender: ValidatorId, qc: QC, out: list[Effect]) -> None:
    """Process a QC of the current epoch, or start catching up if it is of a later one."""
    if qc.epoch == validator.epoch:
        validator.certificates.receive(validator, sender, qc, out)
    elif qc.epoch > validator.epoch:
        # The weights of a later epoch are unknown here, so the QC cannot be checked. It counts only
        # as the sender's claim to have reached that epoch.
        validator.sync.on_claim(validator, sender, epoch_claim(qc.epoch), out)


def on_blocks_request(
    validator: Validator, sender: ValidatorId, request: BlocksRequest, out: list[Effect]
) -> None:
    """Send the requested blocks, or offer a snapshot if the first of them has been pruned."""
    source = ChainSource(validator.chain)
    if validator.state_sync.offer_if_pruned(
        source, sender, request.epoch, request.above_height, out
    ):
        # The offer replaces the blocks. An empty response still answers the request, so that the
        # requester does not wait for it until it is overdue.
        out.append(Send(sender, BlocksResponse(())))
    else:
        out.append(
            Send(sender, serve_blocks(validator.chain, request, validator.parameters.sync_blocks))
        )


def on_blocks(validator: Validator, event: BlocksReceived, out: list[Effect]) -> None:
    """Store the blocks of a response if they are certified, and then request the rest."""
    sender, response, signatures_hold = event
    request = validator.sync.pop_request(sender, response)
    # A request is outdated once another answer has brought new blocks. Following it up would fetch
    # everything twice.
    progress = (validator.epoch, validator.sync.news)
    is_current = request is not None and (request.epoch, request.news) == progress
    if not signatures_hold:
        # The response is forged or corrupt. If its sender is the source of the download, the next
        # source is drawn now, and not only when the answer is overdue.
        out.append(Rejected(sender, "blocks", "invalid_signature"))
        validator.sync.release_peer(validator, sender, out)
        return
    verified = check_response(validator.chain, response) if response.blocks else ()
    if isinstance(verified, Refused):
        validator.refuse(sender, verified, out)
        if request is None and response.certificate is not None and validator.guards_turns:
            # The duty `backup` sends a block unasked. Its QC is of use even without the block.
            on_certificate(validator, sender, response.certificate, out)
        elif verified.reason == "unconnected" and request is not None and is_current:
            # The peer's branch does not connect to any block here, so it forks lower down.
            _search_fork_point(validator, sender, request, out)
        elif request is not None:
            # The answer is invalid, or its request is outdated. Waiting longer for this peer would
            # only delay the download.
            validator.sync.release_peer(validator, sender, out)
        return
    epoch = validator.epoch
    new_blocks = _store_blocks(validator, sender, verified, out)
    # A block carries only its parent's QC, so the last block's QC and the epoch proof come
    # separately. Each step may close the epoch, and the rest of the response is then obsolete.
    if validator.epoch == epoch and response.certificate is not None:
        validator.certificates.receive(validator, sender, response.certificate, out)
    if validator.epoch == epoch and response.proof is not None:
        validator.epochs.on_proof(validator, sender, response.proof, out)
    has_ended_epoch = validator.epoch != epoch
    if new_blocks or has_ended_epoch:
        validator.sync.news += 1
    if has_ended_epoch or (new_blocks and len(verified) == validator.parameters.sync_blocks):
        # The peer may have more, in this epoch or in further ones.
        above = validator.chain.epoch.root_height if has_ended_epoch else verified[-1].height
        validator.sync.continue_from(validator, sender, request, above, out)
        validator.sync.is_delivering = new_blocks >= NEAR
    elif request is not None and is_current and not new_blocks:
        # Nothing is new, although no other answer has come first. The request may have started at
        # the wrong height, so the peer may still hold what it has claimed.
        _follow_up(validator, event, request, out)
    elif request is not None:
        # The answer had room for more blocks, so the peer has no more. Or else the request is
        # outdated, because another answer has come first.
        validator.sync.release_peer(validator, sender, out)


def _store_blocks(
    validator: Validator, sender: ValidatorId, blocks: tuple[VerifiedBlock, ...], out: list[Effect]
) -> int:
    """Store certified blocks, and resume what was waiting for them. Return how many were new."""
    chain = validator.chain
    new_blocks = 0
    for block in blocks:
        if block.id in chain.tree:
            continue
        if block.epoch == validator.epoch and block.justify.view:
            # The block's QC certifies its parent, and may commit earlier blocks. A QC of view 0
            # only stands for the epoch's root, and is skipped.
            validator.certificates.process(validator, sender, justification(block), out)
        if block.epoch != validator.epoch:
            # A block closed the epoch. The remaining ones are its tail, which is discarded.
            break
        if validator.guards_turns and is_padded_copy(block, chain, validator.parameters):
            break
        if chain.insert(block, out, certified=True) is None:
            new_blocks += 1
            if validator.guards_turns and block is blocks[-1]:
                validator.voting.attend(validator, block, out)
            validator.voting.on_stored(validator, sender, block, out)
    return new_blocks


def _follow_up(
    validator: Validator, event: BlocksReceived, request: PendingFetch, out: list[Effect]
) -> None:
    """After a valid response without new blocks, retry at another height or release the peer."""
    sender = event.sender
    blocks = event.response.blocks
    is_empty = not blocks and event.response.proof is None
    is_wanted_missing = request.wanted != ANYTHING and request.wanted not in validator.chain.tree
    if len(blocks) == validator.parameters.sync_blocks and blocks[-1].height > request.above_height:
        # The answer was full of blocks that are here already. The same request would bring them
        # again, so the next one starts above them.
        validator.sync.ask_blocks(validator, sender, request.wanted, blocks[-1].height, out)
    elif is_wanted_missing and is_empty and not validator.state_sync.is_busy:
        # The peer has nothing above the requested height, so its block lies on a lower branch.
        # A peer that has pruned the blocks sends none either, so there is no search while a
        # snapshot is on its way.
        _search_fork_point(validator, sender, request, out)
    else:
        validator.sync.release_peer(validator, sender, out)


def _search_fork_point(
    validator: Validator, sender: ValidatorId, request: PendingFetch, out: list[Effect]
) -> None:
    """Search further down for the point at which the peer's branch diverges from ours.

    The depth doubles until it reaches the block from which the epoch started. If the branches
    diverge even below that, the two sides closed the previous epoch differently, and their proofs
    contradict each other.
    """
    root_height = validator.chain.epoch.root_height
    if request.above_height <= root_height:
        # The search has reached the epoch's root and cannot go lower. If the peer has another root,
        # our proof shows it the fork.
        validator.epochs.send_last_proof(validator, sender, out)
        validator.sync.release_peer(validator, sender, out)
        return
    final_height = validator.chain.tree.final.height
    depth = max(0, 2 * (final_height - request.above_height) + 1)
    above = max(root_height, final_height - depth)
    validator.sync.ask_blocks(validator, sender, request.wanted, above, out)


def on_state_sync(
    validator: Validator, sender: ValidatorId, message: StateSyncMessage, out: list[Effect]
) -> None:
    """Handle a state sync message, and install the snapshot once it is complete."""
    chain = validator.chain
    source = ChainSource(chain)
    fetched = validator.state_sync.receive(source, sender, message, validator.now_ns, out)
    if fetched is None or not install(chain, fetched, out):
        # No snapshot is complete yet, or blocks have brought the chain that far meanwhile.
        return
    validator.sync.news += 1
    if chain.epoch.epoch > validator.epoch:
        # The snapshot is of a later epoch. The messages that wait are for the epoch after the old
        # one, which the snapshot may have skipped.
        validator.epochs.early.clear()
        validator.enter_epoch(out)
    else:
        # Within an epoch the record of what was signed stays, so no view is voted in twice.
        validator.on_new_qc(out)
    # The chain may have grown during the download, so ask for the blocks after the snapshot.
    validator.sync.poll(validator, sender, out)
