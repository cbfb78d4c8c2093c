"""Which branch of a fork survives. A block's id spells its path, so `ab` is a child of `a`."""

import polars as pl
import pytest

import sim
from sim.engine.recording.surviving_branch import surviving_order, with_final_status
from tests.tiers import slow_after


def statuses(committed, last_commits, proposed=""):
    """Return the blocks of each status, given the blocks that were committed or only proposed."""
    rows = [(path, 1, "committed") for path in committed.split()]
    rows += [(path, -1, "orphaned") for path in proposed.split()]
    blocks = pl.DataFrame(rows, ["block", "committed_ns", "status"], orient="row").with_columns(
        proposed_ns=0, parent=pl.col("block").str.head(-1), height=pl.col("block").str.len_chars()
    )
    final = with_final_status(blocks, last_commits.split())
    return dict(final.group_by("status").agg(pl.col("block").sort().str.join(" ")).rows())


@pytest.mark.parametrize(
    ("last_commits", "expected"),
    [
        ("abc az az", "a az"),
        ("ab abc az", "a ab abc"),
        ("abc az", "a ab abc"),
        ("a a az", "a az"),
    ],
    ids=["more holders", "holders at several heights", "a tie", "holders before the fork"],
)
def test_the_side_with_more_last_commits_survives(last_commits, expected):
    assert statuses("a ab abc az", last_commits)["committed"] == expected


def test_only_the_proposals_on_the_surviving_branch_are_pending():
    assert statuses("a ab abc z", "z z abc", proposed="abcd zy zyx y") == {
        "committed": "z",
        "pending": "zy zyx",
        "orphaned": "a ab abc abcd y",
    }


def test_a_branch_survives_although_the_commit_of_an_ancestor_was_not_seen():
    assert statuses("a ab zy", "zy", proposed="z")["committed"] == "zy"


def test_a_block_that_was_proposed_again_keeps_one_row():
    assert statuses("a ab a z", "ab", proposed="ab") == {"committed": "a ab", "orphaned": "z"}


@pytest.mark.replay
@pytest.mark.integration
def test_every_commit_of_a_long_range_attack_is_in_the_table(tmp_path):
    run = sim.run("threats/long_range_fresh_node", tmp_path)
    first_commits = run.frame("commits").filter(node=13).group_by("block").agg(pl.min("time_s"))
    rivals = run.frame("blocks").filter(status="orphaned").join(first_commits, "block")
    assert rivals["height"].min() == 2
    assert rivals["committed_s"].to_list() == rivals["time_s"].to_list()


@pytest.mark.integration
@pytest.mark.parametrize("protocol", slow_after(1, ["creto", "hotstuff", "pbft", "tendermint"]))
def test_a_long_history_that_everybody_has_lost_is_orphaned(protocol, tmp_path):
    scenario = sim.load_scenario(
        {
            "duration": "6 s",
            "protocol": {"kind": protocol},
            "validators": {"count": 4, "placement": ["aws:eu-west-1"]},
            "consensus": {"timer_base": "300 ms", "min_block_interval": "40 ms"},
            "clients": {"rate": "200 /s"},
        }
    )
    lost = scenario.with_fault("amnesia_crash", nodes="all", at="4 s", until="5 s")
    run = sim.run(lost, tmp_path)
    blocks = run.frame("blocks").drop_nulls("committed_s")
    committed_again = run.frame("commits").filter(pl.col("time_s") > 5)["block"]
    assert set(blocks.filter(status="committed")["block"]) == set(committed_again)
    assert blocks.filter(status="orphaned").height > 64


@pytest.mark.parametrize(
    ("logs", "expected"),
    [
        ("abcd axc axc", "axc"),
        ("abcd axc", "abcd"),
        ("a a acb abc ab", "abc"),
        ("a.cd ab", "abcd"),
    ],
    ids=["more validators", "a tie", "another order", "a height that was skipped"],
)
def test_one_order_of_a_dag_survives(logs, expected):
    by_height = [
        {height: block for height, block in enumerate(log, 1) if block != "."}
        for log in logs.split()
    ]
    assert surviving_order(by_height) == {block: at for at, block in enumerate(expected, 1)}


@pytest.mark.integration
def test_a_forked_dag_counts_the_blocks_of_one_history(tmp_path):
    sides = [{"ids": [2]}, {"ids": [3]}]
    twins = {"kind": "twins", "nodes": {"ids": [0, 1]}, "sides": sides, "start": "1 s"}
    scenario = sim.load_scenario(
        {
            "duration": "4 s",
            "seed": 2,
            "validators": {"count": 4, "placement": ["aws:us-east-1"]},
            "network": {"delays": {"kind": "constant", "delay": "20 ms"}},
            "protocol": {"kind": "mysticeti"},
            "consensus": {"timer_base": "200 ms"},
            "adversaries": [twins],
        }
    )
    run = sim.run(scenario, tmp_path)

    blocks = run.frame("blocks")
    history = blocks.filter(status="committed").sort("height").select("height", "block")
    commits = run.frame("commits").sort("height").select("node", "height", "block")
    logs = [commits.filter(node=node).drop("node").rows() for node in (2, 3)]
    assert history.rows() in logs
    assert history.height == max(map(len, logs))
    assert blocks.filter(pl.col("committed_s").is_not_null(), status="orphaned").height > 10


@pytest.mark.slow
@pytest.mark.parametrize("lost_at_s", [2, 5], ids=["open blocks", "written blocks"])
@pytest.mark.parametrize("protocol", ["mysticeti", "bullshark"])
def test_a_dag_that_lost_all_disks_counts_only_its_new_history(protocol, lost_at_s, tmp_path):
    scenario = sim.load_scenario(
        {
            "duration": f"{lost_at_s + 1} s",
            "validators": {"count": 4, "placement": ["aws:us-east-1"]},
            "protocol": {"kind": protocol},
            "consensus": {"timer_base": "300 ms", "min_block_interval": "40 ms"},
            "clients": {"rate": "70 /s"},
        }
    )
    back_s = lost_at_s + 0.2
    lost = scenario.with_fault(
        "amnesia_crash", nodes="all", at=f"{lost_at_s} s", until=f"{back_s} s"
    )
    run = sim.run(lost, tmp_path)

    history = run.frame("blocks").filter(status="committed").select("height", "block")
    commits = run.frame("commits").filter(pl.col("time_s") > back_s).select("height", "block")
    assert set(history.rows()) == set(commits.rows())
    committed, offered = run.frame().select("transactions_committed", "transactions_offered").row(0)
    assert 0 < committed <= offered


@pytest.mark.integration
@pytest.mark.parametrize("protocol", ["creto", "hotstuff", "pbft"])
@pytest.mark.parametrize("sides", [([1], [2, 3]), ([2, 3], [1])], ids=["second", "first"])
def test_either_copy_of_a_twin_completes_the_quorum_of_a_commit(protocol, sides, tmp_path):
    scenario = sim.load_scenario(
        {
            "duration": "5 s",
            "validators": {"count": 4, "placement": ["aws:us-east-1"]},
            "protocol": {"kind": protocol},
            "consensus": {
                "timer_base": "200 ms",
                "timer_backoff": 1,
                "min_block_interval": "50 ms",
            },
        }
    )
    split = scenario.with_attack("twins", nodes={"ids": [0]}, sides=[{"ids": ids} for ids in sides])
    blocks = sim.run(split, tmp_path).frame("blocks")

    early = blocks.filter(pl.col("committed_s") < 4)
    assert early.height > 5
    assert early["quorum_committed_s"].null_count() == 0
