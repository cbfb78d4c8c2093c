"""Signed tree heads, the witnesses that co-sign them, and the audit of a log against them.

Heads that are kept outside the store make the log tamper-evident. Nothing inside the store could,
because anyone who can rewrite the records can also rewrite the tree.

Sources: RFC 6962, section 3.5 (heads); RFC 9162, section 2.1.4 (consistency); Syta et al., "Keeping
authorities honest or bust", IEEE S&P 2016 (witness co-signing).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

import numpy as np

from sim.world.compliance.audit_logger import AuditLogger
from sim.world.compliance.merkle import leaf_hash, verify_consistency

Verify = Callable[[int, bytes, bytes], bool]
"""Maps (signer, signed bytes, signature) to whether the signature is valid."""


class TreeHead(NamedTuple):
    """The size and root of the log, as its keeper states them at the end of an epoch."""

    keeper: int
    epoch: int
    time_ns: int
    size: int
    root: bytes

    def signed_bytes(self) -> bytes:
        """Return the bytes of this tree head that the log's keeper and its witnesses sign."""
        numbers = b"".join(n.to_bytes(8, "big") for n in self[:4])
        return b"creto-sim/audit-tree-head/1" + numbers + self.root


class SignedHead(NamedTuple):
    """A tree head with its keeper's signature, and co-signatures as (witness, signature)."""

    head: TreeHead
    signature: bytes
    cosignatures: tuple[tuple[int, bytes], ...] = ()


class SplitViewProof(NamedTuple):
    """Two heads of equal size but different roots, signed by one keeper: proof of equivocation."""

    first: SignedHead
    second: SignedHead

    def holds(self, verify: Verify) -> bool:
        """Return whether the two heads conflict and both signatures are valid."""
        one = self.first.head
        two = self.second.head
        return (
            one.keeper == two.keeper
            and one.size == two.size
            and one.root != two.root
            and all(
                verify(s.head.keeper, s.head.signed_bytes(), s.signature)
                for s in (self.first, self.second)
            )
        )


class Witness:
    """A validator that follows a log's heads, and co-signs only those that extend the last one."""

    def __init__(self, verify: Verify) -> None:
        self._verify = verify
        self.latest: SignedHead | None = None
        self.split: SplitViewProof | None = None

    def consider(self, shown: SignedHead, proof: Sequence[bytes]) -> str:
        """Accept `shown` as the latest head and return "", or return the reason for refusing it.

        `proof` is the consistency proof from the latest head to the shown one. If the refusal
        proves that the keeper equivocated, the proof is stored in `split`.
        """
        head = shown.head
        if not self._verify(head.keeper, head.signed_bytes(), shown.signature):
            return "signature"
        if self.latest is None:
            self.latest = shown
            return ""
        known = self.latest.head
        if head.size == known.size and head.root != known.root:
            self.split = SplitViewProof(self.latest, shown)
            return "split_view"
        if head.size < known.size:
            return "shrunk"
        if head.epoch < known.epoch or head.time_ns < known.time_ns:
            return "back_dated"
        if not verify_consistency(known.size, head.size, proof, known.root, head.root):
            return "inconsistent"
        self.latest = shown
        return ""

    def compare(self, other: SignedHead) -> SplitViewProof | None:
        """Return proof of a split view if another witness's head conflicts with this one's."""
        mine = self.latest
        if mine is None or mine.head.size != other.head.size or mine.head.root == other.head.root:
            return None
        pair = SplitViewProof(mine, other)
        return pair if pair.holds(self._verify) else None


class AuditFinding(NamedTuple):
    """A problem found by an audit. `sequence` is the first record affected, or -1 for none."""

    kind: str
    sequence: int
    detail: str


def audit(log: AuditLogger, heads: Sequence[SignedHead], verify: Verify) -> list[AuditFinding]:
    """Check a log against heads that were kept outside it, and return all problems found.

    The kinds of finding are:

    - `content`: a record's content does not hash to its leaf.
    - `rewritten`: the log's history contradicts a head.
    - `truncated`: the log has fewer records than a head covers.
    - `back_dated`: a record claims to be older than a head that does not cover it.
    - `signature`: a head's signature is invalid.
    - `unwitnessed`: no head covers the records from here on. Truncating or rewriting them cannot be
      detected.
    """
    found: list[AuditFinding] = []
    good = []
    for signed in heads:
        head = signed.head
        if verify(head.keeper, head.signed_bytes(), signed.signature):
            good.append(head)
        else:
            found.append(AuditFinding("signature", -1, f"the head of epoch {head.epoch}"))
    good.sort(key=lambda head: head.size)
    for sequence, leaf in log.leaves():
        if leaf_hash(leaf) != log.tree.leaf(sequence):
            found.append(AuditFinding("content", sequence, "it does not hash to its leaf"))
    agreed: list[TreeHead] = []
    contradicted = False
    for head in good:
        if head.size > len(log):
            text = f"epoch {head.epoch} had {head.size} records; there are {len(log)}"
            found.append(AuditFinding("truncated", len(log), text))
        elif log.tree.root(head.size) == head.root:
            agreed.append(head)
        elif not contradicted:
            contradicted = True
            since = agreed[-1].size if agreed else 0
            found.append(AuditFinding("rewritten", since, f"before the head of epoch {head.epoch}"))
    found.extend(_find_back_dated_records(log, agreed))
    covered = good[-1].size if good else 0
    if covered < len(log):
        found.append(AuditFinding("unwitnessed", covered, f"{len(log) - covered} records"))
    return found


def _find_back_dated_records(log: AuditLogger, heads: list[TreeHead]) -> list[AuditFinding]:
    """Report, for each head, the first record appended after it that claims an earlier time."""
    times = log.times_ns()
    found = []
    for head in heads:
        start = max(0, head.size - log.first)
        earlier = np.flatnonzero(times[start:] < head.time_ns)
        if len(earlier):
            sequence = log.first + start + int(earlier[0])
            text = f"it claims {log[sequence].time_ns} ns; the head of {head.time_ns} ns lacks it"
            found.append(AuditFinding("back_dated", sequence, text))
    return found


def head_of(log: AuditLogger, keeper: int, epoch: int, time_ns: int) -> TreeHead:
    """Return the head of a log as it is now."""
    return TreeHead(keeper, epoch, time_ns, len(log), log.tree.root())


def sign(head: TreeHead, by: Callable[[int, bytes], bytes]) -> SignedHead:
    """Return a head signed by its keeper. `by` maps (signer, bytes) to a signature."""
    return SignedHead(head, by(head.keeper, head.signed_bytes()))
