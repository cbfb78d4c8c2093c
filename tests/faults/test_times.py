"""When faults occur: distributions from their sources, and timetables that depend on little."""

from __future__ import annotations

import math
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from sim.engine.faults.resolve import fault_injections
from sim.engine.genesis import Census
from sim.faults.base import Injection, Span
from sim.faults.kinds import KmsOutage
from sim.faults.rollout import BadVersion, Canary, Rollout, RolloutProgress, RolloutStep, Wave
from sim.scenario.model import Scenario
from sim.settings.distributions import (
    BuiltInDistribution,
    Distribution,
    Exponential,
    Fixed,
    Lognormal,
    Weibull,
    figures,
)
from sim.settings.selection import Ids
from sim.world.chance import Chance
from tests.engine.worlds import MS, SECOND, WEST, ran, scenario

MINUTE, HOUR = 60 * SECOND, 3_600 * SECOND
DRAWS = 20_000
SEVEN = {"duration": "60 s", "validators": {"count": 7}}
EVERY: dict[str, Any] = {
    "every": {"kind": "exponential", "mean": "4 s"},
    "lasting": {"kind": "lognormal", "median": "500 ms", "sigma": 1.2},
}


def drawn(folder: Path, faults: list[dict[str, Any]], seed: int = 1, replicate: int = 0) -> Any:
    """Return the injections of a scenario by the index of their fault."""
    asked: Scenario = scenario(folder, **SEVEN, seed=seed, faults=faults)
    census = Census([WEST] * 7, [1] * 7, [1] * 7, Chance(seed, replicate))
    found: dict[int, list[Injection]] = {}
    for injection in fault_injections(asked, census):
        found.setdefault(injection.index, []).append(injection)
    return found


def times(injections: list[Injection]) -> list[tuple[int, int | None]]:
    return [(each.at_ns, each.until_ns) for each in injections]


# -- distributions --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("name", "median_ns", "p95_ns"),
    [
        ("wan_partition_software", 162 * SECOND, 1_194 * SECOND),
        ("wan_partition_hardware", 32 * MINUTE, 5_328 * MINUTE),
    ],
)
def test_partitions_have_the_quantiles_of_their_source(
    name: str, median_ns: int, p95_ns: int
) -> None:
    figure = figures()[name].scaled()
    assert isinstance(figure, Lognormal)
    assert figure.median_ns == median_ns
    sigma = math.log(p95_ns / median_ns) / 1.6449
    assert figure.sigma_micro / 1e6 == pytest.approx(sigma, abs=0.01)


@pytest.mark.parametrize(
    ("name", "median_h", "mean_h"),
    [("incident_aws", 1.88, 3.54), ("incident_azure", 5.27, 10.99), ("incident_gcp", 3.86, 14.56)],
)
def test_incidents_have_the_mean_of_their_source(name: str, median_h: float, mean_h: float) -> None:
    figure = figures()[name].scaled()
    assert isinstance(figure, Lognormal)
    assert figure.median_ns == round(median_h * HOUR)
    assert figure.mean_ns / HOUR == pytest.approx(mean_h, rel=0.005)


def test_crashes_are_exponential_and_every_figure_has_a_source() -> None:
    assert figures()["vm_crash"].distribution == "exponential"
    for name, figure in figures().items():
        assert figure.source, name
        assert figure.confidence in ("measured", "assumption"), name


@pytest.mark.parametrize(
    ("distribution", "deviation"),
    [
        (Exponential(kind="exponential", mean_ns=SECOND), 1.0),
        (
            Lognormal(kind="lognormal", median_ns=SECOND, sigma_micro=500_000),
            math.sqrt(math.exp(0.25) - 1),
        ),
        (
            Weibull(kind="weibull", scale_ns=SECOND, shape_micro=615_110),
            math.sqrt(math.gamma(1 + 2 / 0.61511) / math.gamma(1 + 1 / 0.61511) ** 2 - 1),
        ),
    ],
    ids=lambda value: getattr(value, "kind", ""),
)
def test_draws_have_the_stated_mean(distribution: Distribution, deviation: float) -> None:
    """Within five standard errors; `deviation` is relative to the mean."""
    stream = Chance(1, 0).stream("draws")
    times = np.array([distribution.draw_ns(stream) for _ in range(DRAWS)])
    assert times.min() >= 1
    assert times.mean() / distribution.mean_ns == pytest.approx(
        1, abs=5 * deviation / math.sqrt(DRAWS)
    )


def test_faster_divides_every_time() -> None:
    slow, fast = (
        BuiltInDistribution(kind="known", figure="vm_crash", faster_micro=factor * 1_000_000)
        for factor in (1, 1000)
    )
    pairs = [(f.draw_ns(Chance(1, 0).stream("x")), f.mean_ns) for f in (slow, fast)]
    assert pairs[0][0] == pytest.approx(1000 * pairs[1][0], rel=1e-9)
    assert pairs[0][1] == pytest.approx(1000 * pairs[1][1], rel=1e-6)


