"""After a change of one line, each notebook analyses a network unlike its example."""

from __future__ import annotations

import polars as pl
import pytest

import sim
from tests.notebooks.cells import run_cells, sources
from tests.support.simple import simple_scenario

pytestmark = pytest.mark.integration

NAMES = ["alder", "birch", "$\\cedar$", "elm", "fir"]
CALM = {
    "duration": "7 s",
    "validators": {"count": 5, "placement": ["aws:eu-west-1", "aws:eu-north-1", "aws:us-east-1"]},
    "consensus": {"timer_base": "600 ms", "min_block_interval": "200 ms"},
}
AGENTS = {"count": 40, "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}}}


@pytest.fixture(scope="module")
def attacked(tmp_path_factory):
    folder = tmp_path_factory.mktemp("own")
    roster = folder / "validators.csv"
    roster.write_text(
        "name,region,stake\n" + "".join(f"{name},aws:eu-west-1,1000000\n" for name in NAMES)
    )
    scenario = sim.load_scenario(CALM | {"validators": {"file": str(roster)}, "agents": AGENTS})
    return sim.run(scenario.with_attack("double_vote", nodes={"ids": [3]}, start="1 s"), folder)


@pytest.fixture(scope="module")
def idle(tmp_path_factory):
    return sim.run(CALM, tmp_path_factory.mktemp("idle"))


@pytest.fixture(params=["attacked", "idle"])
def run(request):
    return request.getfixturevalue(request.param)


def test_validators_have_their_own_names_or_their_numbers(attacked, idle):
    assert list(attacked.validator_names().values()) == NAMES
    assert list(idle.validator_names().values()) == list("01234")


def test_a_calm_chain_has_no_pause_and_nobody_waits(run):
    book = run_cells("main_run", run)
    assert book["waits"]["wait_s"].max() < 1.2
    assert book["setbacks"]["missed"].sum() == 0


def test_a_run_without_agents_has_no_share_of_requests_served(idle):
    book = run_cells("main_run", idle)
    (share,) = [text for text in sources("main_run") if "in_time_percent=" in text]
    assert eval(share, book)["in_time_percent"].item() is None


def test_tables_keep_only_the_columns_that_tell_their_runs_apart(attacked, idle):
    assert sim.notebook_tables(idle)("blocks").equals(
        idle.frame("blocks").drop("point", "replicate")
    )
    assert "point" in sim.notebook_tables(idle, point=None)("blocks").columns
    both = sim.notebook_tables({"attacked": attacked, "idle": idle})("faults")
    assert set(both["design"]) == {"attacked"}


def hunted(run):
    book = run_cells("find_the_attackers", run, until_tag="service")
    return set(book["hunt"].findings["validator"])


def test_the_hunt_names_exactly_the_attackers(attacked, idle):
    assert hunted(attacked) == {3}
    assert hunted(idle) == set()


@pytest.mark.slow
def test_the_bill_is_that_of_the_own_run(run):
    assert run_cells("targets", run)["items"]["usd"].sum() == pytest.approx(run.cost().total_usd)


def test_one_of_five_equal_validators_has_a_fifth_of_the_weight(attacked, idle):
    for each, percent in ((attacked, 20), (idle, 0)):
        peak = run_cells("price_of_a_halt", each, until_tag="own_rule")["at_their_peak"]
        assert peak["weight_percent"].item() == pytest.approx(percent)


def test_a_safe_run_has_one_history(run):
    book = run_cells("forks", run)
    assert (len(book["leaves"]), book["conflicts"].height) == (1, 0)


def test_a_light_load_has_no_storm(attacked, idle):
    assert run_cells("retry_storm", attacked)["summary"]["bad_seconds"].item() == 0
    with pytest.raises(ValueError, match="needs agents"):
        run_cells("retry_storm", idle)


def test_the_requests_add_up(attacked):
    assert set(run_cells("validation", attacked)["balance"]["remainder"]) == {0}


@pytest.mark.slow
def test_repeated_faults_and_a_final_stall_are_shown_as_they_were(tmp_path):
    crash = {"kind": "crash", "nodes": {"ids": [0, 1]}}
    faults = [crash | {"at": "1 s", "until": "2 s"}, crash | {"at": "3 s"}]
    workload = {"transactions": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}}
    stalled = {"faults": faults, "agents": AGENTS | {"workload": workload}, "duration": "10 s"}
    book = run_cells("main_run", sim.run(CALM | stalled, tmp_path))
    assert book["troubles"].select("from_s", "to_s").rows() == [(1, 2), (3, None)]
    assert book["service"]["second"].max() == 4
    assert book["service"].filter(second=4)["missed_percent"].min() > 50
    assert book["overdue"] > 0


