"""`met` means that the network can keep doing this, and a healthy short run still is `met`."""

from __future__ import annotations

import pytest

import sim
from sim.engine.judging.limits import ResourceLimits
from sim.engine.judging.load.judge import judge_load
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.probe import Probe
from sim.monitor.verdict import KEEPS_QUORUM, SUSTAINED, WITHIN_LIMITS
from sim.record.metrics.rates import rate_per_s

SAFE = {"safety": "held"}
ONE_REGION = ["aws:us-east-1"]


def probe(changes):
    """Run four validators whose blocks hold 500 transactions per second."""
    settings = {
        "duration": "10 s",
        "validators": {"count": 4, "placement": ONE_REGION},
        "consensus": {
            "min_block_interval": "200 ms",
            "max_block_transactions": 100,
            "timer_base": "500 ms",
            "timer_max": "1 s",
        },
        "expect": [SAFE],
    }
    return Probe(sim.load_scenario(settings, changes)).run()


def unmet(run):
    return {line.expectation: line.outcome for line in run.verdict.lines if line.outcome != "met"}


def throughput(run):
    return rate_per_s(run.tables, run.metrics, "transactions_served", run.world.now_ns)


def clients(rate):
    return {"clients": {"rate": f"{rate} /s"}}


def partition(at, until):
    cut = {"kind": "partition", "groups": [{"ids": [0, 1]}], "at": f"{at} s", "until": f"{until} s"}
    return {"faults": [cut], "duration": "14 s"}


@pytest.mark.parametrize("expect", [[], [SAFE]])
def test_a_growing_backlog_is_missed(expect):
    """Without costs, transactions are not grouped for verification, and fill each block."""
    run = probe(clients(530) | {"clients.costs": None, "expect": expect})
    assert unmet(run) == {SUSTAINED: "missed"}
    assert throughput(run) == pytest.approx(500, rel=0.02)


def test_an_overload_that_a_run_is_too_short_to_show_is_not_met():
    run = probe(clients(530) | {"duration": "3 s"})
    assert unmet(run) == {SUSTAINED: "not tested"}
    assert "a run of 75 s" in run.verdict.evidence[0]


def test_an_overload_is_not_met_because_its_resource_was_idle_at_first():
    """Execution is asked for three times its capacity, but only once blocks have committed."""
    regions = ["aws:us-east-1", "aws:eu-north-1", "aws:ap-southeast-2", "aws:us-west-1"]
    changes = {
        "duration": "3 s",
        "validators.placement": regions,
        "consensus": {},
        "clients": {"rate": "600 /s", "costs": {"execute": "5 ms"}},
    }
    run = probe(changes)
    assert SUSTAINED in unmet(run)
    load = judge_load(ResourceLimits(MachineAccount(run.world.scenario, run.tables)))
    assert load.findings or load.is_suspect, "`plan` would pass it"


@pytest.mark.integration
@pytest.mark.replay
@pytest.mark.parametrize(
    ("seconds", "lines"),
    [(3, {SUSTAINED: "not tested"}), pytest.param(75, {}, marks=pytest.mark.slow)],
)
def test_a_backlog_that_swings_for_some_seconds_is_no_overload(seconds, lines):
    """Autobahn keeps a slow verifier over 90 % busy, and still carries its load."""
    changes = {
        "seed": 2,
        "protocol": {"kind": "autobahn"},
        "validators": {"count": 7, "placement": ["aws:us-east-1", "aws:us-west-1"]},
        "signatures": {"kind": "custom", "size": "64 B", "sign": "50 us", "verify": "12 ms"},
        "consensus": {"timer_base": "5 s"},
        "clients": {"rate": "200 /s", "costs": None},
    }
    assert unmet(probe(changes | {"duration": f"{seconds} s"})) == lines


@pytest.mark.integration
@pytest.mark.parametrize("seconds", [3, 8])
def test_a_backlog_behind_a_saturated_consensus_cpu_is_not_met(seconds):
    """Within one region, Autobahn's votes leave too little CPU for its lanes."""
    changes = {
        "duration": f"{seconds} s",
        "protocol": {"kind": "autobahn"},
        "validators.count": 7,
        "signatures": {"kind": "custom", "size": "64 B", "sign": "50 us", "verify": "12 ms"},
        "consensus": {"timer_base": "5 s"},
        "clients": {"rate": "200 /s", "costs": None},
    }
    assert SUSTAINED in unmet(probe(changes))


@pytest.mark.integration
@pytest.mark.replay
@pytest.mark.parametrize(
    ("rate", "seconds", "lines"),
    [
        (25, 10, {}),
        (29.6, 20, {SUSTAINED: "not tested"}),
        pytest.param(32.2, 20, {SUSTAINED: "not tested"}, marks=pytest.mark.slow),
        pytest.param(32.2, 75, {SUSTAINED: "missed"}, marks=pytest.mark.slow),
        pytest.param(29.6, 75, {SUSTAINED: "missed"}, marks=pytest.mark.slow),
        pytest.param(25, 75, {}, marks=pytest.mark.slow),
    ],
)
def test_slow_views_of_busy_consensus_need_a_long_run(rate, seconds, lines):
    """At the higher rates, the backlog is flat for 20 s and then grows without end."""
    changes = {
        "duration": f"{seconds} s",
        "protocol": {"kind": "autobahn"},
        "validators.count": 7,
        "signatures": {"kind": "custom", "size": "64 B", "sign": "1 ms", "verify": "12 ms"},
        "consensus": {},
        "clients": {"rate": f"{rate} /s"},
    }
    assert unmet(probe(changes)) == lines


