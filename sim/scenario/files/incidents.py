"""Turns a table of incidents into faults: reads its times, and finds the validators of each row."""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from sim.faults.base import Injection
from sim.faults.kinds import (
    Crash,
    Incidents,
    Partition,
    ProviderOutage,
    RegionOutage,
    SlowNode,
    ZoneOutage,
)
from sim.readers.table.files import CellTable, choose, folded, read_table, remembered
from sim.readers.table.rows import flow_text
from sim.readers.table.times import TimeReader, lengths_ns, time_column
from sim.readers.table.units import compound_ns, header_unit
from sim.scenario.geography import region_named
from sim.scenario.sections.chain import NetworkSettings
from sim.scenario.sections.validators import Validators
from sim.settings.labels import fold_label as folded_value
from sim.settings.labels import label_named
from sim.settings.quantities import DURATION
from sim.settings.selection import Ids, IdsEnd
from sim.world.network.regions import provider_of, spread_over_zones

ROLES = {
    "from": (
        *("from", "start", "begin", "since", "at", "started", "start time", "started at"),
        *("time", "timestamp", "start date", "date"),
    ),
    "until": (
        *("until", "end", "to", "ended", "resolved", "end time", "ended at", "resolved at"),
        "end date",
    ),
    "date": ("date",),
    "duration": ("duration", "lasting", "downtime"),
    "up": ("up", "value"),
    "validator": ("validator", "validators", "node", "nodes", "instance", "host"),
    "region": ("region", "regions"),
    "zone": ("zone", "availability zone"),
    "provider": ("provider",),
    "where": ("where", "target", "affected"),
    "effect": ("effect", "fault"),
    "factor": ("factor",),
}
_TARGETS = ("validator", "region", "zone", "provider", "where")
_EFFECTS = {
    **dict.fromkeys(("crash", "crashed", "down", "outage", "offline"), "crash"),
    **dict.fromkeys(("cutoff", "partition", "partitioned", "unreachable"), "cut_off"),
    **dict.fromkeys(("slow", "slownode"), "slow"),
}
_OUTAGES: dict[str, Any] = {"region": RegionOutage, "zone": ZoneOutage, "provider": ProviderOutage}
_CALLED_OFF = {"cancelled", "canceled", "falsealarm", "falsepositive"}
_ONGOING = ("ongoing", "open", "never")
_PLACES = r"(?:currently)?(?:affected)?(?:location|place|region|zone)s?"


class IncidentList(NamedTuple):
    """The incidents of a table that end after the start of the run, as injections.

    `start` is the time in the table at which the run starts. `earlier` counts the incidents before
    it, `unmatched` those that affect no validator, and `instant` those of no length.
    """

    injections: tuple[Injection, ...]
    start: str
    earlier: int
    unmatched: int
    instant: int
    unused_columns: tuple[str, ...]
    account: tuple[str, ...]


class _Match(NamedTuple):
    """The validators that a cell names. If it names one location, `scope` says of what kind."""

    nodes: frozenset[int]
    scope: str = ""
    name: str = ""


@dataclass(frozen=True, slots=True)
class IncidentSetting:
    """A table of incidents, with the sections of the scenario whose names it uses."""

    source: Incidents
    network: NetworkSettings
    validators: Validators


def injections_of(setting: IncidentSetting, index: int, duration_ns: int) -> list[Injection]:
    """Return the incidents that begin within a run, for the fault at `index` of the scenario."""
    found = read_incidents(setting).injections
    return [replace(each, index=index) for each in found if each.at_ns < duration_ns]