# -- timetables -----------------------------------------------------------------------------------


def test_up_and_down_take_turns_within_bounds() -> None:
    stream = Chance(3, 0).stream("turns")
    fault = KmsOutage(
        kind="kms_outage",
        nodes=Ids(ids=(0,)),
        at_ns=5 * SECOND,
        until_ns=300 * SECOND,
        every=Exponential(kind="exponential", mean_ns=SECOND),
        lasting=Lognormal(kind="lognormal", median_ns=SECOND, sigma_micro=10**6),
    )
    spans = list(fault.spans(stream, 400 * SECOND))
    assert len(spans) > 50
    assert spans[0].at_ns > 5 * SECOND
    for before, after in pairwise(spans):
        assert before.at_ns < before.until_ns < after.at_ns  # type: ignore[operator]
    assert spans[-1].at_ns < 300 * SECOND
    assert spans[-1].until_ns is not None
    assert spans[-1].until_ns <= 300 * SECOND


def test_one_occurrence_may_last_for_a_drawn_time() -> None:
    lasting = Fixed(kind="fixed", value_ns=2 * SECOND)
    stream = Chance(1, 0).stream("once")
    for until_ns, end_ns in ((None, 3 * SECOND), (2 * SECOND, 2 * SECOND)):
        fault = KmsOutage(
            kind="kms_outage",
            nodes=Ids(ids=(0,)),
            at_ns=SECOND,
            until_ns=until_ns,
            lasting=lasting,
        )
        (span,) = fault.spans(stream, 60 * SECOND)
        assert span == Span(SECOND, end_ns)


def test_a_timetable_depends_on_seed_replicate_and_name_alone(tmp_path: Path) -> None:
    """Other faults may come, go and change without moving one that has a name."""
    mine = {"kind": "crash", "name": "mine", "nodes": {"random": 2}, "at": "0 s", **EVERY}
    other = {"kind": "slow_node", "nodes": {"random": 3}, "factor": 2, "at": "0 s", **EVERY}
    alone = drawn(tmp_path, [mine])[0]
    second = drawn(tmp_path, [other, mine])[1]
    assert [replace(each, index=0) for each in second] == alone
    assert len(alone) > 3
    for change in ({"seed": 2}, {"replicate": 1}):
        moved = drawn(tmp_path, [mine], **change)[0]  # type: ignore[arg-type]
        assert times(moved) != times(alone)
    assert times(drawn(tmp_path, [mine | {"name": "yours"}])[0]) != times(alone)


def test_whom_a_fault_by_rates_strikes(tmp_path: Path) -> None:
    """All at the same times; each at its own; or another one each time."""
    base = {"kind": "crash", "name": "x", "nodes": {"ids": [1, 3, 5]}, "at": "0 s", **EVERY}
    together = drawn(tmp_path, [base])[0]
    assert {each.nodes for each in together} == {(1, 3, 5)}
    apart: dict[Any, list[Injection]] = {}
    for each in drawn(tmp_path, [base | {"strikes": "each"}])[0]:
        apart.setdefault(each.nodes, []).append(each)
    assert list(apart) == [(1,), (3,), (5,)]
    assert len({tuple(times(own)) for own in apart.values()}) == 3
    fewer = base | {"strikes": "each", "nodes": {"ids": [3]}}
    assert times(drawn(tmp_path, [fewer])[0]) == times(apart[3,])
    one = drawn(tmp_path, [base | {"strikes": "one"}])[0]
    assert times(one) == times(together)
    struck = {each.nodes for each in one}
    assert struck <= {(1,), (3,), (5,)}
    assert len(struck) > 1


@pytest.mark.integration
def test_every_begin_and_end_is_on_the_record(tmp_path: Path) -> None:
    fault = {"kind": "kms_outage", "name": "keys", "nodes": {"ids": [6]}, "at": "0 s", **EVERY}
    done = ran(tmp_path, **SEVEN | {"duration": "20 s"}, faults=[fault | {"until": "18 s"}])
    rows = sorted((r["time_ns"], r["event"]) for r in done.rows("faults", kind="kms_outage"))
    asked = scenario(tmp_path, **SEVEN | {"duration": "20 s"}, faults=[fault | {"until": "18 s"}])
    census = Census([WEST] * 7, [1] * 7, [1] * 7, Chance(1, 0))
    spans = times(fault_injections(asked, census))
    expected = [(at, "begin") for at, _ in spans] + [(end, "end") for _, end in spans]
    assert rows == sorted(expected)  # type: ignore[type-var]
    assert len(spans) >= 2


# -- rollouts -------------------------------------------------------------------------------------


