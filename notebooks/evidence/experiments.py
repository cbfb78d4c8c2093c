"""Run long searches and full-size studies: `python -m notebooks.evidence.experiments [NAME]...`.

Each asserts a claim, but publishes no figure. Most repeat a test at a size that CI cannot afford.
Without names, the command lists the experiments.
"""

from __future__ import annotations

import sys
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import pytest

import sim
from notebooks.evidence import far_regions, interruptions, slowdown_searches
from sim.search.worst.networks import full_network, small_network
from tests.analysis import test_splitting_groups
from tests.engine.clouds import test_any_region, test_recovery
from tests.engine.judging.load import test_agreement
from tests.experiments import test_phase
from tests.paper import test_bamboo_attacks
from tests.protocol import test_pacemaker, test_schedules
from tests.search.explore.scoring import test_false_alarms
from tests.search.fuzz import test_plants
from tests.search.worst import test_drawn_networks, test_slowdowns, test_worst
from tests.search.worst.conftest import stop_after_known_attacks
from tests.study import test_stops


class Experiment(NamedTuple):
    claim: str
    cpu_minutes: int
    cases: Sequence[Any]
    check: Callable[[Any, Path], None]
    """Takes a case and an empty folder, and raises an exception if the claim does not hold."""


def _cheap_fork(seed: int, out: Path) -> None:
    options = {"grant": "partition", "seed": seed, "workers": 2, "budget": "2 h"}
    found = test_worst.search("million_agents", out, "fork", **options)
    assert found.stake <= 0.10, found.stake


def _cheap_halt(validators: int, out: Path) -> None:
    options = {"trials": 8, "seeds": 1, "budget": "2 h", "workers": 0}
    small = small_network(full_network(sim.load_scenario("designs/as_coded")), validators)
    found = sim.worst(sim.load_scenario(small.plain), "halt", out=out, **options)
    assert 0.025 < found.stake < 0.08, found.stake


def _recommended_design(goal: str, out: Path) -> None:
    grant = ("partition", "seats") if goal == "fork" else ()
    options = {"grant": grant, "trials": 96, "workers": 2, "budget": "2 h"}
    found = test_worst.search("designs/recommended", out, goal, **options)
    assert 0.33 < found.stake < 0.37, found.stake


def _first_step(number: int, out: Path) -> None:
    with pytest.MonkeyPatch.context() as patch:
        stop_after_known_attacks(patch)
        test_drawn_networks.test_the_first_step_alone_is_never_dearer(number, out)


