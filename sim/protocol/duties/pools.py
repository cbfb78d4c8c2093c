"""Queue evidence, late votes and stake operations for later blocks, and ask to return from jail.

Every pool has places of its own for each originator; see `Mempool`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.protocol.effects import Accused, Broadcast, Dropped, Effect, Rejected, Send
from sim.protocol.evidence import double_vote
from sim.protocol.messages import EvidenceMessage, LateVotes, OperationMessage
from sim.protocol.proposing import make_room
from sim.protocol.types import Evidence, Operation, ValidatorId, Vote

if TYPE_CHECKING:
    from sim.protocol.validator import Validator


def accuse(validator: Validator, evidence: Evidence, out: list[Effect], *, gossip: bool) -> None:
    """Queue evidence of an offence for a later proposal, and broadcast it if `gossip` is set."""
    # Skip evidence against oneself, and evidence that is invalid, too old or already punished.
    final = validator.chain.tree.final.id
    if evidence.offender == validator.me or validator.ledger.check_accusation(final, evidence):
        return
    if not validator.chain.had_vote(evidence.offender, evidence.epoch):
        # Its signatures could harm nobody, and it could fill every block by accusing itself.
        return
    oldest = validator.epoch - validator.ledger.parameters.stake.evidence_epochs + 1
    if validator.pool.add_evidence(evidence, oldest, out):
        # The pool did not hold this offence yet. Further evidence of an offence that is queued
        # causes neither a report nor another broadcast.
        out.append(Accused(evidence))
        if gossip:
            out.append(Broadcast(EvidenceMessage(evidence)))


def on_late_votes(validator: Validator, message: LateVotes, out: list[Effect]) -> None:
    """Keep late votes for a proposal, and convict a voter whose late votes conflict."""
    weights = validator.chain.epoch.weights.weights
    # An honest collector forwards at most one vote of each validator, so any more are ignored.
    for vote in message.votes[: len(weights)]:
        if vote.epoch != validator.epoch or not 0 <= vote.voter < len(weights):
            # The voter is unknown, or the vote is of another epoch. The pool keeps votes by view,
            # and views restart, so such a vote could take the place of one of this epoch.
            continue
        known = validator.pool.add_vote(vote) if weights[vote.voter] else None
        if isinstance(known, Vote):
            # Anybody can send such votes to all, and each would broadcast the evidence.
            accuse(validator, double_vote(known, vote), out, gossip=False)
        elif known == "full":
            # The voter's places were all taken, and its vote of the lowest view has given way.
            out.append(Dropped("late_votes", 1, "full"))


def on_operation(
    validator: Validator, sender: ValidatorId, operation: Operation, out: list[Effect]
) -> None:
    """Queue a stake operation. In a full pool, it may take the place of a useless one."""
    nonces = validator.final_state().books.nonces
    reason: str | None = "unknown_validator"
    if 0 <= operation.validator < len(nonces):
        reason = validator.pool.add_operation(operation, nonces[operation.validator])
    if reason == "known" and _replaces(validator, operation):
        validator.pool.operations[operation.validator, operation.nonce] = operation
    if reason == "full":
        # Operations that never take effect must not shut out the others. The second attempt fails
        # too if the pool holds nothing that is committed or of less use.
        make_room(validator.chain, validator.pool, operation, out)
        reason = validator.pool.add_operation(operation, nonces[operation.validator])
    if reason is not None and reason != "known":
        # The signer is unknown, the nonce is used or too far ahead, or the pool is still full. A
        # nonce that is queued already is not reported, since honest validators repeat requests.
        out.append(Rejected(sender, "operation", reason))


def _replaces(validator: Validator, operation: Operation) -> bool:
    """Return whether an operation would take effect, unlike the queued one with the same nonce.

    The queued one would otherwise block all later operations of its signer for ever.
    """
    final = validator.chain.tree.final.id
    queued = validator.pool.operations[operation.validator, operation.nonce]
    is_stuck = validator.ledger.check_operation(final, queued) is not None
    return is_stuck and validator.ledger.check_operation(final, operation) is None


def submit(validator: Validator, operation: Operation, out: list[Effect]) -> None:
    """Broadcast a stake operation that this validator's operator has submitted."""
    if validator.parameters.ask_to_return and operation.validator == validator.me:
        # The operator does not know which nonces the requests to return have used.
        queued = [nonce + 1 for who, nonce in validator.pool.operations if who == validator.me]
        unused = max([validator.final_state().books.nonces[validator.me], *queued])
        operation = operation._replace(nonce=max(operation.nonce, unused))
    _broadcast_operation(validator, operation, out)


def ask_to_return(validator: Validator, out: list[Effect]) -> None:
    """Broadcast an unjail operation if this validator is jailed and has served its term."""
    if not validator.parameters.ask_to_return:
        return
    nonce = validator.final_state().books.nonces[validator.me]
    request = Operation("unjail", validator.me, 0, nonce)
    if validator.ledger.check_operation(validator.chain.tree.final.id, request) is None:
        _broadcast_operation(validator, request, out)


def _broadcast_operation(validator: Validator, operation: Operation, out: list[Effect]) -> None:
    message = OperationMessage(operation)
    out += (Send(validator.me, message), Broadcast(message))