def rollout(
    at_ns: int = 0, first: int = 2, bad: BadVersion | None = None, **canary: Any
) -> Rollout:
    """Return a rollout to a few, then to three at a time; each is down for 100 ns."""
    settings = {"bake_ns": 1_000, "wave": 3, "pause_ns": 50, **canary}
    strategy = Canary(kind="canary", share_ppm=first * 100_000, **settings)
    return Rollout(
        kind="rollout",
        nodes=Ids(ids=()),
        at_ns=at_ns,
        downtime_ns=100,
        strategy=strategy,
        bad_version=bad,
    )


def test_a_canary_bakes_before_the_waves() -> None:
    """20 % of seven are two, rounded up."""
    assert rollout(10_000).waves(range(7)) == [
        Wave((0, 1), 10_000, 10_100),
        Wave((2, 3, 4), 11_100, 11_200),
        Wave((5, 6), 11_250, 11_350),
    ]


def gone(course: RolloutProgress, waves_up: int, stopped: int = 0) -> RolloutProgress:
    """Let the first waves come up, and so many more be down."""
    for rank, wave in enumerate(course.waves[: waves_up + stopped]):
        course.stop(wave)
        if rank < waves_up:
            course.start(wave)
    return course


def restart(*nodes: int, on: bool) -> RolloutStep:
    return RolloutStep("restart", nodes, on)


def slow(*nodes: int, on: bool) -> RolloutStep:
    return RolloutStep("bad_version", nodes, on)


def test_a_version_that_is_called_off_goes_no_further() -> None:
    """Slow ones go back at once; a wave that is down by then comes up with the old version."""
    bad = BadVersion(factor_micro=5_000_000, noticed_after_ns=290)
    course = RolloutProgress(rollout(bad=bad, bake_ns=50), range(8))
    assert course.noticed_ns == 390
    first, second, third = course.waves
    assert course.stop(first) == [restart(0, 1, on=True)]
    assert course.start(first) == [restart(0, 1, on=False), slow(0, 1, on=True)]
    course.stop(second)
    assert list(course.running) == [0, 1]
    assert course.call_off() == [slow(0, 1, on=False), restart(0, 1, on=True)]
    assert course.start(second) == [restart(2, 3, 4, on=False)]
    assert course.stop(third) == course.start(third) == []
    assert course.back() == [restart(0, 1, on=False)]
    assert list(course.reached) == [0, 1]
    assert list(course.running) == []


def test_all_slow_waves_end_before_the_first_one_goes_back() -> None:
    course = gone(
        RolloutProgress(rollout(bad=BadVersion(factor_micro=2_000_000)), range(5)), waves_up=2
    )
    assert [(step.what, step.on) for step in course.call_off()] == [
        ("bad_version", False),
        ("bad_version", False),
        ("restart", True),
        ("restart", True),
    ]


def test_a_version_that_does_not_come_up_stays_down_until_it_is_called_off() -> None:
    course = RolloutProgress(rollout(first=10, bad=BadVersion(noticed_after_ns=500)), range(3))
    (wave,) = course.waves
    assert course.stop(wave) == [restart(0, 1, 2, on=True)]
    assert course.start(wave) == []
    assert list(course.reached) == [0, 1, 2]
    assert list(course.running) == []
    assert course.noticed_ns == 600
    assert course.call_off() == []
    assert course.back() == [restart(0, 1, 2, on=False)]
    assert RolloutProgress(rollout(bad=BadVersion()), range(3)).noticed_ns is None


@pytest.mark.integration
def test_restarts_are_faults_of_the_wave_only(tmp_path: Path) -> None:
    """While one is restarted the others go on; all come back with what they had committed."""
    fault = {
        "kind": "rollout",
        "nodes": {"ids": [4, 5, 6]},
        "at": "1 s",
        "downtime": "200 ms",
        "strategy": {"kind": "rolling", "wave": 1, "pause": "800 ms"},
        "bad_version": {"factor": 3, "noticed_after": "2500 ms"},
    }
    settings = SEVEN | {"duration": "7 s", "quorum": {"cooldown_epochs": 100}}
    done = ran(tmp_path, **settings, faults=[fault])
    begun = [
        (row["time_ns"] // MS, row["node"], row["target"])
        for row in done.rows("faults", event="begin")
    ]
    assert begun == [
        (1000, 4, "restart"),
        (1200, 4, "bad_version"),
        (2000, 5, "restart"),
        (2200, 5, "bad_version"),
        (3000, 6, "restart"),
        (3200, 6, "bad_version"),
        (3700, 4, "restart"),
        (3700, 5, "restart"),
        (3700, 6, "restart"),
    ]
    assert done.rows("evidence") == []
    for node in (4, 5, 6):
        heights = [row["height"] for row in done.rows("commits", node=node)]
        assert sorted(heights) == list(range(1, max(heights) + 1))
