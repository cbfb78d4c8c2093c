"""Parse a table or a log of incidents into their times, effects and targets."""

from __future__ import annotations

import re
from collections.abc import Hashable, Mapping, Sequence

from sim.inputs.units import compound_ns, header_unit
from sim.readers.table.files import CellTable, choose, read_table
from sim.readers.table.rows import flow_text
from sim.readers.table.times import TimeReader, lengths_ns, time_column
from sim.scenario.files.incident_events import Span, event_column, event_spans
from sim.scenario.files.incident_rows import IncidentRows, IncidentTable, ListedIncident
from sim.scenario.files.incident_targets import Cells, IncidentTargets
from sim.scenario.files.incident_targets import IncidentSetting as IncidentSetting
from sim.settings.labels import LabelColumns, label_named
from sim.settings.quantities import DURATION
from sim.settings.spellings import folded

ROLES = {
    "from": (
        *("from", "start", "begin", "since", "at", "started", "start time", "started at"),
        *("time", "timestamp", "event time", "start date", "date"),
    ),
    "until": (
        *("until", "end", "to", "ended", "resolved", "end time", "ended at", "resolved at"),
        "end date",
    ),
    "date": ("date",),
    "duration": ("duration", "lasting", "downtime"),
    "up": ("up", "value"),
    "event": ("event", "event type", "action", "transition", "state", "status", "type", "kind"),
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
_CALLED_OFF = {"cancelled", "canceled", "falsealarm", "falsepositive"}
_ONGOING = ("ongoing", "open", "never")
_PLACES = r"(?:currently)?(?:affected)?(?:location|place|region|zone)s?"


def parse_incidents(setting: IncidentSetting) -> IncidentTable:
    """Return the incidents in a file. Raises TableErrors."""
    source = setting.source
    table = read_table(source, ROLES)
    begin = time_column(table, "from", ROLES["from"]) or table.need("from")
    until = time_column(table, "until", ROLES["until"])
    clock = TimeReader(table, source, [begin, *filter(None, [until])])
    begins_ns = clock.times_ns(begin)
    for row, text in enumerate(table.texts(begin)):
        if text is None:
            table.complain(row, begin, "the cell is empty")
    ends_ns = _ends_ns(table, clock, begins_ns, begin, until)
    words = source.events or {}
    event, up = _log_columns(table, words, until, has_ends=bool(ends_ns))
    effects = _effects(table, event)
    is_series = up is not None
    labels = setting.validators.labels
    columns = _target_columns(table, labels, clock.zone_column, is_series=is_series)
    cells: list[Cells] = list(zip(*map(table.texts, columns), strict=True))
    for column in (each for each in table.others() if each not in columns and not up):
        _check_unused(table, column)
    if up is not None:
        # A row is about the same instance whatever its port.
        instances = [tuple(re.sub(":[0-9]+$", "", cell or "") for cell in row) for row in cells]
        series: Sequence[Hashable]
        series = table.texts("series") if "series" in table.headers else instances
        clock.settle(begin, begins_ns, series)
        listed = _down_times(table, up, begins_ns, series, instances)
    elif event is not None:
        clock.settle(begin, begins_ns)
        # If the ends state the effect too, it tells the overlapping incidents of one target apart.
        has_effects = (effect := table.find("effect")) and all(table.texts(effect))
        targets = [(it, has_effects and how[0]) for it, how in zip(cells, effects, strict=True)]
        listed = event_spans(table, event, words, begins_ns, targets)
    else:
        listed = [(row, at, ends_ns[row]) for row, at in enumerate(begins_ns) if at is not None]
    spans = [span for span in listed if span[1] != span[2]]
    _check_targets(table, IncidentTargets(setting, columns), {row: cells[row] for row, *_ in spans})
    table.check()
    firsts_ns = [at for _, at, _ in spans if ends_ns] or [at or 0 for at in begins_ns]
    start_ns = clock.stated_ns("start", source.start, min(firsts_ns))
    incidents = [
        ListedIncident(
            at - start_ns, None if end is None else end - start_ns, *effects[row], cells[row]
        )
        for row, at, end in spans
    ]
    unused = tuple(each for each in table.others() if each not in columns and not is_series)
    instant = len(listed) - len(spans)
    return IncidentTable(
        IncidentRows(columns, incidents, clock.text(start_ns)),
        table.account(*_length_remarks(spans)),
        instant,
        unused,
        table.is_whole(*columns) and bool(ends_ns) and not instant,
    )


def _log_columns(
    table: CellTable, words: Mapping[str, str], until: str | None, *, has_ends: bool
) -> tuple[str | None, str | None]:
    """Return the column of a log's events, or else that of a series `up`, if rows have no ends."""
    event = None if until else event_column(table, words)
    if has_ends:
        # A list of incidents often says whether each is `open` or `resolved`.
        if words or (event and folded(event) not in ("status", "state")):
            advice = f"`columns: {{{'until' if until else 'duration'}: none}}`"
            other = "remove `events`" if words else "add `columns: {event: none}`"
            table.fail(f"if each row is a start or an end, add {advice}; otherwise {other}")
        return None, None
    if not event and not words and (up := table.find("up")):
        return None, up
    if not (event := event or table.find("event")):
        table.fail(
            "no column is named `until`, `end`, `duration` or similar; for end times, "
            f"{choose('until')}; for durations, use `columns: {{duration: HEADER}}`; and for a "
            "log of starts and ends, `columns: {event: HEADER}`"
        )
    return table.take("event", event), None


def _check_targets(table: CellTable, targets: IncidentTargets, rows: Mapping[int, Cells]) -> None:
    """Note an error in each row that names no validator, unless an earlier row has its cells."""
    firsts: dict[Cells, int] = {}
    for row, cells in rows.items():
        if firsts.setdefault(cells, row) == row and (problem := targets.problem(cells)):
            table.complain(row, *problem)


def _length_remarks(spans: Sequence[Span]) -> list[str]:
    known = sorted(end_ns - at for _, at, end_ns in spans if end_ns is not None)
    ends = [DURATION.approximate(each, 3) for each in known[:1] + known[-1:]]
    remarks = []
    if known:
        remarks.append(f"incidents last {' to '.join(dict.fromkeys(ends))}")
    if len(spans) > len(known):
        remarks.append(f"{len(spans) - len(known):,} without an end")
    return remarks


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
    lengths = lengths_ns(table, ROLES["duration"], "from") if None in cells else None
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
) -> list[Span]:
    """Return the row, start and end of each time in which a series of an instance is 0.

    A series that ends with 0 is up again when another series of its instance is.
    """
    values = table.floats(column)
    table.complain_all(column, (values != 0) & (values != 1) & (values == values), "is not 0 or 1")
    samples = sorted((at, row) for row, at in enumerate(times_ns) if at is not None)
    last_ns = {series[row]: time_ns for time_ns, row in samples}
    down: dict[Hashable, dict[Hashable, tuple[int, int]]] = {}
    spans: list[Span] = []
    for time_ns, row in samples:
        own = down.setdefault(instances[row], {})
        if values[row] == 0:
            own.setdefault(series[row], (row, time_ns))
        elif values[row] == 1:
            ended = [each for each in own if each == series[row] or last_ns[each] < time_ns]
            spans += [(*own.pop(each), time_ns) for each in ended]
    return [*spans, *((*each, None) for own in down.values() for each in own.values())]


