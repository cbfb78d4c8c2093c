"""The keys of scenario files as a tree, read from the JSON Schema.

Where the key `kind` selects one of several maps, each kind is a node of the tree: the key `at` of a
crash is `faults.crash.at`. The items of a list have no node of their own.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal
from functools import cache, cached_property
from typing import Any, TypeAlias

from sim.docs.entries import code
from sim.scenario.formats.defaults import DEFAULTS
from sim.scenario.model import Scenario
from sim.scenario.schema import classes_in, committed_text, required_keys

Schema: TypeAlias = dict[str, Any]

OWN = "own"
"""Name of the kind that stands for a user-defined class."""
_MOST_CHOICES = 16
"""Longer lists of names, such as those of the metrics, are left out of tables."""
_EXCEPTIONS = {each.key: each.exception for each in DEFAULTS}


@dataclass(frozen=True, eq=False)
class DocumentedKey:
    """A key of a scenario file, or one kind of the maps that a key can hold."""

    name: str
    schema: Schema
    parent: DocumentedKey | None = None
    owner: Schema | None = None
    """The schema of the map that has this key. A kind has none."""
    text: str = ""
    default: Any = None
    alternatives: tuple[Schema, ...] = ()
    """Further schemas of the key, where its type depends on another key."""

    @cached_property
    def path(self) -> str:
        return f"{self.parent.path}.{self.name}".lstrip(".") if self.parent else ""

    @property
    def setting(self) -> str:
        """The path without the kinds, as `--set` names it."""
        if self.parent is None:
            return ""
        outer = self.parent.setting
        return outer if self.is_kind else f"{outer}.{self.name}".lstrip(".")

    @property
    def is_kind(self) -> bool:
        return self.parent is not None and self.owner is None

    @cached_property
    def maps(self) -> list[Schema]:
        """The schemas of the maps that the key holds, directly or as items."""
        return list(_object_schemas(self.schema))

    @property
    def has_kinds(self) -> bool:
        return len(self.maps) > 1 and all("kind" in each["properties"] for each in self.maps)

    @property
    def is_choice(self) -> bool:
        """Whether the key selects the form of its map, as `ids` and `random` do in a selection."""
        if self.parent is None or self.owner is None or len(self.parent.maps) < 2:
            return False
        firsts = {next(iter(each["properties"])) for each in self.parent.maps}
        return len(firsts) > 1 and self.name == next(iter(self.owner["properties"]))

    @property
    def is_required(self) -> bool:
        return self.default is None and self.name in (self.owner or {}).get("required", ())

    @cached_property
    def children(self) -> dict[str, DocumentedKey]:
        """The kinds that the key can hold, or else the keys of its map."""
        if self.has_kinds:
            return {
                name: DocumentedKey(name, each, self, text=each.get("description", ""))
                for each in self.maps
                for name in _kind_names(each)
            }
        names = dict.fromkeys(name for each in self.maps for name in each["properties"])
        if self.is_kind and self.name != OWN:
            del names["kind"]
        return {name: self._child(name) for name in names}

    def _child(self, name: str) -> DocumentedKey:
        """Build the named child key, with its description and default, from this key's schemas."""
        owners = [each for each in self.maps if name in each["properties"]]
        schema, *others = (each["properties"][name] for each in owners)
        text = schema.get("description", "")
        default = schema.get("default")
        if len(self.maps) == 1 and isinstance(self.default, dict):
            # The default of a whole section takes precedence over those of its class.
            default = self.default.get(name, default)
        if len(self.maps) > 1 and len(owners) == 1 and name == next(iter(owners[0]["properties"])):
            text = f"{owners[0].get('description', '')} {text}"
        if exception := _EXCEPTIONS.get(f"{self.setting}.{name}".lstrip(".")):
            text += f" {exception}"
        return DocumentedKey(name, schema, self, owners[0], text, default, tuple(others))

    def descendants(self) -> Iterator[DocumentedKey]:
        """Yield all keys and kinds below this one, parents first."""
        for child in self.children.values():
            yield child
            yield from child.descendants()

    def at(self, path: str) -> DocumentedKey:
        """Return the key at a dotted path below this one."""
        first, _, rest = path.partition(".")
        return self.children[first].at(rest) if rest else self.children[first]

    def takes(self, maps: str = "a map", *, in_full: bool = False) -> str:
        """Describe the values that the key takes, with their units and bounds.

        `maps` is the phrase for its maps. A long list of names is spelled out only `in_full`.
        """
        schemas = (self.schema, *self.alternatives)
        listed = (name for each in schemas for name in (item_schema(each) or each).get("enum", ()))
        names = list(dict.fromkeys(listed))
        if len(names) > _MOST_CHOICES and not in_full:
            many = "a list of names" if item_schema(self.schema) else "a name"
            return f"{many}; `creto-sim explain {self.path}` lists the choices"
        if "enum" in self.schema:
            return f"one of {code(*names)}"
        described = (_accepted_values_text(each, maps) for each in schemas)
        return ", or ".join(dict.fromkeys(described))


