"""The command `replay`: repeat a time window of a run, and show it message by message."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console
from rich.text import Text

from sim.analysis.formatting import amount
from sim.cli.consent import NoCode, ask_for_consent
from sim.cli.exit_codes import FAILED, MET, UsageError, invocation, with_exit_code
from sim.cli.options import RunFolder, duration_ns
from sim.cli.terminal import console, figures, plural, table
from sim.study.progress import run_progress

if TYPE_CHECKING:
    from sim.analysis.message_trace import Scene, Stretch
    from sim.record.folder.runs import Run
    from sim.study.replay import ReplayComparison

app = typer.Typer()

EVENTS = 60
"""The number of events that are printed. The rest are only counted."""
_GLYPHS_BESIDE = 40
"""With more validators than this, their state symbols get lines of their own."""

From = Annotated[
    str | None,
    typer.Option(
        "--from",
        metavar="TIME",
        help="Start of the time window, such as '12.5 s'. Default: the window of the first "
        "violation.",
    ),
]
Validators = Annotated[
    str | None,
    typer.Option(metavar="IDS", help="Validators to show, such as 0,3,10-14. Default: all."),
]


@app.command(epilog="Example: creto-sim replay results/smoke/latest --from '1 s' --to '1.5 s'")
@with_exit_code
def replay(
    run: RunFolder,
    from_: From = None,
    to: Annotated[
        str | None, typer.Option(metavar="TIME", help="End of the time window, inclusive.")
    ] = None,
    detail: Annotated[
        str, typer.Option(metavar="LEVEL", help="Detail to record: blocks or messages.")
    ] = "messages",
    point: Annotated[int | None, typer.Option(min=0, help="Point of a sweep.")] = None,
    replicate: Annotated[int | None, typer.Option(min=0, help="Replicate of the point.")] = None,
    validators: Validators = None,
    rows: Annotated[int, typer.Option(min=0, help="Number of messages to print.")] = 30,
    png: Annotated[bool, typer.Option("--png", help="Also save the diagram as PNG.")] = False,
    out: Annotated[
        Path | None,
        typer.Option(
            "--out", "-o", metavar="DIR", help="Folder for the replay. Default: beside the run."
        ),
    ] = None,
    no_code: NoCode = False,
) -> int:
    """Repeat a time window of a run exactly, and show it message by message.

    The simulation starts from the beginning, with the recorded scenario and seed, and writes a new
    run directory. The tables that both runs have are compared, and the exit code is 1 if they
    differ. The command prints each event with the state of every validator, lists the messages,
    and draws a space-time diagram (which needs the extra `report`).
    """
    from sim.record.folder.runs import open_run
    from sim.record.folder.stored_scenario import check_simulated
    from sim.study.replay import compare_replay
    from sim.study.replay import replay as run_again

    if detail not in ("blocks", "messages"):
        raise UsageError(f"--detail {detail}: expected blocks or messages")
    first = open_run(run)
    check_simulated(first)
    stretch = _stretch(first, from_, to, point, replicate)
    ask_for_consent(first.path, no_code)
    screen = console()
    start, end = (amount(time_ns, "ns", 7) for time_ns in (stretch.from_ns, stretch.to_ns))
    screen.out(f"replaying {start} to {end} of {run}")
    if len(first.settings) > 1:
        screen.out(f"point {stretch.point}, replicate {stretch.replicate}")
    with run_progress(screen) as status:
        outcome = run_again(
            first,
            stretch,
            detail="messages" if detail == "messages" else "blocks",
            out=out,
            progress=status,
            phase=status.phase,
            command=invocation(),
        )
    if outcome.state != "complete":
        screen.out(f"{outcome.state}: {outcome.path}")
        return outcome.exit_code
    second = open_run(outcome.path)
    same = compare_replay(first, second)
    if detail == "messages":
        _print_replay(screen, second, stretch, validators, rows, png)
    _print_comparison(screen, first, same)
    screen.out(outcome.path)
    return FAILED if same.different else MET


def _stretch(
    run: Run, begin: str | None, end: str | None, point: int | None, replicate: int | None
) -> Stretch:
    """Return the time window that the options give, or the window of the first violation."""
    from sim.analysis.message_trace import Stretch
    from sim.study.replay import first_violation

    if (begin is None) != (end is None):
        raise UsageError("give both --from and --to, or neither")
    if begin is None or end is None:
        found = first_violation(run, point=point, replicate=replicate)
        if found is None:
            raise UsageError("no violation is recorded; choose a time window with --from and --to")
        return found
    return Stretch(
        point or 0, replicate or 0, duration_ns("--from", begin), duration_ns("--to", end)
    )


def chosen(text: str | None, count: int) -> tuple[int, ...]:
    """Return the validators that `0,3,10-14` names, in that order; all `count` for None."""
    if text is None:
        return tuple(range(count))
    found: list[int] = []
    for part in text.split(","):
        match = re.fullmatch(r"\s*(\d+)(?:\s*-\s*(\d+))?\s*", part)
        if match is None:
            raise UsageError(f"--validators {text}: expected numbers and ranges, such as 0,3,10-14")
        first, last = int(match[1]), int(match[2] or match[1])
        if last >= count or first > last:
            raise UsageError(f"--validators {part.strip()}: the validators are 0 to {count - 1}")
        found += range(first, last + 1)
    return tuple(dict.fromkeys(found))


def _print_replay(
    screen: Console, run: Run, stretch: Stretch, validators: str | None, rows: int, png: bool
) -> None:
    """Print events and messages of the chosen validators; draw their space-time diagram."""
    from sim.analysis.message_trace import scene
    from sim.plots.spacetime import draw
    from sim.plots.style import save_figure

    shown = scene(run, stretch)
    nodes = chosen(validators, shown.validators)
    _print_events(screen, shown, nodes)
    _print_messages(screen, shown, nodes, rows)
    try:
        figure = draw(shown, int(run.manifest["seed"]), None if validators is None else nodes)
        for file in save_figure(figure, run.path, "spacetime", png=png):
            screen.out(f"wrote {file}")
    except (ModuleNotFoundError, ValueError) as error:
        screen.out(f"no picture: {error}")


def _print_events(screen: Console, shown: Scene, nodes: Sequence[int]) -> None:
    """Print one line per event, with a state symbol for each validator."""
    from sim.analysis.message_trace import GLYPHS, cluster_lines

    lines = cluster_lines(shown, nodes)
    legend = "  ".join(f"{glyph} {state.replace('_', ' ')}" for state, glyph in GLYPHS.items())
    names = ", ".join(map(str, nodes))
    if len(nodes) > 1 and tuple(nodes) == tuple(range(nodes[0], nodes[-1] + 1)):
        names = f"{nodes[0]} to {nodes[-1]}"
    screen.print(Text(f"validators {names}: {legend}", style="dim"))
    beside = len(nodes) <= _GLYPHS_BESIDE
    width = max(10, (screen.width - 4) // 10 * 10)
    for line in lines[:EVENTS]:
        head = f"{line.time_ns / 1e9:11.6f} e{line.place[0]:<2} v{line.place[1]:<4}"
        glyphs = f" {line.glyphs} " if beside else ""
        screen.print(Text(f"{head}{glyphs} {line.text}", no_wrap=True, overflow="ellipsis"))
        if not beside:
            for start in range(0, len(line.glyphs), width):
                screen.out(f"    {line.glyphs[start : start + width]}", style="dim")
    if len(lines) > EVENTS:
        screen.out(f"{plural(len(lines) - EVENTS, 'more event')}: shorten the window to see all")


def _print_messages(screen: Console, shown: Scene, nodes: Sequence[int], rows: int) -> None:
    import polars as pl

    messages = shown.messages.filter(
        pl.col("source").is_in(list(nodes)) | pl.col("destination").is_in(list(nodes))
    )
    if rows:
        printed = table(
            *figures("sent (s)", "from", "to"),
            "kind",
            *figures("view", "bytes", "delay (ms)"),
            "outcome",
        )
        for row in messages.head(rows).iter_rows(named=True):
            printed.add_row(
                f"{row['sent_ns'] / 1e9:.6f}",
                str(row["source"]),
                str(row["destination"]),
                row["kind"].replace("_", " "),
                "" if row["view"] < 0 else str(row["view"]),
                f"{row['size_bytes']:,}",
                f"{(row['ended_ns'] - row['sent_ns']) / 1e6:.3f}",
                f"{row['outcome']} {row['reason']}".strip().replace("_", " "),
            )
        screen.print(printed)
    counts = messages.group_by("outcome").len().sort("outcome").rows()
    words = ", ".join(f"{count:,} {outcome.replace('_', ' ')}" for outcome, count in counts)
    more = f", {min(rows, messages.height):,} shown" if rows < messages.height else ""
    screen.out(f"{plural(messages.height, 'message')} in the window: {words or 'none'}{more}")


def _print_comparison(screen: Console, run: Run, same: ReplayComparison) -> None:
    """Print that the tables of both runs are equal, or where and perhaps why they differ."""
    from sim.record.machine import changed_versions

    if same.different:
        for line in same.different:
            screen.out(f"runs differ: {line}")
        for name in changed_versions(run.manifest["versions"]):
            screen.out(f"made with another version of {name}")
        return
    if same.left_out:
        screen.out(f"not compared, because their rows have no time: {', '.join(same.left_out)}")
    screen.out(
        f"exact: {same.rows:,} rows of {same.tables} tables in the window match the original run"
    )
