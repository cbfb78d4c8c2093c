"""The audit log's signed tree heads, which witnesses co-sign at each epoch and then exchange.

This module also models the auditor's inspections, which check the log against the heads. Signing
and verifying are charged to the validators' CPUs.

A tree head is the size and root hash of the log's Merkle tree. Witnesses are validators that
co-sign it, so that the log's operator cannot show different logs to different readers.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from simpy import Event

from sim.engine.compliance.context import ComplianceContext, CompliancePart
from sim.engine.compliance.staff import LOG, Staff
from sim.engine.compliance.workflows import Wait, Workflow, after
from sim.engine.transport.node import Node
from sim.record.tables.definitions import NO_ID
from sim.world.chance import mix
from sim.world.compliance.audit_logger import AuditLogger
from sim.world.compliance.head_keys import HeadKeys
from sim.world.compliance.merkle import HASH_BYTES
from sim.world.compliance.tree_heads import SignedHead, TreeHead, Witness, audit, head_of
from sim.world.crypto.suites import SIGNATURE_BYTES

HEAD_BYTES = 5 * 8 + HASH_BYTES + SIGNATURE_BYTES
TRIES = 5
"""The number of requests to a witness, after which it waits for the next head (assumption)."""
FIRST_PAUSE_NS = 500_000_000
"""The pause before the second try. Each further pause is twice as long (assumption)."""


@dataclass(slots=True)
class WitnessRound:
    """The audit log's Merkle tree head for one epoch, and the witnesses' answers to it."""

    head: TreeHead
    witnesses: int
    cosigned: int = 0
    refused: int = 0
    reason: str = ""
    complete_ns: int = -1


class _Request(NamedTuple):
    """The keeper's request that the witness at `place`, which is `node`, co-sign a head."""

    about: WitnessRound
    place: int
    node: Node
    signed: SignedHead


