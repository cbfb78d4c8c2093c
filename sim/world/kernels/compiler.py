"""How kernels are compiled with Numba, and how the same functions run without it.

Numba's own `njit` would take twice as long for the agents' plane and give slower code. What is
different here, and what it brings (60 CPU-seconds of compiling become 25):

- `Part`: what only kernels call gets no machine code of its own, only that of its callers.
- `by_address`: a large named tuple is laid out once, and passed as one pointer.
- `side_by_side`: columns of one length are found from one address, which saves registers.
- `UnsignedIndices`: no index counts from an array's end, which Numba would ask at each access.
- Constants and narrow integers are passed as int64, so that there is one version of a function.

A short run doesn't need machine code at all: see `interpreted`.
Must not know: what the kernels do.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from functools import cached_property
from importlib import import_module
from typing import Any, TypeVar

import numpy as np

from sim.world.kernels.cache import KernelCache

# Numba carries no types, and fills some modules in where no type checker sees it.
config: Any = import_module("numba.core.config")
dynfunc: Any = import_module("numba._dynfunc")
cgutils: Any = import_module("numba.core.cgutils")
codegen: Any = import_module("numba.core.codegen")
compiler: Any = import_module("numba.core.compiler")
registry: Any = import_module("numba.core.registry")
extending: Any = import_module("numba.extending")
ir: Any = import_module("numba.core.ir")
llvm: Any = import_module("llvmlite.ir")
machinery: Any = import_module("numba.core.compiler_machinery")
models: Any = import_module("numba.core.datamodel.models")
passes: Any = import_module("numba.core.typed_passes")
types: Any = import_module("numba.core.types")
typeof: Any = import_module("numba.core.typing.typeof")

T = TypeVar("T")

# -- running from the sources ---------------------------------------------------------------------

_INTERPRETED: ContextVar[bool] = ContextVar("interpreted", default=bool(config.DISABLE_JIT))


@contextmanager
def interpreted(on: bool = True) -> Iterator[None]:
    """Run kernels as plain Python inside: 1,000 times slower, but at once, to the same results.

    What they work on must have been made inside, too; machine code takes it as well.
    NUMBA_DISABLE_JIT=1 does so everywhere.
    """
    if not on:
        yield
        return
    before = _INTERPRETED.set(True)
    try:
        # Hashes wrap; compiled code says nothing about it.
        with np.errstate(over="ignore"):
            yield
    finally:
        _INTERPRETED.reset(before)


def is_interpreted() -> bool:
    """Return whether kernels run as plain Python here."""
    return _INTERPRETED.get()


COMPILING_S = 20.0
"""CPU time that compiling the agents' kernels takes, about."""


class Patience:
    """CPU time that this process has spent on kernels from the sources."""

    spent_s = 0.0


def patient() -> AbstractContextManager[None]:
    """Count what is spent inside `interpreted`; end it once compiling would have taken as long."""
    return _counted() if _INTERPRETED.get() else _UNCOUNTED


_UNCOUNTED = nullcontext()


@contextmanager
def _counted() -> Iterator[None]:
    began_s = time.thread_time()
    yield
    Patience.spent_s += time.thread_time() - began_s
    if Patience.spent_s > COMPILING_S:
        _INTERPRETED.set(bool(config.DISABLE_JIT))


_ALLOCATIONS = 200_000
"""More objects made than freed before Python looks for garbage while it compiles."""


