"""The sizes and costs of the signature schemes that a scenario's `signatures` can select.

The defaults are medians of 300 calls from Python on one core of an AMD EPYC, with PyNaCl 1.6.2 for
Ed25519 and blspy 2.0.3 for BLS12-381. BLS uses proofs of possession, and verifying an aggregate of
101 signatures took 2.39 ms.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Literal, TypeAlias

from sim.protocol.messages import Sizes
from sim.settings.fields import ByKind, duration, settings, size
from sim.world.crypto.costs import CostModel
from sim.world.crypto.suites import SIGNATURE_BYTES

Cost: TypeAlias = Annotated[int, duration("0 s", "10 s")]


@settings
class NamedScheme:
    """One of three built-in signature schemes. `ml-dsa-87` takes its CPU costs from `crypto.costs`,
    while `ed25519` and `bls` have fixed sizes and costs. Only `bls` aggregates the signatures of a
    certificate into one."""

    kind: Literal["ml-dsa-87", "ed25519", "bls"]


@settings
class CustomScheme:
    """A scheme with user-defined sizes and costs."""

    kind: Literal["custom"] = "custom"
    size_bytes: Annotated[int, size("0 B", "1 MiB")]
    """Size of one signature."""
    sign_ns: Cost
    """Time to create one signature on one core."""
    verify_ns: Cost
    """Time to verify one signature on one core."""
    aggregate_ns: Cost | None = None
    """If given, a certificate is one aggregate signature, and each signer adds this much to its
    verification time. If omitted, a certificate contains the signatures of all its signers."""


Scheme: TypeAlias = Annotated[NamedScheme | CustomScheme, ByKind()]

_KNOWN = {
    "ed25519": CustomScheme(size_bytes=64, sign_ns=29_000, verify_ns=70_000),
    "bls": CustomScheme(size_bytes=96, sign_ns=489_000, verify_ns=1_528_000, aggregate_ns=8_700),
}


def figures_of(scheme: Scheme | None) -> CustomScheme | None:
    """Return the sizes and costs of a scheme, or None for ML-DSA-87."""
    return _KNOWN.get(scheme.kind) if isinstance(scheme, NamedScheme) else scheme


def sizes_and_costs(scheme: Scheme | None, costs: CostModel) -> tuple[Sizes, CostModel, int | None]:
    """Return a scheme's sizes, its costs, and the verification time per signer of an aggregate."""
    own = figures_of(scheme)
    if own is None:
        return Sizes(SIGNATURE_BYTES), costs, None
    costs = replace(costs, sign_fixed_ns=own.sign_ns, sign_attempt_ns=0, verify_ns=own.verify_ns)
    return Sizes(own.size_bytes, own.aggregate_ns is not None), costs, own.aggregate_ns
