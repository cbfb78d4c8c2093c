"""Write a running simulation to one file and read it back: a pickle, plus its large arrays.

Arrays that shared memory share it again after reading, and memory that was never written takes no
space in the file and stays untouched. `duplicate` copies a part of a simulation in the same way.

`pickle` follows references recursively, and a path through the links and messages of a network can
visit every validator. Objects are therefore written breadth first: each is created empty where it
is first met, and a later batch fills it. The depth then depends on neither the size nor the age of
the simulation.
"""

from __future__ import annotations

import ast
import copyreg
import hashlib
import io
import itertools
import pickle
import sys
from copy import deepcopy
from dataclasses import fields, is_dataclass
from functools import cache
from importlib import import_module
from pathlib import Path
from types import BuiltinMethodType, FunctionType
from typing import Any, cast

import cloudpickle
import numpy as np

from sim.compiled.cache import MODULES
from sim.compiled.finder import blank, is_native
from sim.protocol.rules import OWN_MARK, Rules
from sim.protocol.types import PayloadRef, Vote
from sim.record.folder.store import whole_file
from sim.world.pages import fresh_bytes

_CHUNK = 1 << 18
"""Size of the chunks that are left out if they are all zero. Smaller arrays stay in the pickle."""
_DIGEST_BYTES = hashlib.sha256().digest_size
_HOOKS = ("__hash__", "__new__", "__reduce__", "__reduce_ex__", "__setstate__", "__setitem__")
"""The methods through which a class runs its own code while a pickle is read."""


class DamagedImage(Exception):
    """The content of a file does not match its digest."""


def _outside(place: int) -> Any:
    """Mark the place of an object that the pickle leaves out; the reader supplies it."""
    raise NotImplementedError


def _set_attributes(value: object, held: dict[str, Any]) -> None:
    for name, each in held.items():
        object.__setattr__(value, name, each)


def _by_attributes(value: Any) -> tuple[Any, ...]:
    """Return how to pickle a compiled object, whose `__new__` would call its `__init__`."""
    return blank, (type(value),), value.__getstate__()


def _deep_copy(value: Any, memo: dict[int, Any]) -> Any:
    """Copy an object that holds compiled methods, which `deepcopy` leaves bound to the original."""
    twin = memo[id(value)] = blank(type(value))
    for name, each in value.__getstate__().items():
        if isinstance(each, BuiltinMethodType) and is_native(type(each.__self__)):
            object.__setattr__(twin, name, getattr(deepcopy(each.__self__, memo), each.__name__))
        else:
            object.__setattr__(twin, name, deepcopy(each, memo))
    return twin


def _allow_copies() -> None:
    """Let users' code apply `copy` and `pickle` to a compiled validator and to its parts."""
    modules = [import_module(name) for name in MODULES if name.startswith("sim.protocol.")]
    for kind in [each for module in modules for each in vars(module).values()]:
        if isinstance(kind, type) and is_native(kind) and not is_dataclass(kind):
            copyreg.pickle(kind, _by_attributes)
            kind.__deepcopy__ = Rules.__deepcopy__ = _deep_copy  # type: ignore[attr-defined]


_allow_copies()


def _rebuild_array_view(kind: type[Any], writeable: bool, *layout: Any) -> Any:
    array = np.ndarray(*layout).view(kind)
    array.flags.writeable = writeable
    return array


@cache
def _is_filled_later(kind: Any) -> bool:
    """Return whether objects of a class may stay empty while the rest of a pickle is read.

    An object that is hashed by value may be a key, so it must be complete at once. So must the
    objects of libraries, and of users' modules with `_HOOKS`, whose code may read them.
    """
    if kind.__hash__ not in (None, object.__hash__) or issubclass(kind, type):
        return False
    if kind.__reduce__ is not object.__reduce__ or kind.__reduce_ex__ is not object.__reduce_ex__:
        return False
    if kind.__module__.partition(".")[0] in ("sim", "simpy"):
        return True
    module = getattr(sys.modules.get(kind.__module__), "__dict__", {})
    classes = [each for each in module.values() if isinstance(each, type)]
    hooks = [getattr(each, name, None) for each in classes for name in _HOOKS]
    # Dataclasses and named tuples generate their methods from a string.
    return bool(module.get(OWN_MARK)) and not any(
        hook.__globals__.get(OWN_MARK) and hook.__code__.co_filename != "<string>"
        for hook in hooks
        if isinstance(hook, FunctionType)
    )


def _same(value: object) -> object:
    return value


class _Filling:
    """Gives an object that was written empty its state, when it is unpickled."""

    def __init__(self, value: object, state: object) -> None:
        self._reduced = _same, (value,), state

    def __reduce__(self) -> tuple[Any, ...]:
        return self._reduced