@remembered
def read_incidents(setting: IncidentSetting) -> IncidentList:
    """Return the incidents of a table in the order of their starts. Raises TableErrors."""
    source = setting.source
    table = read_table(setting.source, ROLES)
    begin = time_column(table, "from", ROLES["from"]) or table.need("from")
    until = time_column(table, "until", ROLES["until"])
    clock = TimeReader(table, source, [begin, *filter(None, [until])])
    begins_ns = clock.times_ns(begin)
    for row, text in enumerate(table.texts(begin)):
        if text is None:
            table.complain(row, begin, "the cell is empty")
    ends_ns = _ends_ns(table, clock, begins_ns, begin, until)
    up = None if ends_ns else table.find("up")
    if not ends_ns and up is None:
        table.fail(
            "no column is named `until`, `end`, `duration` or similar; for end times, "
            f"{choose('until')}, or for durations, use `columns: {{duration: HEADER}}`"
        )
    effects = _effects(table)
    targets = _Targets(table, setting, clock.zone_column, is_series=up is not None)
    for column in (each for each in table.others() if each not in targets.columns and not up):
        _check_unused(table, column)
    if up is not None:
        series = table.texts("series") if "series" in table.headers else targets.instances()
        clock.settle(begin, begins_ns, series)
        listed = _down_times(table, up, begins_ns, series, targets.instances())
    else:
        listed = [(row, at, ends_ns[row]) for row, at in enumerate(begins_ns) if at is not None]
    spans = [span for span in listed if span[1] != span[2]]
    matches = [targets.match(row) for row, _, _ in spans]
    table.check()
    firsts_ns = [at for _, at, _ in spans if up is None] or [at or 0 for at in begins_ns]
    start_ns = clock.stated_ns("start", source.start, min(firsts_ns))
    found = []
    earlier = 0
    for (row, begin_ns, end_ns), match in zip(spans, matches, strict=True):
        at_ns = source.simulated_ns(max(begin_ns - start_ns, 0))
        until_ns = (
            None if end_ns is None else max(source.simulated_ns(end_ns - start_ns), at_ns + 1)
        )
        if match.nodes and end_ns is not None and end_ns <= start_ns:
            earlier += 1
        elif match.nodes:
            found.append(_injection(match, *effects[row], at_ns, until_ns))
    found.sort(key=lambda each: (each.at_ns, each.nodes, each.kind, each.until_ns or 0))
    unmatched = sum(not match.nodes for match in matches)
    unused = [each for each in table.others() if each not in targets.columns and up is None]
    counts = earlier, unmatched, len(listed) - len(spans)
    known = sorted(end_ns - at for _, at, end_ns in spans if end_ns is not None)
    ends = [DURATION.approximate(each, 3) for each in known[:1] + known[-1:]]
    remarks = []
    if known:
        remarks.append(f"incidents last {' to '.join(dict.fromkeys(ends))}")
    if len(spans) > len(known):
        remarks.append(f"{len(spans) - len(known):,} without an end")
    account = table.account(*remarks)
    return IncidentList(tuple(found), clock.text(start_ns), *counts, tuple(unused), account)


def _check_unused(table: CellTable, column: str) -> None:
    """Note an error if an unused column says that some rows are no incidents, or no crashes."""
    cells = {folded(cell): cell for cell in table.texts(column) if cell}
    # A monitor's log has a row for each time that a node was up, too.
    harmless = _CALLED_OFF | ({"up", "online"} if {"down", "offline"} & cells.keys() else set())
    if column in table.filtered:
        return
    if found := [cell for key, cell in cells.items() if key in harmless]:
        advice = f"`where: {{{flow_text(column)}: not {found[0]}}}`, or list every value there"
        table.complain_of_file(f"`{column}` marks some rows as `{found[0]}`; add {advice}")
    is_effect = {"slow", "cutoff", "partition"} & cells.keys() and cells.keys() <= _EFFECTS.keys()
    if is_effect and not table.find("effect") and "effect" not in (table.source.columns or ()):
        advice = f"{choose('effect', column)}, or add `columns: {{effect: none}}`"
        table.complain_of_file(f"`{column}` may be the effect; {advice}")


