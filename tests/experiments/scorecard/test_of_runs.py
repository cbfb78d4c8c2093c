"""The figures of a run agree with its tables and with arithmetic."""

import numpy as np
import polars as pl
import pytest

import sim
from sim.experiments.scorecard.catalogue import limits_of
from sim.experiments.scorecard.of_runs import run_figures
from sim.experiments.scorecard.verdicts import judge_all
from sim.record.folder.runs import Run
from tests.engine.judging.networks import ONE_LOOK

pytestmark = pytest.mark.integration

AT_ITS_SIZE = {"agents": 400, "validators": 4}
MS = 1_000_000
FAR_APART = {"network.delays": {"kind": "constant", "delay": "250 ms"}}


def poisson(rate, **more):
    return {"arrivals": {"kind": "poisson", "rate": f"{rate} /s"}, **more}


FEW_LOOKUPS = ONE_LOOK | {"agents.workload.lookups": {"by_id": poisson(0.02)}}


def short_run(folder, changes=None):
    """Run `smoke` with one replica of each record, so that some lookups leave their region."""
    settings = {"duration": "4 s", "expect": [{"safety": "held"}], "agents.directory.replicas": 1}
    settings |= {"waive": [], "service_level": None}
    settings |= {"agents.directory.routing": {"kind": "one_hop"}, "agents.directory.re_home": False}
    settings |= {"agents.workload.lookups": {"by_id": poisson(0.3)}} | (changes or {})
    return sim.open_run(sim.run(sim.load_scenario("smoke", settings), folder, progress=False).path)


@pytest.fixture(scope="module")
def smoke(tmp_path_factory):
    return short_run(tmp_path_factory.mktemp("targets"))


def main_rows(run, limits=None):
    rows = judge_all(run_figures(run), limits_of(limits))
    return {row.figure.key: row for row in rows if row.figure.is_main}


def test_a_small_run_can_miss_a_target_but_not_meet_it(smoke):
    rows = main_rows(smoke)
    assert {key: row.verdict for key, row in rows.items()} == {
        "agents": "open",
        "agent_query": "missed",
        "message_routing": "missed",
        "consensus_round": "open",
    }
    assert "`--limit agents=400`" in rows["agents"].reason
    at_its_size = main_rows(smoke, AT_ITS_SIZE | {"message_routing": "1 s"})
    assert at_its_size["message_routing"].verdict == "met"
    assert at_its_size["consensus_round"].reason.endswith("blocks measured; increase `duration`")
    metrics = smoke.results[0].metrics
    assert rows["consensus_round"].figure.value == metrics["block_latency_p99_ns"]
    assert rows["message_routing"].figure.value == metrics["delivery_latency_p99_ns"]


def test_the_query_is_the_percentile_of_the_agents_own_lookups(smoke):
    everywhere, near, routing = (each for each in run_figures(smoke) if each.key == "agent_query")
    is_read = pl.col("kind").is_in(["lookup_id", "lookup_capability"])
    singly = smoke.table("fine_latency").filter(is_read, histogram="lookup_latency").collect()
    times_ns = np.repeat(singly["most_ns"].to_numpy(), singly["count"].to_numpy())
    assert everywhere.is_main
    assert everywhere.value == np.quantile(times_ns, 0.99, method="inverted_cdf")
    assert everywhere.share_ppm == pytest.approx(1e6, rel=0.01)
    reads = smoke.table("lookup_latency").filter(is_read).collect()
    own = reads.filter(pl.col("source_region") == pl.col("destination_region"))
    share = own["count"].sum() / reads["count"].sum()
    assert 0.1 < share < 0.9
    assert not near.is_main
    assert not routing.is_main
    assert near.share_ppm == pytest.approx(1e6 * share, rel=0.01)
    assert near.value < 10 * MS < everywhere.value


def test_quick_answers_do_not_meet_the_target_where_many_lookups_fail(smoke, tmp_path):
    limits = AT_ITS_SIZE | {"agent_query": "10 s"}
    crash = {"faults": [{"kind": "crash", "nodes": {"ids": [0]}, "at": "1 s"}]}
    failing = main_rows(short_run(tmp_path, crash | ONE_LOOK), limits)["agent_query"]
    assert failing.verdict == "missed"
    assert failing.reason.endswith("of the lookups fail")
    assert main_rows(smoke, limits)["agent_query"].verdict == "met"


def test_light_forbids_ten_milliseconds_only_beyond_three_thousand_kilometres(tmp_path):
    def routing(*regions):
        places = {"validators.placement": regions, "agents.placement": regions}
        run = short_run(tmp_path, {key: list(value) for key, value in places.items()} | ONE_LOOK)
        return main_rows(run)["message_routing"]

    # Oregon is 3,560 km from Virginia, and Ohio is 540 km from there.
    far = routing("aws:us-gov-west-1", "az:usgovvirginia")
    assert far.figure.light_ns == pytest.approx(3_560 / 299_792 * 1e9, rel=0.01)
    assert far.is_impossible
    near = routing("aws:us-gov-east-1", "az:usgovvirginia")
    assert near.figure.light_ns == pytest.approx(540 / 299_792 * 1e9, rel=0.02)
    assert not near.is_impossible


def gateways_at(rate, tmp_path, **more):
    """Each of four gateways has 100 agents, and serves 200 messages per second."""
    settings = {
        "duration": "12 s",
        "validators": {"count": 4, "placement": ["aws:eu-north-1"]},
        "consensus": {"min_block_interval": "500 ms"},
        "agents": {
            "count": 400,
            "placement": ["aws:eu-north-1"],
            "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": f"{rate} /s"}}},
            "ingress": {"servers": 1, "service": "5 ms", "service_per_kib": "0 s"},
        },
        **more,
    }
    run = sim.open_run(sim.run(settings, tmp_path, progress=False).path)
    return main_rows(run, AT_ITS_SIZE)["agents"]


