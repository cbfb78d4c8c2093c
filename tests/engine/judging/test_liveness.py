"""The verdict on liveness where a pause meets the end of the run, a link rule or a later bound."""

import pytest

import sim
from sim.analysis.story.answer import answer
from sim.engine.probe import Probe

pytestmark = pytest.mark.integration

EVERYONE = {"ids": [0, 1, 2, 3]}
HALF = {"ids": [0, 1]}
NETWORK = {
    "duration": "3 s",
    "validators": {"count": 4, "placement": ["aws:us-east-1"]},
    "signatures": {"kind": "ed25519"},
    "network": {"delays": {"kind": "constant", "delay": "20 ms"}, "loss": "0 %"},
    "consensus": {"timer_base": "300 ms", "min_block_interval": "100 ms"},
    "expect": [{"liveness": {"commit_within": "2 s"}}],
    "waive": ["chain", "load"],
}


def run_with(changes):
    return sim.run(sim.load_scenario(NETWORK).set(changes), progress=False)


@pytest.mark.parametrize(
    "changes",
    [
        {"faults": [{"kind": "crash", "nodes": EVERYONE, "at": "2.3 s", "until": "9 s"}]},
        {"network.rules": [{"kind": "drop", "from": EVERYONE, "start": "2.5 s", "end": "2.99 s"}]},
    ],
    ids=["everybody is down", "a rule has just ended"],
)
def test_a_short_wait_at_the_end_leaves_the_bound_untested(changes):
    assert run_with(changes).verdict == "not tested"


def test_a_rule_without_any_probability_changes_nothing():
    rule = {"kind": "drop", "from": HALF, "probability": "0 %"}
    blocks = [
        Probe(sim.load_scenario(NETWORK).set(changes)).run().metrics["blocks_committed"]
        for changes in ({}, {"network.rules": [rule]})
    ]
    assert blocks[0] == blocks[1] > 0


def test_a_chain_has_not_halted_while_delayed_votes_can_still_commit():
    faults = [
        {"kind": "link_delay", "amount": "1.5 s", "from": EVERYONE, "at": "1.9 s"},
        {"kind": "link_loss", "from": HALF, "at": "2.5 s"},
    ]
    scenario = sim.load_scenario(NETWORK).set({"faults": faults})
    assert Probe(scenario).run().metrics["halted_since_ns"] is None
    assert Probe(scenario.set({"duration": "12 s"})).run().metrics["halted_since_ns"] is not None


def test_the_answer_names_the_pause_that_missed_the_bound():
    periods = (("1 s", "7 s"), ("10 s", "13 s"))
    cuts = [{"kind": "partition", "groups": [HALF], "at": a, "until": b} for a, b in periods]
    expect = [{"liveness": {"commit_within": "2 s", "after": "8 s"}}]
    changes = {"duration": "16 s", "faults": cuts, "expect": expect}
    # With TCP's backoff, the first pause would last into the second one.
    text = " ".join(answer(run_with(changes | {"network.connections": None})))
    assert "faults.1" in text
    assert "faults.0" not in text


def test_a_process_sees_the_heights_that_the_tables_give_the_blocks_of_a_dag():
    heights = []

    def watch(env, network):
        commits = network.commits()
        while True:
            heights.append((yield commits.get()).height)

    scenario = sim.load_scenario(NETWORK).set({"protocol.kind": "mysticeti", "duration": "1 s"})
    sim.run(scenario, processes=[watch], progress=False)
    assert len(heights) > 4
    assert sorted(heights) == list(range(1, len(heights) + 1))


def test_a_run_that_ends_within_a_recurring_partition_leaves_the_bound_untested():
    flap = {"kind": "partition", "groups": [HALF], "at": "1 s", "flap": "1 s", "until": "9 s"}
    assert run_with({"duration": "3.9 s", "faults": [flap]}).verdict == "not tested"


def test_a_harmless_fault_that_ends_with_the_run_leaves_the_bound_met():
    times = {"at": "1 s", "until": "2.999 s"}
    harmless = {"kind": "link_duplication", "from": HALF, "probability": "10 %", **times}
    assert run_with({"faults": [harmless]}).verdict == "met"


def test_the_blocks_that_a_dag_commits_at_once_do_not_shorten_its_usual_gap():
    changes = {"protocol.kind": "tusk", "validators.count": 7, "duration": "1.5 s"}
    scenario = sim.load_scenario(NETWORK).set(changes)
    assert Probe(scenario).run().metrics["stalled_since_ns"] is None


@pytest.mark.parametrize("protocol", ["pbft", "hotstuff"])
def test_a_partition_that_heals_is_not_the_whole_cause_of_a_halt(protocol):
    faults = [
        {"kind": "partition", "groups": [HALF], "at": "1 s", "until": "4.8 s"},
        {"kind": "crash", "nodes": {"ids": [2, 3]}, "at": "4.5 s"},
    ]
    run = run_with({"protocol.kind": protocol, "duration": "5 s", "faults": faults})
    assert "faults.1" in [cause.key for cause in run.diagnosis().stop.causes]


def test_a_halt_is_explained_by_all_who_fell_silent_and_not_by_the_first():
    silent = {"kind": "silent", "nodes": {"ids": [0, 1, 2]}, "when": {"heights": {"from": 30}}}
    run = run_with({"validators.count": 7, "duration": "5 s", "adversaries": [silent]})
    assert "3 validators" in run.diagnosis().stop.reason
