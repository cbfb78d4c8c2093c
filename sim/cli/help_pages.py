"""The pages that `--help` prints: plain text that is the same with every version of Typer."""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Mapping
from typing import Any

from rich.console import Console
from typer.core import TyperCommand

from sim.cli.terminal import console, print_hanging

_WIDEST_TERM = 24
"""The text of a longer option begins on the next line."""


class PlainCommand(TyperCommand):
    """A command whose help names the values of its options, and not their types in Python."""

    def collect_usage_pieces(self, ctx: Any) -> list[str]:
        arguments = [each for each in self.params if each.param_type_name == "argument"]
        return ["[OPTIONS]", *map(_usage_term, arguments)]

    def format_help(self, ctx: Any, formatter: Any) -> None:
        screen = console()
        print_opening(screen, self, ctx)
        print_parameters(screen, self.get_params(ctx))
        print_paragraphs(screen, self.epilog)


def print_opening(screen: Console, command: Any, ctx: Any) -> None:
    """Print the usage and the description of a command."""
    usage = " ".join([ctx.command_path, *command.collect_usage_pieces(ctx)])
    print_hanging(screen, "Usage: ", usage, "bold")
    print_paragraphs(screen, command.help)


def print_paragraphs(screen: Console, text: str | None) -> None:
    """Print each paragraph of a text after an empty line, wrapped to the screen."""
    for paragraph in filter(None, inspect.cleandoc(text or "").split("\n\n")):
        screen.out("")
        print_hanging(screen, "", " ".join(paragraph.split()))


def print_parameters(screen: Console, parameters: Iterable[Any]) -> None:
    """Print the arguments and the options that are not hidden, under their headings."""
    sections: dict[str, dict[str, str]] = {"Arguments": {}, "Options": {}}
    for each in parameters:
        if not each.hidden:
            usual = "Arguments" if each.param_type_name == "argument" else "Options"
            heading = each.rich_help_panel or usual
            sections.setdefault(heading, {})[_term(each)] = _description(each)
    for heading, terms in sections.items():
        print_terms(screen, heading, terms)


def print_terms(screen: Console, heading: str, terms: Mapping[str, str]) -> None:
    """Print a heading, and below it each term with its text; nothing if there are no terms."""
    if not terms:
        return
    screen.out("")
    screen.out(f"{heading}:", style="bold")
    width = min(_WIDEST_TERM, max(map(len, terms)))
    for term, text in terms.items():
        fits = len(term) <= width
        if not fits:
            screen.out(f"  {term}")
        print_hanging(screen, f"  {term if fits else '':<{width}}  ", text)


def _usage_term(argument: Any) -> str:
    name = _term(argument)
    return name if argument.required or name.startswith("[") else f"[{name}]"


def _term(parameter: Any) -> str:
    """Return an argument or an option as a user types it: `-o, --out FILE`."""
    if parameter.param_type_name == "argument":
        return str(parameter.metavar or parameter.name.upper())
    names = ", ".join([*sorted(parameter.opts, key=len), *parameter.secondary_opts])
    return names if parameter.is_flag else f"{names} {_value_name(parameter)}"


def _value_name(option: Any) -> str:
    """Return the declared name of an option's value, or else its choices, or else `VALUE`."""
    choices = getattr(_values_of(option), "choices", None) or ()
    listed = "|".join(getattr(choice, "value", choice) for choice in choices)
    return option.metavar or listed or "VALUE"


def _values_of(parameter: Any) -> Any:
    """Return the description of a parameter's values, which older versions of Typer call `type`."""
    return getattr(parameter, "type_descriptor", None) or parameter.type


def _description(parameter: Any) -> str:
    """Return the help of a parameter, with the range of its values and its default."""
    sentences = [parameter.help or "", _range(parameter)]
    default = getattr(parameter.default, "value", parameter.default)
    if parameter.required and parameter.param_type_name == "option":
        sentences.append("Required.")
    elif default is True and parameter.secondary_opts:
        sentences.append(f"Default: {parameter.opts[0]}.")
    elif parameter.show_default and default not in (None, "") and default is not False:
        sentences.append(f"Default: {default}.")
    return " ".join(filter(None, sentences))


def _range(parameter: Any) -> str:
    """Return a sentence with the bounds of a number; empty if it may be anything from 0 on."""
    # Older versions of Typer keep the bounds in the parameter's type.
    bounded = parameter if hasattr(parameter, "min") else parameter.type
    least = getattr(bounded, "min", None)
    most = getattr(bounded, "max", None)
    if least is not None and most is not None:
        return f"From {least:g} to {most:g}."
    if most is not None:
        return f"At most {most:g}."
    return f"At least {least:g}." if least else ""
