"""The reference pages of the scenario keys, faults, attacks and common values."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from notebooks.evidence.reference.links import anchor
from sim.docs.entries import Entry, code, paragraphs, sentence
from sim.docs.key_entries import entry_of
from sim.docs.keys import DocumentedKey, root

OWN_PAGES = {"faults": "faults.md", "adversaries": "attacks.md"}
COMMON = {
    "adversaries.silent.nodes": "selection of validators",
    "faults.link_delay.from": "group of validators",
    "adversaries.agent_spam.agents": "selection of agents",
    "adversaries.lookup_drop.nodes": "selection of DHT nodes",
    "adversaries.silent.when": "trigger",
    "faults.crash.every": "distribution of times",
    "agents.workload.transactions.arrivals": "process of arrivals",
    "agents.workload.messages.destinations": "distribution of destinations",
}
"""The values that many keys take, each with the key that serves as its example."""
_READING = ("sheet", "encoding", "decimal", "totals", "partial", "where", "units", "time_zone")
"""The keys that say how to read a table. A page describes them once for all its tables."""


class KeyPages:
    """Lays out the sections of the pages, so that a map that many keys take is described once."""

    def __init__(self) -> None:
        self._homes: dict[DocumentedKey, str] = {}
        self._titles = {root().at(path): title for path, title in COMMON.items()}
        self._firsts: dict[object, DocumentedKey] = {}
        """By a row or a text that sections may share: the first section that has it."""
        for key in self._titles:
            self._assign_to_page(key, "common-values.md")
        self._assign_to_page(root(), "scenario-keys.md")

    def text(self, page: str) -> str:
        """Return the sections of one page."""
        return paragraphs(*self._sections(page))

    def _assign_to_page(self, key: DocumentedKey, page: str) -> None:
        """Assign a key and its nested sections to `page`, unless they have a page of their own."""
        page = self._homes[key] = OWN_PAGES.get(key.path, page)
        for child in key.children.values():
            if child.is_kind or (child.children and self._home_of(child) is None):
                self._assign_to_page(child, page)

    def _home_of(self, key: DocumentedKey) -> DocumentedKey | None:
        """Return the key whose section describes the maps that `key` takes, if there is one."""
        if key in self._homes:
            return key
        wanted = set(map(id, key.maps))
        for other in self._homes:
            is_alike = len(key.maps) > 1 or key.default == other.default
            if is_alike and not other.is_kind and wanted <= set(map(id, other.maps)):
                return other
        return None

    def _heading(self, key: DocumentedKey) -> str:
        """Return the heading text of a key's section: its title, name or full path."""
        if key in self._titles:
            return sentence(self._titles[key]).rstrip(".")
        if key.parent in self._titles:
            return code(key.name)
        return code(key.path) if key.parent else "Top level"

    def _link_target(self, key: DocumentedKey, page: str) -> str:
        home = self._homes[key]
        return ("" if home == page else home) + anchor(self._heading(key))

    def _link(self, key: DocumentedKey, page: str) -> str:
        """Return the words for a key's maps, as a link to their section."""
        home = self._home_of(key)
        assert home is not None
        if key.is_kind:
            return f"[{code(key.name)}]({self._link_target(key, page)})"
        title = self._titles.get(home, "map with a `kind`" if key.has_kinds else "map")
        lacks = [name for name in home.children if name not in key.children]
        return f"a [{title}]({self._link_target(home, page)})" + (
            f" other than {code(*lacks)}" if lacks else ""
        )

    def _sections(self, page: str) -> Iterator[str]:
        """Yield the Markdown section of each key that is assigned to a page."""
        for key in (key for key, home in self._homes.items() if home == page):
            links = {
                name: self._link(child, page)
                for name, child in key.children.items()
                if child in self._homes or child.children
            }
            entry = entry_of(key, links)
            changes: dict[str, Any] = {"facts": ()}
            if key in self._titles or key.parent is None:
                changes["text"] = ""
            changes |= self._without_repeats(key, entry, page)
            if key.is_kind:
                changes["text"] = self._text_once(key, page)
            is_section = key in self._titles or "." not in key.path
            is_section |= key.path.rpartition(".")[0] in OWN_PAGES
            heading = f"{'##' if is_section else '###'} {self._heading(key)}"
            yield replace(entry, **changes).markdown(heading)

    def _link_from(self, key: DocumentedKey, other: DocumentedKey, page: str) -> str:
        """Return a link from the section of `key` to that of `other`."""
        is_sibling = other.is_kind and other.parent is key.parent
        label = code(other.name) if is_sibling else self._heading(other)
        return f"[{label}]({self._link_target(other, page)})"

    def _text_once(self, kind: DocumentedKey, page: str) -> str:
        """Return the description of a kind, or a link to an earlier kind that it also describes."""
        first = self._firsts.setdefault((kind.parent, kind.text), kind)
        if first is kind:
            return kind.text
        return f"This kind is described under {self._link_from(kind, first, page)}."

    def _without_repeats(self, key: DocumentedKey, entry: Entry, page: str) -> dict[str, Any]:
        """Replace the rows that an earlier section has too by links to that section."""
        rows = []
        earlier = dict[str, list[str]]()
        for name, row in zip(key.children, entry.rows, strict=True):
            first = key
            if name in _READING:
                first = self._firsts.setdefault((page, name, row[1]), key)
            elif key.is_kind:
                first = self._firsts.setdefault((key.parent, row), key)
            if first is key:
                rows.append(row)
            else:
                need = " (required)" if "required" in row[2] else ""
                earlier.setdefault(self._link_from(key, first, page), []).append(row[0] + need)
        facts = [(f"Keys as in {link}", ", ".join(names)) for link, names in earlier.items()]
        return {"rows": rows, "facts": facts}
