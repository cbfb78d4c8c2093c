"""Reads YAML and JSON into a tree whose values know their place in the file, and writes YAML.

Numbers stay exact, as int or Decimal. A plain scalar that YAML 1.1 and 1.2 read differently (`on`,
`1e3`, `0123`) stays an `AmbiguousScalar` until the field that it belongs to gives it a meaning.
Aliases and merge keys are expanded, and the limits on size apply to the expanded tree. This module
knows nothing about the keys of a scenario.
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
MAX_SCALAR = 4_096
"""The most characters in one key or value."""

Scalar: TypeAlias = str | int | bool | Decimal


@dataclass(frozen=True, slots=True)
class SourcePlace:
    """The place of a value or a key in a file. Lines and columns count from 1."""

    file: str
    line: int
    column: int

    def error(self, message: str) -> ScenarioError:
        return ScenarioError(self.file, self.line, self.column, message)


class RefusedValue:
    """Replaces a value that was already refused, so that it is reported only once."""

    def __repr__(self) -> str:
        return "Refused()"


REFUSED = RefusedValue()


class NullValue(RefusedValue):
    """A null. Unless its field gives it a meaning, `refuse_unsettled` reports it.

    `text` is `null` or `~` as written, or empty if no value was written after the key.
    """

    def __init__(self, text: str) -> None:
        self.text = text


class AmbiguousScalar(str):
    """A plain scalar that YAML versions read differently, as it was written.

    `problem` is the error message for a field that does not settle it. `is_text` is true if YAML
    1.2 reads it as text.
    """

    problem: str
    is_text: bool

    def __new__(cls, text: str, problem: str, is_text: bool) -> AmbiguousScalar:
        self = super().__new__(cls, text)
        self.problem = problem
        self.is_text = is_text
        return self


@dataclass(slots=True)
class YamlNode:
    """A value with its place. For a map, `keys` holds the places of the keys.

    The content is None for a null to which its field has given a meaning.
    """

    place: SourcePlace
    content: Scalar | RefusedValue | list[YamlNode] | dict[str, YamlNode] | None
    keys: dict[str, SourcePlace] = field(default_factory=dict)

    def copy(self) -> YamlNode:
        """Return a copy that shares no map or list with this value."""
        content = self.content
        if isinstance(content, dict):
            content = {key: node.copy() for key, node in content.items()}
        elif isinstance(content, list):
            content = [node.copy() for node in content]
        return YamlNode(self.place, content, dict(self.keys))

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
_SURROGATE = re.compile(r"[\ud800-\udfff]")
_VERSION = re.compile(r"%YAML +1\.[0-9] *(?:#.*)?")
_LONGEST_NUMBER = 40
_TAG = "tag:yaml.org,2002:"
_TAGS = ("str", "int", "float", "bool", "null", "seq", "map", "python/tuple")
"""Tags that YAML libraries write for ordinary values."""
_TRAPS: tuple[tuple[re.Pattern[str], bool, str], ...] = tuple(
    (re.compile(pattern, re.ASCII), is_text, message)
    for pattern, is_text, message in (
        (
            r"(?i:yes|no|on|off|y|n)",
            True,
            "is a boolean in YAML 1.1 and text in YAML 1.2; write `true` or `false`, or quote it",
        ),
        (r"True|TRUE|False|FALSE", False, "must be written as `true` or `false`"),
        (
            r"[-+]?0[0-9]+(?:\.[0-9]*)?",
            False,
            "has a leading zero, which means octal in YAML 1.1; remove the zero, or quote it if it "
            "is text",
        ),
        (
            r"[-+]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)[eE][-+]?[0-9]+",
            False,
            "has an exponent; write the number in full",
        ),
        (r"[-+]?0[xXoObB][0-9a-fA-F]+", False, "is not decimal; write the number in decimal"),
        (
            r"[-+]?[0-9][0-9_]*_[0-9_.]*",
            False,
            "has underscores, so it is a number in YAML 1.1 and text in YAML 1.2; remove them",
        ),
        (
            r"[-+]?[0-9]+(?::[0-5]?[0-9])+(?:\.[0-9]*)?",
            True,
            "is a base-60 number in YAML 1.1 and text in YAML 1.2; quote it",
        ),
        (
            r"[-+]?\.[0-9]+|[-+]?[0-9]+\.|\+[0-9.]+",
            False,
            "is an abbreviated number; write it like `0.5` or `5`",
        ),
        (r"[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN)", False, "is not a finite number"),
        (
            r"[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}.*",
            True,
            "is a date in YAML 1.1 and text in YAML 1.2; quote it",
        ),
    )
)


def read_document(
    text: str, file: str, errors: list[ScenarioError], scale: int = 1
) -> YamlNode | None:
    """Return the only document in `text`, or None if a syntax error prevents reading it.

    Errors are appended to `errors`, and a refused value stays in the tree as REFUSED. If the text
    cannot be read as it is, it is read again with the special spaces and quotes of web pages
    replaced by plain ones. `scale` multiplies the limits on its size.
    """
    if len(text) > (most := scale * MAX_CHARACTERS):
        errors.append(ScenarioError(file, 1, 1, f"the file is longer than {most} characters"))
        return None
    prepared = _preprocess(text, file, errors)
    return None if prepared is None else _read(prepared, file, 1, 0, errors, scale)


def read_value(text: str, rank: int, offset: int, errors: list[ScenarioError]) -> YamlNode | None:
    """Return the value of the `rank`-th override, from 1. `text` starts after `offset` columns."""
    if LINE_END.search(text):
        errors.append(ScenarioError("--set", rank, offset + 1, "an override must be one line"))
        return None
    return _read(text, "--set", rank, offset, errors)


def _is_left_out(event: Any) -> bool:
    """Return whether an event is the null that the parser makes where nothing is written."""
    return getattr(event, "value", None) == "" and event.style is None


def _read(
    text: str, file: str, line: int, offset: int, errors: list[ScenarioError], scale: int = 1
) -> YamlNode | None:
    """Parse YAML, retrying with plain spaces and quotes if needed, and append to `errors`."""
    found: list[ScenarioError] = []
    root = _YamlReader(file, line, offset, found).read(text, scale)
    if found or (root is not None and _has_ragged_keys(root)):
        plain, dropped = plainer(text)
        if plain != text:
            found.clear()
            root = _YamlReader(file, line, offset, found, dropped).read(plain, scale)
    errors += found
    return root


def refuse_unsettled(root: YamlNode, errors: list[ScenarioError], advice: str = "") -> None:
    """Report the nulls and the ambiguous scalars to which no field has given a meaning.

    `advice` ends the message if `root` itself has no value.
    """
    if isinstance(root.content, NullValue):
        found = f"`{root.content.text}` is not allowed here" if root.content.text else "no value"
        remedy = f"write a value, or remove the key or item{'' if root.content.text else advice}"
        errors.append(root.place.error(f"{found}; {remedy}"))
        root.content = REFUSED
    elif isinstance(root.content, AmbiguousScalar):
        errors.append(root.place.error(f"`{root.content}` {root.content.problem}"))
        root.content = REFUSED
    elif isinstance(root.content, list):
        for item in root.content:
            refuse_unsettled(item, errors)
    elif isinstance(root.content, dict):
        line = None
        for key, item in list(root.content.items()):
            if isinstance(key, AmbiguousScalar):
                errors.append(root.keys[key].error(f"`{key}` {key.problem}"))
                del root.content[key]
            # In `{hoster: Acme, Inc}`, YAML takes `Inc` for a second key.
            comma = "; text that contains a comma must be quoted"
            refuse_unsettled(item, errors, comma * (item.place.line == line))
            line = item.place.line


def _preprocess(text: str, file: str, errors: list[ScenarioError]) -> str | None:
    """Return the text without `%YAML`, JSON comments and harmless tabs, or None after errors."""
    found = len(errors)
    lines = LINE_END.split(text)
    preamble = ("#", "%", "---", "//")
    significant = (line.strip() for line in lines if not line.strip().startswith(preamble))
    is_json = next(filter(None, significant), "").startswith("{")
    for index, line in enumerate(lines):
        body = line.lstrip(" \t")
        tab = line.find("\t", 0, len(line) - len(body))
        if tab >= 0 and body.strip() and (is_json or body.startswith("#")):
            lines[index] = body.rjust(len(line))
        elif tab >= 0 and body.strip():
            message = "this line is indented with a tab; YAML needs spaces"
            errors.append(ScenarioError(file, index + 1, tab + 1, message))
        if _VERSION.fullmatch(line) or (is_json and body.startswith("//")):
            lines[index] = ""
        elif line.startswith("%"):
            message = "only the `%YAML 1.x` directive is supported"
            errors.append(ScenarioError(file, index + 1, 1, message))
        if control := _CONTROL.search(line):
            message = f"control character U+{ord(control[0]):04X} is not allowed"
            errors.append(ScenarioError(file, index + 1, control.start() + 1, message))
    return None if len(errors) > found else "\n".join(lines)


def _has_ragged_keys(node: YamlNode) -> bool:
    """Return whether a key, or the dash before it, touches a special or invisible space."""
    if isinstance(node.content, dict):
        # A key without a value may be a whole `key: value` whose space was not a plain one.
        ends = (
            key if isinstance(value.content, NullValue) else key.lstrip("-")[:1] + key[-1:]
            for key, value in node.content.items()
        )
        return any(map(unseen, ends)) or any(map(_has_ragged_keys, node.content.values()))
    return isinstance(node.content, list) and any(_has_ragged_keys(item) for item in node.content)


class _Stop(Exception):
    """Reading cannot continue. The reason has been added to the errors."""


class _YamlReader:
    """Turns the parser's events for one document into nodes."""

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
        self.nodes = self.characters = 0
        self.anchors: dict[str, YamlNode] = {}

    def read(self, text: str, scale: int) -> YamlNode | None:
        """Parse a document into a tree, or record a fatal error and return None.

        `scale` multiplies the limits on the numbers of nodes and characters.
        """
        from ruamel.yaml import YAML
        from ruamel.yaml.error import MarkedYAMLError, YAMLError

        self.most_nodes = scale * MAX_NODES
        self.most_characters = scale * MAX_CHARACTERS
        events = YAML(typ="safe", pure=True).parse(text)
        try:
            return self._document(events)
        except _Stop:
            return None
        except MarkedYAMLError as error:
            place = self._place(error.problem_mark or error.context_mark)
            context = f" {error.context}" if error.context else ""
            self.errors.append(place.error(f"not valid YAML: {error.problem}{context}"))
        except (YAMLError, ValueError, OverflowError) as error:  # The last two: "\UFFFFFFFF".
            self.errors.append(ScenarioError(self.file, self.line, 1, f"not valid YAML: {error}"))
        return None

    def _document(self, events: Iterator[Any]) -> YamlNode | None:
        """Return the root of the only document. Record an error if there is none or a second."""
        root: YamlNode | None = None
        for event in events:
            name = type(event).__name__
            if name == "DocumentStartEvent":
                start = event
            elif name.startswith(("Stream", "Document")) or _is_left_out(event):
                continue  # An empty document, such as the one after a closing `---`, is skipped.
            elif root is not None:
                self._refuse(start, "a second YAML document starts here; only one is allowed")
                raise _Stop
            else:
                root = self._node(event, events, 1)
        if root is None:
            what = "value" if self.file == "--set" else "file"
            self.errors.append(
                ScenarioError(self.file, self.line, self.offset + 1, f"the {what} is empty")
            )
        return root

    def _node(self, event: Any, events: Iterator[Any], depth: int) -> YamlNode:
        """Build the node that starts at `event`, consuming its events and resolving aliases."""
        place = self._place(event.start_mark)
        name = type(event).__name__
        if name == "AliasEvent":
            if event.anchor not in self.anchors:
                message = f"alias *{event.anchor}: anchor &{event.anchor} is not defined above"
                self._refuse(event, message)
                return YamlNode(place, REFUSED)
            node = self._copy(self.anchors[event.anchor], place, depth)
            return YamlNode(place, node.content, node.keys)
        self._count(place, depth, getattr(event, "value", ""))
        if event.tag not in (None, "!") and event.tag.removeprefix(_TAG) not in _TAGS:
            self._refuse(event, f"tag {event.tag} is not supported; write the plain value")
        if name == "ScalarEvent":
            node = YamlNode(place, self._scalar(event, place))
        elif name == "SequenceStartEvent":
            node = YamlNode(place, list(self._items(events, depth)))
        else:
            node = self._mapping(place, events, depth)
        if event.anchor is not None:
            self.anchors[event.anchor] = node
        return node

    def _count(self, place: SourcePlace, depth: int, content: object) -> None:
        """Count one more value, and stop reading if that exceeds a limit."""
        self.nodes += 1
        self.characters += len(content) if isinstance(content, str) else 0
        if depth > MAX_DEPTH:
            limit = f"nested more than {MAX_DEPTH} levels deep"
        elif self.nodes > self.most_nodes:
            limit = f"more than {self.most_nodes} values, with aliases expanded"
        elif self.characters > self.most_characters:
            limit = f"longer than {self.most_characters} characters, with aliases expanded"
        else:
            return
        self.errors.append(place.error(limit))
        raise _Stop

    def _copy(self, node: YamlNode, alias: SourcePlace, depth: int) -> YamlNode:
        """Return a copy of an anchored value, so that changing one use leaves the others alone."""
        content = node.content
        self._count(alias, depth, content)
        if isinstance(content, list):
            content = [self._copy(item, alias, depth + 1) for item in content]
        elif isinstance(content, dict):
            for key in content:
                self._count(alias, depth + 1, key)
            content = {key: self._copy(item, alias, depth + 1) for key, item in content.items()}
        return YamlNode(node.place, content, dict(node.keys))

    def _items(self, events: Iterator[Any], depth: int) -> Iterator[YamlNode]:
        """Yield the items of a YAML sequence, consuming the events up to its end."""
        for event in events:
            if type(event).__name__ == "SequenceEndEvent":
                return
            yield self._node(event, events, depth + 1)

    def _mapping(self, place: SourcePlace, events: Iterator[Any], depth: int) -> YamlNode:
        """Consume a YAML map's events and return its node, applying `<<` and recording bad keys."""
        content: dict[str, YamlNode] = {}
        keys: dict[str, SourcePlace] = {}
        merged: list[YamlNode] = []
        for event in events:
            if type(event).__name__ == "MappingEndEvent":
                break
            key_node = self._node(event, events, depth + 1)
            value_event = next(events)
            if _is_left_out(value_event):
                # The parser places a value that is left out at the next token.
                value_event.start_mark = event.start_mark
                if re.fullmatch(r"[0-9]{3}", getattr(event, "value", "")):
                    message = "a comma ends a value inside braces; write the number without commas"
                    self.errors.append(key_node.place.error(f"`{event.value}`: {message}"))
                    continue
            value = self._node(value_event, events, depth + 1)
            key = key_node.content
            if key is REFUSED:
                continue
            if not isinstance(key, str) or _SURROGATE.search(key):
                self.errors.append(key_node.place.error("a key must be text; put it in quotes"))
            elif key == "<<":
                merged += value.content if isinstance(value.content, list) else [value]
            elif key in content:
                first = keys[key]
                self.errors.append(
                    key_node.place.error(f"duplicate key `{key}`, first seen at line {first.line}")
                )
            else:
                content[key] = value
                keys[key] = key_node.place
        # The map's own keys win over merged ones, and an earlier merged map over a later one.
        inherited: dict[str, YamlNode] = {}
        for source in merged:
            if isinstance(source.content, dict):
                inherited |= {k: item for k, item in source.content.items() if k not in inherited}
                keys = source.keys | keys
            elif source.content is not REFUSED:
                self.errors.append(source.place.error("the merge key `<<` needs a map or maps"))
        return YamlNode(place, inherited | content, keys)

    def _scalar(self, event: Any, place: SourcePlace) -> Scalar | RefusedValue:
        """Convert a scalar to its typed value, marking null, ambiguous and overlong ones."""
        text: str = event.value
        if len(text) > MAX_SCALAR:
            self.errors.append(place.error(f"this value is longer than {MAX_SCALAR} characters"))
            return REFUSED
        is_typed = event.tag not in (None, "!")
        if event.tag == f"{_TAG}str" or (event.style is not None and not is_typed):
            # JSON escapes a character above U+FFFF, such as an emoji, as two UTF-16 surrogates.
            return text.encode("utf-16", "surrogatepass").decode("utf-16", "surrogatepass")
        if _NOTHING.fullmatch(text):
            return NullValue(text)
        if len(text) > _LONGEST_NUMBER:
            return text
        for pattern, is_text, message in _TRAPS:
            if pattern.fullmatch(text):
                return AmbiguousScalar(text, message, is_text)
        if text in ("true", "false"):
            return text == "true"
        if _INTEGER.fullmatch(text):
            return int(text)
        return Decimal(text) if _DECIMAL.fullmatch(text) else text

    def _place(self, mark: Any) -> SourcePlace:
        """Convert a parser's mark to a line and column in the original source."""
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
    """Return whether every YAML version reads `value` as this text if it is not quoted."""
    if value in ("true", "false", "<<") or _INTEGER.fullmatch(value) or _DECIMAL.fullmatch(value):
        return False
    return not (_NOTHING.fullmatch(value) or any(trap[0].fullmatch(value) for trap in _TRAPS))


def yaml_text(plain: object) -> str:
    """Return plain values as YAML text that reads back as the same values."""
    from ruamel.yaml import YAML
    from ruamel.yaml.representer import RoundTripRepresenter

    class Representer(RoundTripRepresenter):
        """Prints decimals exactly, and quotes text that YAML versions would read differently."""

    def decimal(representer: Any, value: Decimal) -> Any:
        return representer.represent_scalar("tag:yaml.org,2002:float", str(value))

    def text(representer: Any, value: str) -> Any:
        style = None if value.isprintable() and reads_as_text(value) else '"'
        return representer.represent_scalar("tag:yaml.org,2002:str", value, style=style)

    def null(representer: Any, value: None) -> Any:
        return representer.represent_scalar("tag:yaml.org,2002:null", "null")

    Representer.add_representer(type(None), null)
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
