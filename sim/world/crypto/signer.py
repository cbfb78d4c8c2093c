"""The validators' keys and real signature operations.

Nothing here advances simulated time. The driver charges the cost of verification at every receiver,
whether or not the result was cached here.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Protocol, TypeAlias

from sim.world.crypto.suites import SEED_BYTES, KeyPair, SignatureSuite, available_suites

Statement: TypeAlias = tuple[int, bytes, bytes]
"""A signed statement as (signer, signed bytes, signature)."""

FORGED = b"forged"
"""What an attacker uses as a signature when it lacks the key. It is invalid in both modes."""

REMEMBERED = 20_000
"""The number of verification results cached: about 100 MB, or 130 views of 150 votes."""


class PassedOnUnverified(RuntimeError):
    """An honest validator sent an invalid signature, which indicates a bug in the protocol."""


class Signer(Protocol):
    """The signature operations that a driver needs. Equal messages may get different signatures."""

    def sign(self, signer: int, message: bytes) -> bytes:
        """Sign as a validator."""

    def verify(self, signer: int, message: bytes, signature: bytes) -> bool:
        """Return whether the signature is the validator's over the message."""

    def verify_all(self, statements: Sequence[Statement]) -> bool:
        """Return whether the signatures of all statements are valid."""


class RealSigner:
    """Signs and verifies with ML-DSA-87, computing each distinct verification only once.

    Keys are derived from (seed, validator) if any installed suite can do so, and are random
    otherwise. They use the standard encoding, so any suite can sign with them. No result of a run
    depends on their bytes.

    The last `remembered` verification results are cached, and evicting one costs only wall time.
    With `threads` above 1, certificates are verified in parallel. That raises ValueError for a
    suite that holds the GIL.
    """

    def __init__(
        self,
        suite: SignatureSuite,
        validators: int,
        seed: int,
        *,
        remembered: int = REMEMBERED,
        threads: int = 1,
    ) -> None:
        if threads > 1 and not suite.releases_gil:
            raise ValueError(
                f"suite {suite.name} holds the interpreter lock: {threads} threads verify no "
                "faster than one"
            )
        self.suite = suite
        self.keys = make_keys(suite, validators, seed)
        self.remembered = remembered
        self._known: dict[Statement, bool] = {}
        self._threads = threads
        self._pool = ThreadPoolExecutor(threads) if threads > 1 else None
        self.signed = 0
        self.verified = 0
        self.hits = 0

    def sign(self, signer: int, message: bytes) -> bytes:
        self.signed += 1
        return self.suite.sign(self.keys[signer].secret, message)

    def verify(self, signer: int, message: bytes, signature: bytes) -> bool:
        statement = (signer, message, signature)
        known = self._known.get(statement)
        if known is not None:
            self.hits += 1
            return known
        return self._cache_result(statement, self._check(statement))

    def verify_all(self, statements: Sequence[Statement]) -> bool:
        """Return whether all statements are valid. It verifies and caches each regardless."""
        if self._pool is not None:
            return self._verify_threaded(self._pool, statements)
        answers = [self.verify(*statement) for statement in statements]
        return all(answers)

    def close(self) -> None:
        """Stop the verification threads."""
        if self._pool is not None:
            self._pool.shutdown()
            self._pool = None

    def _verify_threaded(self, pool: ThreadPoolExecutor, statements: Sequence[Statement]) -> bool:
        """Verify and cache new statements in parallel, and return whether all are valid."""
        # Dict keys, not a set: statements are verified in the order given.
        fresh = list(dict.fromkeys(s for s in statements if s not in self._known))
        # Read the cache first, because adding the new results may evict these entries.
        valid = all(self._known.get(s, True) for s in statements)
        # Submit one task per thread. One per signature would add a tenth in scheduling overhead.
        parts = [fresh[i :: self._threads] for i in range(self._threads)]
        answers = [False] * len(fresh)
        for i, part in enumerate(pool.map(self._verify_each, parts)):
            answers[i :: self._threads] = part
        for statement, answer in zip(fresh, answers, strict=True):
            self._cache_result(statement, answer)
        self.hits += len(statements) - len(fresh)
        return valid and all(answers)

    def _verify_each(self, statements: Sequence[Statement]) -> list[bool]:
        return [self._check(statement) for statement in statements]

    def _check(self, statement: Statement) -> bool:
        """Verify one signature without the cache. An unknown signer makes it invalid."""
        signer, message, signature = statement
        if not 0 <= signer < len(self.keys):
            return False
        return self.suite.verify(self.keys[signer].public, message, signature)

    def _cache_result(self, statement: Statement, valid: bool) -> bool:
        """Count and cache a verification, evict the oldest if the cache is full; return `valid`."""
        self.verified += 1
        known = self._known
        known[statement] = valid
        if len(known) > self.remembered:
            del known[next(iter(known))]
        return valid


def make_keys(suite: SignatureSuite, validators: int, seed: int) -> tuple[KeyPair, ...]:
    """Return the validators' key pairs, from (seed, validator) where any suite can derive them."""
    for candidate in (suite, *available_suites().values()):
        if candidate.takes_seed:
            return tuple(candidate.keygen(key_seed(seed, i)) for i in range(validators))
    return tuple(suite.keygen() for _ in range(validators))


def key_seed(seed: int, validator: int) -> bytes:
    """Return the 32-byte seed of one validator's key."""
    return hashlib.sha256(f"creto-sim/key/{seed}/{validator}".encode()).digest()[:SEED_BYTES]
