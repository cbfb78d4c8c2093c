"""Decides which rows of a file of validators are its active set, with each validator once.

A column that `where` names is left to the user: no rule here looks at it.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from decimal import Decimal
from typing import TypeAlias

from sim.inputs.errors import some
from sim.inputs.units import BRACKETS
from sim.readers.table.files import CellTable
from sim.readers.table.rows import flow_text
from sim.readers.validators.exports import ChainExport
from sim.scenario.files.stake_amounts import rows_text
from sim.settings.quantities import plural
from sim.settings.spellings import folded

Stakes: TypeAlias = Sequence[Decimal] | None
"""The stake of each row, or None if the file has no stakes."""

_YES = ("true", "yes", "y", "t", "1", "x", "✓")
_NO = ("false", "no", "n", "f", "0", "✗")
_CODES = {"true", "false", "0", "1", "2", "3"}
_OUT = "jailed|tombstoned|inactive|unbond(?:ed|ing)|exited|retired|removed|disabled|deactivated"
_IN = "active|bonded|elected|activeset|validating|enabled"
_ABSENT = "offline|down|delinquent"
"""A validator that does not answer still has its seat, and its stake counts for the quorum."""
_STATUS = "(?:validator|bond|bonding|staking)?(?:status|state)"
_FLAG = re.compile(f"(?:is)?(?:{_OUT}|pendingactive|(?:in)?(?:{_IN}))")
_MAY_BE_STATUS = (
    r"(?:validat\w+|bond\w*|stak\w+|consensus|node)?(?:status|state)(?:code|id)?"
    r"|(?:is|in|can)?(?:validator|valset|validatorset|committee|consensus|producer|vot(?:e|er|ing))"
    r"|(?:validator|node)?set|(?:is)?(?:candidate|waiting|standby|selected|banned|kicked|observer)"
)
_ROLE = r".*roles?(?:name|id|type)?|(?:node|validator|peer|member|participant)(?:type|kind|class)"
_VOTES = "(?:validat(?:or|ing)|consensus|vot(?:er|ing)|(?:block)?producer|sealer|signer)"
_SERVES = (
    f"non{_VOTES}|rpc|api|sentry|seed|boot|full|light|archiv(?:e|al)|observer|learner|listener"
    "|relay|access|collection|execution|verification|gateway"
)
_MOST_CHOICES = 12
_SEATS = "paramsmax(?:providerconsensus)?validators$"
_JOINING = "pending(?:activ(?:e|ation)|initialized|queued)"
_STATUS_OUT = re.compile(
    rf"(?!.*(?:pending|(?:not?|un|never)(?:{_OUT}))).*(?:{_OUT}).*|not(?:{_IN})|pending"
    rf"|(?:{_STATUS})?{_JOINING}|(?:withdraw|candidate|waiting|standby).*|bondstatusunspecified"
)
"""A status such as `pending_removal` or `unjailed` is neither in nor out, so the user is asked."""
_STATUS_IN = re.compile(rf"(?:{_STATUS})?(?:{_IN}|current|online|pendinginactive).*|{_ABSENT}")
"""On Aptos, a validator that is `pending_inactive` votes until the epoch ends."""
_STATUS_STEMS = "pending|activ|bond|jail|exit|leav|remov|slash|vot|sign"
_MARKED = "(?:bondstatus)?(?:jailed|tombstoned|inactive|unbond(?:ed|ing))"
_PENALTIES = "(?:slashed|jaileduntil|exitepoch)$"
_NO_PENALTY = rf"(?i)1970-.*|0001-.*|1\.?84467.{{5,}}|never|none|null|n/a|-|{'|'.join(_NO)}"
"""Cosmos writes its first date, and Ethereum 2^64 - 1, for a validator that nothing happened to."""
_NUMBER_OR_ADDRESS = r"[0-9]+(?:\.[0-9]+)?|(?=.*[0-9])[0-9A-Za-z]{32,}"
_NOTE = re.compile(r"(?i)[*†]|(?:sources?|notes?):|(?:as of|exported|generated|showing|page) ")
_SNAPSHOT = (
    r"(?:snapshot|asof|block)?(?:epoch|era|height|date|day|month|time|timestamp)?|chain(?:id)?"
)


def unvoting_rows(table: CellTable, export: ChainExport) -> list[int]:
    """Return the rows that do not vote by the rules of a chain's own export."""
    found = []
    for name, pattern in export.voting.items():
        column = table.header(name)
        if column and column not in table.filtered:
            cells = enumerate(table.texts(column))
            found += [row for row, cell in cells if not re.fullmatch(pattern, cell or "")]
    return found


