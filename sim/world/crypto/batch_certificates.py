"""The settings of availability certificates for batches, and the cost of their signatures."""

from __future__ import annotations

from typing import Annotated, NamedTuple

from sim.protocol.messages import FIELD_BYTES, FRAME_BYTES, ID_BYTES
from sim.settings.fields import duration, settings
from sim.world.crypto import schemes
from sim.world.crypto.costs import ACCEPTANCE_PERMILLE, CostModel
from sim.world.crypto.schemes import Scheme

_REFERENCE_BYTES = 4 * FIELD_BYTES


@settings
class BatchCertificates:
    """Validators acknowledge each batch with a signature, and its gateway broadcasts a certificate
    signed by more than two thirds of the weight. Blocks contain these certificates. A validator
    that lacks a committed batch fetches it from the signers."""

    signatures: Scheme | None = None
    """Signature scheme for acknowledgements. Without aggregation, a certificate can be larger than
    its batch. Default: the scheme used for votes."""
    fetch_timeout_ns: Annotated[int, duration("100 ms", "1 min")] = 500_000_000
    """How long a validator waits for a batch from one signer before it asks another. The default
    is an assumption."""


class CertificateCosts(NamedTuple):
    """The sizes and CPU times of the certificate of one batch. All are 0 without certificates."""

    in_block_bytes: int = 0
    """What the certificate adds to the batch's reference in a proposal."""
    per_copy_bytes: int = 0
    """One acknowledgement and one certificate, as messages of their own."""
    sign_ns: int = 0
    verify_ns: int = 0
    """The time on one core to verify the certificate or, at its gateway, the signatures for it."""

    @property
    def per_copy_ns(self) -> int:
        """The time on one core that each validator spends for each batch."""
        return self.sign_ns + self.verify_ns

    @classmethod
    def of(
        cls, stated: BatchCertificates | None, votes: Scheme | None, costs: CostModel, count: int
    ) -> CertificateCosts:
        """Return the costs among `count` validators, whose votes use the scheme `votes`.

        A certificate is taken to have as many signers as it needs if all weights are equal.
        """
        if stated is None:
            return cls()
        sizes, costs, aggregate_ns = schemes.sizes_and_costs(stated.signatures or votes, costs)
        signers = 2 * count // 3 + 1
        bitmap_bytes = (count + 7) // 8
        in_block_bytes = ID_BYTES + bitmap_bytes + sizes.of_signers(signers)
        certificate_bytes = FRAME_BYTES + _REFERENCE_BYTES + in_block_bytes
        acknowledgement_bytes = FRAME_BYTES + _REFERENCE_BYTES + ID_BYTES + sizes.signature
        sign_ns = costs.sign_fixed_ns + costs.sign_attempt_ns * 1000 // ACCEPTANCE_PERMILLE
        verify_ns = signers * costs.verify_ns
        if aggregate_ns is not None:
            verify_ns = costs.verify_ns + signers * aggregate_ns
        return cls(in_block_bytes, acknowledgement_bytes + certificate_bytes, sign_ns, verify_ns)
