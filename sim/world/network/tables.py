"""One-way delays and loss probabilities between regions, as integer tables.

A message's one-way delay is max(1, median + (spread * shape(bits) >> 20)), where `bits` are 64
uniform bits of a keyed hash and `shape` is the jitter table. All arithmetic is in integers, so
`delay_ns`, `delay_array` and the compiled kernels give identical results.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from sim.compiled.arrays import i64, vec
from sim.world.chance import I64, TABLE_BITS, U64, interpolate_array
from sim.world.network.jitter import FIXED_POINT_BITS, shape_table
from sim.world.network.paths import LATEST_EDITION, PlaceMatrix, built_in
from sim.world.network.regions import Region, resolve_site, round_trip

PPB = 10**9
_FRACTION_BITS: Final = 16
QUANTILE_SHIFT: Final = 64 - TABLE_BITS - _FRACTION_BITS
QUANTILE_MASK: Final = (1 << TABLE_BITS + _FRACTION_BITS) - 1
_FRACTION_MASK: Final = (1 << _FRACTION_BITS) - 1


class _FlatTables:
    """The tables of delays in the form in which single elements are read fastest."""

    def __init__(self, median_ns: I64, spread_ns: I64, shape: I64) -> None:
        self.count: i64 = len(median_ns)
        self.median = vec[i64](median_ns.ravel().tolist())
        self.spread = vec[i64](spread_ns.ravel().tolist())
        self.shape = vec[i64](shape.tolist())


@dataclass(frozen=True, slots=True, eq=False)
class NetworkTables:
    """Delays and losses between R sites, which are regions or zones (see `regions.split_site`).

    `median_ns`, `spread_ns` and `loss_ppb` are int64[R, R], indexed by [source, destination]. The
    spread is the one-way p99 minus the median or, for normal jitter, the standard deviation.
    `shape` is int64[2**12 + 1], with 0 at the median and 2**20 at one spread above it. The arrays
    are read-only. `flow_bits_per_s` limits one flow between two sites, where it is above 0.
    """

    regions: tuple[str, ...]
    median_ns: I64
    spread_ns: I64
    loss_ppb: I64
    shape: I64
    flow_bits_per_s: I64 | None = None
    _flat: _FlatTables = field(init=False, repr=False)

    def __post_init__(self) -> None:
        count = len(self.regions)
        for name in ("median_ns", "spread_ns", "loss_ppb"):
            array = getattr(self, name)
            if array.shape != (count, count) or array.dtype != np.int64:
                raise ValueError(f"{name}: need int64[{count}, {count}], got {array.shape}")
            if array.min(initial=0) < 0:
                raise ValueError(f"{name}: negative entries")
            array.setflags(write=False)
        if self.shape.shape != ((1 << TABLE_BITS) + 1,) or self.shape.dtype != np.int64:
            raise ValueError(f"shape: need int64[{(1 << TABLE_BITS) + 1}], got {self.shape.shape}")
        self.shape.setflags(write=False)
        object.__setattr__(self, "_flat", _FlatTables(self.median_ns, self.spread_ns, self.shape))

    def index(self, region: str) -> int:
        """Return a region's row; raise ValueError if it has none."""
        if region not in self.regions:
            raise ValueError(f"region {region} is not in this network: {', '.join(self.regions)}")
        return self.regions.index(region)

    def delay_ns(self, src: int, dst: int, bits: int) -> int:
        """Return the one-way delay from `src` to `dst` for 64 uniform bits, at least 1 ns."""
        return self.delay_at_ns(src, dst, bits >> QUANTILE_SHIFT)

    def delay_at_ns(self, src: int, dst: int, quantile: int) -> int:
        """Return the delay like `delay_ns`, given only the bits from `QUANTILE_SHIFT` upwards."""
        flat = self._flat
        pair = flat.count * src + dst
        spread = flat.spread[pair]
        median: int = flat.median[pair]
        if not spread:
            return median or 1
        # This inlines `chance.interpolate`, because a call would cost as much as the arithmetic.
        shape = flat.shape
        cell = quantile >> _FRACTION_BITS
        low = shape[cell]
        fraction = quantile & _FRACTION_MASK
        drawn = low + (((shape[cell + 1] - low) * fraction) >> _FRACTION_BITS)
        jitter: int = spread * drawn >> FIXED_POINT_BITS
        delay = median + jitter  # As an `int`, which mypyc need not allocate for the choice below.
        return delay if delay > 1 else 1

    def delay_array(self, src: NDArray[Any], dst: NDArray[Any], bits: U64) -> I64:
        """Apply `delay_ns` to each element. The arguments are broadcast against each other."""
        drawn = interpolate_array(self.shape, bits)
        jitter = (self.spread_ns[src, dst] * drawn) >> FIXED_POINT_BITS
        return np.asarray(np.maximum(self.median_ns[src, dst] + jitter, 1), np.int64)


