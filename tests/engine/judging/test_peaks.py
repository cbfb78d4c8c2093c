"""A daily peak that a run does not reach is judged in a run of its own."""

import pytest

from sim.engine.probe import Probe
from tests.engine.judging.networks import ONE_LOOK, gateways, line_of, unmet

pytestmark = pytest.mark.integration

AT_PEAK = "load at the peak"


def verdict_of(share, changes=None, peak="12 h"):
    """Run gateways that serve 400 messages per second. The daily peak is `share` of that."""
    daily = {"kind": "diurnal", "rate": f"{2 * share / 1.5:.4f} /s", "amplitude": "50 %"}
    settings = {
        "duration": "8 s",
        "agents.workload.messages.arrivals": daily | {"peak": peak},
        "agents.ingress": {"servers": 1, "service": "10 ms"},
    }
    return Probe(gateways(settings | (changes or {}))).run().verdict


def test_a_night_does_not_stand_for_an_overloaded_noon():
    verdict = verdict_of(1.5)
    assert (line_of(verdict, "load").outcome, unmet(verdict)[AT_PEAK]) == ("met", "missed")


def test_a_peak_that_fits_is_met_only_after_its_run():
    assert unmet(verdict_of(0.6, ONE_LOOK)) == {AT_PEAK: "not tested"}
    verdict = verdict_of(0.6)
    assert verdict.outcome == line_of(verdict, AT_PEAK).outcome == "met"
    assert verdict.terms.further_ns == 8 * 10**9


def test_a_run_at_the_peak_needs_no_other():
    verdict = verdict_of(0.6, peak="0 h")
    assert (verdict.outcome, verdict.terms.further_ns) == ("met", 0)


def test_a_stated_percentile_must_hold_at_the_peak():
    """At 85 % of the capacity, one message in a hundred waits for about 14 others."""
    expect = [{"metric": "delivery_latency_p99", "at_most": "110 ms"}]
    access = [{"delay": "10 ms", "spread": "0 ms"}]
    line = verdict_of(0.85, {"expect": expect, "agents.access": access}).lines[0]
    assert line.outcome == "missed"
    assert "at the peak" in line.found


def test_waiving_the_load_does_not_waive_the_service_at_the_peak():
    verdict = verdict_of(2, {"waive": ["load"], "request_deadline": "1 s"})
    assert unmet(verdict) == {"service.messages at the peak": "missed"}
