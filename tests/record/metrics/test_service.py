"""Outages and availability from tables of requests whose answer is known by arithmetic."""

from __future__ import annotations

from collections.abc import Iterable

import polars as pl
import pytest

from sim.record.metrics.availability import by_region, overall
from sim.record.metrics.in_time import Prospect
from sim.record.metrics.outcomes import Tables
from sim.record.metrics.recovery import served_again_ns
from sim.record.metrics.service import ServiceOutage, service_by_region
from sim.settings.quantities import AtLeast, range_of

STEP, SECOND = 10**8, 10**9
STEPS = 600
Setback = tuple[str, int, str, int, int]


def setbacks(
    steps: Iterable[int], count: int, outcome: str = "failed", lasted: int = 0, region: str = "a"
) -> list[Setback]:
    return [(region, s * STEP, outcome, (s + lasted + 1) * STEP, count) for s in steps]


def run_of(*parts: list[Setback], requests: int = 100, steps: int = STEPS) -> Tables:
    """Return the tables of a minute in which two regions of 1,000 agents offer a steady load."""
    demand = [(region, s * STEP, 1_000, requests) for region in "ab" for s in range(steps)]
    names = ["source_region", "offered_ns", "outcome", "until_ns", "count"]
    frames = {
        "demand": pl.LazyFrame(
            demand, ["source_region", "time_ns", "online", "requests"], orient="row"
        ),
        "setbacks": pl.LazyFrame(
            [row for part in parts for row in part], names, orient="row"
        ).with_columns(kind=pl.lit("transaction")),
        "ending": pl.LazyFrame({"time_ns": [STEPS * STEP]}),
    }
    return frames.__getitem__


def outages_of(tables: Tables) -> list[ServiceOutage]:
    return [outage for each in service_by_region(tables).values() for outage in each.outages]


def test_half_of_a_region_for_six_seconds() -> None:
    tables = run_of(setbacks(range(100, 160), 50))
    found = overall(tables)
    assert (found.share_ppm, found.minutes_lost, found.recovery_ns) == (975_000, 50, 6 * SECOND)
    assert {name: each.share_ppm for name, each in by_region(tables).items()} == {"a": 950_000}


def test_an_outage_lasts_until_the_retries_stop_failing() -> None:
    stragglers = setbacks([105], 5, lasted=140)
    tables = run_of(setbacks(range(100, 110), 90, "late", lasted=20), stragglers)
    assert outages_of(tables) == [ServiceOutage(10 * SECOND, 13 * SECOND, is_open=False)]


@pytest.mark.parametrize(("count", "served_s"), [(3, 13), (100, 50.5)])
def test_stray_failures_long_after_an_outage_do_not_put_off_the_recovery(count, served_s) -> None:
    tables = run_of(setbacks(range(100, 130), 100), setbacks(range(500, 505), count))
    outages = outages_of(tables)
    assert served_again_ns(outages, 10 * SECOND, 60 * SECOND) == served_s * SECOND
    assert served_again_ns(outages, 49 * SECOND, 60 * SECOND) == 50.5 * SECOND


@pytest.mark.parametrize(
    ("steps", "count", "requests", "is_open"),
    [(1, 1, 70, False), (1, 2, 70, False), (1, 10, 70, True), (1, 1, 1, True), (50, 1, 70, True)],
)
def test_a_stray_failure_in_the_last_step_opens_no_outage(steps, count, requests, is_open) -> None:
    at_the_end = setbacks(range(STEPS - steps, STEPS), count)
    tables = run_of(setbacks(range(100, 130), requests), at_the_end, requests=requests)
    served_ns = served_again_ns(outages_of(tables), 10 * SECOND, 60 * SECOND)
    assert served_ns == (None if is_open else 13 * SECOND)
    assert isinstance(overall(tables).recovery_ns, AtLeast) == is_open


def test_a_few_failures_stay_an_open_outage_if_no_good_service_came_before() -> None:
    tables = run_of(setbacks([1], 1), requests=20, steps=2)
    assert isinstance(overall(tables).recovery_ns, AtLeast)


def test_separate_outages_do_not_add_up() -> None:
    elsewhere = setbacks(range(130, 150), 100, region="b")
    tables = run_of(setbacks([*range(100, 130), *range(150, 170)], 100), elsewhere)
    assert len(outages_of(tables)) == 3
    assert overall(tables).recovery_ns == 3 * SECOND


def test_an_outage_that_begins_while_retries_still_fail_is_the_same_one() -> None:
    tables = run_of(setbacks(range(100, 110), 100, lasted=60), setbacks(range(150, 200), 100))
    assert overall(tables).recovery_ns == 10 * SECOND


