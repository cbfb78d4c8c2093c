"""The reference entries of scenario keys."""

from __future__ import annotations

from collections.abc import Mapping

from sim.docs.entries import Entry, code, first_sentence, sentence
from sim.docs.key_examples import as_yaml, example_of, inline, value_of
from sim.docs.keys import DocumentedKey


def entry_of(key: DocumentedKey, links: Mapping[str, str] | None = None) -> Entry:
    """Return the entry of a key or a kind. `links` describes the maps of its children by name."""
    links = links or {}
    heads: tuple[str, ...] = ("Key", "Description", "Default")
    rows: list[tuple[str, ...]] = []
    for name, child in key.children.items():
        if child.is_kind:
            heads = ("Kind", "Description")
            rows.append((links.get(name, code(name)), first_sentence(child.text)))
        else:
            takes = sentence(child.takes(links.get(name) or _maps_of(child)))
            rows.append((code(name), f"{child.text} {takes}", _default(child)))
    facts = []
    if not key.children:
        facts = [("Value", key.takes(in_full=True)), ("Default", _default(key, with_example=False))]
    return Entry(
        name=key.path,
        category="kind" if key.is_kind else "scenario key",
        text=key.text,
        facts=facts,
        example=as_yaml(example_of(key)) if key.parent else "",
        heads=heads,
        rows=rows,
    )


def _maps_of(key: DocumentedKey) -> str:
    """Describe the maps that a key takes by their kinds or their keys."""
    if key.has_kinds:
        return f"a map whose `kind` is one of {code(*key.children)}"
    choices = [name for name, child in key.children.items() if child.is_choice]
    return f"a map with one of the keys {code(*choices)}" if choices else "a map"


def _default(key: DocumentedKey, *, with_example: bool = True) -> str:
    """Return a key's default, or for a key without one, whether it is required and an example."""
    if key.default is not None:
        is_section = isinstance(key.default, dict) and len(key.maps) == 1
        return "optional" if is_section else code(inline(key.default))
    need = "required" if key.is_required else "optional"
    if key.is_choice:
        need = "selects this form"
    if not with_example or key.children:
        return need
    return f"{need}; example: {code(inline(value_of(key)))}"
