"""The rates of a table of load, from its extract or its file."""

from __future__ import annotations

import numpy as np

from sim.inputs.cache import remembered
from sim.inputs.errors import TableErrors, error_at
from sim.inputs.extracts import ExtractForm, Reading, extract_account
from sim.inputs.load import LoadProfile, LoadTable, LoadWindow
from sim.settings.quantities import DURATION

MOST_NHZ = 10**7 * 10**9


_KEYS = ("start", "end", "time_zone", "dates", "unit", "repeated", "interval_ns", "gaps")
_EXTRACT = ExtractForm("load", LoadWindow, (*_KEYS, "interpolation"))


@remembered
def read_load(source: LoadTable) -> LoadProfile:
    """Return the rates of a table's window in simulated time. Raises TableErrors."""
    window, account, _ = _read_window(source)
    rates_nhz = np.array(window.rates_nhz)
    if source.peak_nhz and rates_nhz.any():
        rates_nhz *= source.peak_nhz / rates_nhz.max()
    rates_nhz = np.rint(rates_nhz * ((source.scale_micro or 10**6) / 10**6))
    if rates_nhz.max() > MOST_NHZ:
        problem = f"the rate reaches {rates_nhz.max() / 1e9:,.0f} /s; the limit is 10,000,000 /s"
        raise TableErrors([error_at(source, 0, 0, problem)])
    times_ns = list(map(source.simulated_ns, window.edges_ns))
    origin = f"{source.short_name} {window.text}"
    profile = LoadProfile(times_ns, rates_nhz.astype(np.int64).tolist(), origin, *account)
    if not times_ns[-1] or not profile.integral(times_ns[-1]):
        raise TableErrors([error_at(source, 0, 0, f"there is no load {window.text}")])
    return profile


def load_reading(source: LoadTable) -> Reading:
    """Return what a result keeps of a table of load."""
    window, _, is_whole = _read_window(source)
    return _EXTRACT.reading(source, lambda _: window, is_whole=is_whole)


@remembered
def _read_window(source: LoadTable) -> tuple[LoadWindow, tuple[str, ...], bool]:
    """Return the window of a table, its account, and whether the file holds nothing else."""
    if (stored := _EXTRACT.stored(source)) is not None:
        return stored, extract_account(source), False
    from sim.readers.load.window import parse_window

    return parse_window(source)


def load_text(profile: LoadProfile, duration_ns: int) -> str:
    """Return what a run of some duration takes from a table, in one sentence."""
    rates_nhz = profile.mean_nhz(0, duration_ns), profile.highest_nhz(duration_ns)
    length = DURATION.approximate(profile.edges_ns[-1], 3)
    if duration_ns > profile.edges_ns[-1]:
        use = f"repeats it every {length}"
    elif duration_ns <= profile.edges_ns[1]:
        use = "ends within the first interval (raise `speed` to replay more)"
    else:
        use = f"covers {100 * duration_ns / profile.edges_ns[-1]:.3g} % of it"
    mean, most = (f"{float(f'{nhz / 1e9:.4g}'):,.12g} /s" for nhz in rates_nhz)
    return f"{profile.origin}; the run {use}, with a mean of {mean} and a peak of {most}"
