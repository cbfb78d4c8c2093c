"""Refuses to merge the rows of a table that were measured in different settings."""

from __future__ import annotations

import re
from collections.abc import Hashable, Sequence

from sim.inputs.units import notation
from sim.readers.table.files import CellTable
from sim.readers.table.rows import flow_text
from sim.settings.spellings import folded

STATISTIC_COLUMNS = ("statistic", "stat", "percentile", "quantile", "metric")
_REPETITION = re.compile(
    r"runs?|rep\w*|seeds?|trials?|samples?|attempts?|iter\w*|rounds?|seq\w*|id|index|count|n|no|ttl"
    r"|time|timestamp|ts|date\w*|day|hour|at|probes?|source|file|url|notes?|comments?|remarks?"
    r"|column|unnamed|errors?|sent|received|lost|usage|utili\w*|duration"
)
"""Words in the header of a column that numbers or describes a measurement."""
_SETTING = re.compile(
    r"size|bytes|payload|batch\w*|workers?|version|mode|variant|config\w*|workload|statistic|stat"
    r"|percentile|quantile|metric|protocol|type|kind"
)
"""Words in the header of a column that holds a setting."""


def statistic_in(cell: str) -> str:
    """Return the statistic that a cell names. A percentile may be written `99` or `0.99`."""
    if number := re.fullmatch(r"(0?\.[0-9]+)|([0-9]{1,3}(?:\.[0-9]+)?) ?%?", cell):
        return f"p{float(number[2] or 100 * float(number[1])):g}"
    return notation(cell, is_header=True).statistic


def check_one_setting(
    table: CellTable, merged: Sequence[Hashable], what: str, joined: Sequence[Hashable] = ()
) -> None:
    """Note an error if rows that are merged differ in an unused column that looks like a setting.

    Rows with the same key in `merged` become one `what`. Those with the same key in `joined` belong
    together too, but only a column with the name of a setting sets them apart.
    """
    for column in (each for each in table.others() if each not in table.filtered):
        cells = table.texts(column)
        stated = notation(column, is_header=True)
        values = list(dict.fromkeys(filter(None, cells)))
        is_named = any(map(_SETTING.fullmatch, stated.nouns))
        is_result = stated.statistic or any(map(_REPETITION.fullmatch, stated.nouns))
        is_chosen = table.words(column) > 0 or 2 * len(values) <= len(cells)
        # Measured results have decimals. Words that recur, such as LAN and WAN, name series.
        is_chosen |= bool(joined) and all(map(str.isdecimal, values))
        is_series = table.words(column) and 2 * len(values) <= len(cells) and not is_result
        keys = joined if (is_named or is_series) and joined else merged
        pairs = {(key, cell) for key, cell in zip(keys, cells, strict=True) if cell}
        if (is_named or (is_chosen and not is_result)) and len(pairs) > len(dict(pairs)):
            is_statistic = folded(column) in STATISTIC_COLUMNS or table.words(column)
            usual = [it for it in values if is_statistic and statistic_in(it) in ("p50", "mean")]
            table.complain_of_file(
                f"rows that would be merged into one {what} differ in `{column}` "
                f"({', '.join(values[:6])}); choose one value, or list all to merge them, as in "
                f"`where: {{{flow_text(column)}: {flow_text((usual or values)[0])}}}`"
            )
            return
