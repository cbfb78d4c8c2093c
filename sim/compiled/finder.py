"""An import hook that loads the compiled modules if they were built from the current sources.

The decision is made once per process: either all modules come from one library, or none does.
"""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Sequence
from ctypes import CDLL, PYFUNCTYPE, py_object
from functools import lru_cache
from importlib.machinery import ExtensionFileLoader, ModuleSpec
from importlib.util import spec_from_file_location
from types import ModuleType
from typing import Any

from sim.compiled import cache

log = logging.getLogger("creto-sim")


class LibraryLoader(ExtensionFileLoader):
    """Loads a module by its unique entry point; Python would use the last part of its name."""

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        entry = ModuleSpec(cache.entry_of(spec.name), self, origin=spec.origin)
        module = super().create_module(entry)
        sys.modules.pop(entry.name, None)
        return module


class CompiledModuleFinder:
    """Finds the compiled modules, and leaves all others to Python."""

    def __init__(self) -> None:
        self._names = {*cache.MODULES, cache.LIBRARY}
        self._file: str | None = None
        self.core = ""
        """`interpreted`, or the compiler that made the machine code. Empty until decided."""

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return where to load `name` from; None if Python should import it as usual."""
        if name not in self._names:
            return None
        if not self.core:
            self._decide()
        if self._file is None:
            return None
        kind = ExtensionFileLoader if name == cache.LIBRARY else LibraryLoader
        loader = kind(name, self._file)
        return spec_from_file_location(name, self._file, loader=loader)

    def _decide(self) -> None:
        """Choose the compiled validators if a matching library loads, or else the interpreted."""
        self.core = "interpreted"
        if os.environ.get(cache.SWITCH) == "0":
            return
        where = cache.found()
        if where is None:
            return
        library = str(cache.library_file(where))
        try:
            CDLL(library)
        except OSError as error:
            log.warning("cannot load the compiled validators (%s); using pure Python", error)
            return
        self._file = library
        self.core = f"compiled by {cache.record_of(where)['made_by']}"


_FINDER = CompiledModuleFinder()


def install() -> None:
    """Put the finder before Python's own ones."""
    if _FINDER not in sys.meta_path:
        sys.meta_path.insert(0, _FINDER)


def core() -> str:
    """Return how the validators run: `interpreted`, or `compiled by mypyc x.y.z`."""
    if not _FINDER.core:
        _FINDER._decide()
    return _FINDER.core


def is_native(kind: type) -> bool:
    """Return whether a class is machine code whose `__new__` calls its `__init__`."""
    return "__internal_mypyc_setup" in vars(kind) and not issubclass(kind, BaseException)


def blank(kind: type) -> Any:
    """Return an object without attributes, as `object.__new__` does, of a native class too."""
    return _blank()(kind) if is_native(kind) else object.__new__(kind)


@lru_cache
def _blank() -> Any:
    """Return the library's function that creates an instance without calling `__init__`."""
    return PYFUNCTYPE(py_object, py_object)(("blank", CDLL(_FINDER._file)))