def other_periods(table: CellTable, export: ChainExport) -> list[int]:
    """Return the rows of an export that belong to periods which have ended or not begun."""
    column = table.header(export.earliest) if export.earliest else None
    if column is None or column in table.filtered:
        return []
    periods = [cell or "" for cell in table.texts(column)]
    ordered = sorted(set(periods), key=lambda cell: (len(cell), cell))
    present = ordered[0]
    # The present and the next period are always listed, so a past one makes at least three.
    if export.past_since and len(ordered) > 2:
        versions = (it for path, it in table.around.items() if folded(path).endswith("apiversion"))
        major = re.match("v?([0-9]{1,9})", next(versions, ""))
        if major is None:
            table.fail(
                f"without `api_version`, the current `{column}` could be {present} or, from "
                f"version {export.past_since} on, {ordered[1]}; choose one, as in "
                f"`where: {{{column}: {ordered[1]}}}`"
            )
        present = ordered[int(major[1]) >= export.past_since]
    table.remarks.append(f"using `{column}` = {present} (select another with `where`)")
    return [row for row, period in enumerate(periods) if period != present]


def change_doubts(table: CellTable, export: ChainExport) -> Iterator[str]:
    """Yield a warning if an export changes its validators later, and no period was chosen."""
    if table.changes and table.header(export.earliest) not in table.filtered:
        yield (
            f"using the initial validators, but {some(table.changes)}; select a listed set with "
            f"`where: {{{export.earliest}: NUMBER}}`, or export the running chain's validators"
        )


def inactive_rows(table: CellTable, free: Sequence[str], stakes: Stakes) -> set[int]:
    """Return the rows that a flag or a status in one of the columns `free` puts outside the set."""
    found = set[int]()
    for column in (each for each in free if each not in table.filtered):
        if _is_flag(table, column):
            out, is_clear = _flagged_out(table, column)
        elif _is_status(table, column):
            out, is_clear = _statuses_out(table, column)
        else:
            continue
        if not is_clear:
            table.complain_of_file(_unclear(table, column, stakes))
        table.check_known(column)
        found.update(row for row, cell in enumerate(table.texts(column)) if cell in out)
    return found


def status_columns(table: CellTable, free: Sequence[str]) -> list[str]:
    """Return those of the columns `free` that are a flag or a status."""
    return [each for each in free if _is_flag(table, each) or _is_status(table, each)]


def _name_of(column: str) -> str:
    return folded(column.rpartition(".")[2])


def _values_of(table: CellTable, column: str) -> list[str]:
    return list(dict.fromkeys(filter(None, table.texts(column))))


def _is_flag(table: CellTable, column: str) -> bool:
    """Return whether a column such as `jailed` or `active` answers yes or no."""
    if not _FLAG.fullmatch(_name_of(column)):
        return False
    values = _values_of(table, column)
    is_known = all(cell.lower() in _YES + _NO for cell in values)
    return is_known or (table.has_only_words(column) and len(values) <= 3)


def _flagged_out(table: CellTable, column: str) -> tuple[list[str], bool]:
    """Return the values of a flag that mean inactive, and whether all values are understood."""
    values = _values_of(table, column)
    marks_out = re.fullmatch(f"(?:is)?(?:{_OUT}|pendingactive)", _name_of(column))
    out = [cell for cell in values if cell.lower() in (_YES if marks_out else _NO)]
    is_known = all(cell.lower() in _YES + _NO for cell in values)
    # Under `active`, an empty cell beside ticks may mean no, or that nobody has looked.
    has_open_cells = values and not marks_out and not out and None in table.texts(column)
    return out, is_known and not has_open_cells


def _is_status(table: CellTable, column: str) -> bool:
    if "status" in (table.source.columns or ()):
        return column == table.find("status")
    return re.fullmatch(_STATUS, _name_of(column)) is not None