class TreeHeads(CompliancePart):
    """Signs heads of the log, has them co-signed, and checks the log against them.

    `report(who, kind, detail)` is called with each finding.
    """

    def __init__(
        self,
        context: ComplianceContext,
        keys: HeadKeys,
        staff: Staff,
        keeper: int,
        witnesses: tuple[int, ...],
        report: Callable[[str, str, str], None],
    ) -> None:
        super().__init__(context)
        self._costs = context.costs
        self.keys = keys
        self._staff = staff
        self.keeper = keeper
        self._keeper_node = self._network.nodes[keeper]
        self.witnesses = witnesses
        self._report = report
        self.view: Callable[[int], AuditLogger] = lambda witness: self.log
        """Returns the log that is shown to a witness, by its index, or to an auditor: -1. An
        insider can replace it."""
        self.signing_key: Callable[[int], int | None] = lambda witness: None
        """Returns the generation of the log's key that signs for a witness; None: the newest."""
        self.kept: list[SignedHead] = []
        """The co-signed heads in order. They are all that exists outside the log's own store."""
        self.rounds: list[WitnessRound] = []
        self.refusals = 0
        """Heads that a witness refused to co-sign."""
        self._known = [Witness(keys.verify) for _ in witnesses]

    def start(self) -> None:
        """Start the inspections."""
        self._run_every(self._settings.audit.inspect_every_ns, self._audit_log_against_heads)

    @property
    def covered(self) -> int:
        """The number of audit records covered by a tree head that witnesses have co-signed."""
        return max((signed.head.size for signed in self.kept), default=0)

    # Signing a head

    def on_epoch(self, epoch: int) -> None:
        """Sign the audit log's Merkle tree head for the epoch that begins now."""
        if not self._keeper_node.up:
            head = TreeHead(self.keeper, epoch, self._env.now, -1, bytes(HASH_BYTES))
            self.rounds.append(WitnessRound(head, len(self.witnesses)))
            return
        Workflow(self._env, self._sign_head, epoch, self._keeper_node.life)

    def _sign_head(self, epoch: int, life: int) -> Wait:
        """Have the keeper sign the epoch's tree head, as each witness is to see it."""
        shown = [self.view(place) for place in range(len(self.witnesses))]
        heads = [head_of(log, self.keeper, epoch, self._env.now) for log in shown]
        return after(self._signing(self._keeper_node, epoch), self._distribute_heads, heads, life)

    def _distribute_heads(self, heads: list[TreeHead], life: int) -> None:
        """Ask each witness to co-sign its head, unless the keeper has crashed while signing."""
        if self._keeper_node.life != life:
            return
        first = WitnessRound(heads[0], len(self.witnesses))
        self.rounds.append(first)
        for place, head in enumerate(heads):
            generation = self.signing_key(place)
            signed = SignedHead(head, self.keys.sign(self.keeper, head.signed_bytes(), generation))
            node = self._network.nodes[self.witnesses[place]]
            Workflow(self._env, self._request_cosignature, _Request(first, place, node, signed))

    def _spend_cpu(self, node: Node, work_ns: int) -> Event:
        now = self._env.now
        return self._env.timeout(node.cpu.serve(now, work_ns) - now)

    def _signing(self, node: Node, epoch: int) -> Event:
        """Charge a validator's CPU for signing a head, and return the event of its completion."""
        key = self._streams.key("compliance/heads")
        return self._spend_cpu(node, self._costs.sign_ns(mix(key, epoch, node.id)))

    # Asking a witness

    def _request_cosignature(self, request: _Request, failures: int = 0) -> Wait:
        """Send a tree head to its witness, retrying while that is unreachable."""
        if failures == TRIES:
            return None
        delay = self._network.send(self._keeper_node, request.node, HEAD_BYTES)
        if delay is None:
            return self._retry(request, failures)
        return after(self._env.timeout(delay), self._receive_head, request, failures)

    def _retry(self, request: _Request, failures: int) -> Wait:
        pause = self._env.timeout(FIRST_PAUSE_NS << failures)
        return after(pause, self._request_cosignature, request, failures + 1)

    def _receive_head(self, request: _Request, failures: int) -> Wait:
        if not request.node.up:
            return self._retry(request, failures)
        verified = self._spend_cpu(request.node, self._costs.verify_ns)
        return after(verified, self._check_consistency, request, request.node.life)

    def _check_consistency(self, request: _Request, life: int) -> Wait:
        """Have the witness hash the proof that a new head extends the latest one it knows."""
        latest = self._known[request.place].latest
        head = request.signed.head
        if request.node.life != life or (latest and latest.head.epoch >= head.epoch):
            return None
        shown = self.view(request.place)
        proof: list[bytes] = []
        if latest is not None and latest.head.size <= head.size <= len(shown):
            proof = shown.tree.consistency_proof(latest.head.size, head.size)
        work_ns = self._costs.hash_ns(2 * HASH_BYTES * (len(proof) + 1))
        return after(self._spend_cpu(request.node, work_ns), self._decide, request, life, proof)

    def _decide(self, request: _Request, life: int, proof: list[bytes]) -> Wait:
        """Have the witness co-sign or refuse a head, according to its key and its proof."""
        about, place, node, signed = request
        if node.life != life:
            return None
        in_force = self.keys.in_force(self.keeper, signed.signature)
        if not in_force and self.signing_key(place) is None:
            # The key was rotated while the head was in flight, so the keeper signs again.
            back = self._network.send(node, self._keeper_node, HEAD_BYTES)
            if back is None:
                return None
            return after(self._env.timeout(back), self._sign_again, request)
        reason = self._known[place].consider(signed, proof) if in_force else "revoked_key"
        if not reason:
            return after(self._signing(node, signed.head.epoch), self._cosign, request)
        about.refused += 1
        self.refusals += 1
        about.reason = about.reason or reason
        self._report(f"witness/{node.id}", reason, f"head of epoch {signed.head.epoch}")
        return None

    def _sign_again(self, request: _Request) -> Wait:
        done = self._signing(self._keeper_node, request.signed.head.epoch)
        return after(done, self._request_with_new_key, request)

    def _request_with_new_key(self, request: _Request) -> Wait:
        head = request.signed.head
        again = SignedHead(head, self.keys.sign(self.keeper, head.signed_bytes()))
        return self._request_cosignature(request._replace(signed=again))

    def _cosign(self, request: _Request) -> Wait:
        """Keep the co-signed head, show it to the other witnesses, and answer the keeper."""
        _, place, node, signed = request
        cosignature = self.keys.sign(node.id, signed.head.signed_bytes())
        self.kept.append(signed._replace(cosignatures=((node.id, cosignature),)))
        for other in range(len(self.witnesses)) if self._settings.audit.gossip else ():
            if other != place:
                Workflow(self._env, self._gossip, node, other, signed)
        back = self._network.send(node, self._keeper_node, HEAD_BYTES)
        if back is None:
            return None
        return after(self._env.timeout(back), self._receive_cosignature, request, cosignature)

    def _receive_cosignature(self, request: _Request, cosignature: bytes) -> Wait:
        verified = self._spend_cpu(self._keeper_node, self._costs.verify_ns)
        return after(verified, self._count_cosignature, request, cosignature)

    def _count_cosignature(self, request: _Request, cosignature: bytes) -> None:
        if self.keys.verify(request.node.id, request.signed.head.signed_bytes(), cosignature):
            request.about.cosigned += 1
            request.about.complete_ns = self._env.now

    # Gossip between witnesses

    def _gossip(self, source: Node, other: int, signed: SignedHead) -> Wait:
        """Send a head to the witness at the place `other`, which checks it against its own."""
        target = self._network.nodes[self.witnesses[other]]
        delay = self._network.send(source, target, HEAD_BYTES)
        if delay is None:
            return None
        return after(self._env.timeout(delay), self._receive_gossip, target, other, signed)

    def _receive_gossip(self, target: Node, place: int, signed: SignedHead) -> Wait:
        if not target.up:
            return None
        verified = self._spend_cpu(target, self._costs.verify_ns)
        return after(verified, self._compare_heads, place, signed)

    def _compare_heads(self, place: int, signed: SignedHead) -> None:
        if self._known[place].compare(signed) is not None:
            sizes = f"two heads of {signed.head.size} records, signed by validator {self.keeper}"
            self._report(f"witness/{self.witnesses[place]}", "split_view", sizes)

    # The auditor

    def _audit_log_against_heads(self) -> None:
        """Have an auditor, if allowed, check the log against the heads and report findings."""
        if not (name := self._staff.act_as("auditor", "read_audit", LOG)):
            return
        self._context.inspections["log"] += 1
        log = self.view(-1)
        for finding in audit(log, self.kept, self.keys.verify):
            if finding.kind != "unwitnessed":
                detail = f"record {finding.sequence}: {finding.detail}"
                self._report(name, finding.kind, detail)

    # Tables

    def write(self) -> None:
        """Write the table `heads`, with one row per Merkle tree head of the audit log."""
        for made in self.rounds:
            head = made.head
            self._recorder.append_row(
                "heads",
                epoch=head.epoch,
                time_ns=head.time_ns,
                keeper=head.keeper,
                size=head.size,
                root=NO_ID if head.size < 0 else head.root.hex(),
                witnesses=made.witnesses,
                cosigned=made.cosigned,
                refused=made.refused,
                reason=made.reason,
                complete_ns=made.complete_ns,
            )
