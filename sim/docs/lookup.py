"""Finding the entries of the reference by name, for `creto-sim explain`."""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from sim.docs import result_entries
from sim.docs.entries import Entry, code, first_sentence, paragraphs
from sim.docs.key_entries import entry_of
from sim.docs.keys import DocumentedKey, root

_MOST_SHOWN = 3
"""Up to this many entries are shown in full. More are listed by name."""
_LISTS = {
    "tables": result_entries.tables,
    "metrics": result_entries.metrics,
    "alerts": result_entries.alert_rules,
}


class UnknownName(ValueError):
    """The reference has no entry of a name. The message suggests similar names."""


class _Candidate(NamedTuple):
    names: tuple[str, ...]
    """The full name of an entry, followed by other spellings of it."""
    entry: Callable[[], Entry]
    is_repeat: bool = False
    """Whether an earlier candidate is the same key in another place."""


class ReferenceText(str):
    """A part of the reference in Markdown, which a notebook displays formatted."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)

    def _repr_markdown_(self) -> str:
        return str(self)


def explain(name: str = "") -> str:
    """Describe a scenario key, a kind of fault or attack, a table, a metric or an alert.

    The text is that of `creto-sim explain`, in Markdown. A notebook displays it formatted.

    Args:
        name: A key such as `"consensus.timer_base"`, or only its last part. `"tables"`, `"metrics"`
            and `"alerts"` list those, and the default lists the top-level keys.

    Raises:
        ValueError: If nothing has this name. The message suggests similar names.
    """
    if not isinstance(name, str):
        raise TypeError("expected a name; `sim.diagnosis(run)` explains what happened in a run")
    sections = (
        entry.markdown(f"**{entry.name}** ({entry.category})" if entry.name else entry.category)
        for entry in look_up(name)
    )
    return ReferenceText(paragraphs(*sections))


def look_up(name: str) -> list[Entry]:
    """Return the entries that have a name, or else those whose dotted path ends in it.

    Letter case, hyphens and list indices are ignored, so `Faults.0.at` is `faults.at`. The empty
    name is the top level of a scenario. Raises UnknownName.
    """
    steps = re.findall(r"[^.\[\]\s:`]+", name.lower().replace("-", "_"))
    wanted = ".".join(step for step in steps if not step.isdigit())
    if not name.strip():
        text = "Name one of these keys to see more, or name tables, metrics or alerts."
        return [replace(entry_of(root()), category="The top level of a scenario", text=text)]
    candidates = list(_all_named_entries())
    exact = [each for each in candidates if wanted in each.names]
    ending = [each for each in candidates if any(n.endswith(f".{wanted}") for n in each.names)]
    found = exact or ending
    found = [each for each in found if not each.is_repeat] or found
    if not found:
        raise UnknownName(f"no entry is named `{name}`; {_suggestion(wanted, candidates)}")
    if len(found) <= _MOST_SHOWN:
        return [each.entry() for each in found]
    text = f"{len(found)} entries match. Name one of them to see more."
    return [_list_entry(wanted, text, [each.entry() for each in found])]


def _all_named_entries() -> Iterator[_Candidate]:
    """Yield every key, list and result entry of the reference with the names that find it."""
    seen: set[object] = set()
    for key in root().descendants():
        same = key.name, key.text, key.takes(), repr(key.default)
        yield _Candidate((key.path, _without_kinds(key)), partial(entry_of, key), same in seen)
        seen.add(same)
    groups = {name: entries() for name, entries in _LISTS.items()}
    for name, entries in groups.items():
        text = "Name one of these to see more."
        yield _Candidate((name,), partial(_list_entry, name, text, entries))
    groups["tables"] += result_entries.columns()
    groups["alerts"] += result_entries.alert_metrics()
    for group, entries in groups.items():
        for entry in entries:
            bare = re.sub(r"_(ns|ppm)$", "", entry.name)
            names = entry.name, bare, f"{group}.{entry.name}", f"{group}.{bare}"
            yield _Candidate(names, partial(replace, entry))


def _without_kinds(key: DocumentedKey) -> str:
    """Return the path of a key as `--set` takes it, which leaves out the kinds above the key."""
    steps = [key.name]
    while key.parent is not None and key.parent.parent is not None:
        key = key.parent
        steps += [key.name] if not key.is_kind else []
    return ".".join(reversed(steps))


def _list_entry(name: str, text: str, entries: list[Entry]) -> Entry:
    rows = [(code(entry.name), first_sentence(entry.text)) for entry in entries]
    return Entry(name=name, category="list", text=text, heads=("Name", "Description"), rows=rows)


def _suggestion(wanted: str, candidates: list[_Candidate]) -> str:
    """Suggest the names that are spelled like `wanted`, contain it, or are described with it."""
    length = wanted.count(".") + 1
    by_end: dict[str, str] = {}
    for each in sorted(candidates, key=lambda each: each.names[0].count(".")):
        for name in each.names:
            by_end.setdefault(".".join(name.split(".")[-length:]), each.names[0])
    close = difflib.get_close_matches(wanted[:100], by_end, cutoff=0.8)
    close = close or [end for end in by_end if wanted and wanted in end]
    names = list(dict.fromkeys(by_end[end] for end in close))[:5]
    if names:
        return f"did you mean {' or '.join(map(code, names))}?"
    if len(wanted) > 2:
        word = re.compile(rf"\b{re.escape(wanted.replace('_', ' '))}", re.IGNORECASE)
        found = (each for each in candidates if not each.is_repeat)
        names = [each.names[0] for each in found if word.search(each.entry().text)]
        if names:
            return f"it occurs in the description of {', '.join(map(code, names[:8]))}"
    return "`creto-sim explain` lists the top-level keys"
