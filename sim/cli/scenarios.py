"""Scenarios before they run: find them by name, check, list, start and describe them."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Sequence
from difflib import get_close_matches
from pathlib import Path, PurePath
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.console import Console
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from sim.cli.exit_codes import (
    INCONCLUSIVE,
    MET,
    USAGE,
    UsageError,
    command_line,
    print_error,
    with_exit_code,
)
from sim.cli.options import Overrides
from sim.cli.terminal import console, join, plural, print_data

if TYPE_CHECKING:
    from sim.scenario.model import Scenario

app = typer.Typer()

FOLDER = Path("scenarios")
"""The folder of a project's own scenarios."""
_PACKAGE = Path(__file__).resolve().parents[1]
_SUGGESTIONS = 3


def shipped() -> Path:
    """Return the folder of the scenarios that ship: inside an installed package, else beside it."""
    inside = _PACKAGE / "scenarios"
    return inside if inside.is_dir() else _PACKAGE.parent / "scenarios"


def find(scenario: str) -> Path:
    """Return the file of a path, or of a name such as `smoke` or `threats/eclipse`.

    Names are looked up in `scenarios/`, in the working folder, and among those that ship.
    """
    given, name = Path(scenario), _shipped_name(scenario)
    own = (given, FOLDER / f"{scenario}.yaml", Path(f"{scenario}.yaml"))
    for file in own if name is None else (*own, shipped() / f"{name}.yaml"):
        if file.is_file():
            return file
    if given.is_dir() or (name is not None and (shipped() / name).is_dir()):
        raise UsageError(f"{scenario}: a folder; creto-sim list {scenario} shows what is in it")
    raise UsageError(f"{scenario}: no such scenario{_suggestion(name or given.stem)}")


def find_folder(folder: str) -> Path:
    """Return the folder of scenarios at a path, or of the name of one that ships."""
    own, name = (Path(folder), FOLDER / folder), _shipped_name(folder)
    for found in own if name is None else (*own, shipped() / name):
        if found.is_dir():
            return found
    known = ", ".join(child.name for child in _subfolders(shipped()))
    raise UsageError(f"{folder}: no such folder; those that ship: {known}")


def files_in(folder: Path) -> list[Path]:
    """Return the scenarios of a folder in order; raise UsageError if there are none."""
    files = sorted(folder.glob("*.yaml"))
    if not files:
        raise UsageError(f"{folder}: no scenarios there; name a folder that has some")
    return files


def _subfolders(folder: Path) -> list[Path]:
    """Return the folders inside one that hold scenarios, in order."""
    return sorted({file.parent for file in folder.glob("*/*.yaml")})


def label(path: Path) -> str:
    """Return the path of a scenario or folder; of one that ships, its name and where it is from."""
    return f"{_short_name(path)} (ships with creto-sim)" if ships(path) else str(path)


def _short_name(path: Path) -> str:
    """Return the shortest text by which `find` or `find_folder` finds a path from here."""
    for folder in (FOLDER, shipped()):
        if path.is_relative_to(folder):
            inside = path.relative_to(folder)
            return inside.with_suffix("").as_posix() if inside.parts else folder.name
    return str(path)


def ships(path: Path) -> bool:
    """Return True if a file that was found ships with the program."""
    return path.is_absolute() and path.is_relative_to(shipped())


def _shipped_name(scenario: str) -> str | None:
    """Return the name that a text has among the scenarios that ship; None if it can have none.

    Their paths in the sources are names too: `scenarios/smoke.yaml` is `smoke`.
    """
    path = PurePath(scenario)
    parts = path.parts[1:] if path.parts[:1] == FOLDER.parts else path.parts
    if path.is_absolute() or ".." in parts:
        return None
    return PurePath(*parts).as_posix().removesuffix(".yaml")


def _suggestion(name: str) -> str:
    """Return the end of an error text: the closest names, by whole path or by last part."""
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
    return f"{meant} creto-sim list shows all"


def load(
    scenario: str,
    overrides: Sequence[str] | None = None,
    seed: int | None = None,
    replicates: int | None = None,
) -> Scenario:
    """Load a scenario by path or name; raise UsageError if this machine's memory is too small."""
    from sim.scenario.estimate import memory_shortage
    from sim.scenario.load import load_scenario
    from sim.world.memory import machine_memory_bytes

    path = find(scenario)
    loaded = load_scenario(path, overrides or (), seed, replicates)
    shortage = memory_shortage(loaded, machine_memory_bytes())
    if shortage is not None:
        raise UsageError(f"{label(path)}: {shortage}")
    return loaded


