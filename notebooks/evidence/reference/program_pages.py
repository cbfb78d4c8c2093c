"""The reference of the commands, from their help, and of the Python API, from its docstrings."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator, Mapping
from functools import cached_property
from itertools import groupby
from textwrap import dedent
from typing import Any

import sim
from notebooks.evidence.reference.links import anchor, shared_descriptions
from sim.docs.entries import code, first_sentence, paragraphs, prose, table

_MEMBERS = (property, cached_property, classmethod, staticmethod)


def commands(program: Any) -> dict[str, str]:
    """Return an overview of a program's commands, their shared options, and a section for each."""
    shared = shared_descriptions(
        option for command in program.commands.values() for option in _option_rows(command)
    )
    rows = []
    sections = []
    by_group = groupby(program.commands.values(), lambda command: command.rich_help_panel)
    for group, members in by_group:
        heading = group or "Other"
        sections.append(f"## {heading}")
        for command in members:
            link = f"[{code(command.name)}]({anchor(f'creto-sim {command.name}')})"
            rows.append((heading, link, first_sentence(_unescape(command.help))))
            sections.append(_command_section(command, shared))
    return {
        "overview": table(("Group", "Command", "Purpose"), rows),
        "shared": table(("Option", "Description"), shared.items()),
        "commands": paragraphs(*sections),
    }


def _command_section(command: Any, shared: Mapping[str, str]) -> str:
    """Return a command's Markdown section, linking to `shared` options rather than listing them."""
    rows = [_parameter_row(each) for each in command.params if not each.hidden]
    own = [(usage, text) for usage, text in rows if shared.get(usage) != text]
    others = ", ".join(usage for usage, text in rows if shared.get(usage) == text)
    example = command.epilog.removeprefix("Example: ")
    return paragraphs(
        f"### `creto-sim {command.name}`",
        prose(_unescape(command.help)),
        table(("Argument or option", "Description"), own),
        others and f"[Shared options](#shared-options): {others}",
        f"Example: {code(example)}",
    )


def _option_rows(command: Any) -> list[tuple[str, str]]:
    """Return (usage, description) for each of a command's visible options."""
    return [
        _parameter_row(each)
        for each in command.params
        if each.param_type_name == "option" and not each.hidden
    ]


def _parameter_row(parameter: Any) -> tuple[str, str]:
    return code(_usage_text(parameter)), _unescape(parameter.help or "") + _default_text(parameter)


def _unescape(help_text: str) -> str:
    """Remove the backslashes that protect brackets from the terminal's markup."""
    return help_text.replace("\\[", "[")


def _usage_text(parameter: Any) -> str:
    """Return a parameter as it is typed: an argument's placeholder, or an option's flags."""
    if parameter.param_type_name == "argument":
        return str(parameter.metavar or parameter.name.upper())
    names = ", ".join([*parameter.opts, *parameter.secondary_opts])
    return names if parameter.is_flag else f"{names} {parameter.metavar or 'VALUE'}"


def _default_text(parameter: Any) -> str:
    """Return " Required.", " Default: ..." or "", to append to a parameter's description."""
    if parameter.required:
        return " Required."
    default = parameter.default
    is_shown = default is not None and default is not False and default != ""
    return f" Default: {code(getattr(default, 'value', default))}." if is_shown else ""


def python_api() -> dict[str, str]:
    """Return an overview of the names in `sim`, their shared arguments, and their sections."""
    named = [(f"sim.{name}", getattr(sim, name)) for name in dir(sim) if name[0] != "_"]
    public = dict(sorted(named, key=lambda n: (inspect.ismodule(n[1]), inspect.isclass(n[1]))))
    rows = [
        (f"[{code(name)}]({anchor(name)})", first_sentence(inspect.getdoc(value) or ""))
        for name, value in public.items()
    ]
    values = _with_members(public)
    shared = shared_descriptions(
        argument
        for value in values.values()
        for head, body in _parts(inspect.getdoc(value) or "")
        if head == "Args:"
        for argument in _items(body)
    )
    first_names: dict[int, str] = {}
    sections = []
    for name, value in values.items():
        sections.append(f"{'##' if name in public else '###'} `{name}`")
        first = first_names.setdefault(id(value), name)
        if first == name:
            sections.append(_api_markdown(name, value, shared))
        else:
            sections.append(f"See [{code(first)}]({anchor(first)}).")
    return {
        "overview": table(("Name", "Purpose"), rows),
        "shared": table(("Argument", "Description"), shared.items()),
        "names": paragraphs(*sections),
    }


