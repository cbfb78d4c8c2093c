"""The tuned Numba pipeline, which compiles the kernels in less time and to faster code.

A kernel is a Python function that Numba compiles. This pipeline differs from plain `njit` in these
ways:

- A function that only kernels call gets no machine code of its own (`Part`).
- Array indices are unsigned, and an access to an item takes few instructions (`indexing.py`).
- Passes for features that kernels do not use are left out, and so are Numba's checks of itself.
- Constants and narrow integers are passed as int64, so each function is compiled once.

This module uses Numba's internals, and is imported only for the version that it was written for.
"""

from __future__ import annotations

import gc
from collections.abc import Callable
from importlib import import_module
from typing import Any

from sim.world.kernels.cache import KernelCache
from sim.world.kernels.indexing import ItemLowering, UnsignedIndices
from sim.world.kernels.pointers import types

dynfunc: Any = import_module("numba._dynfunc")
codegen: Any = import_module("numba.core.codegen")
compiler: Any = import_module("numba.core.compiler")
registry: Any = import_module("numba.core.registry")
machinery: Any = import_module("numba.core.compiler_machinery")
passes: Any = import_module("numba.core.typed_passes")
untyped: Any = import_module("numba.core.untyped_passes")
postproc: Any = import_module("numba.core.postproc")

_UNUSED = (
    untyped.WithLifting, untyped.InlineClosureLikes, untyped.MakeFunctionToJitFunction,
    untyped.InlineInlinables, untyped.FindLiterallyCalls, untyped.LiteralUnroll,
    untyped.LiteralPropagationSubPipelinePass, passes.InlineOverloads, passes.NopythonRewrites,
    passes.DumpParforDiagnostics,
)  # fmt: skip
"""The passes for what no kernel has: `with`, closures, comprehensions and array expressions."""
_RESHAPING = untyped.ReconstructSSA, untyped.GenericRewrites, untyped.DeadBranchPrune
"""The passes after whose changes the lifetimes of variables must be computed again."""


def dispatcher(function: Callable[..., Any], options: dict[str, Any], cached: bool) -> Any:
    """Return a Numba dispatcher for a kernel; if `cached`, its machine code is kept on disk."""
    flags = {"nopython": True, "no_cfunc_wrapper": True, "boundscheck": None, **options}
    made = Kernel(function, {}, flags, WholePipeline)
    if cached:
        made._cache = KernelCache(function)
    return made


def announce(called: Any, options: dict[str, Any], attributes: tuple[str, ...]) -> None:
    """Register a function with Numba, so that it is compiled into the kernels that call it."""
    vars(called.py_func)["attributes"] = attributes
    unwrapped = {"no_cpython_wrapper": True, "no_cfunc_wrapper": True}
    flags = {"nopython": True, "boundscheck": None, **unwrapped, **options}
    called.part = Kernel(called.py_func, {}, flags, PartPipeline)  # Its type refers to it weakly.
    called._numba_type_ = types.Dispatcher(called.part)


_ALLOCATIONS = 200_000
"""Threshold of the garbage collector during a compilation."""


class Kernel(registry.CPUDispatcher):  # type: ignore[misc]
    """A function that Numba compiles for each signature; `py_func` is the uncompiled function."""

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
        width of an integer. Unsigned ones of 32 bits or more keep their type, as hashes overflow.
        """
        return super().get_call_template(tuple(map(_widen_integer, arguments)), keywords)


def _widen_integer(kind: Any) -> Any:
    """Return int64 for a Numba integer type, except for the unsigned ones of 32 bits or more."""
    plain = types.unliteral(kind)
    if isinstance(plain, types.Integer) and (plain.signed or plain.bitwidth < 32):
        return types.int64
    return plain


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
    lowering_class = ItemLowering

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
        lowered = state["cr"]
        library = state.library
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


class UncheckedPasses(machinery.PassManager):  # type: ignore[misc]
    """Runs passes without the checks, timers and events that serve Numba's own developers."""

    def _runPass(self, index: int, step: Any, state: Any) -> None:
        step.analysis = self._analysis
        if step.run_pass(state) and isinstance(step, _RESHAPING):
            postproc.PostProcessor(state.func_ir).run()


class WholePipeline(compiler.CompilerBase):  # type: ignore[misc]
    """Numba's passes, with `UnsignedIndices` once types are known, and `lowering` at the end."""

    lowering: Any = LowerWhole

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.state.flags = KernelFlags(self.state.flags)

    def define_pipelines(self) -> list[Any]:
        """Return the nopython pipeline, which is the only one."""
        usual = compiler.DefaultPassBuilder.define_nopython_pipeline(self.state)
        usual.add_pass_after(UnsignedIndices, passes.NopythonRewrites)
        manager = UncheckedPasses(usual.pipeline_name)
        manager.passes = [
            (self.lowering if step is passes.NativeLowering else step, why)
            for step, why in usual.passes
            if step not in _UNUSED
        ]
        manager.finalize()
        return [manager]


class PartPipeline(WholePipeline):
    """The pipeline for functions that only kernels call."""

    lowering = LowerPart
