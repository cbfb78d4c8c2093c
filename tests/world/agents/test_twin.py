"""The columns against the SimPy reference: the same messages at the same nanoseconds."""

from __future__ import annotations

from collections import Counter

import pytest
from hypothesis import HealthCheck, given, settings

from sim.world.agents import payload as book
from tests.world.agents.cases import Case, cases, fixed_cases
from tests.world.agents.scripts import compare

MUST_OCCUR = (
    "simultaneous_arrivals",
    "throttled",
    "crash_with_queue",
    "cache_hit",
    "cache_joined",
    "cache_expired",
    "copy_lost",
    "relay_lost",
    "crash_with_queue_at_copy_uplink",
    "pulled",
    "access_loss",
    "gateway_down",
    "not_registered",
    "rate_limited",
    "over_quota",
    "budget_spent",
    "beyond_share",
    "ingress_full",
    "lookup_failed",
    "unknown_target",
    "uplink_full",
    "downlink_full",
    "link_blocked",
    "link_loss",
    "egress_full",
    "crash",
    "store_full",
    "expired",
    "sender_offline",
    "requester_offline",
    "moved",
    "gateway_registrations",
    "all_registrations",
    "quorum",
    "stale",
    "no_quorum",
    "lost_write",
    "re_homed",
    "failed_over",
    "record_kept_by_gateway",
    "taken_over",
    "moved_in",
    "dht_near",
    "dht_far",
    "dht_failed",
    "dht_came",
    "dht_went",
    *("dht_handed_over", "dht_republished", "dht_copy_deferred", "dht_out_of_bandwidth"),
    *("dht_replicated", "dht_expired", "dht_lost_before_the_start", "dht_silent"),
    *("dht_maintained", "dht_backlog"),
    "dht_no_global_replica",
    "borrowed",
    "dht_poisoned",
    "forgotten",
    "copied_anew",
    "lied",
    *("found_elsewhere", "corrected", "replica_silent", "denial_unconfirmed"),
    "flood_served",
    "held_too_long",
    "wrongly_refused",
    "relayed",
    "relay_full",
    "entered_elsewhere",
    "crash_with_queue_at_relay",
    "crash_with_queue_at_relay_uplink",
    "crash_with_queue_at_relay_downlink",
    *(f"held_at_gate_{gate}" for gate in range(4)),
    "crash_with_held",
    "stored_at_a_crashed_gateway",
    *("overlapped", "resubmitted", "retry_cancelled", "over_budget", "abandoned_in_a_queue"),
    *("duplicate_message", "duplicate_transaction", "duplicate_registration", "false_answer"),
    *("slow_gateway", "stalled_gateway", "lying_gateway", "move_declined", "failed_back"),
    "withdrawn",
    *("setback_failed", "setback_late", "setback_recovered", "setback_excused"),
    *("setback_served_on_return", "setback_missed_on_return"),
    "place_used_again",
    "in_a_thread",
)
"""Counted by the reference over all cases; the last two by the columns."""


def compare_random_cases(examples: int, seen: Counter[str]) -> None:
    @settings(
        max_examples=examples,
        derandomize=True,
        deadline=None,
        database=None,
        suppress_health_check=list(HealthCheck),
    )
    @given(cases())
    def check(case: Case) -> None:
        compare(case, seen)

    check()


@pytest.mark.integration
@pytest.mark.parametrize("case", fixed_cases())
def test_columns_equal_the_reference(case: Case) -> None:
    compare(case, Counter())


@pytest.mark.integration
def test_columns_equal_the_reference_in_random_cases() -> None:
    compare_random_cases(10, Counter())


@pytest.mark.slow
def test_the_compared_cases_cover_every_behaviour(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: Counter[str] = Counter()
    release = book.PayloadBook._release

    def counted(self: book.PayloadBook, before_ns: int) -> None:
        before = len(self._free)
        release(self, before_ns)
        seen["place_used_again"] += len(self._free) > before

    monkeypatch.setattr(book.PayloadBook, "_release", counted)
    for case in fixed_cases():
        compare(case, seen)
    compare_random_cases(60, seen)
    assert not [what for what in MUST_OCCUR if not seen[what]]
