"""Compiled kernels that several models share: keyed draws, hints to the processor, rows.

Owns: what arrays cannot say and every stage needs. Each function also runs as plain Python;
unsigned arithmetic stays in uint64 throughout.
Must not know: agents, kinds of messages, reasons.
"""

from __future__ import annotations

from functools import partial
from typing import Any

import numpy as np
from numba.core.typing import templates as _templates
from numpy.typing import NDArray

from sim.world.kernels.compiler import cgutils, extending, inner, is_interpreted, kept, types
from sim.world.kernels.compiler import llvm as ir
from sim.world.latency_buckets import leading_zeros as leading_zeros
from sim.world.pages import fresh_bytes

signature: Any = _templates.signature

_GOLDEN = np.uint64(0x9E3779B97F4A7C15)
_M1 = np.uint64(0xBF58476D1CE4E5B9)
_M2 = np.uint64(0x94D049BB133111EB)
_27, _30, _31, _32 = np.uint64(27), np.uint64(30), np.uint64(31), np.uint64(32)
_36, _52 = np.uint64(36), np.uint64(52)
_FRACTION = np.uint64(0xFFFF)
_ONE = np.uint64(1)
_PPB = np.uint64(1_000_000_000)

compiled = kept(_nrt=False, nogil=True)
"""Compile what Python calls, without Numba's run time: kernels own no memory, and counting
references to the arrays that they pass to one another took four fifths of their time."""

brief = kept(_nrt=False)
"""The same for what is over in microseconds: it keeps its thread's turn to run Python."""

passed = inner(_nrt=False)
"""The same for what only kernels call."""

inlined = inner(_nrt=False, forceinline=True)
"""The same, always inlined: for steps taken once a message that need much of the state."""

# Without `forceinline=False`, Numba would hand that option down from an `inlined` caller.
apart = inner("noinline", _nrt=False, forceinline=False)
"""The same, never inlined: for a loop, which then has the processor's registers to itself."""

seldom = inner("noinline", "cold", _nrt=False, forceinline=False)
"""The same for what few messages need: its callers are laid out as if it never happened."""


@inlined
def spread64(value: Any) -> Any:
    """Return what `mix_spread` takes of a non-negative integer below 2**63. Several draws of one
    message share it."""
    return (np.uint64(value) + _ONE) * _GOLDEN


@inlined
def mix_spread(key: Any, a: Any, b: Any) -> Any:
    """`chance.mix` on uint64 `key` and two words that `spread64` gave."""
    z = key ^ a
    z = (z ^ (z >> _30)) * _M1
    z = (z ^ (z >> _27)) * _M2
    z = (z ^ (z >> _31)) + b
    z = (z ^ (z >> _30)) * _M1
    z = (z ^ (z >> _27)) * _M2
    return z ^ (z >> _31)


@inlined
def mix64(key: Any, a: Any, b: Any) -> Any:
    """`chance.mix` on uint64 `key` and non-negative integers below 2**63."""
    return mix_spread(key, spread64(a), spread64(b))


@inlined
def place_of(bits: Any) -> tuple[Any, Any]:
    """Return where a draw lies in a table of quantiles: its cell, and 16 bits within that."""
    return np.int64(bits >> _52), np.int64((bits >> _36) & _FRACTION)


@inlined
def between(low: Any, high: Any, fraction: Any) -> Any:
    """Return the quantile at such a place, from the two entries of its cell."""
    return low + (((high - low) * fraction) >> 16)


@inlined
def interpolate64(table: Any, bits: Any) -> Any:
    """`chance.interpolate` on an int64 table of 4,097 entries."""
    cell, fraction = place_of(bits)
    return between(table[cell], table[cell + 1], fraction)


@inlined
def delay_at(median_ns: Any, spread_ns: Any, quantile: Any) -> Any:
    """One-way delay: max(1, median + (spread x quantile >> 20))."""
    return max(1, median_ns + ((spread_ns * quantile) >> 20))


@inlined
def jittered64(median_ns: Any, spread_ns: Any, shape: Any, bits: Any) -> Any:
    """Return that delay for a draw."""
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
    """Ask for the cache line of array[index], long before it is needed; never waits, never fails.

    It comes to the second level, which takes requests in bursts. Interpreted: nothing.
    """


def prefetch_near(array: Any, index: Any) -> None:
    """The same for the first level, a few turns of a loop ahead. Of a burst most are dropped."""