@cache
def root() -> DocumentedKey:
    """Return the top level of a scenario file."""
    schema = json.loads(committed_text(), parse_float=Decimal)
    # The schema requires little, because a file may take the rest from the one that it extends.
    for kind in classes_in(Scenario):
        described = schema if kind is Scenario else schema["$defs"].get(kind.__name__, {})
        described["required"] = required_keys(kind)
    return DocumentedKey("", schema)


def _object_schemas(schema: Schema) -> Iterator[Schema]:
    """Yield the object schemas that a schema allows, following references, unions and items."""
    if "$ref" in schema:
        yield root().schema["$defs"][schema["$ref"].rpartition("/")[2]]
    elif "properties" in schema:
        yield schema
    else:
        for inner in _alternatives(schema) or filter(None, [item_schema(schema)]):
            yield from _object_schemas(inner)


def _alternatives(schema: Schema) -> list[Schema]:
    return [*schema.get("oneOf", ()), *schema.get("anyOf", ())]


def item_schema(schema: Schema) -> Schema | None:
    """Return the schema of a list's items, or of the values of a map with free keys."""
    inner = schema.get("prefixItems", [schema.get("items")])[0] or schema.get(
        "additionalProperties"
    )
    return inner if isinstance(inner, dict) else None


def _kind_names(schema: Schema) -> list[str]:
    kind = schema["properties"]["kind"]
    return list(kind.get("enum", [kind.get("const", OWN)]))


def _accepted_values_text(schema: Schema, maps: str) -> str:
    """Describe the values that a schema accepts, using the text `maps` for nested objects."""
    if "$ref" in schema or "properties" in schema:
        return maps
    if choices := _alternatives(schema):
        return ", or ".join(dict.fromkeys(_accepted_values_text(each, maps) for each in choices))
    if "$comment" in schema:
        return str(schema["$comment"])
    if "const" in schema:
        return f"always {code(schema['const'])}"
    if "enum" in schema:
        return f"one of {code(*schema['enum'])}"
    inner = item_schema(schema)
    each = f", each item {_accepted_values_text(inner, maps)}" if inner else ""
    match schema.get("type"):
        case "array":
            is_pair = schema.get("minItems") == schema.get("maxItems") == 2
            return ("a list of two" if is_pair else "a list") + each
        case "object":
            return f"a map with names as its keys{each.replace('item', 'value', 1)}"
        case "integer" | ["integer", "string"] | "number" as number:  # The string is such as `1M`.
            what = "a number" if number == "number" else "an integer"
            if "minimum" not in schema:
                return what
            if schema["maximum"] >= 2**53:
                return f"{what}, {schema['minimum']:,} or more"
            return f"{what}, {schema['minimum']:,} to {schema['maximum']:,}"
        case "boolean":
            return "`true` or `false`"
        case "string":
            return "text"
    return "a single value"
