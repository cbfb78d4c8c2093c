"""The four provable offences: how evidence of each is built and checked.

Only the structure is checked here; the caller of the protocol (its driver) verifies the signatures.
An honest validator that keeps its persisted state can never be convicted. One that loses it in an
amnesia crash can be, which is why such a validator counts as faulty.

Evidence names blocks by their signed header or their outline. If it held whole blocks, which hold
evidence in turn, one offender could make honest leaders propose blocks of any size.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from sim.protocol.messages import outline_size_bytes
from sim.protocol.types import TC, Block, Evidence, Header, Outline, Timeout, Vote, canonical

KINDS = ("double_vote", "double_proposal", "stale_timeout", "tc_rule")
_WITH_OUTLINE = ("stale_timeout", "tc_rule")
OUTLINE_BYTES = 64 * 1024
"""A leader adds no further outline to a block once those in it have this size on the wire."""


def vote_rule(block: Block | Outline) -> str | None:
    """Return why no honest validator may vote for `block`, or None if its QC justifies a vote.

    This is Jolteon's rule (Gelashvili et al. 2022, figure 2). The block's QC must be from the
    previous view. Or else the block must carry the TC of the previous view, and a QC at least as
    high as any that the TC names.
    """
    justify = block.justify
    tc = block.tc
    view = block.view
    if justify.epoch != block.epoch:
        return "justification_of_other_epoch"
    if justify.block != block.parent:
        return "justification_is_not_the_parent"
    if justify.view == view - 1:
        # The normal case: no view lies between the parent and this block.
        return None
    if justify.view >= view:
        return "justification_not_older"
    # The block skips views. It must prove that the previous view failed, or a leader could fork off
    # certified blocks at will.
    if tc is None:
        return "no_tc"
    if tc.epoch != block.epoch or tc.view != view - 1 or not tc.timeouts:
        return "tc_of_other_view"
    if justify.view < tc.high_qc_view:
        # A signer of the TC knows a higher certified block, which may be committed.
        return "justification_below_tc"
    return None


def check_evidence(evidence: Evidence) -> str | None:
    """Return why the structure of `evidence` does not convict its offender, or None if it does."""
    if evidence.kind not in KINDS:
        return "unknown_kind"
    if evidence.kind == "double_vote":
        return _check_equivocation(evidence, evidence.votes)
    if evidence.kind == "double_proposal":
        return _check_equivocation(evidence, evidence.headers)
    block = evidence.voted
    if len(evidence.votes) != 1 or block is None or evidence.headers:
        return "malformed"
    vote = evidence.votes[0]
    if vote.voter != evidence.offender:
        return "wrong_offender"
    if vote.epoch != evidence.epoch or vote.view != evidence.view:
        return "wrong_view"
    if not _is_vote_for(vote, block):
        return "vote_of_other_block"
    if evidence.kind == "stale_timeout":
        return _check_stale_timeout(evidence, vote, block)
    if evidence.timeout is not None:
        return "malformed"
    return None if vote_rule(block) is not None else "rule_obeyed"


def _check_equivocation(evidence: Evidence, pair: tuple[Any, ...]) -> str | None:
    """Return why two votes or two headers do not show that the offender equivocated, or None."""
    is_mixed = bool(evidence.votes and evidence.headers)
    if len(pair) != 2 or is_mixed or evidence.voted or evidence.timeout:
        return "malformed"
    signers = {vote.voter for vote in evidence.votes} | {each.proposer for each in evidence.headers}
    if signers != {evidence.offender}:
        return "wrong_offender"
    if any((each.epoch, each.view) != (evidence.epoch, evidence.view) for each in pair):
        return "wrong_view"
    return "same_block" if pair[0].block == pair[1].block else None


def _check_stale_timeout(evidence: Evidence, vote: Vote, block: Outline) -> str | None:
    """Return why the evidence does not prove a timeout with a stale high QC, or None if it does."""
    timeout = evidence.timeout
    if timeout is None:
        return "malformed"
    if timeout.signer != evidence.offender:
        return "wrong_offender"
    if timeout.epoch != vote.epoch or timeout.view < vote.view:
        return "timeout_before_vote"
    if block.justify.epoch != block.epoch or timeout.high_qc_view >= block.justify.view:
        return "timeout_not_stale"
    return None


def _is_vote_for(vote: Vote, block: Outline) -> bool:
    return (vote.epoch, vote.view, vote.block) == (block.epoch, block.view, block.id)


def has_room(evidence: Sequence[Evidence], kind: str, most: int) -> bool:
    """Return whether a block that holds `evidence` has room for another piece of `kind`."""
    size = sum([outline_size_bytes(each.voted) for each in evidence if each.voted is not None])
    return len(evidence) < most and (size < OUTLINE_BYTES or kind not in _WITH_OUTLINE)


def header_of(block: Block) -> Header:
    """Return a block's header, with the proposer's signature."""
    return Header(block.epoch, block.view, block.id, block.proposer, block.signature)


def outline_of(block: Block) -> Outline:
    """Return the outline of a block with one parent. It has the block's id."""
    tc = block.tc
    if tc is not None:
        tc = TC(tc.epoch, tc.view, tuple([each._replace(signature=b"") for each in tc.timeouts]))
    justify = block.justify._replace(signatures=())
    body = canonical(*block.body())[len(canonical()) :]
    place = (block.epoch, block.view, block.height, block.proposer)
    return Outline(*place, block.parent, justify, tc, body)


def double_vote(first: Vote, second: Vote) -> Evidence:
    """Build the evidence of two votes in one view, ordered by block id."""
    pair = (first, second) if first.block <= second.block else (second, first)
    return Evidence("double_vote", first.voter, first.epoch, first.view, votes=pair)


def double_proposal(first: Block, second: Block) -> Evidence:
    """Build the evidence of two proposals in one view, ordered by block id."""
    pair = (first, second) if first.id <= second.id else (second, first)
    headers = (header_of(pair[0]), header_of(pair[1]))
    return Evidence("double_proposal", first.proposer, first.epoch, first.view, headers=headers)


def stale_timeout(vote: Vote, block: Block, timeout: Timeout) -> Evidence | None:
    """Build the evidence that a timeout hides a QC that its signer had voted on, or return None."""
    evidence = Evidence(
        "stale_timeout", vote.voter, vote.epoch, vote.view, (vote,), outline_of(block), timeout
    )
    return evidence if check_evidence(evidence) is None else None


def tc_rule(vote: Vote, block: Block) -> Evidence | None:
    """Build the evidence that a vote broke `vote_rule`, or return None if it did not."""
    evidence = Evidence("tc_rule", vote.voter, vote.epoch, vote.view, (vote,), outline_of(block))
    return evidence if check_evidence(evidence) is None else None