def _with_members(public: Mapping[str, Any]) -> dict[str, Any]:
    """Return the public values by name, each followed by its documented members."""
    values = {}
    for name, value in public.items():
        values[name] = value
        for inner, member in _members(value).items():
            if member.__doc__:
                values[f"{name}.{inner}"] = member
    return values


def _api_markdown(name: str, value: Any, shared: Mapping[str, str]) -> str:
    """Return an API object's docstring as Markdown, after its signature if it is a function."""
    is_function = inspect.isfunction(value) or inspect.ismethod(value)
    return paragraphs(
        f"```python\n{_signature(name, value)}\n```" if is_function else "",
        _markdown(inspect.getdoc(value) or "", shared),
    )


def _members(value: Any) -> dict[str, Any]:
    """Return the public names of a module, or the public methods and properties of a class."""
    if inspect.ismodule(value):
        return {name: getattr(value, name) for name in getattr(value, "__all__", ())}
    ours = (kind for kind in getattr(value, "__mro__", ()) if kind.__module__.startswith("sim."))
    return {
        name: getattr(value, name)
        for kind in ours
        for name, member in vars(kind).items()
        if name[0] != "_" and (inspect.isfunction(member) or isinstance(member, _MEMBERS))
    }


def _signature(name: str, function: Any) -> str:
    """Return a call with its parameters and their defaults, and the type of its result."""
    signature = inspect.signature(function)
    bare = [
        each.replace(annotation=each.empty)
        for each in signature.parameters.values()
        if each.name != "self"
    ]
    inner = re.sub(r"<[^>]*>", "...", str(inspect.Signature(bare)))
    result = signature.return_annotation
    returns = f" -> {result}" if isinstance(result, str) and result != "None" else ""
    return name.rpartition(".")[2] + inner + returns


def _parts(docstring: str) -> Iterator[tuple[str, str]]:
    """Yield each paragraph of a docstring with its head, such as `Args:`, or an empty one."""
    for paragraph in re.split(r"\n\n+|\n(?=\w+:\n)", docstring):
        head, _, body = paragraph.partition("\n")
        yield (head, dedent(body)) if re.fullmatch(r"\w+:", head) else ("", paragraph)


def _items(body: str) -> Iterator[tuple[str, str]]:
    """Yield the name and the description of each item of a section such as `Args:`."""
    for item in re.split(r"\n(?=\S)", body):
        name, _, text = " ".join(item.split()).partition(": ")
        yield code(name), text


def _markdown(docstring: str, shared: Mapping[str, str]) -> str:
    """Return a docstring as Markdown. Its sections (`Args:`, `Raises:`) become lists."""
    parts = []
    for head, body in _parts(docstring):
        if head:
            parts.append(f"**{head}**")
        if body.lstrip().startswith(">>>") or body.startswith("    "):
            language = "pycon" if ">>>" in body else "text"
            parts.append(f"```{language}\n{dedent(body)}\n```")
        elif head in ("Args:", "Attributes:", "Raises:"):
            parts.append(_argument_list(body, shared if head == "Args:" else {}))
        else:
            parts.append(prose(body))
    return paragraphs(*parts)


def _argument_list(body: str, shared: Mapping[str, str]) -> str:
    """Format a docstring's arguments as a Markdown list, with one link for those in `shared`."""
    items = list(_items(body))
    lines = [f"- {name}: {prose(text)}" for name, text in items if shared.get(name) != text]
    if others := ", ".join(name for name, text in items if shared.get(name) == text):
        lines.append(f"- {others}: See [shared arguments](#shared-arguments).")
    return "\n".join(lines)
