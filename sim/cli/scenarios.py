"""Scenarios before they run: find them by name, check, list, start and describe them."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Sequence
from pathlib import Path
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
from sim.cli.terminal import console, plural, print_data
from sim.scenario import library
from sim.scenario.library import FOLDER, find_folder, shipped, ships, short_name, subfolders

if TYPE_CHECKING:
    from sim.scenario.model import Scenario

__all__ = ["app", "files_in", "find", "find_folder", "label", "load", "shipped", "ships"]

app = typer.Typer()


def find(scenario: str) -> Path:
    """Return the file for a path or a name. Raises UsageError if there is none."""
    try:
        return library.find(scenario)
    except OSError as error:
        raise UsageError(f"{scenario}: {error.strerror}") from None


def files_in(folder: Path) -> list[Path]:
    """Return the scenarios of a folder in order; raise UsageError if there are none."""
    files = sorted(folder.glob("*.yaml"))
    if not files:
        raise UsageError(f"{folder}: no scenarios there; name a folder that has some")
    return files


def label(path: Path) -> str:
    """Return the path of a scenario or folder; of one that ships, its name and where it is from."""
    return f"{short_name(path)} (ships with creto-sim)" if ships(path) else str(path)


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
    """Return the size of a scenario in one line, importing the model only when it is called."""
    from sim.scenario import outline

    return outline.size_of(scenario, needs=needs)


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

    inside = subfolders(folder)
    files = sorted(folder.glob("*.yaml")) if inside else files_in(folder)
    screen.out(f"{label(folder)}\n", style="dim")
    code = MET
    for file in files:
        name = (short_name(file), "bold")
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
            folders.add_row(f"{short_name(each)}/", str(scenarios), _subject(each))
        screen.out(f"more, by subject: creto-sim list {short_name(inside[-1])}")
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