def test_the_hunt_finds_an_equivocation_that_no_validator_saw(tmp_path):
    scenario = sim.load_scenario(CALM | {"clients": {"rate": "50 /s"}})
    run = sim.run(scenario.with_attack("equivocate", nodes={"ids": [1]}), tmp_path)
    assert run.frame("evidence").is_empty()
    assert hunted(run) == {1}


def test_a_leader_that_restarts_during_its_turn_is_not_accused(tmp_path):
    outage = sim.load_scenario(CALM).with_fault("crash", nodes="all", at="3 s", until="4 s")
    assert hunted(sim.run(outage, tmp_path)) == set()


def test_each_point_of_a_storm_is_judged_by_its_own_duration(tmp_path):
    durations = {"duration": ["6 s", "9 s"]}
    study = sim.sweep(CALM | {"agents": AGENTS}, durations, out=tmp_path, workers=0)
    assert run_cells("retry_storm", study)["service"]["point"].to_list() == [0, 1, 1, 1, 1]


@pytest.mark.slow
def test_a_study_is_read_with_the_settings_of_its_first_point(tmp_path):
    swept = {"request_deadline": ["2 s", "3 s"]}
    study = sim.sweep(CALM | {"clients": {"rate": "5 /s"}}, swept, out=tmp_path, workers=0)
    assert run_cells("main_run", study)["deadline_s"] == 2


@pytest.mark.replay
def test_a_fork_of_later_attackers_is_shown_apart_from_the_verdict(tmp_path):
    fork = sim.load_scenario("threats/fork_undone")
    later = fork.with_attack("silent", nodes={"ids": [6, 7, 8]}, start="15 s")
    run = sim.run(later, tmp_path)
    book = run_cells("forks", run)
    assert "agreement" not in run.frame("violations")["monitor"].to_list()
    assert book["disagreement"].row(0) == (0, None, 4)
    assert book["undone"]["blocks_reverted"].to_list() == [4, 4, 4]


def test_views_that_are_replayed_after_the_loss_of_a_disk_do_not_count(tmp_path):
    lost = sim.load_scenario(CALM).with_fault(
        "amnesia_crash", nodes={"ids": [1]}, at="4 s", until="5 s"
    )
    logs = sim.run(lost, tmp_path).hunt().logs
    assert logs["duties"].filter(pl.col("began_s") < 3)["entered_s"].max() < 4


def test_expired_messages_count_once(tmp_path):
    forgetful = sim.load_scenario(CALM | {"agents": AGENTS | {"store": {"ttl": "1 s"}}})
    absent = forgetful.with_fault("mass_disconnect", share="50 %", at="2 s", until="5 s")
    balance = run_cells("validation", sim.run(absent, tmp_path))["balance"]
    assert balance["dropped"].sum() > 0
    assert set(balance["remainder"]) == {0}


def test_transactions_that_await_execution_are_under_way(tmp_path):
    clients = {"rate": "200 /s", "spacing": "even", "costs": {"execute": "20 ms", "delay": "1 s"}}
    run = sim.run(CALM | {"clients": clients}, tmp_path)
    balance = run_cells("validation", run)["balance"].row(0, named=True)
    assert balance["remainder"] == 0
    # Of the 400 transactions of the first two seconds, those that were not served are overdue.
    overdue = 400 - balance["delivered"]
    # Ages are rounded down, by at most one block of 200 ms and one bucket of 150 ms.
    assert overdue - 0.35 * 200 <= run_cells("main_run", run)["overdue"] <= overdue


def test_agents_that_wait_for_a_halted_chain_have_not_recovered(tmp_path):
    workload = {"transactions": {"arrivals": {"kind": "closed_loop", "think": "200 ms"}}}
    waiting = sim.load_scenario(CALM | {"agents": AGENTS | {"workload": workload}})
    halted = waiting.set(duration="16 s").with_fault("crash", nodes={"ids": [0, 1]}, at="2 s")
    summary = run_cells("retry_storm", sim.run(halted, tmp_path))["summary"]
    assert summary["is_bad_at_the_end"].item()


