"""Pairs the rows of a log with one event for the start of each incident and one for its end."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Hashable, Mapping, Sequence
from typing import TypeAlias

from sim.inputs.errors import some
from sim.readers.table.files import CellTable, choose
from sim.readers.table.rows import flow_text
from sim.settings.spellings import folded

Span: TypeAlias = tuple[int, int, int | None]
"""The row, the start and the end of an incident."""

_FAULT = "(?:fault|incident|outage|failure|crash|down(?:time)?|alert|alarm|maintenance|event)"
_NODE = "(?:node|host|validator|server|instance|service)?"
_STATES = {
    "start": f"{_NODE}(?:down|offline|unhealthy|unavailable|firing|alerting|alarm|problem)",
    "end": f"{_NODE}(?:up|online|healthy|available|ok|normal)",
}
"""A monitor may report a state again and again, whereas every change has its counterpart."""
_CHANGES = {
    "start": rf"{_FAULT}?(?:start|beg[iau]n|open|trigger|raise)(?:e?d)?{_FAULT}?"
    rf"|{_NODE}(?:fail(?:ed|ure)?|fault|crash(?:ed)?|outage)",
    "end": rf"{_FAULT}?(?:end|finish|close|clear|resolve)(?:e?d)?{_FAULT}?|{_FAULT}stop(?:ped)?"
    rf"|{_NODE}(?:recover|restore|repair|restart|fix)(?:e?d|y)?",
}


def event_column(table: CellTable, stated: Mapping[str, str]) -> str | None:
    """Return the column that `columns` names, or else the one whose words are starts and ends."""
    if "event" in (table.source.columns or ()):
        return table.find("event")
    found = [
        each
        for each in table.others()
        if set(_meanings(table, each, stated).values()) == {"start", "end"}
    ]
    if len(found) > 1:
        either = " or ".join(f"`{each}`" for each in found)
        table.fail(f"{either} could be the event; {choose('event')}")
    return found[0] if found else None


def _meanings(table: CellTable, column: str, stated: Mapping[str, str]) -> dict[str, str]:
    """Return `start`, `end` or an empty text for each word of a column."""
    own = {folded(word): meaning for word, meaning in stated.items()}
    usual = [*_STATES.items(), *_CHANGES.items()]
    found = {
        word: next((it for it, form in usual if re.fullmatch(form, folded(word))), "")
        for word in dict.fromkeys(filter(None, table.texts(column)))
    }
    starts = {folded(word) for word, meaning in found.items() if meaning == "start"}
    for word, meaning in found.items():
        # Beside `crashed`, it may be the node that has `started`.
        is_unclear = len(starts) > 1 and folded(word) in ("start", "started")
        found[word] = own.get(folded(word), "" if is_unclear else meaning)
    return found


def event_spans(
    table: CellTable,
    column: str,
    stated: Mapping[str, str],
    times_ns: Sequence[int | None],
    targets: Sequence[Hashable],
) -> list[Span]:
    """Return the incidents of a log. Each end closes the oldest open incident of its target."""
    meanings = _meanings(table, column, stated)
    if not all(meanings.values()) or not (stated or len(set(meanings.values())) == 2):
        listed = list(meanings)[:12]
        words = ", ".join(f"{flow_text(word)}: {meanings[word] or 'MEANING'}" for word in listed)
        table.fail(
            f"cannot tell which values of `{column}` ({some(listed)}) start and end incidents; add "
            f"`events: {{{words}}}` with `start` or `end` for each, and exclude other rows with "
            f"`where`; or if a column has the end times, {choose('until')}"
        )
    events = [(at, row) for row, at in enumerate(times_ns) if at is not None]
    if events and events[0][0] > events[-1][0]:
        events.reverse()  # Events at the same time keep their order in a log with the newest first.
    cells = table.texts(column)
    spans: list[Span] = []
    begun: dict[Hashable, deque[tuple[int, int]]] = {}
    overlapping: dict[Hashable, int] = {}
    for at_ns, row in sorted(events, key=lambda event: event[0]):
        word, own = cells[row] or "", begun.setdefault(targets[row], deque())
        meaning = meanings.get(word)
        is_state = meaning and re.fullmatch(_STATES[meaning], folded(word))
        if meaning == "end" and own:
            spans.append((*own.popleft(), at_ns))
        elif meaning == "start" and not own:
            own.append((row, at_ns))
            overlapping.pop(targets[row], None)
        elif meaning == "start" and not is_state:
            own.append((row, at_ns))
            overlapping[targets[row]] = row
        elif not is_state:
            _unpaired(table, column, row, "this end has no start" if word else "the cell is empty")
    for target, row in overlapping.items():
        if begun[target]:
            _unpaired(table, column, row, "this start overlaps another, and one of them has no end")
    return [*spans, *((*each, None) for own in begun.values() for each in own)]


def _unpaired(table: CellTable, column: str, row: int, problem: str) -> None:
    without = table.line(row).replace(" ", ": not ")
    table.complain(row, column, f"{problem}; complete the log, or add `where: {{{without}}}`")
