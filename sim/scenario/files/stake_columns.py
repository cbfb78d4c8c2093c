"""Decides which columns of a file of validators are the stake, or shows what they could be."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from decimal import Decimal
from itertools import combinations

from sim.readers.table.files import CellTable, choose
from sim.readers.table.json_lists import PLUS
from sim.readers.table.rows import flow_text
from sim.readers.validators.exports import ChainExport
from sim.scenario.files.stake_amounts import exact_sum, holds_lists, rows_text, stakes_if_any
from sim.settings.quantities import plural
from sim.settings.spellings import folded, hint

_MAY_BE_STAKE = "stake|amount|balance|delegat|bond|power|share|weight|token"
_NAMES_STAKE = (
    "stak(?:e|ing)|deleg|nominat|bond|power|weight|token|topup|backing|backed|pledge|deposit"
    "|collateral|^(?:total|own|self|others?|locked|external|thirdparty)(?:amount|balance|value)?$"
)
_LISTS_STAKE = "delegat(?:ions|ors)|nominat(?:ions|ors)|bonds|stakers|stakes"
_IS_NO_STAKE = (
    r"(?<!ac)count|^n(?:um|o?(?:of)?(?=del|stak))|rate|fee|commission|reward|yield|ap[ry]$|time"
    r"|(?<!vali)date|since|edat$|height|epoch|rank|change|^min|^max|^cum|pending|unbond|unstak"
    r"|address|(?:id|^(?:total|active|unique)?(?:delegators|nominators|stakers))$"
)
"""Parts of a header that show that its numbers are about stake, but are no stake."""
_SAME_SHARE = Decimal("0.001")
"""Two columns say the same if no validator's share differs by more, as after rounding."""
_MOST_CHOICES = 8


def stake_columns(table: CellTable, export: ChainExport | None) -> list[str]:
    """Return the columns that add up to the stake, of which the first takes the role.

    Raises TableErrors if that is in doubt. There are none if the file has no stakes.
    """
    stated = (table.source.columns or {}).get("stake")
    if stated is None:
        columns = _weight_of(table, export) if export else []
        if not columns and (export is None or export.weight):
            columns = _by_usual_name(table)
    elif PLUS in stated and stated not in table.headers:
        columns = [_stated_part(table, part) for part in stated.split(PLUS)]
        if len(set(columns)) < len(columns):
            table.fail(f"`{stated}` adds a column twice")
    else:
        columns = list(filter(None, [table.find("stake")]))
    if columns:
        table.take("stake", columns[0])
    return columns


def _weight_of(table: CellTable, export: ChainExport) -> list[str]:
    for parts in export.sums:
        columns = list(filter(None, map(table.header, parts)))
        if len(columns) == len(parts):
            return columns
    return []


def _stated_part(table: CellTable, name: str) -> str:
    column = table.header(name)
    if column is None:
        near = hint(name, table.headers, f"columns: {', '.join(table.headers[:12])}")
        table.fail(f"`columns` refers to `{name}`, but there is no such column; {near}")
    return column


def _by_usual_name(table: CellTable) -> list[str]:
    """Return the one column with a usual name. Refuse several, and ones with similar names."""

    def advice(choices: Sequence[str]) -> str:
        # The column that the user then selects is not checked again, so all rivals are named now.
        rivals = (each for each in _named_like_stakes(table) if _has_amounts(table, each))
        return _advice(table, list(dict.fromkeys([*choices, *rivals])))

    usual = table.fitting("stake")
    if len(usual) > 1:
        table.fail(advice(usual))
    if not usual and (similar := table.suspects("stake", _MAY_BE_STAKE)):
        equal = "for equal stakes, add `columns: {stake: none}` and `stake: {kind: equal}`"
        table.fail(f"{advice(similar)}; {equal}")
    return usual


def _advice(table: CellTable, choices: Sequence[str]) -> str:
    shown = _choices_text({each: stakes_if_any(table, each) for each in choices[:_MOST_CHOICES]})
    if len(choices) == 1:
        advice = f"{shown} may be the stake; {choose('stake', choices[0])}"
    else:
        advice = f"the stake could be {shown}; {choose('stake')}, or sum several with `A + B`"
    if key := next(filter(None, (_list_around(table, each) for each in choices)), None):
        return f"{_list_advice(table, key)}; if each row is one validator, {advice}"
    return advice


def _list_around(table: CellTable, column: str) -> str | None:
    """Return the key of the list inside each row whose amounts a column holds, or None."""
    if not holds_lists(table, column):
        return None
    # A list of objects has a column of its own, but a nested object has none.
    return min((it for it in table.headers if column.startswith(f"{it}.")), key=len, default=None)


def _list_advice(table: CellTable, key: str) -> str:
    """Return how to read the lists inside the rows as the validators."""
    return (
        f"`{key}` is a nested list in each of {plural(len(table), 'row')}; if it contains "
        f"validators, as in a paginated response, add `sheet: {flow_text(key)}`"
    )


def _choices_text(choices: Mapping[str, Sequence[Decimal] | None]) -> str:
    return " or ".join(
        f"`{column}` ({rows_text(list(filter(None, amounts)))})" if amounts else f"`{column}`"
        for column, amounts in choices.items()
    )


def check_one_stake(table: CellTable, column: str, stakes: Sequence[Decimal]) -> None:
    """Note an error if the stake was chosen by its name, but a column or a list may add to it."""
    if "stake" in (table.source.columns or {}):
        return
    named = _named_like_stakes(table)
    others = {each: amounts for each in named if (amounts := stakes_if_any(table, each))}
    rivals = [
        each
        for each, amounts in others.items()
        if not _have_same_shares(amounts, stakes) and not _is_part(each, others, column, stakes)
    ]
    # One cell that cannot be read must not hide the other amounts of its column.
    rivals += [each for each in named if each not in others and _has_amounts(table, each)]
    if rivals:
        table.complain_of_file(_advice(table, [column, *rivals]))
    for path, size in table.other_lists.items():
        key = path.rpartition(".")[2]
        if re.fullmatch(_LISTS_STAKE, folded(key)) and key not in table.joined_lists:
            confirm = choose("stake", column)
            table.complain_of_file(
                f"`{path}` ({plural(size, 'item')}) may add to `{column}`; add its amounts to the "
                f"validators' rows or, if the stake already includes them, {confirm}"
            )


def _named_like_stakes(table: CellTable) -> list[str]:
    return [
        each
        for each in table.others()
        if re.search(_NAMES_STAKE, folded(each)) and not re.search(_IS_NO_STAKE, folded(each))
    ]


def _has_amounts(table: CellTable, column: str) -> bool:
    cells = list(filter(None, table.texts(column)))
    return 2 * table.words(column) < len(cells) and any(re.search("[1-9]", it) for it in cells)


def _have_same_shares(first: Sequence[Decimal], second: Sequence[Decimal]) -> bool:
    first_total = exact_sum(first)
    second_total = exact_sum(second)
    pairs = zip(first, second, strict=True)
    return all(abs(a / first_total - b / second_total) <= _SAME_SHARE for a, b in pairs)


def _is_part(
    name: str, others: Mapping[str, Sequence[Decimal]], column: str, stakes: Sequence[Decimal]
) -> bool:
    """Return whether the column `name` is known to be included in the stakes."""
    if "total" in folded(column):
        return all(part <= stake for part, stake in zip(others[name], stakes, strict=True))
    return any(
        list(map(exact_sum, zip(others[a], others[b], strict=True))) == list(stakes)
        for a, b in combinations(list(others)[:_MOST_CHOICES], 2)
        if name in (a, b)
    )