def _ends_ns(
    table: CellTable, clock: TimeReader, begins_ns: list[int | None], begin: str, until: str | None
) -> list[int | None]:
    """Return the end of each row's incident, or None if it goes on. A series has no ends."""
    ends_ns: list[int | None] = [None] * len(table)
    if until:
        ends_ns = clock.ends_ns(until, begins_ns, _ONGOING)
    cells = table.texts(until) if until else [None]
    lengths = lengths_ns(table, ROLES["duration"]) if None in cells else None
    if not until and lengths is None:
        return []
    clock.settle(begin, begins_ns)
    column = table.find("duration") if until else None
    for row, text in enumerate(table.texts(column) if column else ()):
        if column and text and (at := begins_ns[row]) is not None and (end := ends_ns[row]):
            _check_length(table, column, row, text, end - at)
    for row, begin_ns in enumerate(begins_ns):
        length_ns = lengths[row] if lengths and not (until and cells[row]) else None
        if begin_ns is not None and length_ns is not None:
            ends_ns[row] = begin_ns + length_ns
        if begin_ns is not None and (end_ns := ends_ns[row]) is not None and end_ns < begin_ns:
            advice = f"correct it, or add `where: {{{table.line(row).replace(' ', ': not ')}}}`"
            problem = f"the incident ends before it starts; {advice}"
            table.complain(row, until or begin, problem)
    return ends_ns


def _check_length(table: CellTable, column: str, row: int, text: str, span_ns: int) -> None:
    """Note an error if a duration differs from the time between start and end beyond rounding."""
    unit = header_unit(table.stated_unit(column) or column, DURATION) or ""
    length_ns = compound_ns(text) or compound_ns(text + unit) or span_ns
    if abs(span_ns - length_ns) > max(10**9 if span_ns % (60 * 10**9) else 60e9, length_ns / 20):
        advice = "add `columns: {duration: none}` or `columns: {until: none}`"
        table.complain(row, column, f"`{text:.60}` contradicts the start and end; {advice}")


def _down_times(
    table: CellTable,
    column: str,
    times_ns: list[int | None],
    series: Sequence[Hashable],
    instances: Sequence[Hashable],
) -> list[tuple[int, int, int | None]]:
    """Return the row, start and end of each time in which a series of an instance is 0.

    A series that ends with 0 is up again when another series of its instance is.
    """
    values = table.floats(column)
    table.complain_all(column, (values != 0) & (values != 1) & (values == values), "is not 0 or 1")
    samples = sorted((at, row) for row, at in enumerate(times_ns) if at is not None)
    last_ns = {series[row]: time_ns for time_ns, row in samples}
    down: dict[Hashable, dict[Hashable, tuple[int, int]]] = {}
    spans: list[tuple[int, int, int | None]] = []
    for time_ns, row in samples:
        own = down.setdefault(instances[row], {})
        if values[row] == 0:
            own.setdefault(series[row], (row, time_ns))
        elif values[row] == 1:
            ended = [each for each in own if each == series[row] or last_ns[each] < time_ns]
            spans += [(*own.pop(each), time_ns) for each in ended]
    return [*spans, *((*each, None) for own in down.values() for each in own.values())]


def _effects(table: CellTable) -> list[tuple[str, int]]:
    """Return the effect of each row, and its factor in millionths."""
    column = table.find("effect")
    of_factors = table.find("factor")
    if column is None:
        return [("crash", 0)] * len(table)
    factors = table.decimals(of_factors) if of_factors else [None] * len(table)
    found = []
    for row, (text, factor) in enumerate(zip(table.texts(column), factors, strict=True)):
        effect = _EFFECTS.get(folded(text or "crash"), "")
        if not effect:
            table.complain(row, column, f"`{text}` is not one of: crash, cut_off, slow")
        elif effect == "slow" and (factor is None or not 1 <= factor <= 1000):
            table.complain(row, column, "`slow` requires a `factor` column, from 1 to 1000")
        found.append((effect, int((factor or 0) * 10**6)))
    return found


