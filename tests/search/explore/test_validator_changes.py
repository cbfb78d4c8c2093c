"""The validator set of a protocol written as `Rules` changes at a height, in runs and searches."""

from pathlib import Path

import polars as pl
import pytest

import sim
from sim.protocol.rules import FaultModel
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.rounds.shapes import NetworkShape, changing_shapes
from sim.search.explore.rounds.stakes import may_be_faulty
from sim.search.probe import probe
from sim.settings.errors import ScenarioErrors
from sim.settings.fields import to_plain
from tests.search.explore.test_wide_space import WIDE, searched

MILLION = 1_000_000
HANDOVER = [
    {"height": 5, "validator": me, "stake": stake * MILLION}
    for me, stake in ((0, 0), (1, 0), (4, 1), (5, 1), (6, 3))
]
"""Of 1 : 1 : 1 : 1 : 0 : 0 : 0, with a quorum of 3, to 0 : 0 : 1 : 1 : 1 : 1 : 3, with one of 5."""


def plain(kind="tendermint", changes=HANDOVER, **more):
    stake = {"kind": "listed", "amounts": [MILLION] * 4 + [0] * 3}
    validators = {"count": 7, "stake": stake, "changes": changes}
    usual = {"duration": "4 s", "signatures": {"kind": "ed25519"}, "expect": [{"safety": "held"}]}
    return {"protocol": {"kind": kind}, "validators": validators} | usual | more


def crash(*ids):
    return [{"kind": "crash", "nodes": {"ids": list(ids)}, "at": "2 s"}]


@pytest.mark.integration
def test_the_new_set_decides_from_its_height_and_the_chain_outlives_those_who_left(tmp_path):
    run = sim.run(sim.load_scenario(plain(faults=crash(0, 1))), out=tmp_path, progress=False)
    epochs = run.table("epochs").select("root_height", "members", "total_weight", "quorum")
    assert epochs.collect().rows() == [(0, 4, 4, 3), (4, 5, 7, 5)]
    blocks = run.table("blocks").filter(pl.col("committed_ns") >= 0).collect()
    early, late = blocks.filter(pl.col("height") < 5), blocks.filter(pl.col("height") >= 5)
    assert {*early["proposer"]} <= {0, 1, 2, 3}
    assert {*late["proposer"]} == {2, 3, 4, 5, 6}
    assert late["committed_ns"].max() > 3_500_000_000
    quorums = run.table("certificates").select(pl.col("epoch") >= 5, "quorum").collect()
    assert {*quorums.rows()} == {(False, 3), (True, 5)}


@pytest.mark.integration
def test_the_loss_of_a_heavy_newcomer_halts_the_chain(tmp_path):
    alive = [{"liveness": {"commit_within": "1 s"}}]
    scenario = sim.load_scenario(plain(faults=crash(6), expect=alive))
    run = sim.run(scenario, out=tmp_path, progress=False)
    assert run.table("blocks").collect()["committed_ns"].max() < 2_200_000_000
    assert (
        "57.1 % of the voting weight can still vote together, and the quorum is more than two"
        in str(run)
    )
    assert "validator 6, which had 42.9 % of the voting weight, was down" in str(run)


@pytest.mark.parametrize(
    ("kind", "changes", "error"),
    [
        ("simplex", HANDOVER, "declares `reconfigurable = True`"),
        ("creto", HANDOVER, "through `operations`"),
        ("tendermint", HANDOVER[:1], "leaves 3 staked validators at height 5"),
        ("tendermint", HANDOVER + HANDOVER[:1], "the same height and validator"),
        ("tendermint", [HANDOVER[2] | {"validator": 7}], "expected 0 to 6"),
    ],
)
def test_changes_that_cannot_be_honoured_are_refused(kind, changes, error):
    with pytest.raises(ScenarioErrors, match=error):
        sim.load_scenario(plain(kind, changes))


def test_leader_reputation_is_refused_beside_changes():
    with pytest.raises(ScenarioErrors, match="cannot be combined with"):
        sim.load_scenario(plain() | {"consensus": {"leader_reputation": {}}})


@pytest.mark.integration
def test_a_message_without_a_height_is_an_error_of_the_protocol():
    with pytest.raises(ValueError, match="each message needs its block's height"):
        sim.explore(f"{WIDE}:WithoutHeights", nodes=5, strategies=["timed"], workers=0)


def test_the_faulty_validators_are_within_the_model_in_every_set():
    sets = (3, 3, 1, 1), (3, 3, 1, 1), (1, 1, 1, 1), (1, 3, 3, 1)
    assert may_be_faulty(sets[0], FaultModel(), sets[1]) == (2, [2, 3])
    assert may_be_faulty(sets[0], FaultModel(), sets[2]) == (1, [2, 3])
    assert may_be_faulty(sets[0], FaultModel(), sets[3]) == (1, [3])


@pytest.mark.slow
def test_the_search_finds_a_stale_quorum_only_if_the_set_changes(tmp_path):
    shape, flawed = changing_shapes(4, FaultModel())[1], f"{WIDE}:StaleQuorum"
    assert searched(flawed, NetworkShape(4), 15)[1].finding is None
    mended = searched("tendermint", shape, 15)[1]
    assert (mended.finding, mended.reconfigured > 10) == (None, True)
    request, covered = searched(flawed, shape, 400)
    file = Path(tmp_path, "found.yaml")
    Counterexample(request.network(shape), covered.finding.schedule).save(file)
    assert "agreement" in probe(to_plain(sim.load_scenario(file))).monitors


@pytest.mark.integration
@pytest.mark.parametrize(("name", "count"), [("StaleQuorum", 2), ("FixedTimers", 0)])
def test_the_search_changes_the_set_only_for_a_class_that_declares_it_itself(name, count):
    asked = {"budget": "10 ms", "strategies": ["random"], "workers": 1, "progress": False}
    shares = sim.explore(f"{WIDE}:{name}", **asked).request.shares
    assert sum(bool(shape.changes) for shape, _ in shares) == count


def test_the_search_tries_the_sets_of_a_scenario():
    scenario = sim.load_scenario(plain())
    found = sim.explore(scenario, budget="10 ms", strategies=["random"], workers=1, progress=False)
    own = NetworkShape(7, (1, 1, 1, 1, 0, 0, 0), changes=((2, (0, 0, 1, 1, 1, 1, 3)),))
    assert own in dict(found.request.shares)
    assert found.request.unused == ("expect", "signatures")