@pytest.mark.parametrize(
    "harm",
    [
        {"metric": "overloaded_since", "at_most": "5 s"},
        {"metric": "commit_share", "at_most": "60 %"},
        {"metric": "commit_latency_p50", "at_least": "1 s"},
    ],
)
def test_a_scenario_may_expect_its_overload(harm):
    assert not unmet(probe(clients(1000) | {"expect": [SAFE, harm]}))


def test_refusals_count_unless_the_scenario_bounds_them():
    full = {"clients": {"rate": "1000 /s", "mempool": 100}}
    assert unmet(probe(full)) == {SUSTAINED: "missed"}
    assert not unmet(probe(full | {"expect": [{"metric": "commit_share", "at_least": "10 %"}]}))


@pytest.mark.parametrize(("seconds", "interval"), [(3, 100), (5, 900), (10, 900), (10, 1900)])
def test_slow_blocks_are_no_overload_and_do_not_lower_the_throughput(seconds, interval):
    consensus = {"min_block_interval": f"{interval} ms", "max_block_transactions": 10_000}
    consensus |= {"timer_base": "3 s", "timer_max": "9 s"}
    run = probe(clients(1000) | {"duration": f"{seconds} s", "consensus": consensus})
    assert not unmet(run)
    assert throughput(run) == pytest.approx(1000, rel=0.05)


def test_a_late_start_does_not_raise_the_throughput():
    assert throughput(probe(clients(100) | partition(0, 5))) == pytest.approx(100, rel=0.05)


@pytest.mark.parametrize("rate", [100, 380])
def test_a_backlog_that_drains_after_a_stall_is_no_overload(rate):
    assert not unmet(probe(clients(rate) | partition(4, 8)))


def test_a_stall_does_not_hide_an_overload():
    assert SUSTAINED in unmet(probe(clients(530) | partition(3, 6)))


def test_pauses_do_not_hide_the_transactions_of_a_lost_gateway():
    crash = {"kind": "crash", "nodes": {"ids": [0]}, "at": "2 s"}
    changes = {"validators": {"count": 7}, "quorum": {"adaptive": False}, "faults": [crash]}
    assert SUSTAINED in unmet(probe(clients(100) | changes | {"duration": "15 s"}))


def test_transactions_that_wait_for_a_stalled_chain_are_not_tested():
    assert unmet(probe(clients(100) | partition(9, 20))) == {SUSTAINED: "not tested"}


@pytest.mark.integration
def test_a_backlog_of_transactions_is_not_blamed_on_the_limit_for_registrations():
    def poisson(rate):
        return {"arrivals": {"kind": "poisson", "rate": f"{rate} /s"}}

    agents = {
        "count": 100,
        "workload": {"transactions": poisson(0.2), "registrations": poisson(0.5)},
        "directory": {"registration_limits": {"rate": "5 /s", "burst": 5}},
    }
    run = probe({"duration": "4 s", "agents": agents})
    limits = ResourceLimits(MachineAccount(run.world.scenario, run.tables))
    assert limits.limit.station == "all registrations"
    assert limits.on_path_of("transactions").limit is None


@pytest.mark.parametrize(("machine", "lines"), [("large", [WITHIN_LIMITS]), ("xlarge", [])])
@pytest.mark.integration
def test_a_machine_needs_enough_memory(machine, lines):
    validators = {"count": 4, "placement": ONE_REGION, "machine": f"aws:c6i.{machine}"}
    agents = {"count": 1000, "directory": {"record_size": "1 MB"}}
    run = probe({"duration": "1 s", "validators": validators, "agents": agents})
    assert unmet(run) == dict.fromkeys(lines, "missed")


def after_crashes(count, crashed, seconds, quorum):
    return probe(
        {
            "duration": f"{seconds} s",
            "validators": {"count": count, "placement": ONE_REGION},
            "consensus": {
                "min_block_interval": "50 ms",
                "timer_base": "150 ms",
                "epoch_blocks": 20,
            },
            "quorum": {"adaptive": True, "liveness_guard": False} | quorum,
            "faults": [{"kind": "crash", "nodes": {"ids": list(range(crashed))}, "at": "500 ms"}],
        }
    )


@pytest.mark.parametrize(
    ("count", "crashed", "quorum", "halts"),
    [
        (8, 2, {}, True),
        (5, 1, {}, True),
        (10, 2, {}, False),
        (8, 2, {"liveness_guard": True}, False),
        (8, 2, {"adaptive": False}, False),
    ],
)
def test_a_short_run_foresees_the_halt_of_a_long_one(count, crashed, quorum, halts):
    short, long = (after_crashes(count, crashed, seconds, quorum) for seconds in (1, 15))
    assert unmet(short) == ({KEEPS_QUORUM: "not tested"} if halts else {})
    assert unmet(long) == ({KEEPS_QUORUM: "missed"} if halts else {})