def _statuses_out(table: CellTable, column: str) -> tuple[list[str], bool]:
    """Return the statuses that mean inactive, and whether the meaning of the others is clear."""
    values = _values_of(table, column)
    out = [cell for cell in values if _STATUS_OUT.fullmatch(folded(cell))]
    known = [cell for cell in values if cell in out or _STATUS_IN.fullmatch(folded(cell))]
    # A `state` may also be Texas.
    has_stem = any(re.search(_STATUS_STEMS, folded(cell)) for cell in values)
    is_place = _name_of(column) == "state" and not known and not has_stem
    return out, is_place or len(values) <= max(1, len(known))


def _unclear(table: CellTable, column: str, stakes: Stakes) -> str:
    """Return the values of a column with their rows and stakes, and how to choose among them."""
    rows: dict[str | None, list[int]] = {}
    for row, cell in enumerate(table.texts(column)):
        rows.setdefault(cell, []).append(row)
    choices = []
    for cell, of in list(rows.items())[:_MOST_CHOICES]:
        size = rows_text([stakes[row] for row in of]) if stakes else plural(len(of), "row")
        choices.append(f"`{cell or 'empty':.60}` ({size})")
    choices += ["..."] * (len(rows) > _MOST_CHOICES)
    return (
        f"cannot determine which values of `{column}` mean active: {', '.join(choices)}; list the "
        f"active values with `where: {{{flow_text(column)}: [VALUE, ...]}}`"
    )


def check_roles(table: CellTable, free: Sequence[str], stakes: Stakes) -> None:
    """Note an error for each column of roles or status codes, by which some rows may not vote."""
    for column in _unsettled(table, free):
        name, cells = _name_of(column), set(table.texts(column))
        values = {folded(cell).removesuffix("node") for cell in cells if cell}
        are_codes = all(it.isdecimal() or it in ("", *_YES, *_NO) for it in values)
        has_inactive = any(map(_STATUS_OUT.fullmatch, values))
        is_status = re.fullmatch(_MAY_BE_STATUS, name) and (are_codes or has_inactive)
        kinds = [any(re.fullmatch(kind, it) for it in values) for kind in (_VOTES, _SERVES)]
        is_type = re.fullmatch("type|kind|class|category|function|mode", name) and any(kinds)
        # Under any header, `validator` beside `sentry` is a role.
        is_role = re.fullmatch(_ROLE, name) or is_type or all(kinds)
        if (is_role and len(cells) > 1) or (is_status and 1 < len(values) <= _MOST_CHOICES):
            everyone = "if every row votes, add `columns: {status: none}`"
            table.complain_of_file(f"{_unclear(table, column, stakes)}, or {everyone}")


def status_doubts(table: CellTable, free: Sequence[str], stakes: Stakes) -> Iterator[str]:
    """Yield a warning for each column of codes in JSON so unfamiliar that `columns` is needed."""
    if table.has_lines or "stake" not in (table.source.columns or ()):
        return
    for column in _unsettled(table, free):
        values = {cell.lower() for cell in _values_of(table, column)}
        is_flag = values <= _CODES and 1 < len(values) < len(table)
        if is_flag and not re.search(_ABSENT, _name_of(column)):
            yield f"all rows are kept, but {_unclear(table, column, stakes)}"


def _unsettled(table: CellTable, free: Sequence[str]) -> list[str]:
    """Return those of the columns `free` whose bearing on the active set nothing has decided."""
    if (table.source.columns or {}).get("status", "").lower() == "none":
        return []
    settled = (*table.filtered, *table.joined_lists, table.find("status"))
    return [each for each in free if each not in settled and not _is_flag(table, each)]


