"""Finds the totals and subtotals in a column of amounts that add up, such as stakes.

A row is a total if both its label and its amount say so. If only one of them does, the table is
refused until `totals` settles it, unless the sum is a likely coincidence, as with 1, 1 and 2.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from decimal import Decimal
from itertools import accumulate
from math import gcd

from sim.readers.table.files import CellTable
from sim.readers.table.numbers import is_word
from sim.readers.table.rows import TOTAL_WORDS, is_summary

_TOTAL = re.compile(rf"(?i)(?<![^\W_])(?:{TOTAL_WORDS})(?![^\W_])|^\W*all\b|^[Σ∑]")
_GROUP = re.compile(r"(?i)\b(?:set|network|chain|combined|every\w+|whole|entire|validators|top)\b")
_REST = re.compile(r"(?i)\W*(?:(?:all |the )?(?:others?|rest|remaining)\b.*|\d+ (?:others|more))")
_COUNT = re.compile(r"(?i)\W*(?:(?:row |validator )?count|number of \w+|anzahl)\W*")
_TELLING = 10**4
"""A sum of this many steps of the amounts is no coincidence."""
_UNLIKELY = 10
"""A sum of this many steps of its own parts is suspect, if the row's name stands out too."""


def total_rows(
    table: CellTable, column: str, amounts: Sequence[Decimal], name: str | None
) -> set[int]:
    """Return the rows that are totals, and note an error for each row that may be one.

    `name` is the column that names the rows. Without it, the first word of a row does.
    """
    texts = [table.texts(each) for each in table.headers if each != column]
    rows = [[cell or "" for cell in row] for row in zip(*texts, strict=True)] or [[]] * len(table)
    names = table.texts(name) if name else [None] * len(table)
    labels = [own or next(filter(is_word, row), "") for own, row in zip(names, rows, strict=True)]
    sums = _Sums(amounts, rows, labels)
    named = [at for at, label in enumerate(labels) if is_summary(label) or _TOTAL.search(label)]
    totals, doubts = sums.of_named(named if len(named) < len(table) else [])
    doubts |= dict.fromkeys(sums.of_unnamed(totals | doubts.keys()), "is the sum of other rows")
    doubts |= dict.fromkeys(sums.statistics(totals | doubts.keys()), "is a summary of other rows")
    rest = (at for at, it in enumerate(labels) if _REST.fullmatch(it) or _COUNT.fullmatch(it))
    doubts |= dict.fromkeys(rest, "appears to aggregate several rows")
    if table.source.totals is not None:
        return totals | doubts.keys() if table.source.totals == "drop" else totals
    for at, why in doubts.items():
        advice = "add `totals: drop` to exclude such rows, or `totals: keep` to use them"
        table.complain(at, column, f"`{labels[at] or amounts[at]:.60}` {why}; {advice}")
    return totals


