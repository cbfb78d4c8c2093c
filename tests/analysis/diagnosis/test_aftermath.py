"""A pause shortly after a cut has healed is not blamed on what merely happened beside it."""

import pytest

import sim
from tests.support.simple import simple

STAKES = [2_000, 1_500, 1_000, 1_000, 800, 700, 600, *[300] * 8]
NETWORK = {
    "schema": "creto-sim/2",  # With this, `simple` keeps the backoff of connections.
    "duration": "14 s",
    "validators": {
        "count": 15,
        "placement": {"aws:eu-west-1": 3, "aws:us-east-2": 3, "az:centralus": 4, "az:eastus2": 5},
        "stake": {"kind": "listed", "amounts": [1_000 * each for each in STAKES]},
    },
    "network": {"bandwidth": "1 Gbit/s"},
    "consensus": {"timer_base": "500 ms", "min_block_interval": "120 ms", "epoch_blocks": 25},
}
FOUR = {"ids": [0, 1, 2, 3]}


def poisson(rate):
    return {"arrivals": {"kind": "poisson", "rate": f"{rate} /s"}}


WORKLOAD = {"messages": poisson(0.5), "transactions": poisson(0.02)}
AGENTS = {"count": 2_000, "workload": WORKLOAD | {"lookups": {"by_id": poisson(0.2)}}}


def second_worst(folder, **sections):
    return sim.run(simple(NETWORK | sections), folder).diagnosis().incidents[1]


@pytest.mark.replay
@pytest.mark.slow
def test_a_harmless_fault_is_no_tested_cause_of_an_aftermath(tmp_path):
    harmless = {"kind": "slow_disk", "nodes": {"ids": [2]}, "write": "5 ms", "at": "2 s"}
    cut = {"kind": "provider_outage", "providers": ["az"], "cut_off": True}
    faults = [harmless, cut | {"at": "3 s", "until": "7800 ms"}]
    pause = second_worst(tmp_path, duration="18 s", agents=AGENTS, faults=faults)
    assert pause.from_ns > 7_800 * 10**6
    assert [each.kind for each in pause.causes] == ["provider_outage"]


@pytest.mark.replay
@pytest.mark.slow
def test_connections_that_back_off_are_named_and_a_jailing_is_not(tmp_path):
    sides = [{"ids": list(range(4, 9))}, {"ids": list(range(9, 15))}]
    twins = {"kind": "twins", "nodes": FOUR, "sides": sides, "start": "2 s", "end": "6 s"}
    said = " ".join(
        second_worst(tmp_path, clients={"rate": "100 /s"}, adversaries=[twins]).sentences
    )
    assert "The links healed at 6 s" in said
    assert "jailed" not in said


@pytest.mark.slow
def test_censors_that_refuse_to_vote_are_named_together(tmp_path):
    censor = {"kind": "censor", "nodes": FOUR, "gateways": {"ids": [10]}, "refuse_votes": True}
    pause = second_worst(tmp_path, agents=AGENTS, adversaries=[censor | {"start": "2 s"}])
    assert pause.reason.startswith("4 validators with 38 % of the voting weight")


@pytest.mark.slow
def test_a_fork_of_which_one_side_goes_on_has_not_stopped_all_validators(tmp_path):
    """The branch that is counted has most validators, but only the other has a quorum."""
    sides = [{"ids": [2, 4, 5]}, {"ids": [3, 6, 7, 8, 9]}]
    twins = {"kind": "twins", "nodes": {"ids": [0, 1]}, "sides": sides}
    shares = [18, 16, 14, 12, 10, 9, 8, 6, 4, 3]
    stake = {"kind": "listed", "amounts": [100_000 * each for each in shares]}
    network = {
        "duration": "16 s",
        "protocol": {"kind": "hotstuff"},
        "validators": {"count": 10, "placement": ["aws:us-east-1"], "stake": stake},
        "consensus": {"timer_base": "600 ms", "min_block_interval": "200 ms"},
        "adversaries": [twins | {"start": "2 s", "end": "13 s"}],
    }
    for seed in range(1, 9):
        run = sim.run(network | {"seed": seed}, tmp_path)
        stop = run.diagnosis(test=False).stop
        last_ns = run.table("blocks").collect()["committed_ns"].max()
        if stop is not None and last_ns > stop.from_ns:
            assert stop.reason.startswith("the chain forked, and another branch committed until")
            return
    pytest.fail("in no run did one side go on")