def missing_status_doubts(
    table: CellTable, export: ChainExport | None, free: Sequence[str]
) -> Iterator[str]:
    """Yield a warning if rows are kept that lack the status which says whether they vote."""
    own = export.status if export else ""
    if own and table.header(own) is None and "status" not in (table.source.columns or ()):
        yield (
            f"all rows are kept, because there is no `{own}` to show which validators vote; if all "
            "of them do, add `columns: {status: none}`"
        )
    settled = [*table.filtered, *map(table.header, export.voting if export else ())]
    for column in (each for each in free if each not in settled and _is_status(table, each)):
        lines = [table.line(row) for row, cell in enumerate(table.texts(column)) if not cell]
        active = [cell for cell in _values_of(table, column) if _STATUS_IN.fullmatch(folded(cell))]
        # Empty cells beside `offline` or `jailed` are the usual rows, and `state` may be a place.
        is_needed = own or any(not re.fullmatch(_ABSENT, folded(cell)) for cell in active)
        if lines and is_needed:
            values = ", ".join(map(flow_text, active)) or "VALUE"
            yield (
                f"`{column}` is empty in {some(lines)}; these rows are kept unless you add "
                f"`where: {{{flow_text(column)}: [{values}]}}`"
            )


def check_unmarked(table: CellTable, free: Sequence[str]) -> None:
    """Note an error if a row has a cell such as `jailed` or `Alder (jailed)` outside a status."""
    if "status" in (table.source.columns or ()):
        return
    name = table.find("name")
    statuses = status_columns(table, free)
    others = [each for each in free if each not in statuses]
    for column in (each for each in (name, *others) if each and each not in table.filtered):
        parts = {cell: BRACKETS.findall(cell) for cell in _values_of(table, column)}
        # A name that is only such a word is a heading, which `check_no_heading` deals with.
        if column != name:
            parts = {cell: [*bracketed, cell] for cell, bracketed in parts.items()}
        marks = [c for c in parts if any(re.fullmatch(_MARKED, folded(it)) for it in parts[c])]
        if marks:
            values = ", ".join(flow_text(f"not {cell}") for cell in marks)
            table.complain_of_file(
                f"`{column}` marks some rows as `{marks[0]}`; exclude them with "
                f"`where: {{{flow_text(column)}: [{values}]}}`, or keep them with "
                "`columns: {status: none}`"
            )


def commented_rows(table: CellTable, amounts: Sequence[Decimal]) -> list[int]:
    """Return the lines that begin with `#`, unless all do. `#alder` may also be a name."""
    first = table.headers[0]
    totals = table.source.totals
    marked = {row: it for row, it in enumerate(table.texts(first)) if it and it[0] == "#"}
    has_others = any(amount for row, amount in enumerate(amounts) if row not in marked)
    if not has_others or not table.line(0).startswith("line"):
        return []
    unclear = [row for row, cell in marked.items() if amounts[row] and cell[1:2].strip()]
    for row in unclear if totals is None else ():
        advice = "add `totals: drop` to exclude such rows, or `totals: keep` to use them"
        table.complain(row, first, f"`{marked[row]:.60}` may be commented out; {advice}")
    return [row for row in marked if totals == "drop" or row not in unclear]


def footnote_rows(table: CellTable) -> Iterator[int]:
    """Yield the last rows, as long as they hold nothing but a note such as `Source: ...`."""
    first, *others = map(table.texts, table.headers)
    for row in reversed(range(len(table))):
        if not others or any(cells[row] for cells in others) or not _NOTE.match(first[row] or ""):
            return
        yield row


def penalty_remarks(table: CellTable, free: Sequence[str]) -> Iterator[str]:
    """Name the kept rows with a penalty or an exit, which may be over or still to come."""
    for column in (each for each in free if re.search(_PENALTIES, folded(each))):
        cells = enumerate(table.texts(column))
        lines = [table.line(row) for row, it in cells if it and not re.fullmatch(_NO_PENALTY, it)]
        if lines and column not in table.filtered:
            yield f"`{column}` flags {some(lines)}, kept unless excluded with `where`"


def check_no_heading(table: CellTable, amounts: Sequence[Decimal]) -> None:
    """Note an error if a row such as `Inactive validators` introduces further rows with stake."""
    first = table.headers[0]
    for row, cell in enumerate(table.texts(first)[:-1]):
        is_heading = re.fullmatch(f"(?:{_OUT}|candidates?)(?:validators|set)?", folded(cell or ""))
        if row and is_heading and not amounts[row] and amounts[row + 1]:
            rows = f'"< {table.line(row).split()[1]}"'
            advice = f"exclude them with `where: {{line: {rows}}}`"
            table.complain(row, first, f"the rows below `{cell}` are not active; {advice}")


