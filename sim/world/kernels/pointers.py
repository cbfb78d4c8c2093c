"""Numba's types for the tuples of `layouts.py`, through its extension interface."""

from __future__ import annotations

import hashlib
from importlib import import_module
from typing import Any

import numpy as np

from sim.world.kernels.layouts import PassedByAddress

# Numba has no type annotations, and fills some modules at run time.
extending: Any = import_module("numba.extending")
llvm: Any = import_module("llvmlite.ir")
models: Any = import_module("numba.core.datamodel.models")
types: Any = import_module("numba.core.types")
typeof: Any = import_module("numba.core.typing.typeof")

_WORD_BITS = 64

typeof.typeof_impl.register(PassedByAddress, lambda value, context: value.laid_out._numba_type_)


class ShortNameTupleType(types.NamedTuple):  # type: ignore[misc]
    """The type of a named tuple, with a digest of its members in place of their list.

    Numba prints, hashes and mangles types all the time, and the list has up to 19,000 characters.
    """

    def __init__(self, members: list[Any], kind: type[Any]) -> None:
        super().__init__(members, kind)
        self.name: str = f"{kind.__name__}_{hashlib.sha256(self.name.encode()).hexdigest()[:16]}"

    def __hash__(self) -> int:
        return hash(self.name)

    @property
    def mangling_args(self) -> tuple[str, tuple[()]]:
        """What stands for the type in the names of symbols."""
        return self.name, ()


_known_types: dict[Any, Any] = {}
"""The types of arrays and tuples by their `_form`, which Numba would work out anew for each run."""


def type_of(value: Any) -> Any:
    """Return Numba's type of a value. That of an array is worked out once for each form."""
    if not isinstance(value, np.ndarray):
        return typeof.typeof(value)
    form = _form(value)
    if form not in _known_types:
        _known_types[form] = typeof.typeof(value)
    return _known_types[form]


def _tuple_type(kind: type[ShortNameTupleType], value: Any) -> Any:
    """Return the type of a named tuple, which is worked out once for all that have its form."""
    form = (type(value), *map(_form, value))
    if form not in _known_types:
        _known_types[form] = kind([type_of(part) for part in value], type(value))
    return _known_types[form]


def _form(part: Any) -> Any:
    """Return all that Numba's type of an array, a tuple or a number depends on."""
    if isinstance(part, np.ndarray):
        flags = part.flags
        layout = (part.ndim, flags.c_contiguous, flags.f_contiguous, flags.writeable)
        return type(part), part.dtype, part.dtype.isalignedstruct, layout
    if isinstance(part, PassedByAddress):
        return part.laid_out._numba_type_
    if isinstance(part, tuple):
        return type(part), *map(_form, part)
    is_unsigned = isinstance(part, int) and part.bit_length() >= _WORD_BITS
    return type(part), is_unsigned


class TuplePointerType(ShortNameTupleType):
    """The type of a named tuple that kernels know by its address."""


class TupleLayout:
    """The memory layout of a tuple as kernels read it, built once because its arrays never move.

    Numba would inspect the type and address of every array at every call, which takes as long as
    simulating a thousand messages.
    """

    def __init__(self, value: Any) -> None:
        self._numba_type_ = _tuple_type(TuplePointerType, value)
        self._words = np.array([word for part in value for word in _words(part)], dtype=np.int64)
        self.address = self._words.ctypes.data


def _words(part: Any) -> tuple[int, ...]:
    """Return a part of a tuple as the machine words in which Numba stores it."""
    if isinstance(part, np.ndarray):
        return 0, 0, part.size, part.itemsize, part.ctypes.data, *part.shape, *part.strides
    if hasattr(part, "laid_out"):
        return (part.laid_out.address,)
    if isinstance(part, tuple):
        return tuple(word for inner_part in part for word in _words(inner_part))
    return (part,)


@extending.register_model(TuplePointerType)
class _TuplePointerModel(models.PrimitiveModel):  # type: ignore[misc]
    """Represents the tuple as a pointer to Numba's usual tuple structure."""

    def __init__(self, manager: Any, kind: Any) -> None:
        self.whole = models.TupleModel(manager, kind).get_value_type()
        super().__init__(manager, kind, self.whole.as_pointer())


_INT32 = llvm.IntType(32)


@extending.unbox(TuplePointerType)
def _unbox_address(kind: Any, value: Any, c: Any) -> Any:
    """Unbox a `TupleLayout` or a `FirstColumn` to the address that it holds."""
    assert not c.context.enable_nrt, "a tuple by its address needs _nrt=False"
    number = c.pyapi.object_getattr_string(value, "address")
    address = c.pyapi.long_as_voidptr(number)
    c.pyapi.decref(number)
    pointer = c.builder.bitcast(address, c.context.get_value_type(kind))
    return extending.NativeValue(pointer, is_error=c.pyapi.c_api_error())


@extending.lower_getattr_generic(TuplePointerType)
def _lower_getattr(context: Any, builder: Any, kind: Any, value: Any, name: str) -> Any:
    index = kind.fields.index(name)
    return _load_members(builder, builder.gep(value, [_INT32(0), _INT32(index)], inbounds=True))


def _load_members(builder: Any, place: Any) -> Any:
    """Load a value member by member, so that LLVM drops unused loads. No member ever changes."""
    kind = place.type.pointee
    if isinstance(kind, llvm.LiteralStructType | llvm.ArrayType):
        value = llvm.Constant(kind, llvm.Undefined)
        count = kind.count if isinstance(kind, llvm.ArrayType) else len(kind.elements)
        for i in range(count):
            part = builder.gep(place, [_INT32(0), _INT32(i)], inbounds=True)
            value = builder.insert_value(value, _load_members(builder, part), i)
        return value
    loaded = builder.load(place)
    loaded.set_metadata("invariant.load", builder.module.add_metadata([]))
    return loaded


class ColumnsPointerType(ShortNameTupleType):
    """The type of a named tuple of columns that kernels know by the address of the first."""


class FirstColumn:
    """The address of the first column, which kernels receive in place of the tuple."""

    def __init__(self, value: Any) -> None:
        self._numba_type_ = _tuple_type(ColumnsPointerType, value)
        self.address = value[0].ctypes.data
        step = value.length * _COLUMN_ITEM_BYTES
        for place, column in enumerate(value):
            assert (column.ctypes.data, column.nbytes) == (self.address + place * step, step)


_COLUMN_ITEM_BYTES = 8


@extending.register_model(ColumnsPointerType)
class _ColumnsPointerModel(models.PrimitiveModel):  # type: ignore[misc]
    def __init__(self, manager: Any, kind: Any) -> None:
        super().__init__(manager, kind, llvm.IntType(8 * _COLUMN_ITEM_BYTES).as_pointer())


extending.unbox(ColumnsPointerType)(_unbox_address)


@extending.lower_getattr_generic(ColumnsPointerType)
def _read_column(context: Any, builder: Any, kind: Any, value: Any, name: str) -> Any:
    place = kind.fields.index(name)
    length = kind.instance_class.length
    first, size, item = (
        context.get_constant(types.intp, number)
        for number in (place * length, length, _COLUMN_ITEM_BYTES)
    )
    column = context.make_array(kind[place])(context, builder)
    data = builder.gep(value, [first], inbounds=True)
    layout = {"shape": [size], "strides": [item], "itemsize": item}
    context.populate_array(column, data=data, meminfo=None, **layout)
    return column._getvalue()
