"""Forensics: derive evidence from certificates and timeouts that contradict each other.

These checks suffice to explain any safety violation. Two conflicting commits imply one of two
things. Either two certificates of one view exist, and their common signers voted twice. Or a
certified block above the first commit's view does not extend that commit. The lowest such block
carries a QC below that commit. So either its voters broke the voting rule, or its TC holds a stale
timeout from every validator that signed both the TC and the commit. In each case the convicted
validators weigh at least 2Q - W, for quorum weight Q and total weight W.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from sim.protocol.evidence import double_vote, stale_timeout, tc_rule, vote_rule
from sim.protocol.gate import VerifiedBlock, VerifiedQC, VerifiedTC, tc_of
from sim.protocol.multi_signature import members
from sim.protocol.types import Evidence, ValidatorId, Vote

Certified = tuple[VerifiedBlock, VerifiedQC]
"""A block and its certificate."""


def vote_of(qc: VerifiedQC, signer: ValidatorId) -> Vote:
    """Extract one signer's vote, with its signature, from a certificate."""
    index = (qc.signers & ((1 << signer) - 1)).bit_count()
    return Vote(qc.epoch, qc.view, qc.block, signer, qc.signatures[index])


def double_votes(one: VerifiedQC, other: VerifiedQC) -> list[Evidence]:
    """Return evidence against the common signers of two conflicting certificates of one view."""
    if (one.epoch, one.view) != (other.epoch, other.view) or one.block == other.block:
        return []
    return [
        double_vote(vote_of(one, signer), vote_of(other, signer))
        for signer in members(one.signers & other.signers)
    ]


def stale_timeouts(tc: VerifiedTC, certified: Iterable[Certified]) -> list[Evidence]:
    """Return evidence against signers of `tc` that named a lower QC than one they had voted on."""
    found: dict[ValidatorId, Evidence] = {}
    lowest = min((t.high_qc_view for t in tc.timeouts), default=0)
    for block, qc in certified:
        if qc.view > tc.view or qc.epoch != tc.epoch or lowest >= block.justify.view:
            continue
        for timeout in tc.timeouts:
            signer = timeout.signer
            if timeout.high_qc_view >= block.justify.view or not qc.signers >> signer & 1:
                continue
            evidence = stale_timeout(vote_of(qc, signer), block, timeout)
            if evidence is not None:
                found.setdefault(signer, evidence)
    return [found[signer] for signer in sorted(found)]


def rule_breakers(block: VerifiedBlock, qc: VerifiedQC) -> list[Evidence]:
    """Return evidence against all signers of `qc` if the voting rule forbids its block."""
    if vote_rule(block) is None:
        return []
    found = (tc_rule(vote_of(qc, signer), block) for signer in members(qc.signers))
    return [evidence for evidence in found if evidence is not None]


def convict(one: Sequence[Certified], other: Sequence[Certified]) -> list[Evidence]:
    """Return the evidence in two conflicting certified branches, each offence once, sorted."""
    found: dict[tuple[str, int, int, int], Evidence] = {}
    for mine, theirs in ((one, other), (other, one)):
        by_view = {(qc.epoch, qc.view): qc for _, qc in mine}
        for block, qc in theirs:
            twin = by_view.get((qc.epoch, qc.view))
            charges = rule_breakers(block, qc)
            if twin is not None:
                charges += double_votes(twin, qc)
            tc = tc_of(block)
            if tc is not None:
                charges += stale_timeouts(tc, mine)
            for evidence in charges:
                found.setdefault(evidence.key(), evidence)
    return [found[key] for key in sorted(found)]
