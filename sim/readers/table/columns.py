"""Find the columns of a table by their roles, and give an account of what was read."""

from __future__ import annotations

import re
from collections.abc import Sequence
from copy import copy
from typing import NoReturn, Self

from sim.inputs.errors import some
from sim.inputs.glued_words import separate_words
from sim.inputs.source import TableFile
from sim.inputs.units import Meanings, Notation, notation, size_of
from sim.readers.table.cells import InputTable
from sim.readers.table.errors import ErrorList
from sim.readers.table.grid import Grid
from sim.readers.table.headers import Roles, choose, spellings_of
from sim.readers.table.rows import matching
from sim.settings.quantities import plural
from sim.settings.spellings import folded, hint


class ColumnTable(InputTable):
    """A table whose columns have roles, such as "stake", and whose rows `where` has filtered."""

    def __init__(self, source: TableFile, roles: Roles, grid: Grid) -> None:
        self._roles = roles
        self._taken: dict[str, str] = {}
        """The header of the column of each role."""
        self._read: dict[str, str] = {}
        """What the account says of the values of each column."""
        super().__init__(source, roles, grid)
        for word in (word for word, _ in self._meanings() if not notation(word).currency):
            is_in_cells = self._cells.str.to_lowercase().str.contains(word.lower(), literal=True)
            if (
                word.lower() not in " ".join((self.title, *self._header)).lower()
                and not is_in_cells.any()
            ):
                self.fail(f"`{word}` in `units` does not appear in the file; {self._listing()}")
        self.filtered = [self._filter(name, values) for name, values in source.where or ()]
        """The columns that `where` names."""

    def find(self, role: str) -> str | None:
        """Return the header of the column for a role, or None. Raises TableErrors if in doubt."""
        stated = self.source.columns or {}
        if role in stated and stated[role] in self._at:
            self._taken[role] = stated[role]
            return stated[role]
        if stated.get(role, "").lower() == "none":
            return None
        found = self.fitting(role)
        if len(found) > 1:
            either = " or ".join(f"`{each}`" for each in found)
            self.fail(f"{either} could be the {role}; {choose(role, found[0])}")
        if found:
            return self.take(role, found[0])
        if role in stated:
            near = hint(stated[role], self.headers, self._listing())
            self.fail(f"`columns` refers to `{stated[role]}`, but there is no such column; {near}")
        return None

    def fitting(self, role: str) -> list[str]:
        """Return the columns that have the best of a role's names, or the one in `columns`."""
        stated = self.source.columns or {}
        free = [each for each in self.headers if role in stated or each not in stated.values()]
        for name in map(folded, [stated[role]] if role in stated else self._roles[role]):
            for spellings in (slice(1), slice(1, None)):
                if found := [each for each in free if name in spellings_of(each)[spellings]]:
                    # Of `RTT (ms)` and `RTT (p95, ms)`, the first is the plain round trip.
                    return [each for each in found if not self.heading(each).statistic] or found
        return []

    def find_all(self, role: str) -> list[str]:
        """Return the column that `columns` gives a role, or else all that have one of its names.

        This is for records of which each may name its values in its own way. The caller must
        `take` the columns that it uses.
        """
        stated = self.source.columns or {}
        if role in stated:
            return list(filter(None, [self.find(role)]))
        free = [each for each in self.others() if each not in stated.values()]
        names = map(folded, self._roles[role])
        found = (each for name in names for each in free if name in spellings_of(each))
        return list(dict.fromkeys(found))

    def need(self, role: str) -> str:
        """Return the header of the column for a role. Raises TableErrors if there is none."""
        found = self.find(role)
        if found is None:
            names = ", ".join(f"`{name}`" for name in self._roles[role][:4])
            self.fail(f"no column is named {names} or similar; {choose(role)}; {self._listing()}")
        return found

    def take(self, role: str, column: str) -> str:
        """Give a role to a column that `find` does not know by its name, and return the column."""
        self._taken[role] = column
        return column

    def suspects(self, role: str, pattern: str) -> list[str]:
        """Return the unused columns of numbers whose headers suggest a role that has no column."""
        if role in self._taken or role in (self.source.columns or {}):
            return []
        named = (each for each in self.others() if re.search(pattern, separate_words(each), re.I))
        return [each for each in named if self.words(each) < sum(map(bool, self.texts(each)))]

    def suspect(self, role: str, pattern: str) -> None:
        """Note an error if a role has no column, but the header of unused numbers suggests it."""
        for each in self.suspects(role, pattern)[:1]:
            advice = f"{choose(role, each)}, or add `columns: {{{role}: none}}`"
            self.complain_of_file(f"`{each}` may be the {role}; {advice}")

    def trial_copy(self) -> Self:
        """Return a copy in which a column can be read without effect on errors or the account."""
        trial = copy(self)
        trial._errors = ErrorList(self.source, has_lines=self.has_lines)
        trial._taken = {}
        trial._read = {}
        return trial

    def check(self) -> None:
        """Raise TableErrors if any error was noted, or a used column has a value that is open."""
        self._check_used_columns()
        super().check()

    def fail(self, message: str) -> NoReturn:
        """Raise TableErrors with an error of the whole file, and those that `check` would raise."""
        self._check_used_columns()
        super().fail(message)

    def _check_used_columns(self) -> None:
        for column in (*self._taken.values(), *self._read):
            if column in self._at:
                self.check_known(column)

    def account(self, *remarks: str) -> tuple[str, ...]:
        """Return the rows that were used and left out, and the meaning and range of each column."""
        whole = plural(len(self._all_lines), "row")
        left = [
            f"{plural(len(at), 'row')} {why} ({some(at)})" for why, at in self._left_out.items()
        ]
        rows = f"{self.source.short_name}: {len(self):,} of {whole} used"
        roles = {column: role for role, column in self._taken.items()}
        columns = [
            f"`{each}`"
            + (f" as {roles[each]}" if roles.get(each, each) != each else "")
            + self._read.get(each, "")
            for each in self.headers
            if each in roles or each in self._read
        ]
        columns += [f"the cells{self._read['']}"] if "" in self._read else []
        for each in self.headers:
            self.note_override(each, self.stated_unit(each))
        columns += dict.fromkeys((*self.remarks, *remarks))
        rows += f"; excluded: {', '.join(left)}" if left else ""
        return (rows, f"columns of {self.source.short_name}: {'; '.join(columns)}")

    def note_override(self, text: str, unit: str | None) -> None:
        """Let the account say so if a stated unit contradicts that in a header or a title."""
        own = notation(text, is_header=True)
        stated = notation(unit or "")
        ratio = size_of(own.of + stated.per) / size_of(own.per + stated.of)
        is_same = ratio in (1, stated.multiple) and stated.has_unit and own.unclear != "x"
        if unit and own.has_unit and not is_same:
            self.remarks.append(f"the setting `{unit}` overrides the unit in `{text.strip('; ')}`")

    def unused(self) -> list[str]:
        """Return a remark for the account that names the columns without a role, if any."""
        others = [each for each in self.others() if each not in self.filtered]
        if not others:
            return []
        ellipsis = ", ..." if len(others) > 12 else ""
        return [f"not used: {', '.join(others[:12])}{ellipsis}"]

    def is_whole(self, *used: str) -> bool:
        """Return whether the file is plain text, with no row left out and no column unused.

        `used` are the columns that the caller has read without giving them a role.
        """
        unused = {*self.others()} - {*self.filtered, *used}
        return self._is_text and not self._left_out and not unused

    def describe(self, column: str, text: str) -> None:
        """Set what the account says of a column's values, or with no column, of all cells."""
        self._read[column] = text and f" ({text})"

    def others(self) -> list[str]:
        """Return the headers that `find` and `need` have not given to a role."""
        taken = {*self._taken.values(), *self._read}
        return [each for each in self.headers if each not in taken]

    def stated_unit(self, column: str) -> str | None:
        """Return the unit that `units` gives a column, by its header or its role."""
        names = [column, *(role for role, each in self._taken.items() if each == column)]
        units = {folded(key): unit for key, unit in (self.source.units or {}).items()}
        return next((units[folded(name)] for name in names if folded(name) in units), None)

    def heading(self, column: str, meanings: Meanings = ()) -> Notation:
        """Return what the header of a column says, or what `units` says in its place."""
        stated = self.stated_unit(column)
        return notation(stated or column, self._meanings(meanings), is_header=stated is None)

    def _filter(self, name: str, values: Sequence[str]) -> str:
        """Leave out the rows that fail one condition of `where`, and return its column."""
        alike = [each for each in self.headers if each == name or folded(each) == folded(name)]
        column = alike[0] if alike else None
        if column is None and name in self._roles:
            column = self.find(name)
        if column is None and name not in ("line", "row"):
            near = hint(name, self.headers, self._listing())
            self.fail(f"`where` refers to `{name}`, but there is no such column; {near}")
        if column:
            self.check_known(column)
        cells = self._series(column).to_list() if column else list(map(str, self._lines))
        is_kept = matching(cells, values)
        if not any(is_kept):
            there = ", ".join(f"`{cell}`" for cell in list(dict.fromkeys(cells))[:12])
            self.fail(
                f"no row has `{'` or `'.join(values)}` in `{column or name}`; values found: {there}"
            )
        self.leave_out((row for row, kept in enumerate(is_kept) if not kept), "filtered by `where`")
        return column or name

    def _meanings(self, usual: Meanings = ()) -> Meanings:
        """Return the entries of `units` that are about words, not columns, after the usual ones."""
        names = set(map(folded, (*self.headers, *self._roles)))
        units = (self.source.units or {}).items()
        return (*usual, *((word, unit) for word, unit in units if folded(word) not in names))
