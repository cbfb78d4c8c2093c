"""Read strict YAML 1.2 into values that know their place, and write it.

Owns: syntax, duplicate keys, and which plain scalars YAML versions read differently (`on`, `1e3`,
`0123`): Unsettled, until a field gives them a meaning. Numbers stay exact (int, Decimal).
Must not know: which keys exist.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from io import StringIO
from typing import Any, TypeAlias

from sim.settings.errors import ScenarioError
from sim.settings.spellings import plainer, unseen
from sim.text import LINE_END

MAX_CHARACTERS = 1 << 20
MAX_DEPTH = 32
MAX_NODES = 50_000

Scalar: TypeAlias = str | int | bool | Decimal


@dataclass(frozen=True, slots=True)
class SourcePlace:
    """Where a value or a key stands; lines and columns count from 1."""

    file: str
    line: int
    column: int

    def error(self, message: str) -> ScenarioError:
        return ScenarioError(self.file, self.line, self.column, message)


class RefusedValue:
    """Stands for a value that was refused already, so that it is reported once."""

    def __repr__(self) -> str:
        return "Refused()"


REFUSED = RefusedValue()


class Unsettled(str):
    """A plain scalar that YAML versions read differently, as it was written.

    `problem` says how, for fields that do not settle it. `is_text`: YAML 1.2 reads it as text.
    """

    problem: str
    is_text: bool

    def __new__(cls, text: str, problem: str, is_text: bool) -> Unsettled:
        self = super().__new__(cls, text)
        self.problem, self.is_text = problem, is_text
        return self


@dataclass(slots=True)
class YamlNode:
    """A value with its place. `content`: a scalar, REFUSED, a list of nodes, or nodes by key."""

    place: SourcePlace
    content: Scalar | RefusedValue | list[YamlNode] | dict[str, YamlNode]
    keys: dict[str, SourcePlace] = field(default_factory=dict)

    def plain(self) -> Any:
        """Return the value without its places."""
        if isinstance(self.content, dict):
            return {key: node.plain() for key, node in self.content.items()}
        if isinstance(self.content, list):
            return [node.plain() for node in self.content]
        return self.content


_INTEGER = re.compile(r"-?(?:0|[1-9][0-9]*)", re.ASCII)
_DECIMAL = re.compile(r"-?(?:0|[1-9][0-9]*)\.[0-9]+", re.ASCII)
_CONTROL = re.compile(
    r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x84\x86-\x9f\ud800-\udfff\ufeff\ufffe\uffff]"
)
_NOTHING = re.compile(r"~|null|Null|NULL|")
_NO_VALUE = "is no value; leave the key out for its default"
_TRAPS: tuple[tuple[re.Pattern[str], bool, str], ...] = tuple(
    (re.compile(pattern, re.ASCII), is_text, message)
    for pattern, is_text, message in (
        (
            r"(?i:yes|no|on|off|y|n)",
            True,
            "is a boolean in YAML 1.1 and text in YAML 1.2; write `true` or `false`, or quote it",
        ),
        (r"True|TRUE|False|FALSE", False, "is written `true` or `false` here"),
        (
            r"[-+]?0[0-9]+(?:\.[0-9]*)?",
            False,
            "has a leading zero, octal in YAML 1.1; drop the zero, or quote it where a text is "
            "meant",
        ),
        (
            r"[-+]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)[eE][-+]?[0-9]+",
            False,
            "has an exponent; write the number out",
        ),
        (r"[-+]?0[xXoObB][0-9a-fA-F]+", False, "is not decimal; write the number in decimal"),
        (
            r"[-+]?[0-9][0-9_]*_[0-9_.]*",
            False,
            "has underscores, a number in YAML 1.1 and text in YAML 1.2; leave them out",
        ),
        (
            r"[-+]?[0-9]+(?::[0-5]?[0-9])+(?:\.[0-9]*)?",
            True,
            "is a base-60 number in YAML 1.1 and text in YAML 1.2; quote it",
        ),
        (
            r"[-+]?\.[0-9]+|[-+]?[0-9]+\.|\+[0-9.]+",
            False,
            "is a number written short; write it like `0.5` or `5`",
        ),
        (r"[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN)", False, "is not a finite number"),
        (
            r"[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}.*",
            True,
            "is a date in YAML 1.1 and text in YAML 1.2; quote it",
        ),
    )
)


def read_document(text: str, file: str, errors: list[ScenarioError]) -> YamlNode | None:
    """Return the one document of `text`, or None where its syntax is beyond reading.

    Appends to `errors`; a value that is refused stays in the tree as REFUSED. Text that does not
    read as it stands is read with plain blanks and quotes instead of those of web pages.
    """
    if len(text) > MAX_CHARACTERS:
        errors.append(ScenarioError(file, 1, 1, f"longer than {MAX_CHARACTERS} characters"))
        return None
    if _unreadable(text, file, errors):
        return None
    return _read(text, file, 1, 0, errors)


def read_value(text: str, rank: int, offset: int, errors: list[ScenarioError]) -> YamlNode | None:
    """Return the value of override `rank` (from 1); `text` starts at column `offset` + 1."""
    if LINE_END.search(text):
        errors.append(ScenarioError("--set", rank, offset + 1, "an override is one line"))
        return None
    return _read(text, "--set", rank, offset, errors)


def _read(
    text: str, file: str, line: int, offset: int, errors: list[ScenarioError]
) -> YamlNode | None:
    found: list[ScenarioError] = []
    root = _Reader(file, line, offset, found).read(text)
    if found or (root is not None and _has_ragged_keys(root)):
        plain, dropped = plainer(text)
        if plain != text:
            found.clear()
            root = _Reader(file, line, offset, found, dropped).read(plain)
    errors += found
    return root


def refuse_unsettled(root: YamlNode, errors: list[ScenarioError]) -> None:
    """Refuse what YAML versions read differently where no field gave it a meaning."""
    if isinstance(root.content, Unsettled):
        errors.append(root.place.error(f"`{root.content}` {root.content.problem}"))
        root.content = REFUSED
    elif isinstance(root.content, list):
        for item in root.content:
            refuse_unsettled(item, errors)
    elif isinstance(root.content, dict):
        for key, item in list(root.content.items()):
            if isinstance(key, Unsettled):
                errors.append(root.keys[key].error(f"`{key}` {key.problem}"))
                del root.content[key]
            refuse_unsettled(item, errors)


def _unreadable(text: str, file: str, errors: list[ScenarioError]) -> bool:
    found = len(errors)
    for number, line in enumerate(LINE_END.split(text), 1):
        indent = line[: len(line) - len(line.lstrip(" \t"))]
        if "\t" in indent and line.strip():
            column = indent.index("\t") + 1
            errors.append(ScenarioError(file, number, column, "a tab indents; use spaces"))
        if line.startswith("%"):
            errors.append(ScenarioError(file, number, 1, "directives have no place here"))
        control = _CONTROL.search(line)
        if control:
            message = f"control character U+{ord(control[0]):04X}"
            errors.append(ScenarioError(file, number, control.start() + 1, message))
    return len(errors) > found


def _has_ragged_keys(node: YamlNode) -> bool:
    """Return whether a key, or the dash before it, touches something that looks like a blank."""
    if isinstance(node.content, dict):
        ends = (key.lstrip("-")[:1] + key[-1:] for key in node.content)
        return any(map(unseen, ends)) or any(map(_has_ragged_keys, node.content.values()))
    return isinstance(node.content, list) and any(_has_ragged_keys(item) for item in node.content)


class _Stop(Exception):
    """Reading cannot go on; the reason is among the errors."""


class _Reader:
    """Turn the events of one document into nodes."""

    def __init__(
        self,
        file: str,
        line: int,
        offset: int,
        errors: list[ScenarioError],
        dropped: Mapping[int, list[int]] | None = None,
    ) -> None:
        self.file = file
        self.line = line
        self.offset = offset
        self.errors = errors
        self.dropped = dropped or {}
        self.nodes = 0

    def read(self, text: str) -> YamlNode | None:
        from ruamel.yaml import YAML
        from ruamel.yaml.error import MarkedYAMLError, YAMLError

        events = YAML(typ="safe", pure=True).parse(text)
        try:
            return self._document(events)
        except _Stop:
            return None
        except MarkedYAMLError as error:
            place = self._place(error.problem_mark or error.context_mark)
            context = f" {error.context}" if error.context else ""
            self.errors.append(place.error(f"not YAML: {error.problem}{context}"))
        except YAMLError as error:
            self.errors.append(ScenarioError(self.file, self.line, 1, f"not YAML: {error}"))
        return None

    def _document(self, events: Iterator[Any]) -> YamlNode | None:
        root: YamlNode | None = None
        for event in events:
            name = type(event).__name__
            if name in ("StreamStartEvent", "StreamEndEvent", "DocumentEndEvent"):
                continue
            if name == "DocumentStartEvent":
                if root is not None:
                    self._refuse(event, "a second document; a file holds one scenario")
                    raise _Stop
            else:
                root = self._node(event, events, 1)
        if root is None:
            self.errors.append(ScenarioError(self.file, self.line, self.offset + 1, "empty"))
        return root

    def _node(self, event: Any, events: Iterator[Any], depth: int) -> YamlNode:
        self.nodes += 1
        if depth > MAX_DEPTH or self.nodes > MAX_NODES:
            limit = f"{MAX_DEPTH} levels deep" if depth > MAX_DEPTH else f"{MAX_NODES} values"
            self._refuse(event, f"more than {limit}")
            raise _Stop
        place = self._place(event.start_mark)
        name = type(event).__name__
        if name == "AliasEvent":
            self._refuse(event, f"alias *{event.anchor}: write the value out, or use `extends`")
            return YamlNode(place, REFUSED)
        if event.anchor is not None:
            self._refuse(event, f"anchor &{event.anchor}: write the value out, or use `extends`")
        if event.tag not in (None, "!"):
            self._refuse(event, f"tag {event.tag}: values have no tags here")
        if name == "ScalarEvent":
            return YamlNode(place, self._scalar(event, place))
        if name == "SequenceStartEvent":
            return YamlNode(place, list(self._items(events, depth)))
        return self._mapping(place, events, depth)

    def _items(self, events: Iterator[Any], depth: int) -> Iterator[YamlNode]:
        for event in events:
            if type(event).__name__ == "SequenceEndEvent":
                return
            yield self._node(event, events, depth + 1)

    def _mapping(self, place: SourcePlace, events: Iterator[Any], depth: int) -> YamlNode:
        content: dict[str, YamlNode] = {}
        keys: dict[str, SourcePlace] = {}
        for event in events:
            if type(event).__name__ == "MappingEndEvent":
                break
            key_node = self._node(event, events, depth + 1)
            value_event = next(events)
            if getattr(value_event, "value", None) == "" and value_event.style is None:
                # The parser places a value that is left out at the next token.
                value_event.start_mark = event.start_mark
                if re.fullmatch(r"[0-9]{3}", getattr(event, "value", "")):
                    message = "a comma ends a value inside braces; write the number without commas"
                    self.errors.append(key_node.place.error(f"`{event.value}`: {message}"))
                    continue
            value = self._node(value_event, events, depth + 1)
            key = key_node.content
            if isinstance(key, RefusedValue):
                continue
            if not isinstance(key, str):
                self.errors.append(key_node.place.error("a key is text; quote it if it is meant"))
            elif key == "<<":
                self.errors.append(key_node.place.error("merge key `<<`: use `extends`"))
            elif key in content:
                first = keys[key]
                self.errors.append(
                    key_node.place.error(f"`{key}` stands here twice; first at line {first.line}")
                )
            else:
                content[key] = value
                keys[key] = key_node.place
        return YamlNode(place, content, keys)

    def _scalar(self, event: Any, place: SourcePlace) -> Scalar | RefusedValue:
        text: str = event.value
        if event.style is not None:
            return text
        if _NOTHING.fullmatch(text):
            self.errors.append(place.error(f"{f'`{text}`' if text else 'nothing'} {_NO_VALUE}"))
            return REFUSED
        for pattern, is_text, message in _TRAPS:
            if pattern.fullmatch(text):
                return Unsettled(text, message, is_text)
        if text in ("true", "false"):
            return text == "true"
        if len(text) <= 40 and _INTEGER.fullmatch(text):
            return int(text)
        if len(text) <= 40 and _DECIMAL.fullmatch(text):
            return Decimal(text)
        return text

    def _place(self, mark: Any) -> SourcePlace:
        if mark is None:
            return SourcePlace(self.file, self.line, self.offset + 1)
        column = mark.column
        for before in self.dropped.get(mark.line, ()):
            column += before <= column
        shift = self.offset if mark.line == 0 else 0
        return SourcePlace(self.file, self.line + mark.line, column + 1 + shift)

    def _refuse(self, event: Any, message: str) -> None:
        self.errors.append(self._place(event.start_mark).error(message))


def reads_as_text(value: str) -> bool:
    """Return whether `value`, written plain, is read as that text by every YAML version."""
    if value in ("true", "false") or _INTEGER.fullmatch(value) or _DECIMAL.fullmatch(value):
        return False
    return not (_NOTHING.fullmatch(value) or any(trap[0].fullmatch(value) for trap in _TRAPS))


def written(plain: object) -> str:
    """Return plain values as YAML text that reads back as the same values."""
    from ruamel.yaml import YAML
    from ruamel.yaml.representer import RoundTripRepresenter

    class Representer(RoundTripRepresenter):
        """Print decimals exactly and quote what YAML versions would read differently."""

    def decimal(representer: Any, value: Decimal) -> Any:
        return representer.represent_scalar("tag:yaml.org,2002:float", str(value))

    def text(representer: Any, value: str) -> Any:
        style = None if value.isprintable() and reads_as_text(value) else '"'
        return representer.represent_scalar("tag:yaml.org,2002:str", value, style=style)

    Representer.add_representer(Decimal, decimal)
    Representer.add_representer(str, text)
    Representer.add_multi_representer(str, lambda each, value: text(each, str(value)))
    yaml = YAML()
    yaml.Representer = Representer
    yaml.width = 100
    yaml.indent(mapping=2, sequence=4, offset=2)
    stream = StringIO()
    yaml.dump(plain, stream)
    return stream.getvalue()
