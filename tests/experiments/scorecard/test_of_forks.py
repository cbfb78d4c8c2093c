"""Fork detection is timed in a network that has really forked, or the scorecard says why not."""

import pytest

import sim
from sim.experiments.scorecard import of_forks
from sim.experiments.scorecard.catalogue import limits_of
from sim.experiments.scorecard.of_forks import detect_fork, fork_attack, fork_figures
from sim.experiments.scorecard.verdicts import judge_all

SECOND = 10**9
SMALL = {"validators": {"count": 7}, "consensus": {"min_block_interval": "500 ms"}}
NO_BACKOFF = {"network.connections": None}
KEY_SERVICE = {"clouds.custody": {"aws": {"kind": "service"}, "az": {"kind": "service"}}}


@pytest.fixture
def _one_partition(monkeypatch):
    """The other lengths matter only for the backoff of connections."""
    monkeypatch.setattr(of_forks, "PARTITIONS_NS", of_forks.PARTITIONS_NS[:1])


def readings(changes, scenario=SMALL):
    loaded = sim.load_scenario(scenario, changes)
    rows = judge_all(fork_figures(loaded, detect_fork(loaded)), limits_of())
    return {row.figure.part: row for row in rows}


def main(changes, scenario=SMALL):
    return readings(changes, scenario)["most of one side"]


def test_the_fewest_attackers_give_each_side_a_quorum():
    weights = [10, 30, 10, 10, 20, 10, 10]
    attack = fork_attack(weights, quorum=65)
    assert attack.attackers == (1, 4)
    assert sorted(50 + sum(weights[each] for each in side) for side in attack.sides) == [70, 80]
    assert fork_attack([1, 1, 1, 1], quorum=4) is None


def test_the_time_includes_the_backoff_of_stalled_connections():
    """Retransmissions come about 14 and 28 s after a connection stalls."""
    slow, quick = main({}), main(NO_BACKOFF)
    assert (slow.verdict, quick.verdict) == ("missed", "met")
    assert 2 * quick.figure.value < slow.figure.value < 15 * SECOND
    assert ("backoff" in slow.reason, "backoff" in quick.reason) == (True, False)
    assert slow.figure.basis == "simulated"


@pytest.mark.usefixtures("_one_partition")
def test_detection_takes_a_message_across_the_network():
    found = readings(NO_BACKOFF | {"network.delays": {"kind": "constant", "delay": "150 ms"}})
    times = [found[part].figure.value for part in ("first validator", "most of one side")]
    assert 150_000_000 <= times[0] <= times[1] <= found["all validators"].figure.value


@pytest.mark.parametrize(("rule", "words"), [("halt", "halt permanently"), ("reconcile", "none")])
@pytest.mark.usefixtures("_one_partition")
def test_the_reason_says_what_validators_do_next(rule, words):
    rules = {"consensus.on_safety_violation": rule, "consensus.epoch_blocks": 1000}
    assert words in main(NO_BACKOFF | rules).reason


@pytest.mark.usefixtures("_one_partition")
def test_validators_behind_a_key_service_are_seen_to_halt():
    assert "halt permanently" in main(NO_BACKOFF | KEY_SERVICE).reason


@pytest.mark.usefixtures("_one_partition")
def test_a_protocol_that_cannot_detect_a_fork_misses_the_target():
    dag = {"validators": {"count": 4}, "protocol": {"kind": "mysticeti"}}
    row = main({"network.delays": {"kind": "constant", "delay": "300 ms"}}, dag)
    assert (row.verdict, row.figure.share_ppm) == ("missed", 0)
    assert "no honest validator detects" in row.reason


@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({"sweep": {"grid": {"validators.count": [4, 5]}}}, "sweep"),
        ({"validators.count": 4, "quorum.initial_level": 2}, "quorum is too high"),
    ],
)
def test_without_a_fork_the_target_stays_open(changes, why):
    row = main(changes)
    assert (row.verdict, row.figure.value, why in row.reason) == ("open", None, True)
