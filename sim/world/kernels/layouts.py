"""Pass large named tuples to kernels as one pointer, through Numba's extension interface."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from importlib import import_module
from typing import Any, TypeVar

import numpy as np

# Numba has no type annotations, and fills some modules at run time.
extending: Any = import_module("numba.extending")
llvm: Any = import_module("llvmlite.ir")
models: Any = import_module("numba.core.datamodel.models")
types: Any = import_module("numba.core.types")
typeof: Any = import_module("numba.core.typing.typeof")

T = TypeVar("T")


def kernel_arguments(arguments: tuple[Any, ...]) -> list[Any]:
    """Return the arguments of a call, with each tuple of this module replaced by its address."""
    return [getattr(each, "laid_out", each) for each in arguments]


class Pointed(types.NamedTuple):  # type: ignore[misc]
    """The type of a named tuple that kernels know by its address."""


class LaidOut:
    """The memory layout of a tuple as kernels read it, built once because its arrays never move.

    Numba would inspect the type and address of every array at every call, which takes as long as
    simulating a thousand messages.
    """

    def __init__(self, value: Any) -> None:
        self._numba_type_ = Pointed([typeof.typeof(part) for part in value], type(value))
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


def by_address(kind: type[T]) -> type[T]:
    """Class decorator: pass a named tuple of arrays, ints and tuples to kernels as one pointer.

    Numba passes each member of a tuple as separate arguments: five or more per array, and hundreds
    for the state of the agent model. The kernel must be compiled without Numba's run time
    (`_nrt=False`), because this layout does not count references.
    """
    return _passed_as(kind, LaidOut)


def _passed_as(kind: type[T], layout: type[Any], **members: Any) -> type[T]:
    """Return a subclass with extra `members`, whose values reach kernels as `layout(value)`."""
    members |= {name: getattr(kind, name) for name in ("__module__", "__qualname__", "__doc__")}
    # Addresses are not to be copied or pickled.
    members |= {"laid_out": cached_property(layout), "__getstate__": lambda self: None}
    pointed = type(kind.__name__, (kind,), members)
    typeof.typeof_impl.register(pointed, lambda value, context: value.laid_out._numba_type_)
    return pointed


@extending.register_model(Pointed)
class _PointedModel(models.PrimitiveModel):  # type: ignore[misc]
    """Represents the tuple as a pointer to Numba's usual tuple structure."""

    def __init__(self, manager: Any, kind: Any) -> None:
        self.whole = models.TupleModel(manager, kind).get_value_type()
        super().__init__(manager, kind, self.whole.as_pointer())


_WORD = llvm.IntType(32)


@extending.unbox(Pointed)
def _address(kind: Any, value: Any, c: Any) -> Any:
    """Unbox a `LaidOut` or a `FirstColumn` to the address that it holds."""
    assert not c.context.enable_nrt, "a tuple by its address needs _nrt=False"
    number = c.pyapi.object_getattr_string(value, "address")
    address = c.pyapi.long_as_voidptr(number)
    c.pyapi.decref(number)
    pointer = c.builder.bitcast(address, c.context.get_value_type(kind))
    return extending.NativeValue(pointer, is_error=c.pyapi.c_api_error())


@extending.lower_getattr_generic(Pointed)
def _read_part(context: Any, builder: Any, kind: Any, value: Any, name: str) -> Any:
    index = kind.fields.index(name)
    return _loaded(builder, builder.gep(value, [_WORD(0), _WORD(index)], inbounds=True))


def _loaded(builder: Any, place: Any) -> Any:
    """Load a value member by member, so that LLVM drops unused loads. No member ever changes."""
    kind = place.type.pointee
    if isinstance(kind, llvm.LiteralStructType | llvm.ArrayType):
        value = llvm.Constant(kind, llvm.Undefined)
        count = kind.count if isinstance(kind, llvm.ArrayType) else len(kind.elements)
        for i in range(count):
            part = builder.gep(place, [_WORD(0), _WORD(i)], inbounds=True)
            value = builder.insert_value(value, _loaded(builder, part), i)
        return value
    loaded = builder.load(place)
    loaded.set_metadata("invariant.load", builder.module.add_metadata([]))
    return loaded


class Abreast(types.NamedTuple):  # type: ignore[misc]
    """The type of a named tuple of columns that kernels know by the address of the first."""


class FirstColumn:
    """The address of the first column, which kernels receive in place of the tuple."""

    def __init__(self, value: Any) -> None:
        self._numba_type_ = Abreast([typeof.typeof(column) for column in value], type(value))
        self.address = value[0].ctypes.data
        step = value.length * _COLUMN_ITEM_BYTES
        for place, column in enumerate(value):
            assert (column.ctypes.data, column.nbytes) == (self.address + place * step, step)


_COLUMN_ITEM_BYTES = 8


def side_by_side(length: int) -> Callable[[type[T]], type[T]]:
    """Class decorator: pass a named tuple of adjacent columns of `length` words as one pointer.

    A loop over many columns then needs one register, and LLVM can see that they do not overlap.
    """
    return lambda kind: _passed_as(kind, FirstColumn, length=length)


@extending.register_model(Abreast)
class _AbreastModel(models.PrimitiveModel):  # type: ignore[misc]
    def __init__(self, manager: Any, kind: Any) -> None:
        super().__init__(manager, kind, llvm.IntType(8 * _COLUMN_ITEM_BYTES).as_pointer())


extending.unbox(Abreast)(_address)


@extending.lower_getattr_generic(Abreast)
def _read_column(context: Any, builder: Any, kind: Any, value: Any, name: str) -> Any:
    place, length = kind.fields.index(name), kind.instance_class.length
    first, size, item = (
        context.get_constant(types.intp, number)
        for number in (place * length, length, _COLUMN_ITEM_BYTES)
    )
    column = context.make_array(kind[place])(context, builder)
    data = builder.gep(value, [first], inbounds=True)
    layout = {"shape": [size], "strides": [item], "itemsize": item}
    context.populate_array(column, data=data, meminfo=None, **layout)
    return column._getvalue()
