"""Compile the validators' hot path with mypyc and a C compiler into one cached shared library.

The sources are copied to a temporary folder and compiled there, so that neither C files nor
absolute paths get into the installation or the library.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from importlib import metadata
from pathlib import Path

from sim.cgroups import cores
from sim.compiled import cache
from sim.extras import require

_GROUP = cache.LIBRARY.removesuffix("__mypyc")
_ENTRIES_FILE = "entries.c"
_ARRAYS = "vecs"
"""The folder of mypyc's C files for `vec`."""
_FLAGS = ("-fwrapv", "-fno-strict-aliasing", "-fvisibility=hidden", "-DNDEBUG", "-g0")
_ELF_FLAGS = ("-fno-plt", "-fno-semantic-interposition") if sys.platform == "linux" else ()
"""Nearly every line calls into Python; these flags make the calls direct instead of via the PLT."""
_LINES_SHOWN = 20


class BuildError(Exception):
    """The validators cannot be compiled. The message gives the reason."""


class MissingTool(BuildError):
    """A tool has to be installed first. The message names it."""


def made_by() -> str:
    """Return the name and version of mypyc. Raises MissingLibrary if it is not installed."""
    require("compiling", "mypyc", "setuptools")
    return f"mypyc {metadata.version('mypy')}"


def build(tell: Callable[[str], None] = print, *, optimise: int = 2) -> Path:
    """Compile `cache.MODULES` and return the folder that holds the library.

    `tell` receives one line of progress per step. Does nothing if the same build already exists,
    and removes the builds of other sources. Raises BuildError.
    """
    maker = made_by()
    known = cache.found()
    if known is not None and cache.record_of(known)["made_by"] == maker:
        tell(f"nothing to do: these sources were already compiled by {maker}")
        return known
    root = _writable()
    start = time.perf_counter()
    with tempfile.TemporaryDirectory(prefix="creto-sim-compile-") as scratch:
        tell(f"translating {len(cache.MODULES)} modules to C with {maker} ...")
        # The folder is named after the copy, so an edit during the build leaves no stale code.
        where = root / cache.folder_name(_copy(Path(scratch)))
        sources = _generate(Path(scratch))
        lines = sum(path.read_bytes().count(b"\n") for path in sources)
        tell(f"compiling {lines:,} lines of C ...")
        library = _compile(Path(scratch), sources, optimise)
        _install(library, where, {"made_by": maker, "python": sys.version.split()[0]})
    tell(f"compiled in {time.perf_counter() - start:.0f} s")
    return where


def _writable() -> Path:
    """Return the first folder for builds that can be written."""
    for root in cache.roots():
        with suppress(OSError):
            root.mkdir(parents=True, exist_ok=True)
            tempfile.TemporaryFile(dir=root).close()
            return root
    raise BuildError(f"no writable folder for compiled code: {', '.join(map(str, cache.roots()))}")


def _copy(scratch: Path) -> Path:
    """Copy the sources; return the copy of the package."""
    package = scratch / "sim"
    for path in [*sorted(cache.PACKAGE.rglob("*.py")), cache.PACKAGE / cache.SHORTCUTS]:
        copy = package / path.relative_to(cache.PACKAGE)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, copy)
    # The real `__init__` imports the whole program for type checkers; no compiled module needs it.
    (package / "__init__.py").write_text("", encoding="utf-8")
    return package


def _generate(scratch: Path) -> list[Path]:
    """Run mypyc on the copy of the sources; return the C files."""
    (scratch / _SETTINGS).write_text(_MYPY, encoding="utf-8")
    names = [str(Path(*module.split(".")).with_suffix(".py")) for module in cache.MODULES]
    ended = subprocess.run(
        [sys.executable, "-P", "-c", _GENERATE, _GROUP, _SETTINGS, *names],
        cwd=scratch,
        env={**os.environ, cache.SWITCH: "0", "PYTHONPATH": "", "MYPYPATH": ""},
        capture_output=True,
        text=True,
        check=False,
    )
    if ended.returncode != 0:
        raise BuildError(f"mypyc failed:\n{ended.stdout}{ended.stderr}")
    for module in (scratch / "c").glob("__native_sim*.c"):
        module.write_text(with_shortcuts(module.read_text(encoding="utf-8")), encoding="utf-8")
    (scratch / _ENTRIES_FILE).write_text(_entry_points(), encoding="utf-8")
    sources = [*(scratch / "c").glob("*.c"), *(scratch / "c" / _ARRAYS).glob("*.c")]
    return [*sorted(sources), scratch / _ENTRIES_FILE]


_HEADERS = re.compile(r"\A(?:#include .*\n)+")
_TOP_LEVEL = re.compile(r"^char CPyDef_\w+__top_level__\(void\) \{$", re.MULTILINE)
_GLOBAL = re.compile(
    r"((\w+) = CPyStatic_\w+___globals;\s+(\w+) = CPyStatics\[\d+\];.*\s+\w+ = )"
    r"CPyDict_GetItem(?=\(\2, \3\);)"
)


