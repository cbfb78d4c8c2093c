"""The machine code of the primitives in `shared.py`, such as prefetching and counting bits."""

from __future__ import annotations

from functools import partial
from importlib import import_module
from typing import Any

from sim.world.kernels.pointers import extending, types
from sim.world.kernels.pointers import llvm as ir
from sim.world.kernels.shared import (
    LANES,
    choose,
    leading_zeros,
    padded,
    peek,
    prefetch,
    prefetch_near,
    trailing_zeros,
)

cgutils: Any = import_module("numba.core.cgutils")
signature: Any = import_module("numba.core.typing.templates").signature


def _item_address(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    """Return the address of an item, unchecked; the arguments are the array and the index."""
    kind = call.args[0]
    view = context.make_array(kind)(context, builder, arguments[0])
    return cgutils.get_item_pointer(context, builder, kind, view, [arguments[1]], wraparound=False)


def _lower_prefetch(locality: int, context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    place = _item_address(context, builder, call, arguments)
    byte = ir.IntType(8).as_pointer()
    word = ir.IntType(32)
    shape = ir.FunctionType(ir.VoidType(), [byte, word, word, word])
    function = cgutils.get_or_insert_function(builder.module, shape, "llvm.prefetch.p0")
    # The arguments after the address mean: read access, cache level, data cache.
    builder.call(function, [builder.bitcast(place, byte), word(0), word(locality), word(1)])
    return context.get_dummy_value()


def _type_prefetch(context: Any) -> Any:
    return lambda array, index: signature(types.none, array, types.intp)


for _hint, _locality in ((prefetch, 2), (prefetch_near, 3)):
    extending.type_callable(_hint)(_type_prefetch)
    extending.lower_builtin(_hint, types.Array, types.intp)(partial(_lower_prefetch, _locality))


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


@extending.type_callable(peek)
def _type_peek(context: Any) -> Any:
    return lambda array, index: signature(array.dtype, array, types.intp)


@extending.lower_builtin(peek, types.Array, types.intp)
def _lower_peek(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    return builder.load(_item_address(context, builder, call, arguments))


@extending.type_callable(padded)
def _type_padded(context: Any) -> Any:
    return lambda count: signature(types.int64, types.int64)


@extending.lower_builtin(padded, types.int64)
def _lower_padded(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    count = arguments[0]
    return builder.and_(builder.add(count, count.type(LANES - 1)), count.type(-LANES))


@extending.type_callable(choose)
def _type_choose(context: Any) -> Any:
    word = types.int64
    return lambda condition, yes, no: signature(word, types.boolean, word, word)


@extending.lower_builtin(choose, types.boolean, types.int64, types.int64)
def _lower_choose(context: Any, builder: Any, call: Any, arguments: Any) -> Any:
    chosen = builder.select(*arguments)
    chosen.set_metadata("unpredictable", builder.module.add_metadata([]))
    return chosen