def test_a_few_good_requests_do_not_end_an_outage() -> None:
    assert overall(run_of(setbacks(range(100, 301, 20), 1), requests=1)).recovery_ns == 201 * STEP


def test_rare_failures_are_no_outage() -> None:
    found = overall(run_of(setbacks(range(0, STEPS, 3), 1, lasted=140), requests=1_000))
    assert (found.share_ppm, found.recovery_ns) == (999_833, 0)


def test_excused_requests_count_neither_way() -> None:
    everywhen = range(STEPS)
    tables = run_of(setbacks(everywhen, 20), setbacks(everywhen, 60, "excused"))
    assert by_region(tables)["a"].share_ppm == 500_000


def test_silence_after_failures_is_no_recovery() -> None:
    recovery_ns = overall(run_of(setbacks(range(100, 120), 100), steps=120)).recovery_ns
    assert isinstance(recovery_ns, AtLeast)
    assert recovery_ns == 50 * SECOND


def test_requests_that_wait_at_the_end_prolong_an_outage_but_begin_none() -> None:
    waiting = setbacks(range(550, STEPS), 30, "waiting")
    assert overall(run_of(waiting)).share_ppm == 1_000_000
    assert overall(run_of(setbacks(range(100, 200), 30), waiting)).recovery_ns == 10 * SECOND
    stalled = by_region(run_of(setbacks(range(300, 550), 30, "late"), waiting))["a"]
    assert isinstance(stalled.recovery_ns, AtLeast)
    assert (stalled.share_ppm, stalled.recovery_ns) == (850_000, 30 * SECOND)


@pytest.mark.parametrize(("saved_from", "recovery_ns"), [(579, 2 * SECOND), (100, 0)])
def test_a_failed_attempt_counts_at_once_unless_retries_help(
    saved_from: int, recovery_ns: int
) -> None:
    saved = setbacks(range(saved_from, 580), 20, "recovered")
    tables = run_of(saved, setbacks(range(580, STEPS), 20, "retrying"))
    assert overall(tables).recovery_ns == recovery_ns


def test_agents_that_are_offline_lose_no_time() -> None:
    tables = run_of(setbacks(range(100, 200), 100), steps=200)
    left = tables("demand").filter(source_region="a", time_ns=0)
    left = left.with_columns(pl.col("time_ns") + 20 * SECOND, pl.col("online", "requests") * 0)
    demand = pl.concat([tables("demand"), left])
    found = by_region(lambda name: demand if name == "demand" else tables(name))["a"]
    assert (found.share_ppm, found.lost_ns) == (500_000, 1_000 * 10 * SECOND)


@pytest.mark.parametrize(
    ("prospect", "share_ppm", "minutes"),
    [
        (Prospect.LATE, (900_000, 900_000), (100, 100)),
        (Prospect.UNKNOWN, (900_000, 950_000), (50, 100)),
    ],
)
def test_requests_that_wait_at_the_end_follow_their_prospect(
    prospect: Prospect, share_ppm: tuple[int, int], minutes: tuple[int, int]
) -> None:
    tables = run_of(setbacks(range(100, 130), 100), setbacks(range(570, STEPS), 100, "waiting"))
    found = by_region(tables, prospects={"transaction": prospect})["a"]
    assert (range_of(found.share_ppm), range_of(found.minutes_lost)) == (share_ppm, minutes)
    assert range_of(found.recovery_ns) == (3 * SECOND, float("inf"))
    assert by_region(tables, prospects={"message": prospect}) == by_region(tables)


@pytest.mark.parametrize(
    ("online", "back_s", "fails_again", "ends_s"),
    [
        (0, 30, False, (2, 20)),
        (50, 30, False, (2, 20)),
        (1_000, 30, False, (20, 20)),
        (0, 30, True, (3, 23)),
        (0, 60, False, (2, float("inf"))),
    ],
    ids=["offline", "nearly_all_offline", "online_and_silent", "fails_again", "never_back"],
)
def test_service_may_come_back_while_the_agents_are_offline(online, back_s, fails_again, ends_s):
    """Requests fail from 10 s on, and none is sent from 12 s until the agents are back."""
    later = setbacks(range(300, 330), 100) if fails_again else []
    tables = run_of(setbacks(range(100, 120), 100), later)
    is_silent = pl.col("time_ns").is_between(12 * SECOND, back_s * SECOND, closed="left")
    demand = tables("demand").with_columns(
        online=pl.when(is_silent).then(online).otherwise("online"),
        requests=pl.when(is_silent).then(0).otherwise("requests"),
    )
    found = overall(lambda name: demand if name == "demand" else tables(name))
    assert range_of(found.recovery_ns) == tuple(end_s * SECOND for end_s in ends_s)
    assert found.open_since_ns is None
