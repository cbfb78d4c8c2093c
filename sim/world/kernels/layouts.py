"""Pass large named tuples to kernels as one pointer. `pointers.py` has their types in Numba."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from importlib import import_module
from typing import Any, TypeVar

T = TypeVar("T")


def kernel_arguments(arguments: tuple[Any, ...]) -> list[Any]:
    """Return the arguments of a call, with each tuple of this module replaced by its address."""
    return [getattr(each, "laid_out", each) for each in arguments]


class PassedByAddress:
    """The base class of the tuples that kernels know by an address."""

    laid_out_by: str
    """The class in `pointers.py` that holds the address."""

    @cached_property
    def laid_out(self) -> Any:
        """What compiled kernels receive in place of the tuple. Reading this imports Numba."""
        layout = getattr(import_module("sim.world.kernels.pointers"), self.laid_out_by)(self)
        # From Python 3.12 on, two threads can get here at once. The first layout must stay alive,
        # because the layout of an enclosing tuple may already hold its address.
        return vars(self).setdefault("laid_out", layout)

    def __getstate__(self) -> None:
        """Leave the address out of copies and pickles."""


def by_address(kind: type[T]) -> type[T]:
    """Class decorator: pass a named tuple of arrays, ints and tuples to kernels as one pointer.

    Numba passes each member of a tuple as separate arguments: five or more per array, and hundreds
    for the state of the agent model. The kernel must be compiled without Numba's run time
    (`_nrt=False`), because this layout does not count references.
    """
    return _passed_as(kind, laid_out_by="TupleLayout")


def side_by_side(length: int) -> Callable[[type[T]], type[T]]:
    """Class decorator: pass a named tuple of adjacent columns of `length` words as one pointer.

    A loop over many columns then needs one register, and LLVM can see that they do not overlap.
    """
    return lambda kind: _passed_as(kind, laid_out_by="FirstColumn", length=length)


def _passed_as(kind: type[T], **members: Any) -> type[T]:
    """Return a subclass that is `PassedByAddress` and has extra `members`."""
    members |= {name: getattr(kind, name) for name in ("__module__", "__qualname__", "__doc__")}
    return type(kind.__name__, (PassedByAddress, kind), members)