def _place(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    """Return the address of an item, unchecked; the arguments are the array and the index."""
    kind = call.args[0]
    view = context.make_array(kind)(context, builder, arguments[0])
    return cgutils.get_item_pointer(context, builder, kind, view, [arguments[1]], wraparound=False)


def _lower_prefetch(locality: int, context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    place = _place(context, builder, call, arguments)
    byte, word = ir.IntType(8).as_pointer(), ir.IntType(32)
    shape = ir.FunctionType(ir.VoidType(), [byte, word, word, word])
    function = cgutils.get_or_insert_function(builder.module, shape, "llvm.prefetch.p0")
    # For reading, how near, data.
    builder.call(function, [builder.bitcast(place, byte), word(0), word(locality), word(1)])
    return context.get_dummy_value()


def _type_prefetch(context: Any) -> Any:
    return lambda array, index: signature(types.none, array, types.intp)


for _hint, _locality in ((prefetch, 2), (prefetch_near, 3)):
    extending.type_callable(_hint)(_type_prefetch)
    extending.lower_builtin(_hint, types.Array, types.intp)(partial(_lower_prefetch, _locality))


def trailing_zeros(bits: Any) -> int:
    """Return the place of the lowest bit that is set in a uint64, which is not 0."""
    return (int(bits) & -int(bits)).bit_length() - 1


def _type_zeros(context: Any) -> Any:
    return lambda value: signature(types.int64, types.uint64)


for _zeros in (leading_zeros, trailing_zeros):
    extending.type_callable(_zeros)(_type_zeros)


@extending.lower_builtin(leading_zeros, types.uint64)
def _lower_leading_zeros(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    return builder.ctlz(arguments[0], ir.Constant(ir.IntType(1), 0))


@extending.lower_builtin(trailing_zeros, types.uint64)
def _lower_trailing_zeros(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    return builder.cttz(arguments[0], ir.Constant(ir.IntType(1), 1))


def peek(array: Any, index: Any) -> int:
    """Read an item only to prefetch by it; it may lie behind a view's end, in the same array."""
    return 0


@extending.type_callable(peek)
def _type_peek(context: Any) -> Any:
    return lambda array, index: signature(array.dtype, array, types.intp)


@extending.lower_builtin(peek, types.Array, types.intp)
def _lower_peek(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    return builder.load(_place(context, builder, call, arguments))


LANES = 8
"""Words that a processor takes in one step, at most."""


def padded(count: int) -> int:
    """Return `count` for a loop that may as well do more: compiled, the next multiple of `LANES`.

    The few turns that are left over would be taken one by one.
    """
    return count


@extending.type_callable(padded)
def _type_padded(context: Any) -> Any:
    return lambda count: signature(types.int64, types.int64)


@extending.lower_builtin(padded, types.int64)
def _lower_padded(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    count = arguments[0]
    return builder.and_(builder.add(count, count.type(LANES - 1)), count.type(-LANES))


def choose(condition: Any, yes: Any, no: Any) -> Any:
    """Return one of two int64 without a branch, where a processor can't foresee which."""
    return yes if condition else no


@extending.type_callable(choose)
def _type_choose(context: Any) -> Any:
    word = types.int64
    return lambda condition, yes, no: signature(word, types.boolean, word, word)


@extending.lower_builtin(choose, types.boolean, types.int64, types.int64)
def _lower_choose(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    chosen = builder.select(*arguments)
    chosen.set_metadata("unpredictable", builder.module.add_metadata([]))
    return chosen


NEAR = 8
"""How many turns of a loop ahead `prefetch_near` is asked."""
BLOCK = 256
"""How many draws are made at a time, before anything depends on them: the processor then makes
several at once."""


@inlined
def modulo64(bits: Any, modulus: Any) -> Any:
    """Remainder of 64 bits, as an int64."""
    return np.int64(bits % np.uint64(modulus))


LINE_BYTES = 64
"""A cache line."""


def records(array: NDArray[Any]) -> NDArray[Any]:
    """Return structured rows in the form that kernels take.

    Compiled ones read fields of plain structured arrays as attributes; interpreted ones need record
    arrays for that.
    """
    return array.view(np.recarray) if is_interpreted() else array


def line_dtype(*fields: tuple[str, Any], itemsize: int = LINE_BYTES) -> np.dtype[Any]:
    """Return the record of `fields`, padded to `itemsize`: by default a cache line.

    Raises ValueError if longer.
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
    """Return what `np.zeros` does, by default on large pages."""
    kind = np.dtype(dtype)
    return fresh_bytes(int(np.prod(shape)) * kind.itemsize, large).view(kind).reshape(shape)


sparse_zeros = partial(zeros, large=False)
"""The same on small pages, for room of which little is used: the rest takes no memory."""


def aligned_rows(dtype: np.dtype[Any], count: int) -> NDArray[Any]:
    """Return `count` zero rows that start at a cache line, so that few of them straddle two."""
    size = dtype.itemsize
    raw = fresh_bytes(count * size + LINE_BYTES)
    start = -raw.ctypes.data % LINE_BYTES
    return records(raw[start : start + count * size].view(dtype))
