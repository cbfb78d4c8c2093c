"""A short run fails only what is overloaded for good, and a short pilot misses no later work."""

from __future__ import annotations

from dataclasses import replace

import pytest

import sim
from sim.answers.work import Work
from sim.search.plan.runs import PlanBench
from sim.search.plan.short_runs import short_pilot, shorten_scenario
from sim.search.plan.writeup.cautions import too_late

SECOND = 10**9
INGRESS = "ingress servers"
EAST = ["aws:us-east-1"]
SPIKE = {"kind": "overload_burst", "factor": 2, "at": "0 s"}


def gateways(arrivals, agents=None, **sections):
    """Return four gateways whose servers take two messages a second from each of 100 agents."""
    settings = {
        "duration": "40 s",
        "validators": {"count": 4, "placement": EAST},
        "consensus": {"min_block_interval": "800 ms"},
        "agents": {
            "count": 100,
            "placement": EAST,
            "workload": {"messages": {"arrivals": arrivals}},
            "ingress": {"servers": 1, "service": "20 ms"},
            **(agents or {}),
        },
        "expect": [{"safety": "held"}],
    }
    return sim.load_scenario(settings | sections)


def poisson(rate):
    return {"kind": "poisson", "rate": f"{rate} /s"}


@pytest.fixture
def bench(tmp_path):
    with Work(0, False) as work:
        work.begin("plan", tmp_path / "plan")
        yield PlanBench(work, "none")


@pytest.mark.integration
@pytest.mark.parametrize(
    "scenario",
    [
        gateways(poisson(2.6)),
        gateways(poisson(1.3), faults=[SPIKE]),
        gateways({"kind": "diurnal", "rate": "1.5 /s", "amplitude": "80 %", "peak": "12 h"}),
    ],
    ids=["steady", "lasting spike", "daily peak"],
)
def test_a_short_run_shows_a_lasting_overload(bench, scenario):
    evidence = bench.test_briefly(scenario, "rehearsal", "", {INGRESS}).evidence
    assert evidence.stopped_after_s == 10
    assert evidence.reason.startswith(INGRESS)


@pytest.mark.integration
def test_a_short_run_leaves_open_what_is_busy_but_has_no_clear_trend(bench):
    assert bench.test_briefly(gateways(poisson(1.7)), "rehearsal", "", {INGRESS}) is None


def test_a_short_run_has_no_event_that_could_pass():
    crash = {"kind": "crash", "nodes": {"ids": [0]}, "at": "1 s", "until": "12 s"}
    silent = {"kind": "silent", "nodes": {"ids": [1]}, "start": "1 s"}
    short = shorten_scenario(gateways(poisson(1), faults=[crash, SPIKE], adversaries=[silent]))
    assert [fault.kind for fault in short.faults] == ["overload_burst"]
    assert not short.adversaries


def test_a_brief_scenario_gets_no_short_run(bench):
    brief = replace(gateways(poisson(2.6)), duration_ns=19 * SECOND)
    assert bench.test_briefly(brief, "rehearsal", "", {INGRESS}) is None
    assert not (bench.work.path / "runs").exists()


@pytest.mark.parametrize(
    ("sections", "seconds"),
    [
        ({}, 20),
        ({"faults": [SPIKE]}, 20),
        ({"adversaries": [{"kind": "silent", "nodes": {"ids": [0]}, "start": "10 s"}]}, 20),
        ({"adversaries": [{"kind": "silent", "nodes": {"ids": [0]}, "start": "11 s"}]}, 40),
        ({"adversaries": [{"kind": "silent", "nodes": {"ids": [0]}, "end": "30 s"}]}, 40),
        ({"faults": [{"kind": "crash", "nodes": {"ids": [0]}, "at": "30 s"}]}, 40),
        ({"duration": "39 s"}, 39),
    ],
)
def test_a_pilot_is_short_only_if_nothing_changes_later(sections, seconds):
    assert short_pilot(gateways(poisson(1), **sections)).duration_ns == seconds * SECOND


def slowed_at(at):
    """Return cores that are half busy with transactions, until they become three times slower."""
    load = {"workload": {"transactions": {"arrivals": poisson(30)}}, "ingress": {}}
    slow = {"kind": "slow_node", "nodes": {"ids": [0, 1, 2, 3]}, "at": at, "factor": 3}
    validators = {"count": 4, "placement": EAST, "workers": {"agents": 1}}
    return gateways(None, load, duration="24 s", validators=validators, faults=[slow])


@pytest.mark.integration
def test_a_lasting_fault_that_begins_late_is_measured_by_itself(bench):
    scenario = slowed_at("19 s")
    (test,) = bench.test(scenario, "rehearsal", "")
    assert test.evidence.full == {"cores"}
    assert not list(too_late(scenario))


def test_a_plan_cannot_tell_the_load_under_a_fault_of_the_last_seconds():
    (caution,) = too_late(slowed_at("20 s"))
    assert "load under faults.0 could not be measured" in caution