def build_tables(
    region_names: Sequence[str],
    *,
    loss_ppb: int = 0,
    custom: Mapping[str, Region] | None = None,
    edition: int = LATEST_EDITION,
) -> NetworkTables:
    """Build the tables of the given sites, in the order given.

    `loss_ppb` applies to every pair, including traffic within a region.
    """
    if len(dict.fromkeys(region_names)) != len(region_names):
        raise ValueError(f"sites must be distinct: {', '.join(region_names)}")
    places = [resolve_site(site, custom)[0] for site in region_names]
    paths = built_in(places, edition)
    for i, j in np.argwhere(paths.light_ns == 0).tolist():
        if places[i] == places[j]:
            paths.put_trip((i, j), round_trip(region_names[i], region_names[j], custom))
    return tables_of(region_names, paths, loss_ppb)


def tables_of(names: Sequence[str], paths: PlaceMatrix, loss_ppb: int) -> NetworkTables:
    """Build the tables of the paths between some sites. `loss_ppb` applies where they state none.

    One-way values are half the round-trip values, which treats the RTT's p99 as both directions
    being slow together.

    If a pair's p99 is so high that the lower tail would be faster than light in fibre, its spread
    is reduced and its median kept. In the 16-region table this affects only us-east-1 to
    eu-central-1 (p50 93 ms, p99 373 ms). That pair has two regimes rather than jitter, and a delay
    rule models its slow regime better.
    """
    shape: I64 = np.array(shape_table(), np.int64)
    p50_ns = paths.p50_ns.astype(np.int64)
    p99_ns = paths.p99_ns.astype(np.int64)
    # A median faster than light between the two cities means that the source treats them as one
    # metro area (aws:us-east-1 to az:eastus). Then delays need only stay positive.
    room_ns = p50_ns - np.where(paths.light_ns < p50_ns, paths.light_ns, 2).astype(np.int64)
    most_ns = (room_ns << FIXED_POINT_BITS) // -shape[0]
    spread = np.minimum(p99_ns - p50_ns, most_ns) // 2
    loss = np.full_like(p50_ns, _validate_loss(loss_ppb))
    if paths.loss_ppb is not None:
        loss = np.nan_to_num(paths.loss_ppb, nan=loss_ppb).astype(np.int64)
    flows = None if paths.bits_per_s is None else np.nan_to_num(paths.bits_per_s).astype(np.int64)
    return NetworkTables(tuple(names), p50_ns // 2, spread, loss, shape, flows)


def uniform_tables(
    names: Sequence[str], *, delay_ns: int, deviation_ns: int = 0, loss_ppb: int = 0
) -> NetworkTables:
    """Build tables without geography, in which all delays have the same distribution.

    Each delay, also within a site, is drawn independently from a normal distribution, or is
    constant if `deviation_ns` is 0. Raises ValueError if a draw could fall below 1 ns.
    """
    shape: I64 = np.array(shape_table("normal"), np.int64)
    if delay_ns < 1 or delay_ns + (deviation_ns * int(shape[0]) >> FIXED_POINT_BITS) < 1:
        raise ValueError(f"delay {delay_ns} ns with deviation {deviation_ns} ns: draws below 1 ns")
    size = (len(names), len(names))
    return NetworkTables(
        tuple(names),
        np.full(size, delay_ns, np.int64),
        np.full(size, deviation_ns, np.int64),
        np.full(size, _validate_loss(loss_ppb), np.int64),
        shape,
    )


def _validate_loss(loss_ppb: int) -> int:
    """Return the loss probability. Raises ValueError if it is outside 0 to 10**9 ppb."""
    if not 0 <= loss_ppb <= PPB:
        raise ValueError(f"loss: {loss_ppb} ppb is not a probability; need 0 to {PPB}")
    return loss_ppb
