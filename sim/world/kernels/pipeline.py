"""The tuned Numba pipeline, which compiles the kernels in less time and to faster code.

A kernel is a Python function that Numba compiles. This pipeline differs from plain `njit` in three
ways:

- A function that only kernels call gets no machine code of its own (`Part`).
- Array indices are unsigned, so no access checks for a negative index (`UnsignedIndices`).
- Constants and narrow integers are passed as int64, so each function is compiled once.

This module uses Numba's internals, and is imported only for the version that it was written for.
"""

from __future__ import annotations

import gc
from collections.abc import Callable
from importlib import import_module
from typing import Any

from sim.world.kernels.cache import KernelCache
from sim.world.kernels.interpreter import is_interpreted
from sim.world.kernels.layouts import kernel_arguments, types

dynfunc: Any = import_module("numba._dynfunc")
codegen: Any = import_module("numba.core.codegen")
compiler: Any = import_module("numba.core.compiler")
registry: Any = import_module("numba.core.registry")
ir: Any = import_module("numba.core.ir")
machinery: Any = import_module("numba.core.compiler_machinery")
passes: Any = import_module("numba.core.typed_passes")


def kernel(function: Callable[..., Any], options: dict[str, Any], cached: bool) -> Any:
    """Return a kernel that Python can call; if `cached`, its machine code is kept on disk."""
    flags = {"nopython": True, "no_cfunc_wrapper": True, "boundscheck": None, **options}
    made = Kernel(function, {}, flags, WholePipeline)
    if cached:
        made._cache = KernelCache(function)
    return made


def inner_kernel(
    function: Callable[..., Any], options: dict[str, Any], attributes: tuple[str, ...]
) -> Any:
    """Return a function that is compiled into the kernels that call it."""
    vars(function)["attributes"] = attributes
    unwrapped = {"no_cpython_wrapper": True, "no_cfunc_wrapper": True}
    flags = {"nopython": True, "boundscheck": None, **unwrapped, **options}
    return InnerKernel(function, {}, flags, PartPipeline)


_ALLOCATIONS = 200_000
"""Threshold of the garbage collector during a compilation."""


class Kernel(registry.CPUDispatcher):  # type: ignore[misc]
    """A function that Numba compiles for each signature; `py_func` is the uncompiled function."""

    def __call__(self, *arguments: Any) -> Any:
        """Call the compiled function, or the plain Python function within `with interpreted()`."""
        if is_interpreted():
            return self.py_func(*arguments)
        return super().__call__(*kernel_arguments(arguments))

    def prepare(self, *arguments: Any) -> None:
        """Start compiling this kernel for the types of `arguments` in another process.

        The first call waits for the result. Does nothing if the code is cached or not needed.
        """
        if not is_interpreted():
            self._cache.prepare(tuple(map(self.typeof_pyval, arguments)), self.targetctx)

    def compile(self, arguments: Any) -> Any:
        """Compile one signature, with the garbage collector set to run rarely.

        Numba creates millions of objects that live until it has finished, so collections at the
        usual rate would take a tenth of the time.
        """
        before = gc.get_threshold()
        gc.set_threshold(_ALLOCATIONS, *before[1:])
        try:
            return super().compile(arguments)
        finally:
            gc.set_threshold(*before)

    def get_call_template(self, arguments: Any, keywords: Any) -> Any:
        """Return the compiled version for a call from another kernel.

        Numba compiles a function anew for every constant that it is called with, and for every
        width of an integer. Unsigned integers keep their type, because hashes overflow.
        """
        return super().get_call_template(tuple(map(_widened, arguments)), keywords)


class InnerKernel(Kernel):
    """A function that becomes part of the kernels that call it."""

    def __call__(self, *arguments: Any) -> Any:
        """Run the function as plain Python.

        It is compiled only as part of other kernels, so it has no compiled entry point of its own.
        """
        return self.py_func(*arguments)


def _widened(kind: Any) -> Any:
    plain = types.unliteral(kind)
    if isinstance(plain, types.Integer) and plain.signed:
        return types.int64
    return plain


@machinery.register_pass(mutates_CFG=False, analysis_only=False)
class UnsignedIndices(machinery.FunctionPass):  # type: ignore[misc]
    """A compiler pass that treats the indices of all array reads and writes as unsigned.

    The pass changes the signatures of item accesses, and Numba casts the indices to match. Checking
    for negative indices takes an eighth of the agent model's time. With NUMBA_BOUNDSCHECK=1, a
    negative index is an error like an index beyond the end.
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
                    # This mapping refuses to overwrite a key, so the key is removed first.
                    state.calltypes[item] = state.calltypes.pop(item).replace(args=arguments)
                    changed = True
        return changed


def _unsigned(index: Any) -> Any:
    if isinstance(index, types.Integer):
        return types.uintp
    if isinstance(index, types.BaseTuple):
        return types.Tuple([_unsigned(part) for part in index.types])
    return index


class Part(codegen.JITCodeLibrary):  # type: ignore[misc]
    """The library of a function that only kernels call. It is optimised as part of its callers.

    Numba would optimise each function together with its callees, generate machine code that never
    runs, and repeat that work in every caller.
    """

    def _optimize_functions(self, module: Any) -> None:
        """Run a few cheap passes; the `Whole` that links this library runs the others."""
        module.data_layout = self._codegen._data_layout
        manager, builder = self._codegen._function_pass_manager(
            opt=1, loop_vectorize=False, slp_vectorize=False
        )
        for function in module.functions:
            if not function.is_declaration:
                manager.run(function, builder)

    def finalize(self) -> None:
        """Mark the library as finished without generating code."""
        self._raise_if_finalized()
        self._finalized = True


class Whole(codegen.JITCodeLibrary):  # type: ignore[misc]
    """The library of a kernel that Python calls, linked with all its parts."""

    def _optimize_final_module(self) -> None:
        """Optimise once. Numba's first round removes reference counts, and kernels have none."""
        manager, builder = self._codegen._module_pass_manager()
        manager.run(self._final_module, builder)

    def finalize(self) -> None:
        """Link each directly or indirectly called part once, and optimise them together."""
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
    """Numba's own lowering, into a `Part`, which gets no machine code of its own."""

    _name = "lower_part"
    library = Part

    def run_pass(self, state: Any) -> bool:
        """Lower one function to LLVM IR, and register it so that its callers can link to it."""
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
    """The options of one compilation, with a fast hash and comparison.

    Numba uses the options as a dictionary key, 60,000 times for the agent model. Its own class
    builds a list of all options for each lookup.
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
        """Return the nopython pipeline, which is the only one."""
        manager = compiler.DefaultPassBuilder.define_nopython_pipeline(self.state)
        manager.add_pass_after(UnsignedIndices, passes.NopythonRewrites)
        manager.passes = [
            (self.lowering if step is passes.NativeLowering else step, why)
            for step, why in manager.passes
        ]
        manager.finalize()
        return [manager]


class PartPipeline(WholePipeline):
    """The pipeline for functions that only kernels call."""

    lowering = LowerPart
