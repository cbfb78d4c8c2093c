"""Decorators and primitives for all kernels: keyed draws, prefetching and row allocation.

Every function here also runs as plain Python with the same result. For that to hold, unsigned
arithmetic must stay in uint64 throughout. `intrinsics.py` has the machine code of the functions
without a decorator that kernels call.
"""

from __future__ import annotations

from functools import partial
from typing import Any

import numpy as np
from numpy.typing import NDArray

from sim.world.kernels.compiler import entry_kernel, is_interpreted, kernel_subroutine
from sim.world.latency_buckets import leading_zeros as leading_zeros
from sim.world.pages import fresh_bytes

_GOLDEN = np.uint64(0x9E3779B97F4A7C15)
_M1 = np.uint64(0xBF58476D1CE4E5B9)
_M2 = np.uint64(0x94D049BB133111EB)
_27 = np.uint64(27)
_30 = np.uint64(30)
_31 = np.uint64(31)
_32 = np.uint64(32)
_36 = np.uint64(36)
_52 = np.uint64(52)
_FRACTION = np.uint64(0xFFFF)
_ONE = np.uint64(1)
_PPB = np.uint64(1_000_000_000)

compiled = entry_kernel(_nrt=False, nogil=True)
"""Decorator for a kernel that Python calls. It releases the GIL and is cached on disk.

Numba's runtime is switched off: kernels allocate no memory, and counting references to the arrays
that they pass to each other would take four fifths of their time.
"""

holds_gil = entry_kernel(_nrt=False)
"""Like `compiled`, but keeps the GIL. Use it for kernels that return within microseconds."""

subroutine = kernel_subroutine(_nrt=False)
"""Decorator for a function that only kernels call. LLVM decides whether to inline it."""

inlined = kernel_subroutine(_nrt=False, forceinline=True)
"""Like `subroutine`, but always inlined. Use it for per-message steps that need much state."""

# Without `forceinline=False`, Numba would hand that option down from an `inlined` caller.
noinline = kernel_subroutine("noinline", _nrt=False, forceinline=False)
"""Like `subroutine`, but never inlined. Use it for a hot loop, which then has all registers."""

cold = kernel_subroutine("noinline", "cold", _nrt=False, forceinline=False)
"""Like `noinline`, for a rarely taken path. Callers are optimised for the case without the call."""


@inlined
def spread64(value: Any) -> Any:
    """Prepare a non-negative integer below 2**63 as an argument of `mix_spread`.

    Several draws for one message can share the result.
    """
    return (np.uint64(value) + _ONE) * _GOLDEN


@inlined
def mix_spread(key: Any, a: Any, b: Any) -> Any:
    """Compute `chance.mix` from a uint64 key and two results of `spread64`."""
    z = key ^ a
    z = (z ^ (z >> _30)) * _M1
    z = (z ^ (z >> _27)) * _M2
    z = (z ^ (z >> _31)) + b
    z = (z ^ (z >> _30)) * _M1
    z = (z ^ (z >> _27)) * _M2
    return z ^ (z >> _31)


@inlined
def mix64(key: Any, a: Any, b: Any) -> Any:
    """Compute `chance.mix` from a uint64 key and two non-negative integers below 2**63."""
    return mix_spread(key, spread64(a), spread64(b))


@inlined
def place_of(bits: Any) -> tuple[Any, Any]:
    """Split 64 random bits into an index of a quantile table and a 16-bit fraction."""
    return np.int64(bits >> _52), np.int64((bits >> _36) & _FRACTION)


@inlined
def between(low: Any, high: Any, fraction: Any) -> Any:
    """Interpolate between two neighbouring entries of a quantile table by a 16-bit fraction."""
    return low + (((high - low) * fraction) >> 16)


@inlined
def interpolate64(table: Any, bits: Any) -> Any:
    """Compute `chance.interpolate` on an int64 table of 4,097 entries."""
    cell, fraction = place_of(bits)
    return between(table[cell], table[cell + 1], fraction)


@inlined
def delay_at(median_ns: Any, spread_ns: Any, quantile: Any) -> Any:
    """Return the one-way delay max(1, median + (spread x quantile >> 20))."""
    return max(1, median_ns + ((spread_ns * quantile) >> 20))