class _Sums:
    """The amounts of a table as whole multiples of their common step, and its other cells."""

    def __init__(
        self, amounts: Sequence[Decimal], rows: list[list[str]], labels: list[str]
    ) -> None:
        places = min(18, max(0, *(-int(each.normalize().as_tuple().exponent) for each in amounts)))
        units = [int(each.scaleb(places)) for each in amounts]
        step = gcd(*units) or 1
        self.units = [each // step for each in units]
        self.rows = rows
        self.labels = labels
        self._filled = [sum(map(bool, cells)) for cells in zip(*rows, strict=True)]
        self._shapes = Counter(map(_shape, labels))

    def of_named(self, named: Sequence[int]) -> tuple[set[int], dict[int, str]]:
        """Return the rows with the name of a total that are one, and why others may be one."""
        totals = set[int]()
        doubts = dict[int, str]()
        apart = set(named)
        parts = [0 if at in apart else each for at, each in enumerate(self.units)]
        before = [0, *accumulate(parts)]
        groups = defaultdict[tuple[int, str], int](int)
        for part, row in zip(parts, self.rows, strict=True):
            for cell in enumerate(row if named else ()):
                groups[cell] += part
        ends = [-1, *named, len(parts)]
        largest = max(parts)
        for rank, at in enumerate(named):
            value = self.units[at]
            label = self.labels[at]
            runs = [before[at] - before[ends[rank] + 1], before[ends[rank + 2]] - before[at]]
            own = [sum_ for (_, cell), sum_ in groups.items() if cell and cell in label]
            is_met = any(_is_near(value, each, 100) for each in (before[-1], *runs, *own) if each)
            is_apart = at in (rank, len(parts) - len(named) + rank) or self._lacks_cells(at)
            is_plain = is_summary(label) or len(named) > 1 or self._lacks_cells(at)
            if is_met and (value > largest or is_plain):
                totals.add(at)
            elif value > before[-1]:
                doubts[at] = "exceeds the sum of the rows, so rows may be missing"
            elif is_summary(label) and (is_apart or value > largest):
                totals.add(at)
            elif is_met or is_summary(label) or (is_apart and value > min(filter(None, parts))):
                doubts[at] = "is labelled as a total, but may be data"
        return totals, doubts

    def of_unnamed(self, known: set[int]) -> Iterator[int]:
        """Yield the other rows that are the sum of all rows, or of those before or after them."""
        rows = [at for at, each in enumerate(self.units) if each > 0 and at not in known]
        for order in (rows, rows[::-1]):
            blocks, is_whole = self._blocks(order, None)
            is_telling = is_whole or max((self.units[at] for at in blocks), default=0) >= _UNLIKELY
            if is_telling and len(blocks) > 1 and all(map(self._is_odd, blocks)):
                yield from blocks
            yield from self._blocks(order, _TELLING)[0]
        whole = sum(self.units[at] for at in rows)
        for at in rows if len(rows) > 2 else ():
            value = self.units[at]
            rest = whole - self.units[at]
            # Each rounded part may be off by half a step.
            is_rounded = _is_near(value, rest, 50 if 2 * abs(value - rest) <= len(rows) else 500)
            if value == rest or (is_rounded and at in (rows[0], rows[-1])):
                is_odd = self._is_odd(at) and (len(rows) > 3 or value >= _UNLIKELY)
                if is_odd or value >= 2 * _UNLIKELY or self._is_marked(at, _TELLING):
                    yield at
        yield from self._of_groups(rows)
        # Subtotals that stand together at one end add up to the same as the other rows.
        for order in (rows, rows[::-1]):
            ends = list(accumulate(self.units[at] for at in order[: len(rows) // 3]))
            block = order[: ends.index(whole // 2) + 1] if whole // 2 in ends[1:] else []
            if all(self.units[at] > _UNLIKELY**3 and self._is_odd(at) for at in block):
                yield from block if whole % 2 == 0 else ()

    def statistics(self, known: set[int]) -> Iterator[int]:
        """Yield the last rows, if they are the mean of the others, or the figure that they name."""
        rows = [at for at, each in enumerate(self.units) if each > 0 and at not in known]
        for rank in range(max(2, len(rows) - 4), len(rows)):
            at = rows[rank]
            others = [self.units[each] for each in rows[:rank]]
            value = self.units[at]
            name = self.labels[at].lower().removesuffix("imum")
            is_mean = 2 * abs(value * rank - sum(others)) <= rank and self._is_odd(at)
            is_mean &= max(others) - min(others) > (0 if self._lacks_cells(at) else _UNLIKELY**3)
            if is_mean or {"min": min(others), "max": max(others)}.get(name) == value:
                yield at

    def _of_groups(self, rows: Sequence[int]) -> Iterator[int]:
        """Yield the rows that are the sum of those with the same cell, or with their name in it."""
        for column in range(len(self._filled)):
            groups = defaultdict[str, list[int]](list)
            for at in rows:
                groups[self.rows[at][column]].append(self.units[at])
            sums = {cell: sum(of) for cell, of in groups.items() if of[1:] and is_word(cell)}
            found = []
            for at in rows:
                own = self.rows[at][column]
                label = self.labels[at]
                value = self.units[at]
                if own != label and sums.get(label) == value:
                    yield at
                elif sums.get(own) == 2 * value and len(groups[own]) > 2:
                    found.append((at, value // gcd(*groups[own])))
            # Among many groups, a few have such a row by chance.
            for at, steps in found:
                is_rare = 1 < len(found) == len(sums) or steps >= 2 * _UNLIKELY * len(sums)
                if is_rare and (self._is_odd(at) or self._lacks_cells(at)):
                    yield at

    def _blocks(self, order: Sequence[int], telling: int | None) -> tuple[list[int], bool]:
        """Return the rows that sum up two or more before them, and whether the last row does."""
        found = list[int]()
        run = 0
        count = 0
        closed = 0
        step = 0
        for at in order:
            value = self.units[at]
            may_close = len(found) > (0 if at == order[-1] else 1)
            is_sum = (count > 1 and value == run) or (may_close and value == closed + run)
            is_suspect = is_sum and value > 2 * _UNLIKELY * step and self._is_odd(at)
            if is_suspect or (is_sum and (telling is None or self._is_marked(at, telling))):
                step = 0
                closed = closed + run
                count = 0
                run = 0
                found = [*found, at]
            else:
                run = run + value
                count = count + 1
                step = gcd(step, value)
        return found, count == 0

    def _is_marked(self, at: int, telling: int) -> bool:
        """Return whether more than its amount marks a row as a sum."""
        is_named = _GROUP.search(self.labels[at]) and self._is_odd(at)
        return bool(self.units[at] >= telling or is_named or self._lacks_cells(at))

    def _is_odd(self, at: int) -> bool:
        """Return whether a row's name is not one of a series such as `v1`, `v2` or `a`, `b`."""
        return 2 * self._shapes[_shape(self.labels[at])] <= len(self.labels)

    def _lacks_cells(self, at: int) -> bool:
        """Return whether a row has no cell in a column that most rows fill."""
        pairs = zip(self.rows[at], self._filled, strict=True)
        return any(not cell and 2 * filled > len(self.rows) for cell, filled in pairs)


def _shape(label: str) -> str:
    return re.sub(r"[0-9]+|\b[^\W\d]\b", "0", label)


def _is_near(value: int, total: int, parts: int) -> bool:
    """Return whether two sums are equal, or differ by the rounding of one part in `parts`."""
    return value == total or (parts > 0 and abs(value - total) * parts <= total)