def leave_out_unseated(table: CellTable, stakes: Sequence[Decimal]) -> None:
    """Leave out the rows beyond the seats of a Cosmos SDK chain, which seats the largest stakes.

    A provider of Interchain Security may bond more validators than it lets vote on its own blocks.
    """
    limits = [
        (int(value), path.rpartition(".")[2])
        for path, value in table.around.items()
        if re.search(_SEATS, folded(path)) and re.fullmatch("[1-9][0-9]{0,8}", value)
    ]
    if limits:
        seats, key = min(limits)
        ranked = sorted(range(len(stakes)), key=lambda row: -stakes[row])
        table.leave_out(ranked[seats:], f"beyond `{key}`")


def repeat_doubts(table: CellTable, export: ChainExport) -> Iterator[str]:
    """Yield a warning if an export lists a validator more than once, which its chain never does."""
    column = table.header(export.identity) if export.identity else None
    if column is None:
        return
    rows: dict[str | None, list[int]] = {}
    for row, cell in enumerate(table.texts(column)):
        rows.setdefault(cell, []).append(row)
    repeats = sorted(row for cell, of in rows.items() if cell for row in of[1:])
    if repeats:
        yield (
            f"a validator is counted more than once: the `{column}` of an earlier row is repeated "
            f"in {some([table.line(row) for row in repeats])}; remove the duplicate rows"
        )


def header_doubts(table: CellTable) -> Iterator[str]:
    """Yield a warning if the header has a number or an address, or no name that a role knows."""
    cells = [it for it in table.headers if re.fullmatch(_NUMBER_OR_ADDRESS, it)]
    for cell in (cells or (() if table.has_known_header else table.headers))[:1]:
        yield (
            f"the row with `{cell:.60}` was read as the header; if it is a validator, add a header "
            "such as `name,stake` above it"
        )


def check_one_metric(table: CellTable) -> None:
    """Refuse a Prometheus result with several metrics, whose series are not one per validator."""
    if "__name__" in table.headers and "__name__" not in table.filtered:
        names = _values_of(table, "__name__")
        if len(names) > 1:
            advice = f"choose one, as in `where: {{__name__: {flow_text(names[0])}}}`"
            table.fail(f"the query result contains several metrics ({some(names)}); {advice}")


def check_listed_once(table: CellTable, names: Sequence[str], free: Sequence[str]) -> None:
    """Note an error if the rows are several snapshots of the same validators.

    `names` are the columns that identify a validator. A few namesakes are no snapshots.
    """
    keys = list(zip(*map(table.texts, names), strict=True))
    counts = Counter(key for key in keys if any(key))
    repeats = counts.total() - len(counts)
    is_usual = 4 * repeats >= len(table) and sum(count > 1 for count in counts.values()) > 1
    for column in (each for each in free if each not in table.filtered):
        cells = [cell or "" for cell in table.texts(column)]
        values = Counter(cells)
        is_time = re.fullmatch(_SNAPSHOT, folded(column))
        separates = not names or len(set(zip(keys, cells, strict=True))) == len(keys)
        is_repeated = (is_time and (repeats or not names)) or is_usual
        is_grouped = min(values.values()) > 1 or (is_time and repeats)
        if is_repeated and separates and len(values) > 1 and is_grouped:
            is_ordered = all(re.match(r"\d+$|\d{4}-", cell) for cell in values)
            last = max(values, key=lambda cell: (len(cell), cell)) if is_ordered else cells[-1]
            table.complain_of_file(
                f"the validators are listed for {len(values):,} values of `{column}`; choose one, "
                f"as in `where: {{{flow_text(column)}: {flow_text(last)}}}`, or list them all"
            )
            return
    has_address = any(re.search("address|key|identity", each.lower()) for each in names)
    if is_usual or (repeats and has_address):
        seen = {key: row for row, key in reversed(list(enumerate(keys)))}
        row = next(row for row, key in enumerate(keys) if any(key) and seen[key] < row)
        line = table.line(row).split()[1]
        rows = f'"< {line}"' if row == len(counts) else f"not {line}"
        table.complain(
            row,
            names[0],
            f"duplicates the validator in {table.line(seen[keys[row]])}; select rows, as in "
            f"`where: {{line: {rows}}}`, or add `columns: {{name: none}}` if each row is a "
            "validator",
        )