@pytest.mark.replay
def test_a_fork_that_outlasts_an_epoch_stays(tmp_path):
    fork = sim.load_scenario("threats/fork_undone", {"consensus.epoch_blocks": 14})
    run = sim.run(fork, tmp_path)
    book = run_cells("forks", run)
    assert book["endings"].select("branches", "never_attacked", "attacked_afterwards").rows() == [
        ([1], 3, 0),
        ([1, 2], 0, 4),
        ([2], 3, 0),
    ]
    tips = dict(book["blocks"].group_by("status").agg(pl.max("height")).rows())
    assert tips["committed"] > tips["orphaned"]
    assert book["undone"].is_empty()
    assert book["slashes"]["stake_lost"].sum() == run.frame()["stake_slashed"].item()


def test_a_history_that_everybody_has_forgotten_is_orphaned(tmp_path):
    network = sim.load_scenario(CALM | {"clients": {"rate": "40 /s"}})
    lost = network.with_fault(
        "amnesia_crash", nodes={"ids": [0, 1, 2, 3, 4]}, at="4 s", until="5 s"
    )
    blocks = run_cells("forks", sim.run(lost, tmp_path))["blocks"]
    rivals = blocks.filter(status="orphaned")
    assert rivals["committed_s"].max() < 4
    assert rivals["height"].max() > blocks.filter(status="committed")["height"].max()


def test_a_dag_is_not_taken_for_a_fork(tmp_path):
    run = sim.run(CALM | {"duration": "2 s", "protocol": {"kind": "bullshark"}}, tmp_path)
    with pytest.raises(ValueError, match="needs a chain"):
        run_cells("forks", run)


def test_a_part_of_a_second_is_not_taken_for_a_lower_rate(tmp_path):
    run = sim.run(CALM | {"duration": "7100 ms", "agents": AGENTS}, tmp_path)
    assert run_cells("retry_storm", run)["last_second"]["second"].item() == 6


