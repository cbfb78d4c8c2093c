"""Labels of validators, such as their hoster or client, and how a scenario selects by them.

Labels are the further columns of a file of validators. Names and values are compared without regard
to letter case, spacing or a final full stop, so `Acme Inc.` and `ACME Inc` are one hoster.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Annotated, Any, TypeAlias

from sim.settings.fields import Marker
from sim.settings.quantities import QuantityError

LabelColumns: TypeAlias = Mapping[str, Sequence[str]]
"""For each label, the value of every genesis validator. An empty text means that it has none."""
Wanted: TypeAlias = tuple[tuple[str, tuple[str, ...]], ...]
"""Labels, each with the values of which a validator must have one."""


@dataclass(frozen=True, slots=True)
class LabelValues(Marker):
    """Marks `{label: value}` or `{label: [value, ...]}`. Numbers and flags count as text."""

    def parse(self, value: object) -> Wanted:
        """Parse a map from labels to one value or a list of values. Raises QuantityError."""
        if not isinstance(value, dict) or not value:
            raise QuantityError("expected labels with their values, such as `{hoster: OVH}`")
        given = {name: each if isinstance(each, list) else [each] for name, each in value.items()}
        bad = tuple(
            (name, "expected a value or a list of values")
            for name, values in given.items()
            if not values or not all(map(_is_value, values))
        )
        if bad:
            raise QuantityError("bad labels", bad)
        return tuple((name, tuple(map(_text, values))) for name, values in given.items())

    def plain(self, value: Wanted) -> object:
        return {name: values[0] if len(values) == 1 else list(values) for name, values in value}

    def json_schema(self) -> dict[str, Any]:
        one = {"type": ["string", "number", "boolean"]}
        some = {"type": "array", "items": one, "minItems": 1}
        return {
            "type": "object",
            "minProperties": 1,
            "additionalProperties": {"oneOf": [one, some]},
        }


Labels: TypeAlias = Annotated[Wanted, LabelValues()]


def _is_value(value: object) -> bool:
    return isinstance(value, int | Decimal) or (isinstance(value, str) and bool(value.strip()))


def _text(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def fold_label(value: str) -> str:
    """Return the form in which two values of a label are compared."""
    return " ".join(unicodedata.normalize("NFKC", value).casefold().split()).removesuffix(".")


def label_named(name: str, labels: LabelColumns) -> str | None:
    """Return the label that `name` refers to, as the file spells it, or None if there is none."""

    def bare(text: str) -> str:
        return re.sub(r"[ _-]", "", fold_label(text))

    return name if name in labels else next((n for n in labels if bare(n) == bare(name)), None)


def ids_with_labels(wanted: Wanted, labels: LabelColumns) -> list[int]:
    """Return the validators that have one of the wanted values of every wanted label, ascending."""
    chosen: set[int] | None = None
    for name, values in wanted:
        accepted = set(map(fold_label, values))
        column = labels.get(label_named(name, labels) or "", ())
        found = {index for index, value in enumerate(column) if fold_label(value) in accepted}
        chosen = found if chosen is None else chosen & found
    return sorted(chosen or ())


def labels_text(wanted: Wanted) -> str:
    """Return a selection by labels in a few words, such as `hoster=OVH|Hetzner`."""
    return " ".join(f"{name}={'|'.join(values)}" for name, values in wanted)
