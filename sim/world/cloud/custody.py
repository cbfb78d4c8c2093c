"""The quota and latency of the cloud providers' key services, per account and region.

All validators of a region share one account's quota. Requests beyond it wait in a queue; the
refusals and retries of real clients are not modelled.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from sim.world.cloud.settings import Clouds, ServiceKeys, entry_at
from sim.world.crypto.key_service import KeyService, LatencySpread

_NHZ: Final = 10**9
KEY_SPEC: Final = "ML_DSA_87"
"""The AWS KMS key spec of the scheme with which validators sign."""


@dataclass(frozen=True, slots=True)
class Offer:
    """A provider's default key service.

    `quota_per_s` applies to one account in one region, and is counted over `window_s`. `signs` says
    whether the service supports the validators' signature scheme.
    """

    service: str
    quota_per_s: int
    window_s: int
    signs: bool
    source: str


OFFERS: Mapping[str, Offer] = {
    "aws": Offer(
        "AWS KMS",
        1_000,
        1,
        True,
        "AWS KMS developer guide, Request quotas: 1,000 per second, shared, for ML-DSA keys",
    ),
    "az": Offer(
        "Azure Key Vault",
        200,
        10,
        False,
        "Azure Key Vault service limits: 2,000 in 10 s per vault and region, for HSM-protected "
        "elliptic-curve keys; it has no ML-DSA keys",
    ),
}
"""The default key service of each provider."""


@dataclass(frozen=True, slots=True)
class Custody:
    """The key service of one region, shared by all its validators. `latency_ns` is the median."""

    region: str
    offer: Offer
    """The defaults of the region's provider."""
    rate_nhz: int
    burst: int
    latency_ns: int
    latency_p99_ns: int

    @property
    def quota_text(self) -> str:
        """The exact quota as text."""
        whole, rest = divmod(self.rate_nhz, _NHZ)
        tail = f".{rest:09d}".rstrip("0") if rest else ""
        return f"{whole:,}{tail} signatures per second, {self.burst:,} at once"

    def service(self, key: int) -> KeyService:
        """Return a model of the service, whose latencies are drawn with `key`."""
        tail = LatencySpread(key, self.latency_p99_ns - self.latency_ns)
        return KeyService(self.rate_nhz, self.burst, self.latency_ns, tail)


def custody_of(clouds: Clouds | None, region: str) -> Custody | None:
    """Return the key service of a region, or None if its validators hold their own keys.

    The quota defaults to the provider's. The burst defaults to the quota over the provider's
    window, and is at least 1.
    """
    keys = None if clouds is None else entry_at(clouds.custody, region)
    if not isinstance(keys, ServiceKeys):
        return None
    offer = OFFERS[region.partition(":")[0]]
    rate_nhz = offer.quota_per_s * _NHZ if keys.quota_nhz is None else keys.quota_nhz
    burst = keys.burst or max(1, rate_nhz * offer.window_s // _NHZ)
    return Custody(region, offer, rate_nhz, burst, keys.latency_ns, keys.latency_p99_ns)
