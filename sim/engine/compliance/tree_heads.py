"""The audit log's signed tree heads, which witnesses co-sign at each epoch and then exchange.

This module also models the auditor's inspections, which check the log against the heads. Signing
and verifying are charged to the validators' CPUs.

A tree head is the size and root hash of the log's Merkle tree. Witnesses are validators that
co-sign it, so that the log's operator cannot show different logs to different readers.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from sim.engine.compliance.context import ComplianceContext, CompliancePart, Steps
from sim.engine.compliance.staff import LOG, Staff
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
        keeper = self._network.nodes[self.keeper]
        if not keeper.up:
            head = TreeHead(self.keeper, epoch, self._env.now, -1, bytes(HASH_BYTES))
            self.rounds.append(WitnessRound(head, len(self.witnesses)))
            return
        self._env.process(self._sign_and_distribute_head(epoch, keeper, keeper.life))

    def _sign_and_distribute_head(self, epoch: int, keeper: Node, life: int) -> Steps:
        """Have the keeper sign the epoch's tree head, and ask each witness to co-sign it."""
        now = self._env.now
        shown = [self.view(place) for place in range(len(self.witnesses))]
        heads = [head_of(log, self.keeper, epoch, now) for log in shown]
        yield self._spend_cpu(keeper, self._sign_ns(epoch, self.keeper))
        if keeper.life != life:
            return
        first = WitnessRound(heads[0], len(self.witnesses))
        self.rounds.append(first)
        for place, head in enumerate(heads):
            generation = self.signing_key(place)
            signature = self.keys.sign(self.keeper, head.signed_bytes(), generation)
            signed = SignedHead(head, signature)
            self._env.process(self._request_cosignature(first, place, signed))

    def _spend_cpu(self, node: Node, work_ns: int) -> Any:
        now = self._env.now
        return self._env.timeout(node.cpu.serve(now, work_ns) - now)

    def _sign_ns(self, epoch: int, validator: int) -> int:
        key = self._streams.key("compliance/heads")
        return self._costs.sign_ns(mix(key, epoch, validator))

    # Asking a witness

    def _request_cosignature(self, about: WitnessRound, place: int, signed: SignedHead) -> Steps:
        """Send a tree head to the witness at `place`, retrying while it is unreachable."""
        source = self._network.nodes[self.keeper]
        target = self._network.nodes[self.witnesses[place]]
        pause = FIRST_PAUSE_NS
        for _ in range(TRIES):
            delay = self._network.send(source, target, HEAD_BYTES)
            if delay is not None:
                yield self._env.timeout(delay)
                if target.up:
                    yield from self._verify_and_cosign(about, place, signed, source, target)
                    return
            yield self._env.timeout(pause)
            pause *= 2

    def _verify_and_cosign(
        self, about: WitnessRound, place: int, signed: SignedHead, source: Node, target: Node
    ) -> Steps:
        """Have witness `place` check a head's key and consistency, then co-sign or refuse it."""
        known = self._known[place]
        head = signed.head
        life = target.life
        proof: list[bytes] = []
        yield self._spend_cpu(target, self._costs.verify_ns)
        if target.life != life or (known.latest and known.latest.head.epoch >= head.epoch):
            return
        shown = self.view(place)
        if known.latest is not None and known.latest.head.size <= head.size <= len(shown):
            proof = shown.tree.consistency_proof(known.latest.head.size, head.size)
        yield self._spend_cpu(target, self._costs.hash_ns(2 * HASH_BYTES * (len(proof) + 1)))
        if target.life != life:
            return
        in_force = self.keys.in_force(self.keeper, signed.signature)
        if not in_force and self.signing_key(place) is None:
            # The key was rotated while the head was in flight, so the keeper signs again.
            if (back := self._network.send(target, source, HEAD_BYTES)) is not None:
                yield self._env.timeout(back)
                yield self._spend_cpu(source, self._sign_ns(head.epoch, self.keeper))
                again = SignedHead(head, self.keys.sign(self.keeper, head.signed_bytes()))
                yield from self._request_cosignature(about, place, again)
            return
        reason = known.consider(signed, proof) if in_force else "revoked_key"
        who = f"witness/{target.id}"
        if reason:
            about.refused += 1
            self.refusals += 1
            about.reason = about.reason or reason
            self._report(who, reason, f"head of epoch {head.epoch}")
            return
        yield self._spend_cpu(target, self._sign_ns(head.epoch, target.id))
        cosignature = self.keys.sign(target.id, head.signed_bytes())
        self.kept.append(signed._replace(cosignatures=((target.id, cosignature),)))
        if self._settings.audit.gossip:
            self._gossip_to_witnesses(place, signed)
        back = self._network.send(target, source, HEAD_BYTES)
        if back is None:
            return
        yield self._env.timeout(back)
        yield self._spend_cpu(source, self._costs.verify_ns)
        if self.keys.verify(target.id, head.signed_bytes(), cosignature):
            about.cosigned += 1
            about.complete_ns = self._env.now

    # Gossip between witnesses

    def _gossip_to_witnesses(self, place: int, signed: SignedHead) -> None:
        """Have every witness other than `place` compare the head with its own."""
        for other in range(len(self.witnesses)):
            if other != place:
                self._env.process(self._compare_heads(place, other, signed))

    def _compare_heads(self, place: int, other: int, signed: SignedHead) -> Steps:
        """Send the head of witness `place` to witness `other`, which checks it against its own."""
        source = self._network.nodes[self.witnesses[place]]
        target = self._network.nodes[self.witnesses[other]]
        delay = self._network.send(source, target, HEAD_BYTES)
        if delay is None:
            return
        yield self._env.timeout(delay)
        if not target.up:
            return
        yield self._spend_cpu(target, self._costs.verify_ns)
        split = self._known[other].compare(signed)
        if split is not None:
            sizes = f"two heads of {signed.head.size} records, signed by validator {self.keeper}"
            self._report(f"witness/{target.id}", "split_view", sizes)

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