def _injection(
    match: _Match, effect: str, factor_micro: int, at_ns: int, until_ns: int | None
) -> Injection:
    """Return an incident as the fault that a scenario would state for it."""
    nodes = tuple(sorted(match.nodes))
    when: dict[str, Any] = {"at_ns": at_ns, "until_ns": until_ns}
    if effect == "slow":
        slow = SlowNode(kind="slow_node", nodes=Ids(ids=nodes), factor_micro=factor_micro, **when)
        return Injection(slow, 0, nodes, **when)
    if match.scope:
        keys = {"kind": f"{match.scope}_outage", f"{match.scope}s": (match.name,)}
        outage = _OUTAGES[match.scope](cut_off=effect == "cut_off", **keys, **when)
        return Injection(outage, 0, nodes, match.name, **when)
    if effect == "cut_off":
        cut = Partition(kind="partition", groups=(IdsEnd(ids=nodes),), **when)
        return Injection(cut, 0, nodes, groups=(nodes,), **when)
    return Injection(Crash(kind="crash", nodes=Ids(ids=nodes), **when), 0, nodes, **when)


class _Targets:
    """Finds the validators of a row: those that all its filled cells name."""

    def __init__(
        self, table: CellTable, setting: IncidentSetting, time_zones: str, *, is_series: bool
    ) -> None:
        self._table = table
        self._setting = setting
        self._regions = setting.validators.regions()
        self._labels = setting.validators.labels
        self.columns = {found: role for role in _TARGETS if (found := table.find(role))}
        """The role of each column that selects validators. That of a label's column is empty."""
        self.columns |= {each: "" for each in table.others() if label_named(each, self._labels)}
        self.columns.pop(time_zones, None)
        self._add_places()
        if is_series and (own := table.find("validator")):
            # The other labels of a series only describe its instance.
            self.columns = {own: "validator"}
        if not self.columns:
            table.fail(
                "no column identifies what failed; name one `validator`, `region`, `zone`, "
                "`provider` or after a validator label, or select it with "
                "`columns: {where: HEADER}`"
            )
        self._texts = {column: table.texts(column) for column in self.columns}
        self._known: dict[tuple[str | None, ...], _Match] = {}
        names = setting.source.names
        labels = {**self._labels, "name": names} if names else self._labels
        self._values = {
            name: _index(list(map(folded_value, each))) for name, each in labels.items()
        }
        self._names = labels
        self._places = {
            "region": _index(self._regions),
            "zone": _index(spread_over_zones(self._regions)),
            "provider": _index(list(map(provider_of, self._regions))),
        }

    def instances(self) -> list[Hashable]:
        """Return what each row is about, whatever its port."""
        rows = map(self.cells, range(len(self._table)))
        return [tuple(re.sub(":[0-9]+$", "", cell or "") for cell in row) for row in rows]

    def _add_places(self) -> None:
        """Use nested columns such as `location.region`, and else a column such as `locations`."""
        table = self._table
        stated = self._table.source.columns or {}
        for role in (each for each in _TARGETS if each not in (*self.columns.values(), *stated)):
            ends = rf"(?i).*\.(?:{'|'.join(ROLES[role])})|(?:{'|'.join(ROLES[role])})\.(?:id|name)"
            if nested := [each for each in table.others() if re.fullmatch(ends, each)]:
                self.columns[table.take(role, nested[0])] = role
        if set(self.columns.values()) <= {"provider"} and "where" not in stated:
            bare = {each: folded(re.sub(r"\.(?:id|name)$", "", each)) for each in table.others()}
            if places := [each for each in bare if re.fullmatch(_PLACES, bare[each])]:
                self.columns[table.take("where", places[0])] = "where"

    def cells(self, row: int) -> tuple[str | None, ...]:
        """Return the cells of a row that select validators."""
        return tuple(texts[row] for texts in self._texts.values())

    def match(self, row: int) -> _Match:
        """Return the validators of a row. Note an error if there are none, unless it may skip."""
        if (cells := self.cells(row)) in self._known:
            return self._known[cells]
        filled = {column: text for column, text in zip(self.columns, cells, strict=True) if text}
        found = [self._cell(column, text) for column, text in filled.items()]
        nodes = frozenset.intersection(*(each.nodes for each in found)) if found else frozenset()
        is_refused = not nodes and self._setting.source.unmatched != "skip"
        if is_refused and not found:
            problem = "the row does not specify what failed; fill it in, or add `unmatched: skip`"
            self._table.complain(row, next(iter(self.columns)), problem)
        elif is_refused:
            column = next(
                (c for c, each in zip(filled, found, strict=True) if not each.nodes), None
            )
            named = " and ".join(f"`{text}`" for c, text in filled.items() if column in (c, None))
            advice = "correct it, or add `unmatched: skip`"
            if self.columns.get(column or "") == "validator":
                advice = "list the validators' names in `names`, or add `unmatched: skip`"
            self._table.complain(
                row, column or next(iter(filled)), f"no validator matches {named}; {advice}"
            )
        whole = (each for each in found if each.scope and each.nodes == nodes)
        return self._known.setdefault(cells, next(whole, _Match(nodes)))

    def _cell(self, column: str, text: str) -> _Match:
        """Return the targets in a cell: a single one, or else each item of a list."""
        found = self._first_match(column, text)
        if found.nodes or not re.search("[,;]", text):
            return found
        parts = [self._first_match(column, part.strip()).nodes for part in re.split("[,;]", text)]
        is_valid = all(parts) or self._setting.source.unmatched == "skip"
        return _Match(frozenset().union(*parts) if is_valid else frozenset())

    def _first_match(self, column: str, text: str) -> _Match:
        return next(
            (each for each in self._readings(column, text) if each.nodes), _Match(frozenset())
        )

    def _readings(self, column: str, text: str) -> Iterator[_Match]:
        """Yield what a text may name in a column, best first."""
        role = self.columns[column]
        if role in ("region", "zone", "where"):
            name, slash, zone = text.partition("/")
            region = region_named(self._setting.network, name) or name
            yield self._place("zone" if slash else "region", region + slash + zone)
        if role in ("provider", "where"):
            yield self._place("provider", {"azure": "az"}.get(text.lower(), text.lower()))
        label, equals, value = text.partition("=")
        wanted = [(column, text), *([(label.strip(), value)] if equals else [])]
        wanted += (
            [("name", text), ("name", text.rpartition(":")[0])]
            if role in ("validator", "where")
            else []
        )
        wanted += [("city", text)] if role in ("region", "where") else []
        wanted += [(each, text) for each in self._labels] * (role == "where")
        for label, value in wanted:
            index = self._values.get(label_named(label, self._names) or "", {})
            yield _Match(frozenset(index.get(folded_value(value), ()) if value else ()))
        if role in ("validator", "where"):
            count = len(self._regions)
            numbers = re.fullmatch(r"([0-9]{1,6})(?:\.0)?(?: ?- ?([0-9]{1,6}))?", text)
            if numbers and int(numbers[2] or numbers[1]) < count:
                yield _Match(frozenset(range(int(numbers[1]), int(numbers[2] or numbers[1]) + 1)))
            yield _Match(frozenset(range(count) if text.lower() in ("all", "*") else ()))

    def _place(self, scope: str, name: str) -> _Match:
        return _Match(frozenset(self._places[scope].get(name, ())), scope, name)


def _index(values: Sequence[str]) -> dict[str, list[int]]:
    """Return the validators that have each value."""
    found: dict[str, list[int]] = {}
    for node, value in enumerate(values):
        found.setdefault(value, []).append(node)
    return found
