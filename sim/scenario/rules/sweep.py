"""Checks of the design and the names of a sweep. Its points are checked as scenarios."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.scenario.rules.rulebook import Finding, hint, needs
from sim.scenario.sections.sweep import GridDesign, Sobol, Zip
from sim.settings.errors import Key, Path


@needs("sweep")
def _check_sobol_base(sweep: Any) -> Iterator[Finding]:
    """Refuse a Sobol `base` that is not a power of two."""
    if isinstance(sweep, Sobol) and sweep.base & (sweep.base - 1):
        above = 1 << sweep.base.bit_length()
        yield (
            ("sweep", "base"),
            f"balanced Sobol points need a power of two, got {sweep.base}; use {above // 2} or "
            f"{above}",
        )


@needs("sweep")
def _names_fit(sweep: Any) -> Iterator[Finding]:
    """Refuse `names` for an unswept setting, or without one distinct name per value."""
    lists: list[tuple[Path, tuple[str, ...], int]] = []
    if isinstance(sweep, Zip) and sweep.names is not None:
        lists.append((("sweep", "names"), sweep.names, sweep.size))
    for path, names in (sweep.names or {}).items() if isinstance(sweep, GridDesign) else ():
        axes = dict(sweep.axes)
        if path in axes:
            lists.append((("sweep", "names", path), names, len(axes[path])))
        else:
            advice = hint(path, axes, f"it varies {', '.join(axes)}")
            yield ("sweep", "names", Key(path)), f"the sweep does not vary `{path}`; {advice}"
    for place, names, count in lists:
        if not len(names) == len(set(names)) == count:
            yield place, f"expected {count} distinct names"
