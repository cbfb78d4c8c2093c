"""All random numbers of a run: named streams for bulk draws, and keyed draws for single events.

A stream depends only on (seed, replicate, name), so draws in one component never shift those of
another. A keyed draw is a stateless hash of (seed, replicate, purpose, a, b), so it does not depend
on the order in which events are processed.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

if TYPE_CHECKING:
    from mypy_extensions import i64

MASK: Final = 0xFFFFFFFFFFFFFFFF
_GOLDEN: Final = 0x9E3779B97F4A7C15
_M1: Final = 0xBF58476D1CE4E5B9
_M2: Final = 0x94D049BB133111EB
_ONE = np.uint64(1)
_STEP = np.uint64(_GOLDEN)
_MULTIPLIER_1 = np.uint64(_M1)
_MULTIPLIER_2 = np.uint64(_M2)
_SHIFT_27 = np.uint64(27)
_SHIFT_30 = np.uint64(30)
_SHIFT_31 = np.uint64(31)
_ZEROS: Final = (0, 0, 0, 0)

U64: TypeAlias = NDArray[np.uint64]
I64: TypeAlias = NDArray[np.int64]


@dataclass(frozen=True, slots=True)
class Chance:
    """The source of all random numbers of one replicate."""

    seed: int
    replicate: int

    def stream(self, name: str) -> np.random.Generator:
        """Return a fresh Philox generator; the same name gives the same draws every time."""
        entropy = np.frombuffer(self._digest(name), dtype=">u4").astype(np.uint32)
        return np.random.Generator(np.random.Philox(np.random.SeedSequence(entropy)))

    def poissons(self, names: Sequence[str], means: Sequence[float]) -> list[int]:
        """Return `stream(name).poisson(mean)` for each pair, about four times faster in bulk."""
        entropy = np.frombuffer(b"".join(map(self._digest, names)), dtype=">u4").reshape(-1, 8)
        philox = np.random.Philox(key=0)
        rng = np.random.Generator(philox)
        counts = []
        fresh: Any = {**philox.state, "buffer": _ZEROS, "state": {"counter": _ZEROS}}
        for key, mean in zip(_philox_keys(entropy.T.astype(np.uint32)), means, strict=True):
            fresh["state"]["key"] = key
            philox.state = fresh
            counts.append(int(rng.poisson(mean)))
        return counts

    def key(self, purpose: str) -> int:
        """Return the 64-bit key for the keyed draws of one purpose."""
        text = f"{self.seed}/{self.replicate}/{purpose}".encode()
        return int.from_bytes(hashlib.sha256(text).digest()[:8], "big")

    def _digest(self, name: str) -> bytes:
        return hashlib.sha256(f"{self.seed}/{self.replicate}/stream/{name}".encode()).digest()


def _philox_keys(entropy: NDArray[np.uint32]) -> list[list[int]]:
    """Return the Philox key that a `SeedSequence` derives from each column of eight words.

    This is a vectorised form of NumPy's derivation, which is guaranteed to be stable but handles
    one seed at a time.
    """

    def hasher(factor: int, step: int) -> Callable[[Any], Any]:
        factors = [factor]

        def hashed(value: Any) -> Any:
            factors.append(factors[-1] * step & 0xFFFFFFFF)
            value = (value ^ np.uint32(factors[-2])) * np.uint32(factors[-1])
            return value ^ (value >> 16)

        return hashed

    into = hasher(0x43B0D7E5, 0x931E8875)
    out = hasher(0x8B51F9DD, 0x58F38DED)
    pool = [into(uint32) for uint32 in entropy[:4]]
    for source in range(len(entropy)):
        for target in range(len(pool)):
            if source != target:
                other = into(pool[source] if source < len(pool) else entropy[source])
                mixed = pool[target] * np.uint32(0xCA01F9DD) - other * np.uint32(0x4973F715)
                pool[target] = mixed ^ (mixed >> 16)
    halves = np.stack([out(uint32) for uint32 in pool], axis=1).astype("<u4")
    keys: list[list[int]] = halves.view("<u8").tolist()
    return keys


def mix(key: int, a: int, b: int = 0) -> int:
    """Hash (key, a, b) to 64 uniform bits by applying the splitmix64 finaliser to each word.

    Source: Steele, Lea, Flood, "Fast splittable pseudorandom number generators", OOPSLA 2014.
    """
    z = (key ^ ((a + 1) * _GOLDEN)) & MASK
    z = ((z ^ (z >> 30)) * _M1) & MASK
    z = ((z ^ (z >> 27)) * _M2) & MASK
    z = ((z ^ (z >> 31)) + (b + 1) * _GOLDEN) & MASK
    z = ((z ^ (z >> 30)) * _M1) & MASK
    z = ((z ^ (z >> 27)) * _M2) & MASK
    return z ^ (z >> 31)


def as_i64(bits: int) -> int:
    """Reinterpret an unsigned 64-bit value as a signed integer."""
    return bits - (bits >> 63 << 64)


def mix_i64(key: i64, a: i64, b: i64) -> i64:
    """Return an integer whose low 64 bits equal `mix`; `key` must come from `as_i64`.

    Under mypyc this uses wrapping machine words, whereas `mix` allocates a Python integer at each
    step.
    """
    golden: i64 = -0x61C8864680B583EB
    return _splitmix_i64(_splitmix_i64(key ^ ((a + 1) * golden)) + (b + 1) * golden)


def _splitmix_i64(z: i64) -> i64:
    z = (z ^ (z >> 30 & 0x3FFFFFFFF)) * -0x40A7B892E31B1A47
    z = (z ^ (z >> 27 & 0x1FFFFFFFFF)) * -0x6B2FB644ECCEEE15
    return z ^ (z >> 31 & 0x1FFFFFFFF)


def begin(key: int, a: int) -> int:
    """Compute the part of `mix` that does not depend on `b`, for reuse in repeated draws."""
    z = (key ^ ((a + 1) * _GOLDEN)) & MASK
    z = ((z ^ (z >> 30)) * _M1) & MASK
    z = ((z ^ (z >> 27)) * _M2) & MASK
    return z ^ (z >> 31)


def proceed(begun: int, b: int) -> int:
    """Finish a draw: `proceed(begin(key, a), b) == mix(key, a, b)`."""
    z = (begun + (b + 1) * _GOLDEN) & MASK
    z = ((z ^ (z >> 30)) * _M1) & MASK
    z = ((z ^ (z >> 27)) * _M2) & MASK
    return z ^ (z >> 31)


def begin_array(key: int, a: NDArray[Any]) -> U64:
    """Apply `begin` to each element of `a`, an array of non-negative integers."""
    return _splitmix_array(np.uint64(key & MASK) ^ ((a.astype(np.uint64) + _ONE) * _STEP))


def proceed_array(begun: U64, b: int) -> U64:
    """Apply `proceed` to each element. No mask is needed, because uint64 arrays wrap around."""
    return _splitmix_array(begun + np.uint64((b + 1) * _GOLDEN & MASK))


def mix_array(key: int, a: NDArray[Any], b: NDArray[Any] | int = 0) -> U64:
    """Apply `mix` to each element of the broadcastable integer arrays `a` and `b`."""
    with np.errstate(over="ignore"):
        later = (np.asarray(b).astype(np.uint64) + _ONE) * _STEP
        return _splitmix_array(begin_array(key, np.asarray(a)) + later)


def _splitmix_array(z: U64) -> U64:
    z = (z ^ (z >> _SHIFT_30)) * _MULTIPLIER_1
    z = (z ^ (z >> _SHIFT_27)) * _MULTIPLIER_2
    return np.asarray(z ^ (z >> _SHIFT_31), dtype=np.uint64)


TABLE_BITS: Final = 12
"""A quantile table has 2**12 + 1 entries, which bound 4,096 intervals of equal probability."""
_FRACTION_BITS: Final = 16


def interpolate(table: list[int], bits: int) -> int:
    """Map 64 uniform bits to a value of a quantile table, by linear interpolation in integers.

    `table` holds 2**TABLE_BITS + 1 non-decreasing integers. Neighbours differ by less than 2**47.
    """
    cell = bits >> (64 - TABLE_BITS)
    fraction = (bits >> (64 - TABLE_BITS - _FRACTION_BITS)) & ((1 << _FRACTION_BITS) - 1)
    low = table[cell]
    return low + (((table[cell + 1] - low) * fraction) >> _FRACTION_BITS)


def interpolate_array(table: I64, bits: U64) -> I64:
    """Apply `interpolate` to each element of `bits`, with identical results."""
    cell = (bits >> np.uint64(64 - TABLE_BITS)).astype(np.int64)
    fraction = (
        (bits >> np.uint64(64 - TABLE_BITS - _FRACTION_BITS)) & np.uint64((1 << _FRACTION_BITS) - 1)
    ).astype(np.int64)
    low = table[cell]
    return np.asarray(low + (((table[cell + 1] - low) * fraction) >> _FRACTION_BITS), np.int64)
