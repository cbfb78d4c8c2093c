"""The known-answer and cross-verification checks that a signature suite must pass before use.

The test vectors come from NIST's ACVP server (key generation and verification) and from Wycheproof
(malformed and borderline signatures). The vector file names the exact revisions.
"""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Iterable
from functools import cache
from importlib import resources
from typing import NamedTuple

from sim.world.crypto.suites import (
    PUBLIC_KEY_BYTES,
    SECRET_KEY_BYTES,
    SIGNATURE_BYTES,
    KeyPair,
    SignatureSuite,
    available_suites,
)

_MESSAGE = b"creto-sim start-up check"


class SuiteFailure(RuntimeError):
    """A suite gave a wrong answer; the text names the suite and the vector."""


class KeygenVector(NamedTuple):
    """A seed and the SHA-256 of the two keys that FIPS 204 derives from it."""

    name: str
    seed: bytes
    public_sha256: bytes
    secret_sha256: bytes


class VerifyVector(NamedTuple):
    """A signature and whether it is valid."""

    name: str
    public: bytes
    message: bytes
    context: bytes
    signature: bytes
    valid: bool


@cache
def vectors() -> tuple[tuple[KeygenVector, ...], tuple[VerifyVector, ...]]:
    """Read the shipped test vectors for key generation and for verification."""
    path = resources.files("sim.world.crypto") / "data" / "mldsa87_vectors.json"
    whole = json.loads(path.read_text(encoding="utf-8"))
    keys = {name: base64.b64decode(text) for name, text in whole["public_keys"].items()}
    keygen = tuple(
        KeygenVector(
            f"{entry['source']} {entry['id']}",
            bytes.fromhex(entry["seed"]),
            bytes.fromhex(entry["public_sha256"]),
            bytes.fromhex(entry["secret_sha256"]),
        )
        for entry in whole["keygen"]
    )
    verify = tuple(
        VerifyVector(
            f"{entry['source']} {entry['id']} ({entry['note']})",
            keys[entry["public"]],
            base64.b64decode(entry["message"]),
            base64.b64decode(entry["context"]),
            base64.b64decode(entry["signature"]),
            entry["valid"],
        )
        for entry in whole["verify"]
    )
    return keygen, verify


def self_check(suites: Iterable[SignatureSuite] | None = None) -> tuple[str, ...]:
    """Check each suite (by default, all installed ones), and return one summary line for each.

    The checks are the key-generation vectors (if the suite takes a seed), the verification vectors,
    the sizes, and the rejection of altered messages and signatures. Then every suite must verify
    every suite's signatures under every suite's keys. With both suites this takes about 80 ms.
    Raises SuiteFailure on a wrong answer.
    """
    chosen = list(available_suites().values()) if suites is None else list(suites)
    keys = {suite.name: _run_known_answer_tests(suite) for suite in chosen}
    for signer in chosen:
        for owner in chosen:
            signature = signer.sign(keys[owner.name].secret, _MESSAGE)
            for verifier in chosen:
                if not verifier.verify(keys[owner.name].public, _MESSAGE, signature):
                    raise SuiteFailure(
                        f"suite {verifier.name} refuses a signature by {signer.name} under a key "
                        f"of {owner.name}"
                    )
    keygen, verify = vectors()
    return tuple(
        f"{suite.name}: {len(keygen) if suite.takes_seed else 0} key-generation and {len(verify)} "
        f"verification vectors, cross-verified with {len(chosen) - 1} other suite(s)"
        for suite in chosen
    )


def _run_known_answer_tests(suite: SignatureSuite) -> KeyPair:
    """Test a suite on known vectors and forgeries; return a new key pair or raise SuiteFailure."""
    keygen, verify = vectors()
    for known in keygen if suite.takes_seed else ():
        derived = suite.keygen(known.seed)
        hashes = tuple(hashlib.sha256(part).digest() for part in derived)
        if hashes != (known.public_sha256, known.secret_sha256):
            raise SuiteFailure(f"suite {suite.name} fails {known.name}: keys differ from FIPS 204")
    for vector in verify:
        answer = suite.verify(vector.public, vector.message, vector.signature, vector.context)
        if answer != vector.valid:
            verb = "accepts" if answer else "refuses"
            raise SuiteFailure(f"suite {suite.name} fails {vector.name}: it {verb} the signature")
    keys = suite.keygen()
    signature = suite.sign(keys.secret, _MESSAGE)
    sizes = (len(keys.public), len(keys.secret), len(signature))
    if sizes != (PUBLIC_KEY_BYTES, SECRET_KEY_BYTES, SIGNATURE_BYTES):
        raise SuiteFailure(f"suite {suite.name}: sizes {sizes} are not those of ML-DSA-87")
    altered = bytes([signature[0] ^ 1]) + signature[1:]
    forgeries = ((_MESSAGE + b"!", signature), (_MESSAGE, altered))
    if any(suite.verify(keys.public, *forgery) for forgery in forgeries):
        raise SuiteFailure(f"suite {suite.name} accepts an altered message or signature")
    return keys