class Kernel(registry.CPUDispatcher):  # type: ignore[misc]
    """A function that Numba compiles for each signature; `py_func` is its source."""

    def __call__(self, *arguments: Any) -> Any:
        """Call the machine code, or the source inside `interpreted`."""
        if _INTERPRETED.get():
            return self.py_func(*arguments)
        return super().__call__(*[getattr(each, "laid_out", each) for each in arguments])

    def prepare(self, *arguments: Any) -> None:
        """Start compiling this for such arguments in another process.

        The first call waits for it. Does nothing where the machine code is there, or not needed.
        """
        if not _INTERPRETED.get():
            self._cache.prepare(tuple(map(self.typeof_pyval, arguments)), self.targetctx)

    def compile(self, arguments: Any) -> Any:
        """Compile a version, with few searches for garbage: Numba makes millions of objects that
        are needed to the end, and a tenth of the time went into looking at them again."""
        before = gc.get_threshold()
        gc.set_threshold(_ALLOCATIONS, *before[1:])
        try:
            return super().compile(arguments)
        finally:
            gc.set_threshold(*before)

    def get_call_template(self, arguments: Any, keywords: Any) -> Any:
        """Return the version for a caller that is a kernel, too.

        Numba compiles a function anew for every constant that it is called with, and for every
        width of an integer. Unsigned words keep their type, for hashes wrap.
        """
        return super().get_call_template(tuple(map(_widened, arguments)), keywords)


class InnerKernel(Kernel):
    """A function that becomes part of the kernels that call it."""

    def __call__(self, *arguments: Any) -> Any:
        """Call the source: there is no machine code that Python could call."""
        return self.py_func(*arguments)


def _widened(kind: Any) -> Any:
    plain = types.unliteral(kind)
    if isinstance(plain, types.Integer) and plain.signed:
        return types.int64
    return plain


def kept(**options: Any) -> Callable[[Callable[..., Any]], Any]:
    """Return a decorator for kernels that Python calls; their machine code is kept on disk.

    `options` are those of Numba's `njit`.
    """

    def decorate(function: Callable[..., Any]) -> Any:
        kernel = whole(**options)(function)
        kernel._cache = KernelCache(function)
        return kernel

    return decorate


def whole(**options: Any) -> Callable[[Callable[..., Any]], Any]:
    """Return the same decorator for sources that the cache doesn't know, such as those of tests.

    Numba's own `njit` may not call `inner` functions: it links none of what those call.
    """

    def decorate(function: Callable[..., Any]) -> Any:
        flags = {"nopython": True, "no_cfunc_wrapper": True, "boundscheck": None, **options}
        return Kernel(function, {}, flags, WholePipeline)

    return decorate


def inner(*attributes: str, **options: Any) -> Callable[[Callable[..., Any]], Any]:
    """Return a decorator for functions that only kernels call, which become part of those.

    `attributes` are LLVM's, of a function.
    """

    def decorate(function: Callable[..., Any]) -> Any:
        vars(function)["attributes"] = attributes
        unwrapped = {"no_cpython_wrapper": True, "no_cfunc_wrapper": True}
        flags = {"nopython": True, "boundscheck": None, **unwrapped, **options}
        return InnerKernel(function, {}, flags, PartPipeline)

    return decorate


# -- indices --------------------------------------------------------------------------------------


@machinery.register_pass(mutates_CFG=False, analysis_only=False)
class UnsignedIndices(machinery.FunctionPass):  # type: ignore[misc]
    """Types the reading and writing of arrays with unsigned indices.

    It changes the signatures by which items are read and written, and the indices are cast to what
    those say. An eighth of the plane's time went into asking whether an index is negative. Where
    NUMBA_BOUNDSCHECK=1 a negative index is an error like one beyond the end.
    """

    _name = "unsigned_indices"

    def __init__(self) -> None:
        super().__init__()

    def run_pass(self, state: Any) -> bool:
        """Change the types of one function; return whether any changed."""
        changed = False
        for block in state.func_ir.blocks.values():
            reads = (a.value for a in block.find_insts(ir.Assign) if isinstance(a.value, ir.Expr))
            for item in (*block.find_insts(ir.SetItem), *(r for r in reads if r.op == "getitem")):
                owner, index, *rest = state.calltypes[item].args
                if isinstance(owner, types.Array):
                    arguments = (owner, _unsigned(index), *rest)
                    # A plain assignment to a key that is there is refused.
                    state.calltypes[item] = state.calltypes.pop(item).replace(args=arguments)
                    changed = True
        return changed


