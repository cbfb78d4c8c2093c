"""The keys with which validators sign the audit log's tree heads, and their rotation.

With a real signer, generation 0 is the validator's consensus key, and each rotation creates a new
key. Modelled signatures are keyed hashes, which cannot be made without the key either.
"""

from __future__ import annotations

import hmac
from hashlib import sha256

from sim.world.crypto.signer import RealSigner
from sim.world.crypto.suites import KeyPair

_GENERATION_BYTES = 4


class HeadKeys:
    """Signs and verifies for the log's keeper and witnesses. `signer` is None in modelled mode."""

    def __init__(self, signer: RealSigner | None, seed: int) -> None:
        self._signer = signer
        self._secret = sha256(f"creto-sim/audit-heads/{seed}".encode()).digest()
        self._generations: dict[int, int] = {}
        self._rotated_keys: dict[tuple[int, int], KeyPair] = {}
        self._verified: dict[tuple[int, bytes, bytes], bool] = {}
        """Cached verification results, because auditors check the same heads repeatedly."""

    def generation(self, validator: int) -> int:
        """Return how often a validator's key was rotated."""
        return self._generations.get(validator, 0)

    def rotate(self, validator: int) -> None:
        """Switch to a new key. Signatures by the old one still verify, but are not `in_force`."""
        self._generations[validator] = self.generation(validator) + 1

    def sign(self, validator: int, message: bytes, generation: int | None = None) -> bytes:
        """Sign with the current key, or with the key of an older `generation` that was retained."""
        used = self.generation(validator) if generation is None else generation
        prefix = used.to_bytes(_GENERATION_BYTES, "big")
        message = prefix + message
        if self._signer is None:
            return prefix + self._hmac(validator, message)
        return prefix + self._signer.suite.sign(self._key_pair(validator, used).secret, message)

    def verify(self, validator: int, message: bytes, signature: bytes) -> bool:
        """Return whether the validator's current key or an earlier one made the signature."""
        prefix = signature[:_GENERATION_BYTES]
        rest = signature[_GENERATION_BYTES:]
        used = int.from_bytes(prefix, "big")
        if len(prefix) < _GENERATION_BYTES or used > self.generation(validator):
            return False
        message = prefix + message
        if self._signer is None:
            return hmac.compare_digest(rest, self._hmac(validator, message))
        statement = (validator, message, rest)
        if statement not in self._verified:
            public = self._key_pair(validator, used).public
            self._verified[statement] = self._signer.suite.verify(public, message, rest)
        return self._verified[statement]

    def in_force(self, validator: int, signature: bytes) -> bool:
        """Return whether a signature names the validator's current key."""
        return int.from_bytes(signature[:_GENERATION_BYTES], "big") == self.generation(validator)

    def _hmac(self, validator: int, message: bytes) -> bytes:
        return hmac.digest(self._secret + validator.to_bytes(4, "big"), message, "sha256")

    def _key_pair(self, validator: int, generation: int) -> KeyPair:
        """Return a validator's key pair after `generation` rotations, creating it on first use."""
        assert self._signer is not None
        if not generation:
            return self._signer.keys[validator]
        place = validator, generation
        if place not in self._rotated_keys:
            self._rotated_keys[place] = self._signer.suite.keygen()
        return self._rotated_keys[place]
