"""How the tuned pipeline reads and writes the items of arrays. It uses Numba's internals."""

from __future__ import annotations

from importlib import import_module
from typing import Any

from sim.world.kernels.pointers import types

ir: Any = import_module("numba.core.ir")
lowering: Any = import_module("numba.core.lowering")
machinery: Any = import_module("numba.core.compiler_machinery")

# The places of two members in Numba's structure of an array.
_DATA = 4
_SHAPE = 5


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
                    arguments = (owner, _as_unsigned(index), *rest)
                    # This mapping refuses to overwrite a key, so the key is removed first.
                    state.calltypes[item] = state.calltypes.pop(item).replace(args=arguments)
                    changed = True
        return changed


def _as_unsigned(index: Any) -> Any:
    if isinstance(index, types.Integer):
        return types.uintp
    if isinstance(index, types.BaseTuple):
        return types.Tuple([_as_unsigned(part) for part in index.types])
    return index


class ItemLowering(lowering.Lower):  # type: ignore[misc]
    """Numba's lowering, with a few instructions per item of a contiguous array, not dozens.

    LLVM would reduce Numba's instructions to the same, but they take long to generate and to parse.
    """

    def lower_getitem(self, result: Any, expression: Any, array: Any, index: Any, call: Any) -> Any:
        """Generate `array[index]`."""
        kind = self.typeof(array.name)
        place = self._item_address(array, index)
        if place is None:
            return super().lower_getitem(result, expression, array, index, call)
        item = self.context.unpack_value(self.builder, kind.dtype, place, _alignment(kind))
        return self.context.cast(self.builder, item, kind.dtype, result)

    def lower_setitem(self, array: Any, index: Any, value: Any, call: Any) -> Any:
        """Generate `array[index] = value`."""
        kind = self.typeof(array.name)
        place = self._item_address(array, index)
        if place is None:
            return super().lower_setitem(array, index, value, call)
        item = self._cast_var(value, call.args[2])
        item = self.context.cast(self.builder, item, call.args[2], kind.dtype)
        return self.context.pack_value(self.builder, kind.dtype, item, place, _alignment(kind))

    def _item_address(self, array: Any, index: Any) -> Any:
        """Return the address of an item; None for any other access, and if bounds are checked."""
        kind = self.typeof(array.name)
        index_kind = self.typeof(index.name)
        is_tuple = isinstance(index_kind, types.BaseTuple)
        axes = index_kind.types if is_tuple else (index_kind,)
        if (
            self.context.enable_boundscheck
            or not isinstance(kind, types.Array)
            or (kind.layout, kind.ndim) != ("C", len(axes))
            or not all(isinstance(axis, types.Integer) for axis in axes)
        ):
            return None
        builder = self.builder
        offset = None
        members = self.loadvar(array.name)
        indices = self.loadvar(index.name)
        for number, axis in enumerate(axes):
            step = builder.extract_value(indices, number) if is_tuple else indices
            step = self.context.cast(builder, step, axis, types.uintp)
            if offset is not None:
                length = builder.extract_value(members, [_SHAPE, number])
                step = builder.add(builder.mul(offset, length), step)
            offset = step
        return builder.gep(builder.extract_value(members, _DATA), [offset])


def _alignment(array: Any) -> int | None:
    """Return the alignment of an array's items in bytes, or None for that of their type."""
    return None if array.aligned else 1
