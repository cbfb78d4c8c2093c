"""Parse a table of load into the rates of its window."""

from __future__ import annotations

from itertools import accumulate

import numpy as np
from numpy.typing import NDArray

from sim.inputs.load import NS_NHZ, LoadTable, LoadWindow
from sim.readers.load.rows import ROLES
from sim.readers.load.series import Spans, load_spans
from sim.readers.table.files import read_table


def parse_window(source: LoadTable) -> tuple[LoadWindow, tuple[str, ...], bool]:
    """Return the window of a file, its account, and whether the file holds nothing else."""
    table = read_table(source, ROLES)
    spans, clock, remarks = load_spans(table, source)
    edges_ns, sums_nhz = _sum_rates(spans)
    first_ns = int(edges_ns[0])
    last_ns = int(edges_ns[-1])
    start_ns = clock.stated_ns("start", source.start, first_ns)
    end_ns = clock.stated_ns("end", source.end, last_ns)
    text = f"from {clock.text(start_ns)} to {clock.text(end_ns)}"
    if not first_ns <= start_ns < end_ns <= last_ns:
        whole = f"from {clock.text(first_ns)} to {clock.text(last_ns)}"
        table.fail(f"the window {text} is empty or outside the table, which runs {whole}")
    begins_ns = np.append(start_ns, edges_ns[(edges_ns > start_ns) & (edges_ns < end_ns)])
    rates_nhz = sums_nhz[np.searchsorted(edges_ns, begins_ns, "right") - 1]
    total = (spans.rates_nhz * (spans.ends_ns - spans.begins_ns)).sum() / NS_NHZ
    account = table.account(*remarks, f"{total:,.0f} arrivals in total", *table.unused())
    since_ns = [each - start_ns for each in (*begins_ns.tolist(), end_ns)]
    is_whole = table.is_whole() and (start_ns, end_ns) == (first_ns, last_ns)
    # A whole copy would be read as earlier releases did, without its empty first and last rows.
    is_whole &= not spans.is_padded
    return LoadWindow(since_ns, rates_nhz.tolist(), text), account, is_whole


def _sum_rates(spans: Spans) -> tuple[NDArray[np.int64], NDArray[np.float64]]:
    """Return the times at which a span begins or ends, and the sum of the rates from each on.

    The running sum is in integers, so that a span that has ended leaves no rounding error behind.
    """
    edges_ns, at = np.unique(np.append(spans.begins_ns, spans.ends_ns), return_inverse=True)
    steps = [0] * len(edges_ns)
    signed = np.append(spans.rates_nhz, -spans.rates_nhz) * 2.0**64
    for edge, step in zip(at.tolist(), signed.tolist(), strict=True):
        steps[edge] += int(step)
    return edges_ns, np.array([each / 2**64 for each in accumulate(steps)])