def parts_of(protocol: str) -> dict[str, Any]:
    """Return as YAML values a protocol by its kind, or that of a scenario with its own classes."""
    from sim.scenario import own
    from sim.scenario.protocols import Protocol
    from sim.settings.errors import ScenarioErrors
    from sim.settings.fields import kinds_of, to_plain
    from sim.settings.own import OwnKind, is_own

    if protocol.endswith((".yaml", ".yml")):
        plain = to_plain(load(protocol))
        parts = {"protocol": plain.pop("protocol")}
        for (section, _), part in own.own_parts(plain):
            kept = {key: part[key] for key in ("kind", "settings") if key in part}
            parts.setdefault(str(section), []).append(kept)
        return parts
    kind = protocol if is_own(protocol) else protocol.lower().replace("core", "creto")
    if not is_own(kind) and kind not in kinds_of(Protocol):
        known = ", ".join(kinds_of(Protocol)).replace("creto", "core")
        raise UsageError(f"{protocol}: no protocol; FILE.py:Class, or one of {known}")
    parts = {"protocol": {"kind": OwnKind.read(kind, Path()) if ".py:" in kind else kind}}
    findings, errors = own.checked(parts)
    if errors:
        raise ScenarioErrors(errors)
    if findings:
        raise UsageError(f"{protocol}: {'; '.join(text for _, text in findings)}")
    return parts


def print_found(screen: Console, scenario: str) -> None:
    """Print which file a name stands for; nothing for a path."""
    path = find(scenario)
    if str(path) != str(Path(scenario)):
        screen.out(f"scenario: {label(path)}")


def size_of(scenario: Scenario, *, needs: bool = True) -> str:
    """Return the size of a scenario in one line: validators, agents, time, points, replicates.

    `needs`: with an estimate of CPU time and memory.
    """
    from sim.scenario.estimate import estimate_text
    from sim.settings.quantities import DURATION

    validators = scenario.validators
    regions = plural(len(validators.placement.regions), "region")
    points, replicates = len(scenario.points()), f"{scenario.replicates}"
    if scenario.until is not None:
        replicates += f" to {scenario.until.max_replicates}"
    return join(
        f"{plural(validators.count, 'validator')} in {regions}",
        plural(scenario.agents.count, "agent") if scenario.agents is not None else "",
        f"{DURATION.format(scenario.duration_ns)} simulated",
        f"{points} points" if points > 1 else "",
        f"{replicates} replicates" if replicates != "1" else "",
        f"seed {scenario.seed}",
        estimate_text(scenario) if needs else "",
        by=", ",
    )


@app.command(epilog="Example: creto-sim check scenarios/*.yaml")
@with_exit_code
def check(
    scenarios: Annotated[
        list[str],
        typer.Argument(metavar="SCENARIO...", help="Files, or names that creto-sim list shows."),
    ],
    set_: Overrides = None,
) -> int:
    """Check scenarios: print all errors with their places, or the size of the run.

    Exits with 3 where it is known beforehand that something would not be tested. Where a scenario
    names classes of your own, checking it runs the code of their files.
    """
    from sim.engine.untested import foreseen
    from sim.scenario.inputs import input_files
    from sim.scenario.offered import offered
    from sim.scenario.warnings import warnings_of
    from sim.settings.errors import ScenarioErrors

    code = MET
    for scenario in scenarios:
        try:
            loaded = load(scenario, set_)
        except (ScenarioErrors, UsageError) as error:
            code = USAGE
            print_error(str(error))
            continue
        traffic = "".join(f"about {count:,} {what}, " for what, count in offered(loaded).items())
        name = label(find(scenario))
        digest = f"scenario digest {loaded.digest[:8]}"
        print(f"{name}: ok: {size_of(loaded)}, {traffic}{digest}")
        if files := [file for file in input_files(loaded) if file.endswith(".py")]:
            print(f"{name}: to check it, the code of {', '.join(files)} was run")
        for warning in warnings_of(loaded):
            print_error(f"{name}: warning: {warning}")
        for sentence in foreseen(loaded):
            code = code or INCONCLUSIVE
            print(f"{name}: not tested: {sentence}")
    return code


@app.command("list", epilog="Example: creto-sim list threats")
@with_exit_code
def list_(
    folder: Annotated[
        str | None,
        typer.Argument(
            metavar="DIR",
            help="A folder of scenarios, or the name of one that ships: threats. Default: "
            "scenarios/, then all that ship.",
        ),
    ] = None,
) -> int:
    """List scenarios with the question that each one answers."""
    screen = console()
    if folder is not None:
        return _list(screen, find_folder(folder))
    folders = [FOLDER] if any(FOLDER.glob("*.yaml")) else []
    if not FOLDER.is_dir() or not FOLDER.samefile(shipped()):
        folders.append(shipped())
    return max(_list(screen, each) for each in folders)