def _unsigned(index: Any) -> Any:
    if isinstance(index, types.Integer):
        return types.uintp
    if isinstance(index, types.BaseTuple):
        return types.Tuple([_unsigned(part) for part in index.types])
    return index


# -- large tuples ---------------------------------------------------------------------------------


class Pointed(types.NamedTuple):  # type: ignore[misc]
    """The type of a named tuple that kernels know by its address."""


class LaidOut:
    """The words of a tuple as kernels read them, written down once: none of its parts ever moves.

    Numba would look at the type and the place of each array at each call, for as long as a thousand
    messages take.
    """

    def __init__(self, value: Any) -> None:
        self._numba_type_ = Pointed([typeof.typeof(part) for part in value], type(value))
        self._words = np.array([word for part in value for word in _words(part)], dtype=np.int64)
        self.address = self._words.ctypes.data


def _words(part: Any) -> tuple[int, ...]:
    """Return a part of a tuple in the layout of Numba's data model."""
    if isinstance(part, np.ndarray):
        return 0, 0, part.size, part.itemsize, part.ctypes.data, *part.shape, *part.strides
    if hasattr(part, "laid_out"):
        return (part.laid_out.address,)
    if isinstance(part, tuple):
        return tuple(word for inner_part in part for word in _words(inner_part))
    return (part,)


def by_address(kind: type[T]) -> type[T]:
    """Class decorator: pass a named tuple of arrays, ints and tuples to kernels as one pointer.

    Numba has a tuple as one value and passes each of its parts as an argument of its own: five or
    more for each array, hundreds for the whole state of the plane, at each call. Only for kernels
    without Numba's run time (`_nrt=False`), for nothing here counts references.
    """
    return _passed_as(kind, LaidOut)


def _passed_as(kind: type[T], layout: type[Any], **members: Any) -> type[T]:
    """Return a subclass, with more `members`, of which kernels are given `layout(value)`."""
    members |= {name: getattr(kind, name) for name in ("__module__", "__qualname__", "__doc__")}
    # Addresses are not to be copied or pickled.
    members |= {"laid_out": cached_property(layout), "__getstate__": lambda self: None}
    pointed = type(kind.__name__, (kind,), members)
    typeof.typeof_impl.register(pointed, lambda value, context: value.laid_out._numba_type_)
    return pointed


@extending.register_model(Pointed)
class _PointedModel(models.PrimitiveModel):  # type: ignore[misc]
    """A pointer to what the tuple's own model says."""

    def __init__(self, manager: Any, kind: Any) -> None:
        self.whole = models.TupleModel(manager, kind).get_value_type()
        super().__init__(manager, kind, self.whole.as_pointer())


_WORD = llvm.IntType(32)


@extending.unbox(Pointed)
def _address(kind: Any, value: Any, c: Any) -> Any:
    """Return where the `LaidOut` that Python passes has its words."""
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
    """Read a value part by part: most are not needed, and none ever changes."""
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


# -- columns side by side -------------------------------------------------------------------------


class Abreast(types.NamedTuple):  # type: ignore[misc]
    """The type of a named tuple of columns that kernels know by the address of the first."""


class FirstColumn:
    """What kernels are given of such a tuple."""

    def __init__(self, value: Any) -> None:
        self._numba_type_ = Abreast([typeof.typeof(column) for column in value], type(value))
        self.address = value[0].ctypes.data
        step = value.length * _COLUMN_ITEM_BYTES
        for place, column in enumerate(value):
            assert (column.ctypes.data, column.nbytes) == (self.address + place * step, step)


_COLUMN_ITEM_BYTES = 8