@inlined
def jittered64(median_ns: Any, spread_ns: Any, shape: Any, bits: Any) -> Any:
    """Return the one-way delay for 64 random bits, with jitter from the quantile table `shape`."""
    return delay_at(median_ns, spread_ns, interpolate64(shape, bits))


@inlined
def below64(bits: Any, ppb: Any) -> Any:
    """Return whether an event of probability `ppb` / 10**9 happens."""
    return scaled64(bits, _PPB) < ppb


@inlined
def scaled64(bits: Any, bound: Any) -> Any:
    """Map 64 uniform bits to 0 .. bound - 1 (bound below 2**31)."""
    return np.int64(((bits >> _32) * np.uint64(bound)) >> _32)


def prefetch(array: Any, index: Any) -> None:
    """Prefetch the cache line of `array[index]` into L2, long before it is needed.

    The hint never blocks or faults, and L2 accepts bursts of them. Interpreted, it does nothing.
    """


def prefetch_near(array: Any, index: Any) -> None:
    """Prefetch `array[index]` into L1, a few iterations ahead. The CPU drops most of a burst."""


def trailing_zeros(bits: Any) -> int:
    """Return the index of the lowest set bit of a non-zero uint64."""
    return (int(bits) & -int(bits)).bit_length() - 1


def peek(array: Any, index: Any) -> int:
    """Read an item whose only use is as a prefetch index. Interpreted, return 0.

    The index may lie past the end of a view, as long as it is within the underlying array.
    """
    return 0


LANES = 8
"""The largest number of 64-bit words in one SIMD instruction."""


def padded(count: int) -> int:
    """Round a loop count up to a multiple of `LANES` when compiled, to avoid a scalar remainder.

    Use it only for loops in which extra iterations are harmless.
    """
    return count


def choose(condition: Any, yes: Any, no: Any) -> Any:
    """Select one of two int64 values without a branch, for conditions that are unpredictable."""
    return yes if condition else no


NEAR = 8
"""The prefetch distance for `prefetch_near`, in loop iterations."""
BLOCK = 256
"""The number of jobs in a chunk. A chunk's random numbers are all drawn before any is used, so that
the CPU can compute several at once."""


@inlined
def modulo64(bits: Any, modulus: Any) -> Any:
    """Return the remainder of an unsigned 64-bit value as an int64."""
    return np.int64(bits % np.uint64(modulus))


LINE_BYTES = 64
"""The size of a cache line."""


def records(array: NDArray[Any]) -> NDArray[Any]:
    """Return a structured array in the form that kernels need.

    Compiled kernels read the fields of plain structured arrays as attributes. Interpreted kernels
    need record arrays for that.
    """
    return array.view(np.recarray) if is_interpreted() else array


def line_dtype(*fields: tuple[str, Any], itemsize: int = LINE_BYTES) -> np.dtype[Any]:
    """Return a structured dtype of `fields`, padded to `itemsize` (by default one cache line).

    Raises ValueError if the fields do not fit.
    """
    packed = np.dtype(list(fields), align=True)
    if packed.itemsize > itemsize:
        raise ValueError(f"record of {packed.itemsize} bytes, {itemsize} are allowed")
    names = list(packed.names or ())
    spec = {
        "names": names,
        "formats": [packed[name] for name in names],
        "offsets": [packed.fields[name][1] for name in names] if packed.fields else [],
        "itemsize": itemsize,
    }
    return np.dtype(spec, align=True)  # type: ignore[call-overload]


def zeros(shape: Any, dtype: Any, large: bool = True) -> NDArray[Any]:
    """Return an array of zeros like `np.zeros`, by default backed by huge pages."""
    kind = np.dtype(dtype)
    return fresh_bytes(int(np.prod(shape)) * kind.itemsize, large).view(kind).reshape(shape)


sparse_zeros = partial(zeros, large=False)
"""Like `zeros`, on normal pages, for arrays that stay mostly unused and so take little memory."""


def aligned_rows(dtype: np.dtype[Any], count: int) -> NDArray[Any]:
    """Return `count` zeroed rows aligned to a cache line, so that few rows span two lines."""
    size = dtype.itemsize
    raw = fresh_bytes(count * size + LINE_BYTES)
    start = -raw.ctypes.data % LINE_BYTES
    return records(raw[start : start + count * size].view(dtype))
