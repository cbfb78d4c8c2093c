"""`validators.process`: each cost is charged where it falls, and no core is overbooked."""

from collections import Counter

import pytest

import sim
from sim.live.comparison import simulated
from sim.live.process import ProcessReport
from sim.settings.errors import ScenarioErrors
from tests.live.agreement import plan
from tests.support.loads import class_loads

pytestmark = pytest.mark.integration

FREE = dict.fromkeys(("receive", "send", "block", "propose", "storage", "sign", "verify"), "0 s")


def scenario(delay="10 ms", *more, **costs):
    links = (
        f"network={{bandwidth: 1 Tbit/s, loss: 0 %, delays: {{kind: constant, delay: {delay}}}}}"
    )
    process = (f"validators.process={FREE | costs}", "validators.workers.consensus=1")
    plain = ("network.connections=null", "protocol.kind=hotstuff")
    return plan(4, 0, True, 2, links, *plain, *process, *more).scenario


def figures(*arguments, **costs):
    return {name: each for (name, _), each in simulated(scenario(*arguments, **costs)).items()}


# A block of HotStuff among four: a proposal and four votes, one of each to oneself.
@pytest.mark.parametrize(
    ("cost", "times"),
    [("receive", 8), ("send", 6), ("block", 4), ("propose", 1), ("sign", 5), ("verify", 15)],
)
def test_a_block_costs_each_step_as_often_as_it_takes_it(cost, times):
    assert figures(**{cost: "1 ms"})["CPU time per block"] == pytest.approx(times * 1e6, rel=0.1)


def test_storage_delays_proposal_and_vote_but_takes_no_core():
    found = figures(storage="5 ms", cores=1)
    assert found["blocks per second"] == pytest.approx(1 / 0.030, rel=0.07)
    assert found["CPU time per block"] < 50_000


def test_one_core_for_all_is_full_and_no_more():
    shared, own = figures("1 us", receive="2 ms", cores=1), figures("1 us", receive="2 ms")
    assert shared["blocks per second"] * shared["CPU time per block"] == pytest.approx(
        1e9, rel=0.01
    )
    assert own["blocks per second"] > 1.4 * shared["blocks per second"]


def test_live_shows_the_figures_of_a_run(tmp_path):
    crash = "faults=[{kind: crash, nodes: {ids: [1]}, at: 301 ms, until: 500 ms}]"
    stated = ("10 ms", crash, "clients={rate: 500 /s}")
    metrics = sim.run(scenario(*stated, receive="3 ms"), tmp_path).results[0].metrics
    found = figures(*stated, receive="3 ms")
    assert found["blocks per second"] * 2 == metrics["blocks_committed"] > 20
    assert found["block latency, p99"] == metrics["block_latency_p99_ns"]
    assert found["commit latency, p50"] == metrics["commit_latency_p50_ns"]


def test_a_core_that_verified_half_as_fast_is_simulated_so():
    stated = scenario("1 us", verify="1 ms", cores=1)
    slow = [
        ProcessReport(i, pace_ns=Counter({0: 2 * 10**6}), verified=Counter({0: 1}))
        for i in range(4)
    ]
    steady, paced = (simulated(stated, each)["blocks per second", ""] for each in ((), slow))
    assert paced == pytest.approx(steady / 2, rel=0.05)


def test_a_full_shared_core_is_the_busiest_station(tmp_path):
    stated = scenario("1 us", receive="2 ms", cores=1)
    top = class_loads(sim.open_run(sim.run(stated, tmp_path).path), stated)[0]
    assert (top.station, top.sustained_ppm) == ("shared core", pytest.approx(10**6, rel=0.01))


def test_a_process_has_one_worker():
    with pytest.raises(ScenarioErrors, match="models a single thread") as refused:
        plan(4, 0, True, 2, "validators.process={}")
    assert len(refused.value.errors) == 1  # None for the bound that the short run cannot test.