@pytest.mark.slow
def test_designs_are_compared_in_two_regions_without_their_partition(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    regions = ["aws:eu-west-1", "aws:us-east-1"]
    cut = {"kind": "drop", "between": [{"regions": [region]} for region in regions]}
    parts = {"validators": {"count": 6, "placement": regions}, "network": {"rules": [cut]}}
    book = run_cells("finding_agents", sim.load_scenario(CALM | parts | {"agents": AGENTS}))
    assert book["work"]["failed"].sum() == 0
    assert book["work"]["crossings_per_lookup"][0] > 0


def test_attackers_that_never_wake_still_have_their_weight(tmp_path):
    asleep = {"nodes": {"ids": [0]}, "then": "silent", "until_height": 500}
    run = sim.run(sim.load_scenario(CALM).with_attack("sleeper", **asleep), tmp_path)
    weight = run_cells("price_of_a_halt", run, until_tag="own_rule")["at_the_end"][
        "all_at_the_end_percent"
    ]
    assert weight.item() == pytest.approx(20)


def test_the_loss_of_a_shard_has_no_end(tmp_path):
    network = sim.load_scenario(CALM | {"agents": AGENTS})
    lost = network.with_fault("shard_loss", at="2 s", hosts={"ids": [1]})
    troubles = run_cells("main_run", sim.run(lost, tmp_path))["troubles"]
    assert troubles.select("from_s", "to_s").rows() == [(2, None)]


@pytest.mark.slow
def test_protocols_that_cannot_carry_the_load_are_named(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    loaded = {
        "duration": "3 s",
        "clients": {"rate": "2000 /s", "size": "512 B"},
        "network": {"bandwidth": "20 Mbit/s"},
    }
    left_out = run_cells("protocols", sim.load_scenario(CALM | loaded))["left_out"]
    assert {"creto", "hotstuff"} <= set(left_out.filter(validators=10)["protocol"])


@pytest.mark.slow
def test_a_replica_in_each_region_keeps_lookups_at_home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    quorums = {"directory": {"replicas": 3, "writes": "quorum", "shards": 2}}
    mine = sim.run(CALM | {"name": "mine", "duration": "100 ms", "agents": AGENTS | quorums})
    book = run_cells("finding_agents", "results/mine/latest")
    assert sim.open_run("results/mine/latest").path.samefile(mine.path)
    assert book["work"]["crossings_per_lookup"][-1] == 0


@pytest.mark.slow
def test_hotstuff_is_slower_than_pbft_on_the_own_network(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    book = run_cells(
        "protocols",
        sim.load_scenario(CALM).set({"duration": "3 s", "validators.machine": "aws:m6i.2xlarge"}),
    )
    assert set(book["runs"]["validators"]) == {4, 5, 10}
    assert book["gaps"]["hotstuff"].lower > 0


def test_messages_for_offline_agents_do_not_hide_a_halt(tmp_path):
    poisson = {"arrivals": {"kind": "poisson", "rate": "5 /s"}}
    workload = {"messages": poisson, "transactions": poisson}
    network = sim.load_scenario(CALM | {"agents": {"count": 100, "workload": workload}})
    halted = (
        network.set(duration="12 s", request_deadline="1 s")
        .with_fault("crash", nodes={"ids": [0, 1]}, at="0 s")
        .with_fault("mass_disconnect", share="80 %", at="0 s", until="12 s")
        .set({"agents.gateways": {"ids": [2, 3, 4]}})
    )
    run = sim.run(halted, tmp_path)
    # All transactions are late, and only a fifth of the equally many messages can be judged.
    missed_percent = 100 / 1.2
    for name in ("main_run", "retry_storm"):
        service = run_cells(name, run)["service"]
        assert service["missed_percent"].mean() == pytest.approx(missed_percent, abs=4)
    metrics = run.frame().row(0, named=True)
    assert metrics["served_in_time_percent"] == pytest.approx(100 - missed_percent, abs=4)
    assert metrics["agent_availability_percent"] == pytest.approx(100 - missed_percent, abs=4)


def test_network_rules_are_on_the_timeline(tmp_path):
    cut = {"kind": "drop", "from": {"ids": [0, 1]}, "start": "2 s", "end": "4 s"}
    rules = [cut, {"kind": "delay", "amount": "5 ms", "to": {"ids": [2]}}]
    book = run_cells("main_run", sim.run(CALM | {"network": {"rules": rules}}, tmp_path))
    assert book["troubles"].rows() == [
        ("rule", "drop", 2, 4, None),
        ("rule", "delay", 0, None, None),
    ]


def test_failovers_are_no_new_requests(tmp_path):
    network = sim.load_scenario(CALM | {"agents": AGENTS | {"count": 200, "failover": {}}})
    outage = network.set(duration="12 s").with_fault(
        "region_outage", regions=["aws:eu-west-1"], at="1 s"
    )
    run = sim.run(outage, tmp_path)
    load = run_cells("retry_storm", run)["load"]
    traffic = run.frame("traffic").filter(lane="agents", kind="message")
    assert load["registrations"].sum() > 0
    assert load["new"].sum() == traffic.filter(outcome="offered")["messages"].sum()
    assert load["retries"].sum() == traffic.filter(outcome="retried")["messages"].sum()


def test_an_attack_that_ended_before_a_fork_adds_no_weight(tmp_path):
    fork = sim.load_scenario("threats/fork_undone")
    earlier = fork.with_attack("delay_proposals", nodes={"ids": [9]}, amount="10 ms", end="500 ms")
    overlaps = run_cells("forks", sim.run(earlier, tmp_path))["overlaps"].row(0, named=True)
    assert overlaps["attackers"] / overlaps["total_weight"] == pytest.approx(0.4, abs=0.005)


@pytest.mark.slow
def test_replicas_go_only_to_the_regions_with_gateways(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    agents = AGENTS | {"gateways": {"ids": [0, 1, 3]}, "placement": ["aws:eu-west-1"]}
    book = run_cells("finding_agents", sim.load_scenario(CALM | {"agents": agents}))
    assert book["work"]["crossings_per_lookup"][-1] == 0


@pytest.mark.fixed_leaders
def test_the_hunt_names_a_large_group_of_selective_senders(tmp_path):
    network = sim.load_scenario(CALM | {"validators": {"count": 20}, "duration": "20 s"})
    attacked = network.with_attack("selective_send", nodes={"ids": [0, 1, 2, 3]}, reach="50 %")
    assert hunted(sim.run(attacked, tmp_path)) == {0, 1, 2, 3}


def test_the_load_of_attackers_is_shown_apart(tmp_path):
    network = sim.load_scenario(CALM | {"agents": AGENTS})
    spam = network.with_attack("agent_spam", agents={"ids": [0]}, rate="500 /s")
    (load,) = (
        run_cells("targets", sim.run(spam, tmp_path))["load"].filter(kind="message").to_dicts()
    )
    assert load["offered_per_s"] - load["attackers_per_s"] == pytest.approx(40 * 2, rel=0.15)


def test_a_collapsed_network_has_no_latency_and_a_warning_on_its_bill(tmp_path):
    crowded = {"clients": {"rate": "5000 /s"}, "network": {"bandwidth": "100 Mbit/s"}}
    book = run_cells("targets", sim.run(CALM | crowded | {"duration": "10 s"}, tmp_path))
    assert "commit_latency_p50_s" in book["metrics"]["lower_bounds"].item()
    assert "cannot sustain its load" in book["bill"].warnings[0]


@pytest.mark.slow
def test_protocols_that_stall_are_not_ranked(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    crowded = {"clients": {"rate": "2000 /s"}, "network": {"bandwidth": "100 Mbit/s"}}
    # The second format's model has TCP connections, and under it this load stalls PBFT too.
    network = simple_scenario(CALM | crowded | {"schema": "creto-sim/2", "duration": "5 s"})
    book = run_cells("protocols", network)
    assert set(book["left_out"].filter(validators=10)["protocol"]) == set(book["PROTOCOLS"])
    assert book["differences"].is_empty()


def test_a_fork_without_recorded_weights_is_not_said_to_have_no_attacker(tmp_path):
    network = sim.load_scenario(CALM | {"protocol": {"kind": "hotstuff"}, "duration": "12 s"})
    twins = network.set({"validators.count": 4}).with_attack("twins", nodes={"ids": [0, 1]})
    book = run_cells("forks", sim.run(twins, tmp_path))
    assert book["branchings"].height > 0
    assert book["overlaps"].is_empty()


def test_the_halts_of_all_replicates_are_counted(tmp_path):
    silent = sim.load_scenario(CALM).with_attack("silent", nodes={"random": 1})
    swept = {"adversaries.0.nodes.random": [1, 2]}
    study = sim.sweep(silent, swept, replicates=2, out=tmp_path, workers=0)
    outcomes = run_cells("price_of_a_halt", study, until_tag="own_rule")["outcomes"]
    assert outcomes["replicates_halted"].to_list() == ["0 of 2", "2 of 2"]


def test_a_fork_of_a_dag_is_refused(tmp_path):
    network = CALM | {"protocol": {"kind": "mysticeti"}, "validators": {"count": 4}}
    twins = sim.load_scenario(network).with_attack("twins", nodes={"ids": [0, 1]}, start="1 s")
    with pytest.raises(ValueError, match="needs a chain"):
        run_cells("forks", sim.run(twins, tmp_path))


@pytest.mark.slow
def test_a_fork_that_was_only_seen_is_not_said_to_be_committed(tmp_path):
    network = {
        "validators": {"count": 7, "placement": ["aws:us-east-1"]},
        "consensus": {"timer_base": "200 ms", "timer_backoff": 1, "min_block_interval": "50 ms"},
    }
    attacked = sim.load_scenario(CALM | network).with_attack(
        "long_range", nodes={"ids": [0, 1, 2, 3, 4]}, victims={"ids": [6]}, start="3 s"
    )
    run = sim.run(attacked, tmp_path)
    assert run_cells("forks", run)["conflicts"].is_empty()
    fork = run.diagnosis(test=False).incidents[0]
    assert fork.what == "an honest validator saw two conflicting final chains"


def test_the_full_queue_of_one_region_is_not_averaged_away(tmp_path):
    regions = ["aws:us-east-1", "aws:eu-central-1"]
    agents = {
        "count": 200,
        "placement": dict.fromkeys(regions, "50 %"),
        "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}},
        "ingress": {"servers": 1, "service": "10 ms", "queue": 300},
        "failover": None,
    }
    validators = {"count": 7, "placement": {regions[0]: 6, regions[1]: 1}}
    run = sim.run(CALM | {"duration": "9 s", "validators": validators, "agents": agents}, tmp_path)
    wait_s = run_cells("retry_storm", run)["last_second"]["wait_s"].item()
    assert wait_s == pytest.approx(300 * 0.01, abs=0.1)


def test_held_messages_that_overflow_a_queue_count_as_dropped(tmp_path):
    agents = AGENTS | {"egress": {"queue": 2}, "retries": {"limit": 0}}
    network = sim.load_scenario(CALM | {"agents": agents, "request_deadline": "1 s"})
    away = network.with_fault("mass_disconnect", share="50 %", at="0 s", until="4 s")
    run = sim.run(away, tmp_path)
    failed = run.frame()["messages_failed"].item()
    assert failed > 0
    summary = run_cells("retry_storm", run)["summary"]
    assert summary.select("late_or_failed", "dropped").row(0) == (failed, failed)