def side_by_side(length: int) -> Callable[[type[T]], type[T]]:
    """Class decorator: as `by_address`, for columns of `length` words, each behind the one before.

    A loop over many of them needs one register, and its compiler sees that they don't overlap.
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


# -- functions that become part of others ---------------------------------------------------------


class Part(codegen.JITCodeLibrary):  # type: ignore[misc]
    """What only kernels call: kept as it was written down, optimised where it ends up.

    Numba would optimise each function, with everything that it calls, and make machine code of it
    that nobody runs, and do so again in whatever calls it.
    """

    def _optimize_functions(self, module: Any) -> None:
        """Tidy up a little; the `Whole` that links this does the rest."""
        module.data_layout = self._codegen._data_layout
        manager, builder = self._codegen._function_pass_manager(
            opt=1, loop_vectorize=False, slp_vectorize=False
        )
        for function in module.functions:
            if not function.is_declaration:
                manager.run(function, builder)

    def finalize(self) -> None:
        """Do nothing: callers link it."""
        self._raise_if_finalized()
        self._finalized = True


class Whole(codegen.JITCodeLibrary):  # type: ignore[misc]
    """What Python calls, with all its parts."""

    def _optimize_final_module(self) -> None:
        """Optimise once. Numba's first round is for counted references, of which there are none."""
        manager, builder = self._codegen._module_pass_manager()
        manager.run(self._final_module, builder)

    def finalize(self) -> None:
        """Link every part once, whoever calls it; optimise all together."""
        found: dict[Any, None] = {}
        left: list[Any] = list(self._linking_libraries)
        while left:
            library = left.pop()
            if library not in found:
                found[library] = None
                if isinstance(library, Part):
                    left += library._linking_libraries
        self._linking_libraries: list[Any] = list(found)
        super().finalize()


@machinery.register_pass(mutates_CFG=True, analysis_only=False)
class LowerWhole(passes.NativeLowering):  # type: ignore[misc]
    """Numba's own lowering, into a `Whole`."""

    _name = "lower_whole"
    library: Any = Whole

    def run_pass(self, state: Any) -> bool:
        """Lower one function."""
        state.library = self.library(state.targetctx.codegen(), state.func_id.func_qualname)
        state.library.enable_object_caching()
        return bool(super().run_pass(state))


@machinery.register_pass(mutates_CFG=True, analysis_only=False)
class LowerPart(LowerWhole):
    """The same into a `Part`, of which no machine code is made."""

    _name = "lower_part"
    library = Part

    def run_pass(self, state: Any) -> bool:
        """Lower one function and tell the callers where it is."""
        state.flags.no_compile = True
        super().run_pass(state)
        lowered, library = state["cr"], state.library
        description = lowered.fndesc
        function = library._final_module.get_function(description.llvm_func_name)
        for attribute in vars(state.func_id.func)["attributes"]:
            function.add_function_attribute(attribute)
        name = description.qualname.split(".")[-1]
        # Numba finds a callee's library by this function, which nobody calls.
        module = description.lookup_module()
        key = dynfunc.make_function(module, name, "part", 0, lowered.env, (library,))
        library._ensure_finalized()
        state.targetctx.insert_user_function(key, description, [library])
        state["cr"] = lowered._replace(cfunc=key)
        return True


class KernelFlags(compiler.Flags):  # type: ignore[misc]
    """Options of one compilation, quick to compare.

    Numba looks its functions up by them, 60,000 times for the agents' plane, and lists all options
    each time.
    """

    __slots__ = ()
    _HASH = hash(compiler.Flags())

    def __hash__(self) -> int:
        return self._HASH

    def __eq__(self, other: object) -> bool:
        if type(other) is KernelFlags:
            return bool(self._values == other._values)
        return bool(super().__eq__(other))


class WholePipeline(compiler.CompilerBase):  # type: ignore[misc]
    """Numba's passes, with `UnsignedIndices` once types are known, and `lowering` at the end."""

    lowering: Any = LowerWhole

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.state.flags = KernelFlags(self.state.flags)

    def define_pipelines(self) -> list[Any]:
        """Return the only one."""
        manager = compiler.DefaultPassBuilder.define_nopython_pipeline(self.state)
        manager.add_pass_after(UnsignedIndices, passes.NopythonRewrites)
        manager.passes = [
            (self.lowering if step is passes.NativeLowering else step, why)
            for step, why in manager.passes
        ]
        manager.finalize()
        return [manager]


class PartPipeline(WholePipeline):
    """The same for what only kernels call."""

    lowering = LowerPart
