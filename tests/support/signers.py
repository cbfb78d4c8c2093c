"""A signer for tests of drivers that need no cryptography."""

from __future__ import annotations

from collections.abc import Sequence

from sim.world.crypto.signer import Statement


class ModelledSigner:
    """A signer without cryptography: the empty string is valid, and anything else is invalid.

    This is sound because attacks only edit the effects of protocol cores and cannot sign for other
    validators. Whatever they forge carries the signature FORGED.
    """

    __slots__ = ()

    def sign(self, signer: int, message: bytes) -> bytes:
        return b""

    def verify(self, signer: int, message: bytes, signature: bytes) -> bool:
        return not signature

    def verify_all(self, statements: Sequence[Statement]) -> bool:
        return not any(signature for _, _, signature in statements)
