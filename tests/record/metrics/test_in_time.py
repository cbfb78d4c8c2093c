"""The share of requests that is served in time, against hand arithmetic."""

from __future__ import annotations

import numpy as np
import polars as pl
import pytest

import sim
from sim.engine.probe import Probe
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.histogram import bucket_of
from sim.record.metrics.in_time import BlameSums, SetbackSums, Timeliness, Waits, in_time_ppm
from sim.record.metrics.measures import SharedMetricData, in_time
from sim.record.metrics.outcomes import OUTCOMES, RequestCounts
from sim.settings.quantities import AtLeast, Between
from sim.world.agents.kinds import FAILOVER_ID_BIT, GROUPS

FAST, SLOW = bucket_of(SECOND_NS // 10), bucket_of(8 * SECOND_NS)


def share_ppm(
    served: dict[int, int],
    waiting: int = 0,
    blame: tuple[int, int] = (0, 0),
    deadline_s: int = 5,
    has_halted: bool = False,
    **dropped: int,
) -> int | None:
    """Judge a run of 20 s in which 100 requests were offered per second. The newest wait."""

    def at_the_end(count: int) -> np.ndarray:
        return np.array([0] * 19 + [count])

    entered = dict.fromkeys(OUTCOMES, at_the_end(0)) | {"waiting": at_the_end(waiting)}
    reasons = {reason: at_the_end(count) for reason, count in dropped.items()}
    ages = {age * SECOND_NS // 100: 1 for age in range(waiting)}
    requests = RequestCounts(20 * SECOND_NS, np.full(20, 100), entered, reasons, 0, ages)
    waits = Waits(requests, served, SECOND_NS // 10, has_halted)
    return in_time_ppm([waits.timeliness_by_traffic(BlameSums(*blame), deadline_s * SECOND_NS)])


def test_requests_that_are_too_young_to_judge_do_not_count_as_late() -> None:
    found = share_ppm({FAST: 1_988}, waiting=12)
    assert found == PPM
    assert not isinstance(found, AtLeast)


def test_a_request_that_was_served_after_the_deadline_is_late() -> None:
    assert share_ppm({FAST: 1_500, SLOW: 500}) == 750_000
    assert share_ppm({FAST: 1_500, SLOW: 500}, deadline_s=9) == PPM


def test_requests_behind_a_stall_are_late() -> None:
    """Half of the requests wait. Those of the last 0.1 s are too young to judge."""
    found = share_ppm({FAST: 1_000}, waiting=1_000)
    assert found == pytest.approx(1_000 / 1_990 * PPM, abs=500)
    assert not isinstance(found, AtLeast)


def test_a_stall_that_is_younger_than_the_deadline_gives_a_lower_bound() -> None:
    found = share_ppm({FAST: 1_700}, waiting=300)
    assert (found, found.most) == (850_000, PPM)


def test_nothing_that_waits_for_a_halted_chain_is_in_time() -> None:
    found = share_ppm({FAST: 1_700}, waiting=300, has_halted=True)
    assert (found, type(found)) == (850_000, int)


def test_waits_that_grow_at_the_end_give_a_range() -> None:
    """Of the 550 that wait, 49 are past the deadline. The others may still be in time."""
    found = share_ppm({FAST: 1_350, bucket_of(4 * SECOND_NS): 100}, waiting=550)
    assert isinstance(found, Between)
    assert (found, found.most) == (725_000, 975_500)


def test_nothing_is_in_time_if_nothing_was_served() -> None:
    assert share_ppm({}, waiting=2_000) == 0
    assert share_ppm({}) is None


@pytest.mark.parametrize("reason", ["rate_limited", "ingress_full", "gateway_down", "link_loss"])
def test_requests_that_the_network_drops_are_not_in_time(reason: str) -> None:
    assert share_ppm({FAST: 1_600}, **{reason: 400}) == 800_000


def test_what_users_cause_themselves_is_left_out() -> None:
    assert share_ppm({FAST: 1_600}, not_registered=200, unknown_target=100, expired=100) == PPM
    assert share_ppm({FAST: 1_500, SLOW: 500}, blame=(500, 0)) == PPM


def test_a_held_message_excuses_no_other_and_a_wrong_refusal_counts() -> None:
    assert share_ppm({FAST: 1_200, SLOW: 800}, blame=(500, 0)) == 800_000
    assert share_ppm({FAST: 1_200}, blame=(0, 300), unknown_target=800) == 800_000


def judged_by_setbacks(
    served: dict[int, int],
    setbacks: SetbackSums,
    waiting: int = 0,
    waited_before: int = 0,
    has_failovers: bool = False,
    **dropped: int,
) -> Timeliness:
    """Judge a period that has served `waited_before` requests from before it."""
    none = np.zeros(1, np.int64)
    entered = dict.fromkeys(OUTCOMES, none) | {"waiting": none + waiting - waited_before}
    reasons = {reason: none + count for reason, count in dropped.items()}
    requests = RequestCounts(SECOND_NS, none + 1_000, entered, reasons, 0, {0: waiting})
    return Waits(requests, served).timeliness(setbacks, 5 * SECOND_NS, has_failovers=has_failovers)


def test_setbacks_say_which_of_the_slow_and_the_dropped_requests_count() -> None:
    """Of 300 slow and 200 dropped messages, 100 and 150 were for offline agents."""
    setbacks = SetbackSums(excused=250, failed=50, late=200)
    found = judged_by_setbacks({FAST: 500, SLOW: 300}, setbacks, link_loss=190, sender_offline=10)
    assert found[:3] == pytest.approx((500 + 200 + 50, 500, 500))


def test_messages_for_agents_that_return_count_both_ways() -> None:
    """Of 400 such messages, 250 were served in time, 50 were late and 100 were dropped."""
    setbacks = SetbackSums(served_on_return=250, missed_on_return=150)
    found = judged_by_setbacks({FAST: 600, SLOW: 300}, setbacks, egress_full=100)
    assert found[:3] == pytest.approx((1_000, 850, 850))


@pytest.mark.parametrize(
    ("stuck", "unexcused_ages", "is_behind"),
    [(0, None, True), (0, {0: 10}, False), (50, None, False), (50, {SECOND_NS: 350}, True)],
    ids=["a queue", "an excused queue", "stuck requests", "a queue beside excused ones"],
)
def test_only_requests_that_count_make_or_hide_a_growing_queue(stuck, unexcused_ages, is_behind):
    entered = dict.fromkeys(OUTCOMES, np.zeros(20, np.int64)) | {"waiting": np.full(20, 20)}
    ages = {SECOND_NS: 400 - stuck} | ({15 * SECOND_NS: stuck} if stuck else {})
    requests = RequestCounts(20 * SECOND_NS, np.full(20, 100), entered, {}, 0, ages)
    waits = Waits(requests, {FAST: 1_600}, unexcused_ages=unexcused_ages)
    assert waits.is_falling_behind == is_behind


def test_a_failover_is_left_out_whether_it_is_quick_slow_or_dropped() -> None:
    """There are 300 quick, 100 slow and 50 dropped failovers."""
    setbacks = SetbackSums(excused=450, failed=20, late=30)
    found = judged_by_setbacks({FAST: 500, SLOW: 130}, setbacks, has_failovers=True, link_loss=70)
    assert found[:3] == pytest.approx((200 + 30 + 20, 200, 200))


@pytest.mark.parametrize("has_failovers", [False, True])
def test_requests_that_were_stuck_before_a_period_do_not_count(has_failovers: bool) -> None:
    found = judged_by_setbacks({FAST: 1_000}, SetbackSums(late=400), has_failovers=has_failovers)
    assert found[:3] == (1_000, 1_000, 1_000)


def test_a_steady_period_judges_as_many_requests_as_it_offers() -> None:
    """A fifth fail at once. The others take a while, so 100 wait at either end of the period."""
    setbacks = SetbackSums(failed=200, waiting=100)
    found = judged_by_setbacks({FAST: 800}, setbacks, 100, waited_before=100, link_loss=200)
    assert in_time_ppm([found]) == 800_000


def test_groups_weigh_by_their_requests() -> None:
    assert in_time_ppm([Timeliness(300, 300, 300), Timeliness(100, 0, 0)]) == 750_000


@pytest.mark.integration
@pytest.mark.parametrize("duration", ["2200 ms", "6 s"], ids=["amid the failover", "after it"])
@pytest.mark.parametrize("kind", ["transactions", "registrations"])
def test_the_registrations_of_a_failover_are_no_requests_of_users(kind: str, duration: str) -> None:
    regions = ["aws:eu-west-1", "aws:eu-central-1"]
    settings = {
        "duration": duration,
        "request_deadline": "1 s",
        "record": {"detail": "messages", "sample": "100 %"},
        "validators": {"count": 4, "placement": regions},
        "agents": {
            "count": 200,
            "placement": regions,
            "workload": {kind: {"arrivals": {"kind": "poisson", "rate": "0.2 /s"}}},
            "failover": {"detection": "500 ms", "jitter": "1 s", "timeout": "300 ms"},
        },
        "faults": [{"kind": "region_outage", "regions": regions[:1], "at": "1 s"}],
    }
    tables = Probe(sim.load_scenario(settings)).run().tables
    assert tables("registry").filter(event="failed_over").collect().height
    share_ppm = in_time(kind)(tables, SECOND_NS)
    assert share_ppm < PPM
    assert in_time(*GROUPS)(tables, SECOND_NS) == share_ppm
    if kind == "registrations":
        samples = tables("samples").filter(kind="registration", outcome="delivered").collect()
        own = samples.filter(pl.col("message") & FAILOVER_ID_BIT == 0)
        quick = own.filter(pl.col("finished_ns") - pl.col("created_ns") <= SECOND_NS)
        judged = SharedMetricData(tables, deadline_ns=SECOND_NS).timeliness(GROUPS[kind])
        young = tables("setbacks").filter(pl.col("outcome").is_in(["retrying", "waiting"]))
        assert quick.height <= judged.least <= quick.height + young.collect()["count"].sum()
