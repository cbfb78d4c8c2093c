"""The commands that work on scenarios without running them: check, new and schema."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import sys
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.console import Console

from sim.cli.consent import with_trust_option
from sim.cli.exit_codes import INCONCLUSIVE, MET, USAGE, UsageError, print_error, with_exit_code
from sim.cli.options import Overrides, scenario_argument
from sim.cli.program_starters import STARTERS
from sim.cli.terminal import console, print_data
from sim.escapes import command_line, printable
from sim.extras import MissingLibrary, install_command
from sim.scenario.loading import library
from sim.scenario.loading.library import files_of, find_folder, shipped, ships, short_name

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
    """Return the scenario files in a folder, sorted. Raises UsageError if there are none."""
    files = files_of(folder)
    if not files:
        raise UsageError(f"{folder}: this folder contains no scenarios")
    return files


def label(path: Path) -> str:
    """Return how to show a scenario or folder: its path, or its name if it is a shipped one."""
    return f"{short_name(path)} (built in)" if ships(path) else str(path)


def load(
    scenario: str,
    overrides: Sequence[str] | None = None,
    seed: int | None = None,
    replicates: int | None = None,
) -> Scenario:
    """Load a scenario by path or name. Raises UsageError if this machine has too little memory."""
    from sim.scenario.loading.load import load_scenario
    from sim.scenario.notes.estimate import memory_shortage
    from sim.world.memory import machine_memory_bytes

    path = find(scenario)
    loaded = load_scenario(path, overrides or (), seed, replicates)
    shortage = memory_shortage(loaded, machine_memory_bytes())
    if shortage is not None:
        raise UsageError(f"{label(path)}: {shortage}")
    return loaded


def print_found(screen: Console, scenario: str) -> None:
    """Print which file a scenario name refers to. Print nothing if a path was given."""
    path = find(scenario)
    if str(path) != str(Path(scenario)):
        screen.out(f"scenario: {label(path)}")


def size_of(scenario: Scenario, *, needs: bool = True) -> str:
    """Return the size of a scenario in one line, importing the model only when it is called."""
    from sim.scenario.notes import outline

    return outline.size_of(scenario, needs=needs)


@app.command(epilog="Example: creto-sim check scenarios/*.yaml")
@with_exit_code
@with_trust_option
def check(
    scenarios: Annotated[
        list[str],
        scenario_argument("Scenario files, or names from `creto-sim list`.", "SCENARIO..."),
    ],
    set_: Overrides = None,
) -> int:
    """Check scenarios without running them, and estimate their CPU time and memory.

    Reports every error with its file, line and column, or any missing libraries, and exits with 2.
    Exits with 3 if a fault or attack clearly can never take effect. Checking a scenario that names
    custom classes executes their files.
    """
    from sim.scenario.libraries import require_libraries
    from sim.scenario.loading.received import admit
    from sim.settings.errors import ScenarioErrors

    code = MET
    screen = console()
    for scenario in scenarios:
        try:
            loaded = load(scenario, set_)
            admit(loaded)
            require_libraries(loaded)
        except (ScenarioErrors, UsageError, MissingLibrary) as error:
            code = USAGE
            where = f"{scenario}: " if isinstance(error, MissingLibrary) else ""
            print_error(printable(f"{where}{error}"))
            continue
        name = label(find(scenario))
        found = _print_checked(screen, name, loaded)
        code = code or found
    return code


def _print_checked(screen: Console, name: str, loaded: Scenario) -> int:
    """Print what `check` says of a valid scenario, and return its exit code."""
    from sim.engine.judging.untested import untested_warnings
    from sim.scenario.loading.inputs import input_files
    from sim.scenario.notes.data_notes import data_notes
    from sim.scenario.notes.fault_model import tolerance_text
    from sim.scenario.notes.offered import offered_requests
    from sim.scenario.notes.stake_notes import file_notes
    from sim.scenario.notes.warnings import warnings_of

    code = MET
    traffic = "".join(
        f"about {count:,} {what}, " for what, count in offered_requests(loaded).items()
    )
    digest = f"scenario digest {loaded.digest[:8]}"
    screen.out(f"{name}: ok: {size_of(loaded)}; {traffic}{digest}")
    # The files of a program are inputs, and checking does not run them.
    code_files = [file for file in input_files(loaded) if not file.startswith("inputs/")]
    if command := getattr(loaded.protocol, "command", None):
        started = f"`{shlex.join(command)}` was not started; a run executes it with your privileges"
        screen.out(printable(f"{name}: {started}"))
    if files := [file for file in code_files if file.endswith(".py")]:
        screen.out(f"{name}: checking it executed the code in {', '.join(files)}")
    for note in (*file_notes(loaded), *data_notes(loaded), tolerance_text(loaded)):
        screen.out(printable(f"{name}: {note}"))
    for warning in warnings_of(loaded):
        print_error(printable(f"{name}: warning: {warning}"))
    for sentence in untested_warnings(loaded):
        code = INCONCLUSIVE
        screen.out(f"{name}: not tested: {sentence}")
    return code


_DATA: dict[str, Any] = {"metavar": "FILE", "exists": True, "dir_okay": False}
ValidatorFile = Annotated[
    Path | None,
    typer.Option(help="A table of validators, or a validator set exported from a chain.", **_DATA),
]
LatencyFile = Annotated[
    Path | None, typer.Option(help="A matrix or list of latencies between locations.", **_DATA)
]
Measures = Annotated[
    str | None,
    typer.Option(metavar="WHAT", help="round_trip or one_way, if the latency file omits it."),
]
LatencyUnit = Annotated[
    str | None, typer.Option(metavar="ms", help="Latency unit, if the file omits it.")
]
PlacesFile = Annotated[
    Path | None,
    typer.Option(help="Name, latitude and longitude of each latency location.", **_DATA),
]


@app.command(epilog="Example: creto-sim new mine.yaml")
@with_exit_code
def new(
    file: Annotated[
        Path | None,
        typer.Argument(metavar="FILE", help="The file to create. The extension is optional."),
    ] = None,
    protocol: Annotated[
        Path | None,
        typer.Option(metavar="FILE.py", help="Create a starter protocol and a scenario for it."),
    ] = None,
    program: Annotated[
        str | None,
        typer.Option(
            metavar="NAME",
            help="Create an external program and a scenario for it: a small BFT protocol in "
            "python, go or rust, or an adapter for the etcd or pysyncobj Raft library.",
        ),
    ] = None,
    notebook: Annotated[
        bool,
        typer.Option(
            "--notebook",
            help="Create a Jupyter notebook. FILE selects it: main_run (the default), "
            "find_the_attackers, targets, price_of_a_halt, forks, finding_agents, retry_storm, "
            "protocols or validation.",
        ),
    ] = False,
    validators: ValidatorFile = None,
    latency: LatencyFile = None,
    measures: Measures = None,
    unit: LatencyUnit = None,
    places: PlacesFile = None,
) -> int:
    """Create a commented starter scenario, protocol, external program or notebook.

    With --validators or --latency, the scenario describes your own network and is validated
    immediately. Existing files are never overwritten.
    """
    notebook = notebook or (file is not None and file.suffix == ".ipynb")
    data = validators or latency
    kinds = {"--notebook": notebook, "--protocol": protocol, "--program": program}
    _one_of(kinds | {"--validators" if validators else "--latency": data})
    if (measures or unit or places) and latency is None:
        raise UsageError("--measures, --unit and --places require --latency")
    source = protocol or (data and Path(data.name.removesuffix(".gz")))
    source = Path("program") if program else source
    file = file or (Path("main_run") if notebook else source and source.with_suffix(".yaml"))
    if file is None:
        raise UsageError("specify a file: creto-sim new mine.yaml, or new --protocol mine.py")
    if not file.name:
        raise UsageError(f"{file}: is a folder; specify a file")
    if notebook and file.suffix != ".ipynb":
        file = file.with_name(f"{file.name}.ipynb")
    file = file if file.suffix else file.with_name(f"{file.name}.yaml")
    if program:
        return _new_program(program, file)
    if data is not None:
        from sim.scenario.files.own_network import network_text

        text = network_text(
            file.parent, validators, latency, measures=measures, unit=unit, coordinates=places
        )
        _write_new({file: text}, file)
        return _check_new(file)
    texts = {file: _notebook(file.stem)} if notebook else _scenario_files(file, protocol)
    _write_new(texts, None if notebook else file)
    step = _opening_step(file) if notebook else command_line("run", file)
    console().out(f"wrote {' and '.join(map(str, texts))}; next: {step}")
    return MET


def _opening_step(notebook: Path) -> str:
    """Return the commands that open a notebook, and that first install JupyterLab if needed."""
    # Under pipx and uv, a `jupyter` on the PATH belongs to an environment without this package.
    is_own = Path(shutil.which("jupyter") or "").parent == Path(sys.executable).parent
    jupyter = ["jupyter"] if is_own else [sys.executable, "-m", "jupyter"]
    step = shlex.join([*jupyter, "lab", str(notebook)])
    if find_spec("jupyterlab") and find_spec("matplotlib"):
        return step
    return f"{install_command('jupyterlab', 'matplotlib')}, then {step}"


def _one_of(options: dict[str, Any]) -> None:
    """Raise UsageError if several of some options are given."""
    if (given := [name for name, value in options.items() if value])[1:]:
        raise UsageError(f"{given[0]} and {given[1]} cannot be combined; use one at a time")


def _new_program(name: str, file: Path) -> int:
    """Write a program beside its scenario `file`, and print how to build and run it."""
    if (starter := STARTERS.get(name.lower())) is None:
        raise UsageError(f"--program {name}: expected one of {', '.join(STARTERS)}")
    _write_new(texts := starter.texts(file), file)
    steps = [f"cd {shlex.quote(str(file.parent))}"] * (file.parent != Path())
    steps += filter(None, [starter.build, command_line("run", file.name)])
    console().out(f"wrote {', '.join(map(str, texts))}; next: {' && '.join(steps)}")
    return MET


def _check_new(file: Path) -> int:
    """Print what a new scenario reads from its data files, or what must still be added to it."""
    from sim.settings.errors import ScenarioErrors

    screen = console()
    try:
        _print_checked(screen, str(file), load(str(file)))
    except ScenarioErrors as errors:
        print_error(printable(str(errors)))
        print_error(f"wrote {file}; fix it or its data, then run: {command_line('check', file)}")
        return USAGE
    steps = (command_line(command, file) for command in ("run", "resilience"))
    screen.out(f"wrote {file}; next: {', or '.join(steps)}")
    return MET


def _write_new(texts: dict[Path, str], scenario: Path | None) -> None:
    """Write all of some files, or raise UsageError if one of them exists.

    The `scenario` among them gets a first line from which editors complete its keys.
    """
    from sim.record.folder.store import write_together
    from sim.scenario.schema import editor_comment

    for path in texts:
        if os.path.lexists(path):
            raise UsageError(f"{path}: already exists; choose another name")
        if not path.parent.exists():
            raise UsageError(f"{path.parent}: no such folder")
    first = {scenario: f"{editor_comment()}\n"}
    write_together({path: (first.get(path, "") + text).encode() for path, text in texts.items()})


def _notebook(name: str) -> str:
    """Return the shipped notebook of this name, or raise UsageError."""
    from sim.docs import starters

    try:
        return starters.notebook_text(name)
    except ValueError as error:
        raise UsageError(str(error)) from None


def _scenario_files(file: Path, protocol: Path | None) -> dict[Path, str]:
    """Return the texts of a starter scenario and, if one is asked for, of its protocol."""

    def starter(name: str) -> str:
        return Path(__file__).with_name(name).read_text(encoding="utf-8")

    if protocol is None:
        return {file: starter("starter.yaml")}
    protocol = protocol.with_suffix(".py")
    kind = f"{Path(os.path.relpath(protocol, file.parent)).as_posix()}:MyProtocol"
    quoted = json.dumps(kind, ensure_ascii=False)
    scenario = starter("starter_protocol.yaml").replace("my_protocol.py:MyProtocol", quoted)
    return {protocol: starter("starter_protocol.txt"), file: scenario}


@app.command(epilog="Example: creto-sim schema > schema.json")
@with_exit_code
def schema(
    write: Annotated[
        bool, typer.Option("--write", help="Update schema.json in this installation instead.")
    ] = False,
) -> None:
    """Print the JSON Schema of scenario files, for completion and validation in editors."""
    from sim.scenario import schema as scenario_schema

    text = scenario_schema.schema_text()
    if not write:
        print_data(text)
        return
    path = Path(scenario_schema.__file__).with_name(scenario_schema.FILE)
    path.write_text(text, encoding="utf-8")
    print(f"wrote {path.name}")
