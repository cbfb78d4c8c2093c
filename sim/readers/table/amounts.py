"""Read the cells of a table as numbers, with their units, multiples and decimal marks."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from decimal import Context, Decimal
from functools import cached_property
from typing import TYPE_CHECKING

from sim.inputs.errors import MAX_ERRORS, some
from sim.inputs.units import (
    BYTE_RATES,
    COUNTED,
    UNSURE,
    Meanings,
    Notation,
    compound_ns,
    notation,
    title_notation,
)
from sim.readers.table import numbers
from sim.readers.table.cells import Columns
from sim.readers.table.columns import ColumnTable
from sim.readers.table.headers import choose, is_unit, spellings_of
from sim.readers.table.rows import flow_text
from sim.settings.quantities import BANDWIDTH, DURATION, MAX_INTEGER, RATE, Dimension
from sim.settings.spellings import folded

if TYPE_CHECKING:
    import numpy as np
    import polars as pl
    from numpy.typing import NDArray

_EXACT = Context(prec=100)
_UNIT_COLUMNS = r"units?|uom|unitofmeasure|currency|currencycode|denom|denomination"
_PERIOD_COLUMNS = r"per|period|billing|billingperiod|billingcycle"
_CODE = r"(?:\bin |\(|^(?=... per ))(?!AWS|GCP|OVH|IBM|OCI|USA|[CG]PU|AMD|ARM|VAT)([A-Z]{3})\b"
"""Three capitals in a title, where a currency would stand."""


class CellTable(ColumnTable):
    """A table whose columns can be read as text, numbers or quantities."""

    def written(
        self, column: str, fits: Callable[[Notation], object] | None, meanings: Meanings = ()
    ) -> list[tuple[Decimal, Notation] | None]:
        """Return each exact number, times its multiple, with all that is said about it.

        The caller must use or refuse the rest of each notation. `fits` tells whether a column
        `unit` is about this column. With None it always is, and names what a price is for.
        `meanings` are the words of this kind of table.
        """
        plain, units = self._numbers(column, fits)
        header = self.heading(column, meanings)
        words = self._meanings(meanings)
        stated = {text: notation(text or "", words).under(header) for text in units.unique()}
        above = title_notation(self._captions, tuple(it for it in words if it[1] != UNSURE))
        codes = (each for each in re.findall(_CODE, self._captions) if each.lower() in above.nouns)
        above = replace(above, currency=above.currency or ("" if fits else next(codes, "")))
        if not self.stated_unit(column) and any(
            _adds(above, it, not fits) for it in stated.values()
        ):
            self.complain_of_file(
                f"a title or note may give the unit of `{column}`; if so, add `units: "
                f"{{{flow_text(column)}: {above.wording}}}`, or else set the correct unit there"
            )
        return [
            None if number is None else (_times(Decimal(number), stated[text]), stated[text])
            for number, text in zip(plain.to_list(), units.to_list(), strict=True)
        ]

    def decimals(self, column: str) -> list[Decimal | None]:
        """Return the exact numbers of a column, or None where a cell is empty or bad.

        A cell may have a multiple and the name of what is counted, as in `1.2K requests`.
        """
        plain, scales = self._counts(column)
        pairs = zip(plain.to_list(), scales.tolist(), strict=True)
        return [
            _EXACT.multiply(Decimal(number), Decimal(f"{scale:.15g}")) if number and scale else None
            for number, scale in pairs
        ]

    def floats(self, column: str) -> NDArray[np.float64]:
        """Return `decimals` as floats, with NaN where a cell is empty or bad."""
        import numpy as np

        plain, scales = self._counts(column)
        return np.where(scales, _floats(plain) * scales, np.nan)

    def amounts(
        self,
        columns: Columns,
        dimension: Dimension,
        unit: str | None = None,
        key: str = "",
        advice: str = "",
        default: str | None = None,
    ) -> NDArray[np.float64]:
        """Return the quantities of a column in base units, or NaN where a cell is empty or bad.

        A number has the unit in its cell or in its row's column `unit`, or else that of `units`,
        `unit`, the header, or the text `default`, such as the title. `key` is the scenario's key
        for `unit`, which the error suggests if there is no unit, unless `advice` says more.
        """
        import numpy as np

        column = columns if isinstance(columns, str) else ""
        header = self._unit_of(column, unit, default)
        words = self._meanings()
        if dimension is DURATION and not header.of and re.search(r"/ ?[mµμun]?s\W?$", column):
            # In `RTT / ms`, the quantity divided by its unit is the number.
            header = replace(header, of=header.per, per=())
        plain, units = self._numbers(columns, lambda stated: stated.scale(dimension), dimension)
        values = _floats(plain)
        example = _example_unit(dimension)
        kinds = units.filter(plain.is_not_null()).unique(maintain_order=True).to_list()
        is_number = ~np.isnan(values)
        used = dict[str, None]()
        for text in kinds[: 50 * MAX_ERRORS]:
            stated = notation(text or "", words).under(header)
            scale = None if stated.nouns and dimension is not RATE else stated.scale(dimension)
            where = units.eq_missing(text).to_numpy() & is_number
            with np.errstate(over="ignore"):
                values[where] *= np.nan if scale is None else float(scale)
            if scale is not None:
                # `_numbers` has turned durations such as `1h 30m` into nanoseconds.
                used["the cells" if text == "ns" else _unit_text(float(scale), dimension)] = None
            elif text is not None:
                remedy = stated.remedy(f"{flow_text(text[:20])}: {example}")
                remedy = f"; if it is one, define the unit, as in `units: {{{remedy}}}`"
                # No meaning makes `20 TB/month` a bandwidth, or `500/900` one duration.
                if not stated.unclear and notation(text).per:
                    remedy = ""
                self.complain_all(columns, where, f"is not {dimension.phrase}{remedy}")
            else:
                self._complain_of_no_unit(column, dimension, stated, key, advice)
        if len(kinds) > 50 * MAX_ERRORS:
            self.fail(f"the cells have {len(kinds):,} different units")
        self.complain_all(columns, is_huge := abs(values) >= MAX_INTEGER, "is too large")
        values[is_huge] = np.nan
        if len(known := values[values >= 0]):
            low, high = (dimension.approximate(round(x), 4) for x in (known.min(), known.max()))
            is_converted = len(used) > 1 or low.split()[1] not in used
            written = f"written in {some(list(used))}; " if is_converted else ""
            self.describe(column, f"{written}{low} to {high}")
        return values

    def quantities(
        self, column: str, dimension: Dimension, unit: str | None = None, key: str = ""
    ) -> list[int | None]:
        """Return `amounts` as whole numbers, or None where a cell is empty or bad."""
        values = self.amounts(column, dimension, unit, key).tolist()
        return [round(value) if value == value else None for value in values]

    def _complain_of_no_unit(
        self, column: str, dimension: Dimension, stated: Notation, key: str, advice: str
    ) -> None:
        """Note that the bare numbers of a column have no unit, and how to give them one."""
        example = _example_unit(dimension)
        if stated.unclear == "x" and column:
            advice = f"add `units: {{{flow_text(column)}: FACTOR {example}}}`"
        elif not advice:
            remedy = stated.remedy(f"{flow_text(column)}: {example}")
            setting = f"{key}: {flow_text(example)}" if key else f"units: {{{remedy}}}"
            advice = f"add `{setting}`, or the correct unit"
        for role, taken in self._taken.items():
            if taken == column and stated.has_unit:
                advice += f", or `columns: {{{role}: none}}`"
        what = f"the numbers in `{column}`" if column else "the numbers"
        lack = f"no valid unit for {dimension.phrase}" if stated != Notation() else "no unit"
        self.complain_of_file(f"{what} have {lack}; {advice}")

    def _unit_of(self, column: str, unit: str | None, default: str | None) -> Notation:
        """Return the unit of the bare numbers in a column."""
        header = self.heading(column)
        if unit is not None and self.stated_unit(column) is None:
            self.note_override(column or default or "", unit)
            return replace(notation(unit), multiple=header.multiple * notation(unit).multiple)
        if header.has_unit or header.unclear or default is None:
            return header
        found = replace(title_notation(default, self._meanings()), nouns=())
        return replace(header, statistic="").under(found) if not header.per else header

    def _counts(self, column: str) -> tuple[pl.Series, NDArray[np.float64]]:
        """Return the numbers of a column and the multiple of each, which is 0 for a bad cell."""
        import polars as pl

        plain, units = self._numbers(column, lambda stated: False)
        header = self.heading(column)
        scales = dict[str, float]()
        nouns = "|".join((COUNTED, "nodes?|validators?|replicas?|x", *map(re.escape, header.nouns)))
        for text in (units := units.fill_null("")).unique():
            stated = notation(text, self._meanings())
            is_count = not (stated.has_unit or stated.per or stated.currency or stated.statistic)
            is_count &= all(re.fullmatch(nouns, each) for each in stated.nouns)
            stated = stated.under(replace(header, unclear=""))
            scales[text] = float(stated.multiple) if is_count and not stated.unclear else 0.0
        found = units.replace_strict(scales, return_dtype=pl.Float64).to_numpy()
        self.complain_all(column, (found == 0) & plain.is_not_null().to_numpy(), "is not a number")
        return plain, found

    def _row_units(
        self, column: str, fits: Callable[[Notation], object] | None
    ) -> Iterator[pl.Series]:
        """Yield the cells of each column that gives the unit, currency or period of another."""
        stem = folded(column.rpartition(".")[0]) or spellings_of(column)[1]
        stated = (self.source.columns or {}).get("unit")
        for each in (each for each in self.headers if each != column):
            name = "unit" if each == stated else spellings_of(each)[0]
            own = name.removeprefix(stem)
            if not re.fullmatch(f"{_UNIT_COLUMNS}|{_PERIOD_COLUMNS}", own):
                if column and not stated and self._holds_units(each, fits):
                    advice = f"{choose('unit', each)}, or add `columns: {{unit: none}}`"
                    self.complain_of_file(f"`{each}` may give the unit of `{column}`; {advice}")
                continue
            cells = self._series(each)
            if re.fullmatch(_PERIOD_COLUMNS, own) or (fits is None and "currency" not in own):
                is_whole = cells.str.contains(r"(?i)[$€£¢]|usd|eur|cent|^/|\bper |ly$|^$")
                cells = cells.zip_with(is_whole, "per " + cells)
            texts = filter(None, cells.unique(maintain_order=True).head(100))
            if (
                own != name
                or not fits
                or any(fits(notation(text, self._meanings())) for text in texts)
            ):
                self.describe(each, f"the unit of `{column}`" if column else "the unit")
                yield cells

    def _holds_units(self, column: str, fits: Callable[[Notation], object] | None) -> bool:
        """Return whether an unused column has nothing but units that fit."""
        used = (each for role, each in self._taken.items() if role != "note")
        if column in (*used, *self.filtered) or len(self._at[column]) > 1:
            return False
        texts = set(self._series(column).head(1000)) - {""}
        return bool({each.lower() for each in texts} - {"us", "min"}) and all(
            is_unit(each) and (not fits or fits(notation(each))) for each in texts
        )

    def _numbers(
        self, columns: Columns, fits: Callable[[Notation], object] | None, dimension: object = None
    ) -> tuple[pl.Series, pl.Series]:
        """Return the number of each cell as Python writes it, or null, and the unit around it."""
        import polars as pl

        cells = self._series(columns).str.normalize("NFKC").str.replace("\u2212", "-")
        if dimension is DURATION:
            is_compound = cells.str.contains(r"^P[0-9T]|:|[0-9] ?[a-zA-Z]+[ ,and]*[0-9]")
            # Beside hours or parts of a duration, `m` can only mean minutes.
            if is_compound.any() or cells.str.contains(r"[0-9] ?[hd]$").any():
                is_compound |= cells.str.contains(r"[0-9] ?m$")
            found = {cell: compound_ns(cell) for cell in cells.filter(is_compound).unique()}
            cells = cells.replace(
                {cell: f"{ns} ns" for cell, ns in found.items() if ns is not None}
            )
        digits, units = numbers.parts(cells)
        for more in self._row_units(columns if isinstance(columns, str) else "", fits):
            more = pl.concat([more] * (len(cells) // len(self)))
            units = (units.fill_null("") + "; " + more).str.strip_chars("; ").replace("", None)
        plain = numbers.canonical(digits, self._decimal_mark(columns, digits))
        is_bad = plain.is_null() | plain.cast(float, strict=False).is_infinite()
        is_empty = cells.str.to_lowercase().is_in(numbers.NO_VALUE)
        self.complain_all(columns, (is_bad & ~is_empty).to_numpy(), "is not a number")
        return plain.set(is_bad, None), units

    def _decimal_mark(self, columns: Columns, digits: pl.Series) -> str:
        """Return the decimal mark of some numbers: the one they show, or else that of the file."""
        if self.source.decimal:
            return numbers.MARKS[self.source.decimal]
        unclear = digits.str.contains(numbers.EITHER_MARK).fill_null(False)
        shown = numbers.shown_marks(digits)
        if len(shown) == 1:
            return shown[0]
        if shown or not unclear.any():
            # A second point, as in 1.234.567, shows that points stand between thousands.
            return "," if not shown and digits.str.contains(r"\..*\.").any() else "."
        if self._separator in ("", ",") and not digits.str.contains(",").any():
            return "."
        for mark, groups in ((".", ",.*,"), (",", r"\..*\.")):
            if digits.str.contains(groups).any():
                return mark
        if len(self._marks) == 1:
            return self._marks[0]
        first = unclear & unclear.is_first_distinct()
        advice = "set the decimal separator with `decimal: point` or `decimal: comma`"
        self.complain_all(columns, first.to_numpy(), f"is ambiguous; {advice}")
        return "."

    @cached_property
    def _marks(self) -> list[str]:
        digits, units = numbers.parts(self._cells)
        return numbers.shown_marks(digits.filter(units.is_null()))


def _example_unit(dimension: Dimension) -> str:
    """Return the unit that advice suggests for a column."""
    unit = dimension.example.partition(" ")[2]
    return "GiB" if unit == "KiB" else unit


def _unit_text(scale: float, dimension: Dimension) -> str:
    """Return the name of the unit of this size, or its size in the usual unit."""
    named = [unit for unit, size in dimension.units.items() if float(size) == scale]
    if dimension is BANDWIDTH:
        named += [unit for unit in BYTE_RATES if notation(unit).scale(dimension) == scale]
    usual = dimension.example.partition(" ")[2]
    return named[0] if named else f"units of {scale / dimension.units[usual]:,.6g} {usual}"


def _adds(title: Notation, stated: Notation, is_price: bool) -> bool:
    """Return whether a title has a multiple, or a price's currency or period, that a cell lacks."""
    is_foreign = title.currency not in ("", "$", "USD") and stated.currency in ("", "$")
    has_period = bool(title.periods) and not stated.has_unit
    return (title.multiple != 1 == stated.multiple) or (is_price and (is_foreign or has_period))


def _times(number: Decimal, stated: Notation) -> Decimal:
    return _EXACT.divide(
        _EXACT.multiply(number, stated.multiple.numerator), stated.multiple.denominator
    )


def _floats(plain: pl.Series) -> NDArray[np.float64]:
    return plain.cast(float).to_numpy(writable=True)
