"""What a reader of a study's exported table or figure must know about each point."""

from __future__ import annotations

from collections import Counter
from functools import partial

from sim.analysis.results import results_of, stored_results
from sim.record.folder.runs import ReplicateResult, Run
from sim.record.metrics.outcomes import has_rows

FORKED = "safety violated"
_OF_VERDICTS = {"violated": "invariant violated", "missed": "expectation missed"}
GRAVE = (FORKED, _OF_VERDICTS["violated"], "halted", "stalled")
"""The caveats under which a mean does not describe a working chain, the worst first."""


def forked_runs(run: Run) -> set[tuple[int, int]]:
    """Return the points and replicates in which conflicting blocks were committed."""
    results = (each.result for each in stored_results(run))
    places = ((each.point, each.replicate) for each in results if each.metrics.get("violations"))
    return {
        (point, number)
        for point, number in places
        if has_rows(
            partial(run.table, point=point, replicate=number), "violations", monitor=("agreement",)
        )
    }


def point_caveats(run: Run, *, only_grave: bool = False) -> list[str]:
    """Return a text for each point, such as `halted in 1 of 4`, which is empty if all went well.

    A replicate can count under both a violation and a stall. An expected fork or halt counts too.
    """
    results = results_of(run)
    forked = forked_runs(run)
    texts = []
    for point in range(len(run.settings)):
        replicates = results.of_point(point)
        counts = Counter(
            caveat
            for number, result in replicates.items()
            for caveat in _caveats(result, has_forked=(point, number) in forked)
        )
        others = () if only_grave else sorted(counts.keys() - {*GRAVE, "met"})
        shown = (each for each in (*GRAVE, *others) if counts[each])
        texts.append(", ".join(f"{each} in {counts[each]} of {len(replicates)}" for each in shown))
    return texts


def _caveats(result: ReplicateResult, *, has_forked: bool) -> list[str]:
    """Return a replicate's status words: its verdict, "halted" or "stalled", or both if grave."""
    states = ("halted", "stalled")
    stops = [each for each in states if result.metrics.get(f"{each}_since_ns") is not None][:1]
    verdict = FORKED if has_forked else _OF_VERDICTS.get(result.verdict, result.verdict)
    return [verdict, *stops] if verdict in GRAVE else stops or [verdict]