def _effects(table: CellTable, event: str | None) -> list[tuple[str, int]]:
    """Return the effect of each row, and its factor in millionths."""
    column = table.find("effect")
    of_factors = table.find("factor")
    if column is None or column == event:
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


def _target_columns(
    table: CellTable, labels: LabelColumns, time_zones: str, *, is_series: bool
) -> dict[str, str]:
    """Return the role of each column that selects validators. That of a label's is empty."""
    columns = {found: role for role in _TARGETS if (found := table.find(role))}
    columns |= {each: "" for each in table.others() if label_named(each, labels)}
    columns.pop(time_zones, None)
    _add_places(table, columns)
    if is_series and (own := table.find("validator")):
        # The other labels of a series only describe its instance.
        columns = {own: "validator"}
    if not columns:
        table.fail(
            "no column identifies what failed; name one `validator`, `region`, `zone`, "
            "`provider` or after a validator label, or select it with `columns: {where: HEADER}`"
        )
    return columns


def _add_places(table: CellTable, columns: dict[str, str]) -> None:
    """Use nested columns such as `location.region`, and else a column such as `locations`."""
    stated = table.source.columns or {}
    for role in (each for each in _TARGETS if each not in (*columns.values(), *stated)):
        ends = rf"(?i).*\.(?:{'|'.join(ROLES[role])})|(?:{'|'.join(ROLES[role])})\.(?:id|name)"
        if nested := [each for each in table.others() if re.fullmatch(ends, each)]:
            columns[table.take(role, nested[0])] = role
    if set(columns.values()) <= {"provider"} and "where" not in stated:
        bare = {each: folded(re.sub(r"\.(?:id|name)$", "", each)) for each in table.others()}
        if places := [each for each in bare if re.fullmatch(_PLACES, bare[each])]:
            columns[table.take("where", places[0])] = "where"
