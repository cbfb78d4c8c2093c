"""The share of requests that is served in time, against hand arithmetic."""

from __future__ import annotations

import numpy as np
import pytest

from sim.protocol.units import PPM, SECOND_NS
from sim.record.histogram import bucket_of
from sim.record.in_time import BlameSums, Timeliness, in_time_ppm, timeliness
from sim.record.outcomes import OUTCOMES, RequestCounts
from sim.settings.quantities import AtLeast

FAST, SLOW = bucket_of(SECOND_NS // 10), bucket_of(8 * SECOND_NS)


def share_ppm(
    served: dict[int, int],
    waiting: int = 0,
    blame: tuple[int, int] = (0, 0),
    deadline_s: int = 5,
    **dropped: int,
) -> int | None:
    """Judge a run of 20 s in which 100 requests were offered per second."""

    def at_the_end(count: int) -> np.ndarray:
        return np.array([0] * 19 + [count])

    entered = dict.fromkeys(OUTCOMES, at_the_end(0)) | {"waiting": at_the_end(waiting)}
    reasons = {reason: at_the_end(count) for reason, count in dropped.items()}
    requests = RequestCounts(20 * SECOND_NS, np.full(20, 100), entered, reasons, 0)
    return in_time_ppm([timeliness(requests, served, BlameSums(*blame), deadline_s * SECOND_NS)])


def test_requests_that_are_too_young_to_judge_do_not_count_as_late() -> None:
    found = share_ppm({FAST: 1_988}, waiting=12)
    assert found == PPM
    assert not isinstance(found, AtLeast)


def test_a_request_that_was_served_after_the_deadline_is_late() -> None:
    assert share_ppm({FAST: 1_500, SLOW: 500}) == 750_000
    assert share_ppm({FAST: 1_500, SLOW: 500}, deadline_s=9) == PPM


def test_requests_behind_a_stall_are_late() -> None:
    """Half of the requests wait. Those of the last 0.2 s are too young to judge."""
    found = share_ppm({FAST: 1_000}, waiting=1_000)
    assert found == pytest.approx(1_000 / 1_980 * PPM, abs=500)
    assert not isinstance(found, AtLeast)


def test_a_stall_that_is_younger_than_the_deadline_gives_a_lower_bound() -> None:
    found = share_ppm({FAST: 1_700}, waiting=300)
    assert found == pytest.approx(1_700 / 1_980 * PPM, abs=500)
    assert isinstance(found, AtLeast)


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


def test_groups_weigh_by_their_requests() -> None:
    assert in_time_ppm([Timeliness(300, 300, False), Timeliness(100, 0, False)]) == 750_000