def with_shortcuts(module: str) -> str:
    """Return the C of a module with `shortcuts.h`, through which its functions read global names.

    Code that another version of mypyc writes differently is left alone, which only costs speed.
    """
    headers = _HEADERS.match(module)
    top_level = _TOP_LEVEL.search(module)
    if headers is None or top_level is None:
        return module
    functions = _GLOBAL.sub(r"\1module_global", module[headers.end() : top_level.start()])
    shortcuts = (cache.PACKAGE / cache.SHORTCUTS).read_text(encoding="utf-8")
    return headers[0] + shortcuts + functions + module[top_level.start() :]


_SETTINGS = "settings.ini"
_MYPY = """[mypy]
follow_imports = silent
ignore_missing_imports = True
[mypy-numpy.*,simpy.*,polars.*,pydantic.*,networkx.*,pqcrypto.*,Crypto.*,numba.*]
follow_imports = skip
follow_imports_for_stubs = True
"""
"""Modules that are not compiled are read for their types, and their type errors are ignored.
Libraries are skipped, stubs included, so that a new release of one cannot break the build."""
_GENERATE = """
import sys
from mypyc.build import mypycify
arguments = ["--config-file", sys.argv[2], *sys.argv[3:]]
mypycify(arguments, target_dir="c", group_name=sys.argv[1], multi_file=True)
"""
"""mypyc ends the process when it finds an error, so it runs in a process of its own."""


def _entry_points() -> str:
    """Return the C code of every module's `PyInit_` function, for the one shared library.

    mypyc would compile and link a separate tiny library for each module, which is slow.
    """
    entries = (
        _ENTRY.format(
            entry=cache.entry_of(module), name=module.replace(".", "___"), library=cache.LIBRARY
        )
        for module in cache.MODULES
    )
    return _PREAMBLE.replace("LIBRARY", cache.LIBRARY) + "".join(entries)


_PREAMBLE = """#include <Python.h>

PyObject *CPy_SetupObject(PyObject *type);

Py_EXPORTED_SYMBOL PyObject *blank(PyObject *type)
{
    return CPy_SetupObject(type);
}

static PyObject *enter(const char *attribute, const char *capsule_name)
{
    PyObject *library = PyImport_ImportModule("LIBRARY");
    if (library == NULL) return NULL;
    PyObject *capsule = PyObject_GetAttrString(library, attribute);
    Py_DECREF(library);
    if (capsule == NULL) return NULL;
    void *start = PyCapsule_GetPointer(capsule, capsule_name);
    Py_DECREF(capsule);
    if (start == NULL) return NULL;
    return ((PyObject *(*)(void))start)();
}
"""
_ENTRY = """
PyMODINIT_FUNC PyInit_{entry}(void)
{{
    return enter("init_{name}", "{library}.init_{name}");
}}
"""


def _compile(scratch: Path, sources: list[Path], optimise: int) -> Path:
    """Compile the C files, as many at a time as there are processors, and link them."""
    from mypyc.build import include_dir

    compiler = shlex.split(os.environ.get("CC") or _config_var("CC"))
    flags = [f"-O{optimise}", "-w", *_FLAGS, *_ELF_FLAGS, *shlex.split(_config_var("CCSHARED"))]
    flags += shlex.split(os.environ.get("CFLAGS", ""))
    arrays = os.path.join(include_dir(), _ARRAYS)
    for folder in (include_dir(), arrays, str(scratch / "c"), sysconfig.get_path("include")):
        flags += ("-I", folder)

    def compile_one(source: Path) -> str:
        target = str(scratch / f"{source.stem}.o")
        _call([*compiler, *flags, "-c", str(source), "-o", target])
        return target

    # The longest files go first, so that no processor idles at the end.
    ordered = sorted(sources, key=lambda path: (-path.stat().st_size, path.name))
    with ThreadPoolExecutor(cores()) as pool:
        objects = list(pool.map(compile_one, ordered))
    library = cache.library_file(scratch)
    linker = [*compiler, *shlex.split(_config_var("LDSHARED"))[1:]]
    _call([*linker, *sorted(objects), "-o", str(library)])
    return library


def _config_var(name: str) -> str:
    """Return a build setting of this Python, or an empty string."""
    found = sysconfig.get_config_var(name)
    return found if isinstance(found, str) else ""


def _call(command: list[str]) -> None:
    try:
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        raise MissingTool(
            f"C compiler {command[0]!r} not found; install one with the Python headers, or set the "
            "CC environment variable"
        ) from None
    if ended.returncode != 0:
        text = "\n".join(ended.stderr.splitlines()[:_LINES_SHOWN])
        raise BuildError(f"the C compiler {shlex.join(command[:1])} failed:\n{text}")


def _install(library: Path, where: Path, facts: dict[str, str]) -> None:
    """Move a finished build into place atomically, and remove the builds of other sources."""
    staged = Path(tempfile.mkdtemp(prefix="compiling-", dir=where.parent))
    try:
        shutil.copy2(library, cache.library_file(staged))
        cache.write_record(staged, facts)
        shutil.rmtree(where, ignore_errors=True)
        os.replace(staged, where)
    finally:
        shutil.rmtree(staged, ignore_errors=True)
    for old in _others(where):
        shutil.rmtree(old, ignore_errors=True)


def _others(where: Path) -> Iterator[Path]:
    """Yield the other builds of this Python. Those of other Pythons may share the folder."""
    builds = sorted(where.parent.glob("compiled-*"))
    return (old for old in builds if old != where and cache.library_file(old).exists())
