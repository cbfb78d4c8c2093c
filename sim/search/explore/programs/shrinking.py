"""Shrink the scenario of a finding, without leaving the program's fault model."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from sim.engine.programs.wire import KeptProcesses
from sim.scenario.model import validate
from sim.scenario.notes.fault_model import excesses
from sim.search.draws import Settings, time_text
from sim.search.explore.programs.trials import (
    ProgramFinding,
    ProgramUnderTest,
    doubled_in,
    run_trial,
)
from sim.search.fuzz.shrink import minimise
from sim.settings.quantities import DURATION

MOST_RUNS = 150
_FIXED = ("name", "protocol", "network", "signatures", "expect")


def shrink_scenario(
    tested: ProgramUnderTest, plain: Settings, found: ProgramFinding, stop: Callable[[int], bool]
) -> Settings:
    """Return a smaller scenario with the same kind of finding. `stop` gets the number of runs."""
    is_stall = found.monitor == "liveness"
    runs = 0
    broke_ns = found.time_ns
    start = plain if is_stall else _end_after(plain, broke_ns)

    def fails(candidate: Settings) -> bool:
        nonlocal runs, broke_ns
        if not _is_fair(tested, candidate, start) or (is_stall and not _heals(candidate, start)):
            return False
        runs += 1
        quick = {"protocol": {**candidate["protocol"], "run_twice": False}}
        again = run_trial(candidate | quick, kept=kept)
        if again is None or again.monitor != found.monitor:
            return False
        broke_ns = again.time_ns
        return True

    with KeptProcesses() as kept:
        small = minimise(start, fails, stop=lambda: runs >= MOST_RUNS or stop(runs))
    return small if is_stall else _end_after(small, broke_ns)


def _end_after(plain: Settings, broke_ns: int) -> Settings:
    """Return a scenario that ends soon after a violation, without the faults that follow it."""
    end_ms = (broke_ns // 10**8 + 2) * 100

    def cut(items: list[Settings], begin: str, end: str) -> list[Settings]:
        begun = [each for each in items if _time_ns(each, begin, 0) <= broke_ns]
        last = {end: time_text(end_ms)}
        return [each | last if _time_ns(each, end, 0) > end_ms * 10**6 else each for each in begun]

    return plain | {
        "duration": time_text(end_ms),
        "expect": plain["expect"][:1],
        "faults": cut(plain.get("faults", []), "at", "until"),
        "adversaries": cut(plain.get("adversaries", []), "start", "end"),
    }


def _is_fair(tested: ProgramUnderTest, plain: Settings, start: Settings) -> bool:
    """Return whether a reduced scenario is valid, and one that the program claims to survive."""
    if any(plain.get(key) != start[key] for key in _FIXED):
        return False
    scenario = validate(plain)[0]
    if scenario is None or excesses(scenario):
        return False
    count = scenario.validators.count
    may_change = count in tested.sizes and "settings" not in tested.protocol
    fits = may_change or count == start["validators"]["count"]
    return fits and len(doubled_in(plain)) <= tested.model.tolerated(count)


def _heals(plain: Settings, start: Settings) -> bool:
    """Return whether a reduced scenario still gives the program the time and the load to commit."""
    healed_ns = DURATION.parse(start["expect"][-1]["liveness"]["after"])
    ends_ns = [_time_ns(each, "until", healed_ns + 1) for each in plain.get("faults", ())]
    ends_ns += [_time_ns(each, "end", healed_ns + 1) for each in plain.get("adversaries", ())]
    return plain.get("clients") == start["clients"] and max(ends_ns, default=0) <= healed_ns


def _time_ns(item: dict[str, Any], key: str, otherwise_ns: int) -> int:
    return DURATION.parse(item[key]) if key in item else otherwise_ns
