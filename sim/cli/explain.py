"""The command `explain`, which prints an entry of the reference."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console

from sim.cli.exit_codes import UsageError, with_exit_code
from sim.cli.terminal import console, print_hanging

if TYPE_CHECKING:
    from sim.docs.entries import Entry

app = typer.Typer()


@app.command(epilog="Example: creto-sim explain faults.crash")
@with_exit_code
def explain(
    name: Annotated[
        str,
        typer.Argument(
            metavar="NAME",
            help="A key such as consensus.timer_base, or just its last component. Default: list "
            "the top-level keys.",
            show_default=False,
        ),
    ] = "",
) -> None:
    """Describe a scenario key, a kind of fault or attack, a table, a metric or an alert.

    Keys are shown with their unit, default and an example. Pass "tables", "metrics" or "alerts" as
    the name to list all entries of that kind.
    """
    from sim.docs.lookup import UnknownName, look_up

    screen = console()
    try:
        entries = look_up(name)
    except UnknownName as error:
        raise UsageError(str(error)) from None
    for index, entry in enumerate(entries):
        if index:
            screen.line()
        _print_entry(screen, entry)


def _print_entry(screen: Console, entry: Entry) -> None:
    screen.out(f"{entry.name} ({entry.category})" if entry.name else entry.category, style="bold")
    print_hanging(screen, "  ", entry.text)
    if entry.facts:
        screen.line()
    width = max((len(label) for label, _ in entry.facts), default=0)
    for label, fact in entry.facts:
        print_hanging(screen, f"  {label:{width}}  ", fact)
    if entry.rows:
        screen.line()
    for name, text, *facts in entry.rows:
        notes = (f"  ({'default: ' if fact.startswith('`') else ''}{fact})" for fact in facts)
        screen.out(f"  {name.strip('`')}", style="bold", end="")
        screen.out("".join(notes).replace("`", ""))
        print_hanging(screen, "      ", text)
    if entry.example:
        screen.out("\n  Example", style="bold")
        for line in entry.example.splitlines():
            screen.out(f"      {line}")