class _Writer(cloudpickle.Pickler):  # type: ignore[misc]
    def __init__(self, file: io.BytesIO, *outside: object) -> None:
        self.buffers: list[pickle.PickleBuffer] = []
        super().__init__(file, pickle.HIGHEST_PROTOCOL, self.buffers.append)
        self._outside = {id(each): place for place, each in enumerate(outside)}
        self._memories: dict[int, tuple[Any, _Memory]] = {}
        self._fillings: list[_Filling] = []

    def dump_all(self, value: Any) -> None:
        """Write a value, then batches that fill the objects of the batch before, then None."""
        self.dump(value)
        while fillings := self._fillings:
            self._fillings = []
            self.dump(fillings)
        self.dump(None)

    def reducer_override(self, value: Any) -> Any:
        """Return how to rebuild what needs custom pickling, such as views of a shared array."""
        kind: Any = type(value)
        if kind is PayloadRef or kind is Vote:  # These are most of the objects.
            return kind, value[:]
        if id(value) in self._outside:
            return _outside, (self._outside[id(value)],)
        by_fields = getattr(kind.__getstate__, "__module__", "") == "dataclasses"
        if by_fields and hasattr(value, "__dict__"):
            # A user's subclass of a dataclass with slots: its pickle would lose the new fields.
            held = {each.name: getattr(value, each.name) for each in fields(value)} | vars(value)
            return blank, (kind,), held, None, None, _set_attributes
        if _is_filled_later(kind):
            make, arguments, state, *items = (
                _by_attributes(value) if is_native(kind) else value.__reduce_ex__(2)
            )
            self._fillings.append(_Filling(value, state))
            return make, arguments, None, *items
        if is_native(kind):
            return _by_attributes(value)
        if kind is itertools.count:
            # Python 3.14 no longer pickles these, and SimPy numbers its events with one.
            return kind, ast.literal_eval(repr(value).removeprefix("count")[:-1] + ",)")
        if isinstance(value, memoryview):
            return memoryview, (value.obj,)
        if not isinstance(value, np.ndarray) or value.dtype.hasobject:
            return super().reducer_override(value)
        if kind is np.recarray:
            # NumPy loads this module late, and cloudpickle copies a class that it cannot look up.
            import_module(kind.__module__)
        root = value
        while isinstance(root.base, np.ndarray):
            root = root.base
        _, memory = self._memories.setdefault(id(root), (root, _Memory(root)))
        offset = value.ctypes.data - root.ctypes.data if value.size else 0
        layout = value.shape, value.dtype, memory, offset, value.strides
        return _rebuild_array_view, (type(value), value.flags.writeable, *layout)


class _Memory:
    """The bytes under an array and all its views."""

    def __init__(self, root: Any) -> None:
        self._bytes = np.asarray(root).ravel("K").view(np.uint8)

    def __reduce__(self) -> tuple[Any, ...]:
        if len(self._bytes) < _CHUNK or not self._bytes.flags.writeable:
            return np.frombuffer, (bytearray(self._bytes.data), np.uint8)
        # Not a buffer of a memoryview: Python 3.11 crashes when it collects one in a cycle.
        return np.asarray, (pickle.PickleBuffer(cast("Any", self._bytes)),)


def write_image(path: Path, value: Any, *outside: object) -> None:
    """Write `value` atomically, leaving out the objects `outside`. Pickling errors propagate."""
    objects = io.BytesIO()
    digest = hashlib.sha256()
    writer = _Writer(objects, *outside)
    writer.dump_all(value)
    arrays = [np.frombuffer(buffer.raw(), np.uint8) for buffer in writer.buffers]
    filled = [[at for at in range(0, len(a), _CHUNK) if a[at : at + _CHUNK].max()] for a in arrays]
    parts: list[Any] = [pickle.dumps(list(zip(map(len, arrays), filled, strict=True)))]
    parts += [a[at : at + _CHUNK] for a, ats in zip(arrays, filled, strict=True) for at in ats]
    with whole_file(path) as temporary, temporary.open("wb") as file:
        file.seek(_DIGEST_BYTES)
        for part in (*parts, objects.getbuffer()):
            digest.update(part)
            file.write(part)
        file.seek(0)
        file.write(digest.digest())


def read_image(path: Path, *outside: object) -> Any:
    """Return the stored value, with `outside` put back in. Like any pickle, this may run code."""

    class Reader(pickle.Unpickler):
        def find_class(self, module: str, name: str) -> Any:
            found = super().find_class(module, name)
            return outside.__getitem__ if found is _outside else found

    with path.open("rb") as file:
        if file.read(_DIGEST_BYTES) != hashlib.file_digest(file, "sha256").digest():
            raise DamagedImage(f"{path.name} is damaged")
        file.seek(_DIGEST_BYTES)
        arrays = []
        for size, filled in pickle.load(file):
            arrays.append(fresh_bytes(size))
            for at in filled:
                file.readinto(arrays[-1][at : at + _CHUNK].data)
        return _load_all(Reader(file, buffers=arrays))


def check_picklable(value: Any, *outside: object) -> None:
    """Raise the pickling error that `write_image` would raise, without writing a file."""
    _Writer(io.BytesIO(), *outside).dump_all(value)


def _load_all(reader: pickle.Unpickler) -> Any:
    """Read what `_Writer.dump_all` has written."""
    value = reader.load()
    while reader.load():
        pass
    return value


def duplicate(value: Any, shared: tuple[type, ...]) -> Any:
    """Return a deep copy that refers to the same instances of the `shared` classes.

    Unlike `copy.deepcopy`, this copies chains of any length.
    """
    kept: list[object] = []

    class Writer(_Writer):
        def persistent_id(self, each: object) -> int | None:
            if not isinstance(each, shared):
                return None
            kept.append(each)
            return len(kept) - 1

    class Reader(pickle.Unpickler):
        def persistent_load(self, place: int) -> object:
            return kept[place]

    file = io.BytesIO()
    writer = Writer(file)
    writer.dump_all(value)
    file.seek(0)
    return _load_all(Reader(file, buffers=[bytearray(each.raw()) for each in writer.buffers]))