def test_the_margin_of_the_agents_is_the_room_in_the_busiest_resource(tmp_path):
    row = gateways_at(1, tmp_path)
    assert row.verdict == "met"
    assert row.margin == pytest.approx(2, rel=0.08)
    assert "ingress" in row.reason


def test_agents_are_not_served_by_an_overload_or_with_a_missed_expectation(tmp_path):
    overloaded = gateways_at(3, tmp_path)
    assert (overloaded.verdict, overloaded.margin) == ("missed", None)
    assert overloaded.reason.startswith("the run's verdict is `missed`: “load”")
    slow = gateways_at(1, tmp_path, expect=[{"metric": "delivery_latency_p50", "at_most": "1 ms"}])
    assert slow.verdict == "missed"
    assert "at most 1 ms" in slow.reason


def test_a_halted_chain_misses_the_agent_target_although_no_expectation_is_about_it(tmp_path):
    crashes = [{"kind": "crash", "at": "10 s", "nodes": {"ids": [0, 1]}}]
    row = gateways_at(1, tmp_path, faults=crashes, expect=[{"safety": "held"}])
    assert row.verdict == "missed"
    assert "“chain” (the chain halted at" in row.reason


def test_a_run_that_did_not_end_settles_nothing(smoke):
    died = Run(smoke.path, {**smoke.manifest, "state": "failed"})
    assert [row.verdict for row in main_rows(died).values()] == ["open"] * 4


def test_agents_whose_transactions_are_all_late_are_not_served(tmp_path):
    run = short_run(tmp_path, {"request_deadline": "100 ms"})
    row = main_rows(run, AT_ITS_SIZE)["agents"]
    assert run.verdict == row.verdict == "missed"
    assert "service.transactions" in row.reason


def test_a_few_lookups_give_no_percentile(tmp_path):
    run = short_run(tmp_path, FEW_LOOKUPS)
    row = main_rows(run, AT_ITS_SIZE | {"agent_query": "10 s"})["agent_query"]
    assert row.verdict == "open"
    assert row.reason.endswith("lookups measured; increase `duration`")


def test_lookups_that_route_messages_neither_hide_queries_nor_stand_for_them(tmp_path):
    local = poisson(3, destinations={"kind": "uniform", "locality": "100 %"})
    settings = {"agents.workload.messages": local, "agents.directory.cache_slots": 0}
    settings["agents.directory.routing"] = {"kind": "hierarchical"}
    run = short_run(tmp_path, settings | FEW_LOOKUPS)
    query, _, routing = (each for each in run_figures(run) if each.key == "agent_query")
    assert routing.value < 10 * MS < query.value
    assert main_rows(run, AT_ITS_SIZE)["agent_query"].verdict == "missed"
    row = main_rows(short_run(tmp_path, ONE_LOOK | {"agents.workload.lookups": {}}))["agent_query"]
    assert (row.verdict, row.figure.value) == ("open", None)
    assert "agents.workload.lookups" in row.reason


def test_agents_that_are_not_registered_are_not_served(tmp_path):
    workload = {"transactions": poisson(0.5), "registrations": poisson(0.0005)}
    settings = {"agents.workload": workload, "agents.directory.registered": "10 %"}
    run = short_run(tmp_path, settings | {"agents.workload.lookups": {}})
    row = main_rows(run, AT_ITS_SIZE)["agents"]
    assert (row.verdict, row.margin) == ("missed", None)
    assert row.figure.value == pytest.approx(40, abs=18)


def test_the_row_of_the_agents_says_how_many_were_online(tmp_path):
    half = {"kind": "weibull", "on_shape": 1, "off_shape": 1, "on_scale": "1 h", "off_scale": "1 h"}
    store = {"messages_per_agent": 10**6, "ttl": "1 d"}
    settings = {"duration": "10 s", "agents.sessions": half, "agents.store": store}
    rows = main_rows(short_run(tmp_path, settings), AT_ITS_SIZE | {"message_routing": "1 s"})
    assert rows["agents"].verdict == "met"
    assert int(rows["agents"].reason.partition(" agents were online")[0]) == pytest.approx(
        200, abs=40
    )
    # Half of the delivered messages will have been held, but hardly any in the first seconds.
    assert rows["message_routing"].verdict == "open"
    assert "still held" in rows["message_routing"].reason


@pytest.mark.parametrize(
    ("key", "limit", "trouble"),
    [
        ("agent_query", "300 ms", FAR_APART),
        ("message_routing", "300 ms", FAR_APART),
        ("message_routing", "300 ms", {"agents.admission": {"rate": "50 /s", "burst": 5}}),
        ("consensus_round", "600 ms", FAR_APART),
    ],
)
def test_a_row_of_latency_is_missed_if_requests_are_slow_or_refused(
    smoke, tmp_path, key, limit, trouble
):
    limits = AT_ITS_SIZE | {key: limit}
    assert main_rows(smoke, limits)[key].verdict != "missed"
    assert main_rows(short_run(tmp_path, trouble | ONE_LOOK), limits)[key].verdict == "missed"


def test_the_margin_keeps_to_the_utilisation_that_the_scenario_allows(tmp_path):
    row = gateways_at(1, tmp_path, expect=[{"metric": "gateway_utilisation", "at_most": "75 %"}])
    assert row.margin == pytest.approx(1.5, rel=0.08)
