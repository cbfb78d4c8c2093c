"""Finds scenario files by name: those of the user's project, and those that ship with creto-sim."""

from __future__ import annotations

import errno
from difflib import get_close_matches
from pathlib import Path, PurePath

FOLDER = Path("scenarios")
"""The folder that holds a project's own scenarios."""
_PACKAGE = Path(__file__).resolve().parents[2]
_SUGGESTIONS = 3


def shipped() -> Path:
    """Return the folder of the shipped scenarios: inside an installed package, else beside it."""
    inside = _PACKAGE / "scenarios"
    return inside if inside.is_dir() else _PACKAGE.parent / "scenarios"


def ships(path: Path) -> bool:
    """Return whether a path that `find` or `find_folder` returned ships with creto-sim."""
    return path.is_absolute() and path.is_relative_to(shipped())


def find(scenario: str) -> Path:
    """Return the file for a path, or for a name such as `smoke` or `threats/eclipse`.

    A name is looked up in `scenarios/`, then in the working folder, then among the shipped
    scenarios. Raises FileNotFoundError with the closest names, or IsADirectoryError.
    """
    given = Path(scenario)
    name = _shipped_name(scenario)
    own: tuple[Path, ...] = (given, FOLDER / f"{scenario}.yaml", Path(f"{scenario}.yaml"))
    own += (FOLDER / f"{scenario}.yml", Path(f"{scenario}.yml"))
    for file in own if name is None else (*own, shipped() / f"{name}.yaml"):
        if file.exists() and not file.is_dir():
            return file
    if given.is_dir() or (name is not None and (shipped() / name).is_dir()):
        message = f"is a folder; list its scenarios with creto-sim list {scenario}"
        raise IsADirectoryError(errno.EISDIR, message, scenario)
    message = f"no such scenario{suggestion(name or given.stem)}"
    raise FileNotFoundError(errno.ENOENT, message, scenario)


def named_parents(name: str, folder: Path) -> list[Path]:
    """Return the existing files that `extends: name` may mean in a file of `folder`, best first."""
    files = [folder / f"{name}.yaml", folder / FOLDER / f"{name}.yaml"]
    if _shipped_name(name) is not None:
        files.append(shipped() / f"{name}.yaml")
    return [file for file in files if file.is_file()]


def find_folder(folder: str) -> Path:
    """Return a folder of scenarios by path, or a shipped one by name. Raises FileNotFoundError."""
    own = (Path(folder), FOLDER / folder)
    name = _shipped_name(folder)
    for found in own if name is None else (*own, shipped() / name):
        if found.is_dir():
            return found
    known = ", ".join(child.name for child in subfolders(shipped()))
    message = f"no such folder; the built-in folders are {known}"
    raise FileNotFoundError(errno.ENOENT, message, folder)


def files_of(folder: Path) -> list[Path]:
    """Return the YAML files in a folder, sorted by name."""
    return sorted([*folder.glob("*.yaml"), *folder.glob("*.yml")])


def subfolders(folder: Path) -> list[Path]:
    """Return the folders inside `folder` that hold scenarios, sorted by name."""
    return sorted(child for child in folder.glob("*") if files_of(child))


def short_name(path: Path) -> str:
    """Return the shortest name by which `find` or `find_folder` finds a path."""
    for folder in (FOLDER, shipped()):
        if path.is_relative_to(folder):
            inside = path.relative_to(folder)
            return inside.with_suffix("").as_posix() if inside.parts else folder.name
    return str(path)


def _shipped_name(scenario: str) -> str | None:
    """Return the name that a text would have among the shipped scenarios, or None.

    Paths in the repository count as names too: `scenarios/smoke.yaml` is `smoke`.
    """
    path = PurePath(scenario)
    parts = path.parts[1:] if path.parts[:1] == FOLDER.parts else path.parts
    if path.is_absolute() or ".." in parts:
        return None
    return PurePath(*parts).as_posix().removesuffix(".yaml")


def suggestion(name: str) -> str:
    """Return the end of an error message, which lists the known names closest to `name`."""
    known: dict[str, list[str]] = {}
    for folder in (FOLDER, Path(), shipped()):
        files = sorted(folder.glob("*.yaml"))
        files += [] if folder == Path() else sorted(folder.glob("*/*.yaml"))
        for file in files:
            whole = file.relative_to(folder).with_suffix("").as_posix()
            for key in dict.fromkeys((whole, file.stem)):
                known.setdefault(key, []).append(whole)
    close = get_close_matches(name, known, _SUGGESTIONS) or get_close_matches(
        PurePath(name).name, known, _SUGGESTIONS
    )
    found = list(dict.fromkeys(whole for key in close for whole in known[key]))[:_SUGGESTIONS]
    meant = f"; did you mean {' or '.join(found)}?" if found else ";"
    return f"{meant} run creto-sim list to see all scenarios"
