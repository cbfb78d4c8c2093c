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


def accuse(core: Validator, evidence: Evidence, out: list[Effect], *, tell: bool) -> None:
    """Queue evidence of an offence for a later proposal, and broadcast it if `tell` is set."""
    # Skip evidence against oneself, and evidence that is invalid, too old or already punished.
    final = core.chain.tree.final.id
    if evidence.offender == core.me or core.ledger.check_accusation(final, evidence) is not None:
        return
    if not core.chain.had_vote(evidence.offender, evidence.epoch):
        # Its signatures could harm nobody, and it could fill every block by accusing itself.
        return
    oldest = core.epoch - core.ledger.parameters.stake.evidence_epochs + 1
    if core.pool.add_evidence(evidence, oldest, out):
        # The pool did not hold this offence yet. Further evidence of an offence that is queued
        # causes neither a report nor another broadcast.
        out.append(Accused(evidence))
        if tell:
            out.append(Broadcast(EvidenceMessage(evidence)))


def on_late_votes(core: Validator, message: LateVotes, out: list[Effect]) -> None:
    """Keep late votes for a proposal, and convict a voter whose late votes conflict."""
    weights = core.chain.epoch.weights.weights
    # An honest collector forwards at most one vote of each validator, so any more are ignored.
    for vote in message.votes[: len(weights)]:
        if vote.epoch != core.epoch or not 0 <= vote.voter < len(weights):
            # The voter is unknown, or the vote is of another epoch. The pool keeps votes by view,
            # and views restart, so such a vote could take the place of one of this epoch.
            continue
        known = core.pool.add_vote(vote) if weights[vote.voter] else None
        if isinstance(known, Vote):
            # Anybody can send such votes to all, and each would broadcast the evidence.
            accuse(core, double_vote(known, vote), out, tell=False)
        elif known == "full":
            # The voter's places were all taken, and its vote of the lowest view has given way.
            out.append(Dropped("late_votes", 1, "full"))


def on_operation(
    core: Validator, sender: ValidatorId, operation: Operation, out: list[Effect]
) -> None:
    """Queue a stake operation. In a full pool, it may take the place of a useless one."""
    nonces = core.final_state().books.nonces
    reason: str | None = "unknown_validator"
    if 0 <= operation.validator < len(nonces):
        reason = core.pool.add_operation(operation, nonces[operation.validator])
    if reason == "known" and _replaces(core, operation):
        core.pool.operations[operation.validator, operation.nonce] = operation
    if reason == "full":
        # Operations that never take effect must not shut out the others. The second attempt fails
        # too if the pool holds nothing that is committed or of less use.
        make_room(core.chain, core.pool, operation, out)
        reason = core.pool.add_operation(operation, nonces[operation.validator])
    if reason is not None and reason != "known":
        # The signer is unknown, the nonce is used or too far ahead, or the pool is still full. A
        # nonce that is queued already is not reported, since honest validators repeat requests.
        out.append(Rejected(sender, "operation", reason))


def _replaces(core: Validator, operation: Operation) -> bool:
    """Return whether an operation would take effect, unlike the queued one with the same nonce.

    The queued one would otherwise block all later operations of its signer for ever.
    """
    final = core.chain.tree.final.id
    queued = core.pool.operations[operation.validator, operation.nonce]
    is_stuck = core.ledger.check_operation(final, queued) is not None
    return is_stuck and core.ledger.check_operation(final, operation) is None


def submit(core: Validator, operation: Operation, out: list[Effect]) -> None:
    """Send an operation of this validator's operator to all."""
    if core.parameters.ask_to_return and operation.validator == core.me:
        # The operator does not know which nonces the requests to return have used.
        queued = [nonce + 1 for who, nonce in core.pool.operations if who == core.me]
        unused = max([core.final_state().books.nonces[core.me], *queued])
        operation = operation._replace(nonce=max(operation.nonce, unused))
    _publish(core, operation, out)


def ask_to_return(core: Validator, out: list[Effect]) -> None:
    """Ask to leave the jail, if this validator is in it and has served its term."""
    if not core.parameters.ask_to_return:
        return
    request = Operation("unjail", core.me, 0, core.final_state().books.nonces[core.me])
    if core.ledger.check_operation(core.chain.tree.final.id, request) is None:
        _publish(core, request, out)


def _publish(core: Validator, operation: Operation, out: list[Effect]) -> None:
    message = OperationMessage(operation)
    out += (Send(core.me, message), Broadcast(message))
