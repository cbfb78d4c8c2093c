"""Record the first appearance of each certificate, in the table `certificates`."""

from __future__ import annotations

from sim.engine.events.row_stream import RowStream
from sim.engine.recording.blocks import BlockRows
from sim.engine.recording.conduct import ConductRows
from sim.engine.recording.epochs import EpochRows
from sim.protocol.effects import (
    Certified,
    TimeoutCertified,
)
from sim.protocol.messages import Sizes
from sim.protocol.multi_signature import members
from sim.protocol.types import QC, TC
from sim.protocol.words import Certificate
from sim.record.tables.definitions import NO_ID
from sim.world.recent import Recent


class CertificateRows:
    """Writes one row per certificate. `recorded` holds those that already have one."""

    def __init__(
        self,
        rows: RowStream,
        blocks: BlockRows,
        epochs: EpochRows,
        sizes: Sizes,
        conduct: ConductRows | None,
        recorded: Recent,
    ) -> None:
        self._rows = rows
        self._blocks = blocks
        self._epochs = epochs
        self._sizes = sizes
        self._conduct = conduct
        self._recorded = recorded
        self.times_ns: list[int] | None = None
        """If set, it receives the time at which each block is first certified."""

    def first_certificate(
        self, node: int, now_ns: int, certificate: Certificate
    ) -> Certified | None:
        """Return an observation for a `Rules` certificate, if it is the first of its block."""
        _, view, height, value, signers, _ = certificate
        record = self._blocks.record_of(value)
        pinned = self._epochs.epoch_of(height)
        if record is None or record.certified_ns >= 0 or record.block.view != view or not pinned:
            return None
        weight = sum([pinned.weights.weights[who] for who in members(signers)])
        seen = Certified(QC(height, view, value, signers), weight)
        if weight >= pinned.quorum:
            return seen
        # Smaller quorums need not overlap, so the certificate is recorded but not monitored.
        self._on_certified(node, now_ns, seen)
        return None

    def _on_certified(self, node: int, now_ns: int, seen: Certified) -> None:
        """Record a quorum certificate and its block's certification time, if they are new."""
        qc = seen.qc
        record = self._blocks.record_of(qc.block)
        if record is not None and record.certified_ns < 0:
            record.certified_ns = now_ns
            if self.times_ns is not None:
                self.times_ns.append(now_ns)
        elif record is None and self._blocks.passed_ids.has(qc.block):
            self._blocks.late_certificates.setdefault(qc.block, now_ns)
        if self._recorded.add(("qc", qc.epoch, qc.view, qc.block)):
            signers = qc.signers.bit_count()
            self._write_row("quorum", node, now_ns, qc, qc.block.hex(), signers, seen.weight)

    def _on_timeout_certified(self, node: int, now_ns: int, seen: TimeoutCertified) -> None:
        """Record a TC and its failed view, unless that view already has a TC row."""
        tc = seen.tc
        if self._recorded.add(("tc", tc.epoch, tc.view)):
            self._write_row("timeout", node, now_ns, tc, NO_ID, len(tc.timeouts), seen.weight)
            if self._conduct is not None:
                self._conduct.record_failed_view(node, now_ns, tc)

    def _write_row(
        self, kind: str, node: int, now_ns: int, of: QC | TC, block: str, signers: int, weight: int
    ) -> None:
        """Write a QC or TC to the table `certificates`; `node` is its collector."""
        parameters = self._epochs.epoch_of(of.epoch)
        self._rows.append_row(
            "certificates",
            time_ns=now_ns,
            kind=kind,
            collector=node,
            epoch=of.epoch,
            view=of.view,
            block=block,
            signers=signers,
            weight=weight,
            quorum=0 if parameters is None else parameters.quorum,
            size_bytes=self._sizes.of_signers(signers),
        )