EXPERIMENTS = {
    "cheap_fork": Experiment(
        "`worst` forks million_agents with at most 10 % of the stake", 120, range(1, 6), _cheap_fork
    ),
    "cheap_halt": Experiment(
        "`worst` halts the design as coded with under 8 % of the stake", 15, [8], _cheap_halt
    ),
    "recommended_design": Experiment(
        "`worst` needs a third of the stake against designs/recommended",
        40,
        ["halt", "fork"],
        _recommended_design,
    ),
    "rare_bugs": Experiment(
        "`fuzz` finds each rare planted bug within its first 1,000 scenarios",
        35,
        [name for name, bug in test_plants.PLANTS.items() if bug.first],
        lambda name, out: print(test_plants.found_and_shrunk(name, out, 0, 1_000).name, end=" "),
    ),
    "random_schedules": Experiment(
        "20,000 random schedules break no invariant of the main protocol",
        10,
        [20_000],
        lambda runs, _: test_schedules.test_a_long_search_finds_nothing(runs),
    ),
    "known_attacks": Experiment(
        "a full `worst` search needs no more stake than known attacks",
        3,
        [(0, "halt"), (1, "fork"), (2, "deny")],
        lambda case, out: test_drawn_networks.compare(*case, out, rules=None),
    ),
    "first_steps": Experiment(
        "the first step of `worst` needs no more stake than known attacks",
        3,
        range(test_drawn_networks.NETWORKS),
        _first_step,
    ),
    "published_attacks": Experiment(
        "the search for rules finds the published performance attacks",
        2,
        ["mysticeti", "loaded", "flooded"],
        test_slowdowns.test_published_attacks_are_found,
    ),
    "batch_attacks": Experiment(
        "the search for rules finds the late-batch attack, but none against Narwhal",
        3,
        list(slowdown_searches.CHECKS),
        lambda name, out: slowdown_searches.CHECKS[name](out),
    ),
    "healing_bound": Experiment(
        "the bound on the wait after a partition is tight within a factor of two",
        3,
        test_pacemaker.SIZES,
        lambda size, _: test_pacemaker.test_the_bound_is_tight_within_a_factor_of_two(*size),
    ),
    "long_searches": Experiment(
        "five minutes of `explore` find nothing in a correct protocol",
        60,
        list(test_false_alarms.KINDS),
        lambda name, _: test_false_alarms.check_no_alarm(name, cpu_s=300),
    ),
    "plans": Experiment(
        "long runs confirm the plans for random networks",
        25,
        range(30),
        test_agreement.test_a_plan_is_found_for_an_ordinary_network_and_a_long_run_confirms_it,
    ),
    "daily_peaks": Experiment(
        "a daily load that is called sustainable is served at its peak",
        4,
        range(8),
        test_agreement.test_what_is_called_carried_on_a_daily_cycle_is_carried_at_its_peak,
    ),
    "far_regions": Experiment(
        "a plan for eight distant regions keeps fast blocks", 6, [7], far_regions.check_plan
    ),
    "halting_groups": Experiment(
        "`resilience` finds the fewest hosters whose outage halts a chain",
        4,
        range(test_splitting_groups.NETWORKS),
        test_splitting_groups.test_no_run_halts_with_fewer_groups_than_the_simulated_answer,
    ),
    "bamboo": Experiment(
        "HotStuff's chain growth under attack follows Bamboo's curves",
        12,
        [
            *(("forking", b, 6_000) for b in (2, 4, 6, 8, 10)),
            *(("silence", b, 4_000) for b in (2, 4, 6, 8)),
        ],
        lambda case, _: test_bamboo_attacks.check(*case),
    ),
    "phase_grid": Experiment(
        "every cell of the phase diagrams agrees with theory",
        7,
        [(outcome, *size) for outcome in test_phase.OUTCOMES for size in ((10, 10), (16, 3))],
        lambda case, _: test_phase.test_the_full_grid_agrees_with_theory_in_every_cell(*case),
    ),
    "failovers": Experiment(
        "simulated failovers take as long as the sampled stages",
        16,
        [(20, 240), (150, 10)],
        lambda case, _: test_recovery.test_whole_runs_come_up_elsewhere_as_stages_say(*case),
    ),
    "region_outages": Experiment(
        "the main network survives the outage of any one region",
        6,
        range(14),
        test_any_region.test_the_main_job_goes_on_without_a_region,
    ),
    "killed_studies": Experiment(
        "a study that is killed at random resumes to the same digests",
        4,
        [50],
        test_stops.test_a_study_killed_at_random_moments_resumes_to_the_right_digests,
    ),
    "interruptions": Experiment(
        "full-size runs that are interrupted twice keep their digests, compiled and interpreted",
        12,
        list(interruptions.SCENARIOS),
        interruptions.check,
    ),
}


def main(names: Sequence[str]) -> int:
    """Return the exit code: 1 if a case fails, and 2 for an unknown name."""
    if unknown := [name for name in names if name not in EXPERIMENTS]:
        print(f"{', '.join(unknown)}: choose from {', '.join(EXPERIMENTS)}", file=sys.stderr)
        return 2
    if not names:
        for name, each in EXPERIMENTS.items():
            print(f"{name:<17} {each.cpu_minutes:>3} CPU-min  {each.claim}")
    outcomes = [_run_case(name, case) for name in names for case in EXPERIMENTS[name].cases]
    return 0 if all(outcomes) else 1


def _run_case(name: str, case: Any) -> bool:
    print(f"{name} {case}: ", end="", flush=True)
    try:
        with TemporaryDirectory() as out:
            EXPERIMENTS[name].check(case, Path(out))
    except Exception:
        print(f"FAILED\n{traceback.format_exc()}")
        return False
    print("passed")
    return True


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