def _list(screen: Console, folder: Path) -> int:
    """Print title, question and size of each scenario of a folder, then its subfolders."""
    from sim.scenario.load import load_scenario
    from sim.settings.errors import ScenarioErrors

    inside = _subfolders(folder)
    files = sorted(folder.glob("*.yaml")) if inside else files_in(folder)
    screen.out(f"{label(folder)}\n", style="dim")
    code = MET
    for file in files:
        name = (_short_name(file), "bold")
        try:
            loaded = load_scenario(file, run_code=False)
        except ScenarioErrors as errors:
            code = USAGE
            count = plural(len(errors.errors), "error")
            heading = Text.assemble(name)
            details = Text(f"{count}: creto-sim check {file}", style="red")
        else:
            heading = Text.assemble(name, f"  {loaded.title}")
            details = Text.assemble(loaded.question, "\n", (size_of(loaded, needs=False), "dim"))
        screen.print(heading)
        screen.print(Padding(details, (0, 0, 1, 2), expand=False))
    if inside:
        folders = Table(box=None, padding=(0, 2, 0, 0), show_header=False)
        folders.add_column(no_wrap=True, style="bold")
        folders.add_column(justify="right", no_wrap=True)
        for each in inside:
            scenarios = len(list(each.glob("*.yaml")))
            folders.add_row(f"{_short_name(each)}/", str(scenarios), _subject(each))
        screen.out(f"more, by subject: creto-sim list {_short_name(inside[-1])}")
        screen.print(folders)
        screen.print()
    return code


def _subject(folder: Path) -> str:
    """Return the beginning of a folder's README, up to the first stop; empty without one."""
    try:
        text = (folder / "README.md").read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError):
        return ""
    prose = [part for part in text.split("\n\n") if not part.startswith(("#", "|", "<"))]
    first = " ".join(prose[0].split()) if prose else ""
    return re.split(r"[.;:?](?:\s|$)|, and ", first)[0]


@app.command(epilog="Example: creto-sim new mine.yaml")
@with_exit_code
def new(
    file: Annotated[Path | None, typer.Argument(metavar="FILE", help="File to write.")] = None,
    protocol: Annotated[
        Path | None,
        typer.Option(metavar="FILE.py", help="Write a protocol of your own, and its scenario."),
    ] = None,
) -> None:
    """Write a short scenario with comments to start from, or a protocol. It runs in seconds."""

    def starter(name: str) -> str:
        return Path(__file__).with_name(name).read_text(encoding="utf-8")

    file = file or (protocol and protocol.with_suffix(".yaml"))
    if file is None:
        raise UsageError("name a file: creto-sim new mine.yaml, or new --protocol my_protocol.py")
    file = file if file.suffix else file.with_name(f"{file.name}.yaml")
    texts = {file: starter("starter.yaml")}
    if protocol is not None:
        protocol = protocol.with_suffix(".py")
        kind = f"{Path(os.path.relpath(protocol, file.parent)).as_posix()}:MyProtocol"
        scenario = starter("starter_protocol.yaml")
        scenario = scenario.replace(
            "my_protocol.py:MyProtocol", json.dumps(kind, ensure_ascii=False)
        )
        texts = {protocol: starter("starter_protocol.txt"), file: scenario}
    for path in texts:
        if os.path.lexists(path):
            raise UsageError(f"{path}: is there already; name a new file")
        if not path.parent.exists():
            raise UsageError(f"{path.parent}: no such folder")
    for path, text in texts.items():
        path.write_text(text, encoding="utf-8", newline="\n")
    console().out(f"wrote {' and '.join(map(str, texts))}; next: {command_line('run', file)}")


@app.command(epilog="Example: creto-sim schema > schema.json")
@with_exit_code
def schema(
    write: Annotated[
        bool, typer.Option("--write", help="Write it into this installation instead.")
    ] = False,
) -> None:
    """Print the JSON Schema of scenario files."""
    from sim.scenario import schema as scenario_schema

    text = scenario_schema.schema_text()
    if not write:
        print_data(text)
        return
    path = Path(scenario_schema.__file__).with_name(scenario_schema.FILE)
    path.write_text(text, encoding="utf-8")
    print(f"wrote {path.name}")
