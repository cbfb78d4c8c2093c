"""The terms of a verdict in words: its concessions, what would accept a miss, and further runs."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from sim.analysis.formatting import join, time_text
from sim.analysis.results import stored_results
from sim.monitor.verdict import NOT_TESTED
from sim.record.folder.runs import Run
from sim.scenario.sections.service import DEFAULT_LEVEL_PPM, WAIVABLE
from sim.settings.quantities import SHARE

_Levels = Mapping[str, int | None]


def _lowest(each: Iterable[_Levels]) -> dict[str, int | None]:
    """Merge the levels of some replicates. A waiver is lower than any level."""
    pairs = [pair for levels in each for pair in levels.items()]
    lowest = dict(sorted(pairs, key=lambda pair: -(pair[1] or 0)))
    return {name: lowest[name] for name in ("safety", *WAIVABLE) if name in lowest}


def concessions(run: Run) -> str:
    """Return the clause after a verdict that names the waived and the relaxed checks, if any."""
    return concession_text(_lowest(each.terms.conceded for each in stored_results(run)))


def concession_text(conceded: _Levels) -> str:
    """Return the same clause for some levels, such as `Scenario.concessions`."""
    waived = [name for name, ppm in conceded.items() if ppm is None and name in WAIVABLE]
    relaxed = [
        f"{name} to {SHARE.format(ppm)}"
        for name, ppm in conceded.items()
        if ppm is not None and ppm < DEFAULT_LEVEL_PPM
    ]
    return join(
        "expecting a violation of safety" if "safety" in conceded else "",
        f"waiving {', '.join(waived)}" if waived else "",
        f"relaxing {', '.join(relaxed)}" if relaxed else "",
        by="; ",
    )


def acceptance(run: Run) -> str:
    """Return a line with the keys that would accept the checks that did not pass, if any."""
    stored = stored_results(run)
    terms = [each.terms for each in stored]
    if not (needed := _lowest(each.needed for each in terms)):
        return ""
    both = _lowest([*(each.conceded for each in terms), needed])
    levels = [
        f"{n.partition('.')[2]}: {SHARE.format(ppm)}" for n, ppm in both.items() if ppm is not None
    ]
    waived = [name for name, ppm in both.items() if ppm is None and name in WAIVABLE]
    keys = join(
        f"`service_level: {{{', '.join(levels)}}}`" if any(needed.values()) else "",
        f"`waive: [{', '.join(waived)}]`" if None in needed.values() else "",
        by=" and ",
    )
    is_open = any(e.result.verdict != NOT_TESTED == line[1] for e in stored for line in e.lines)
    return f"to accept this result, state {keys}{'; other checks are still open' * is_open}"


def further_runs(run: Run) -> str:
    """Return a line on the further runs that the verdict needed, or "" if it needed none."""
    terms = [each.terms for each in stored_results(run)]
    if not (simulated_ns := sum(each.further_ns for each in terms)):
        return ""
    cpu_s = sum(each.further_cpu_ns for each in terms) / 1e9
    return (
        f"further runs simulated {time_text(simulated_ns)} and took {cpu_s:.1f} s of CPU; "
        "`further_runs: false` turns them off"
    )
