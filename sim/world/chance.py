"""Chance: named streams for bulk draws, a stateless keyed hash for per-message draws.

Owns every random number of a run. A stream is keyed by (seed, replicate, name), so that no part's
draws move another's; a keyed draw is a function of (seed, replicate, purpose, a, b) alone, so that
it depends neither on slices nor on order. The replicate seed depends on (seed, replicate) only.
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
_ONE, _STEP = np.uint64(1), np.uint64(_GOLDEN)
_MULTIPLIER_1, _MULTIPLIER_2 = np.uint64(_M1), np.uint64(_M2)
_SHIFT_27, _SHIFT_30, _SHIFT_31 = np.uint64(27), np.uint64(30), np.uint64(31)
_NO_WORDS: Final = (0, 0, 0, 0)

U64: TypeAlias = NDArray[np.uint64]
I64: TypeAlias = NDArray[np.int64]


@dataclass(frozen=True, slots=True)
class Chance:
    """The source of all draws of one replicate."""

    seed: int
    replicate: int

    def stream(self, name: str) -> np.random.Generator:
        """Return a fresh Philox generator; the same name gives the same draws every time."""
        words = np.frombuffer(self._digest(name), dtype=">u4").astype(np.uint32)
        return np.random.Generator(np.random.Philox(np.random.SeedSequence(words)))

    def poissons(self, names: Sequence[str], means: Sequence[float]) -> list[int]:
        """Return `stream(name).poisson(mean)` for each pair; of many, in a quarter of the time."""
        words = np.frombuffer(b"".join(map(self._digest, names)), dtype=">u4").reshape(-1, 8)
        philox = np.random.Philox(key=0)
        rng, counts = np.random.Generator(philox), []
        fresh: Any = {**philox.state, "buffer": _NO_WORDS, "state": {"counter": _NO_WORDS}}
        for key, mean in zip(_philox_keys(words.T.astype(np.uint32)), means, strict=True):
            fresh["state"]["key"] = key
            philox.state = fresh
            counts.append(int(rng.poisson(mean)))
        return counts

    def key(self, purpose: str) -> int:
        """Return the 64-bit key of a keyed draw."""
        text = f"{self.seed}/{self.replicate}/{purpose}".encode()
        return int.from_bytes(hashlib.sha256(text).digest()[:8], "big")

    def _digest(self, name: str) -> bytes:
        return hashlib.sha256(f"{self.seed}/{self.replicate}/stream/{name}".encode()).digest()


def _philox_keys(words: NDArray[np.uint32]) -> list[list[int]]:
    """Return the key that Philox takes from a `SeedSequence` of each column of eight words.

    NumPy promises that this never changes, but does it for one seed at a time.
    """

    def hasher(factor: int, step: int) -> Callable[[Any], Any]:
        factors = [factor]

        def hashed(value: Any) -> Any:
            factors.append(factors[-1] * step & 0xFFFFFFFF)
            value = (value ^ np.uint32(factors[-2])) * np.uint32(factors[-1])
            return value ^ (value >> 16)

        return hashed

    into, out = hasher(0x43B0D7E5, 0x931E8875), hasher(0x8B51F9DD, 0x58F38DED)
    pool = [into(word) for word in words[:4]]
    for source in range(len(words)):
        for target in range(len(pool)):
            if source != target:
                other = into(pool[source] if source < len(pool) else words[source])
                mixed = pool[target] * np.uint32(0xCA01F9DD) - other * np.uint32(0x4973F715)
                pool[target] = mixed ^ (mixed >> 16)
    halves = np.stack([out(word) for word in pool], axis=1).astype("<u4")
    keys: list[list[int]] = halves.view("<u8").tolist()
    return keys


def mix(key: int, a: int, b: int = 0) -> int:
    """Hash (key, a, b) to 64 uniform bits: splitmix64's finaliser over each word in turn.

    Source: Steele, Lea, Flood, "Fast splittable pseudorandom number generators", OOPSLA 2014.
    """
    z = (key ^ ((a + 1) * _GOLDEN)) & MASK
    z = ((z ^ (z >> 30)) * _M1) & MASK
    z = ((z ^ (z >> 27)) * _M2) & MASK
    z = ((z ^ (z >> 31)) + (b + 1) * _GOLDEN) & MASK
    z = ((z ^ (z >> 30)) * _M1) & MASK
    z = ((z ^ (z >> 27)) * _M2) & MASK
    return z ^ (z >> 31)


def as_word(bits: int) -> int:
    """Return 64 bits as a signed integer."""
    return bits - (bits >> 63 << 64)


def mix_word(key: i64, a: i64, b: i64) -> i64:
    """Return an integer whose low 64 bits are those of `mix`; `key` comes from `as_word`.

    Compiled, these are machine words, which wrap; `mix` makes a Python integer at each step.
    """
    golden: i64 = -0x61C8864680B583EB
    return _scrambled_word(_scrambled_word(key ^ ((a + 1) * golden)) + (b + 1) * golden)


def _scrambled_word(z: i64) -> i64:
    z = (z ^ (z >> 30 & 0x3FFFFFFFF)) * -0x40A7B892E31B1A47
    z = (z ^ (z >> 27 & 0x1FFFFFFFFF)) * -0x6B2FB644ECCEEE15
    return z ^ (z >> 31 & 0x1FFFFFFFF)


def begin(key: int, a: int) -> int:
    """Do the part of `mix` that comes before `b`: who draws again and again remembers it."""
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
    """Elementwise `begin`; `a`: non-negative integers."""
    return _scrambled(np.uint64(key & MASK) ^ ((a.astype(np.uint64) + _ONE) * _STEP))


def proceed_array(begun: U64, b: int) -> U64:
    """Elementwise `proceed`; arrays wrap around of themselves."""
    return _scrambled(begun + np.uint64((b + 1) * _GOLDEN & MASK))


def proceed_from(begun: int, first: int, count: int) -> U64:
    """Return `proceed` for so many numbers in a row."""
    numbers: U64 = np.arange(first + 1, first + 1 + count, dtype=np.uint64)
    return _scrambled(numbers * _STEP + np.uint64(begun))


def mix_array(key: int, a: NDArray[Any], b: NDArray[Any] | int = 0) -> U64:
    """Hash elementwise; equal to `mix` bit for bit. `a`, `b`: integers, broadcastable."""
    with np.errstate(over="ignore"):
        later = (np.asarray(b).astype(np.uint64) + _ONE) * _STEP
        return _scrambled(begin_array(key, np.asarray(a)) + later)


def _scrambled(z: U64) -> U64:
    z = (z ^ (z >> _SHIFT_30)) * _MULTIPLIER_1
    z = (z ^ (z >> _SHIFT_27)) * _MULTIPLIER_2
    return np.asarray(z ^ (z >> _SHIFT_31), dtype=np.uint64)


TABLE_BITS: Final = 12
"""A quantile table has 2**12 + 1 entries: 4,096 equal-probability cells."""
_FRACTION_BITS: Final = 16


def interpolate(table: list[int], bits: int) -> int:
    """Read an integer quantile table at 64 uniform bits, linear in between, in integers.

    `table`: 2**TABLE_BITS + 1 non-decreasing integers; steps below 2**47.
    """
    cell = bits >> (64 - TABLE_BITS)
    fraction = (bits >> (64 - TABLE_BITS - _FRACTION_BITS)) & ((1 << _FRACTION_BITS) - 1)
    low = table[cell]
    return low + (((table[cell + 1] - low) * fraction) >> _FRACTION_BITS)


def interpolate_array(table: I64, bits: U64) -> I64:
    """Elementwise `interpolate`; the same integers."""
    cell = (bits >> np.uint64(64 - TABLE_BITS)).astype(np.int64)
    fraction = (
        (bits >> np.uint64(64 - TABLE_BITS - _FRACTION_BITS)) & np.uint64((1 << _FRACTION_BITS) - 1)
    ).astype(np.int64)
    low = table[cell]
    return np.asarray(low + (((table[cell + 1] - low) * fraction) >> _FRACTION_BITS), np.int64)
