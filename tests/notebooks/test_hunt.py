"""The hunt names attackers from what operators can observe, and spares faulty validators."""

from __future__ import annotations

import polars as pl
import pytest

import sim
from tests.notebooks.cells import run_cells

pytestmark = pytest.mark.integration

HUNT = "find_the_attackers"
OBSERVABLE = (
    "votes",
    "evidence",
    "slashes",
    "validators",
    "failed_views",
    "blocks",
    "views",
    "invalid_signatures",
)
SMALL = {
    "schema": "creto-sim/2",
    "seed": 2,
    "duration": "20 s",
    "validators": {"count": 30},
    "consensus": {"timer_base": "1 s", "min_block_interval": "100 ms"},
}
REGIONS = ["aws:us-east-1", "aws:us-east-2", "aws:us-west-2"]
WEST = {"regions": REGIONS[2:]}
WITHHOLDING = {
    "kind": "withhold",
    "nodes": {"ids": [1, 2, 3, 4, 5, 6]},
    "what": ["proposals"],
    "victims": {"ids": [20]},
}
DEAD_LINKS = {
    "kind": "link_loss",
    "at": "1 s",
    "from": {"ids": [1, 2, 3, 4, 5, 6]},
    "to": {"ids": [20]},
}
SELECTIVE = {"kind": "selective_send", "nodes": {"ids": [11]}, "reach": "50 %"}


class OperatorsView:
    """A run without its scenario, and without the tables that only the simulator can know."""

    def __init__(self, run):
        self._run = run
        self.validator_names = run.validator_names

    def frame(self, name, **place):
        assert name in OBSERVABLE
        return self._run.frame(name, **place)


@pytest.mark.slow
def test_the_example_is_solved_without_the_truth():
    book = run_cells(HUNT)
    blind = run_cells(HUNT, OperatorsView(book["run"]), until_tag="truth")
    assert blind["accused"] == book["traced"] < book["attackers"]
    assert set(
        blind["charges"].join(book["attacks"], "validator").select("charge", "kind").rows()
    ) == {
        ("signs twice", "double_vote"),
        ("floods", "invalid_signature_flood"),
        ("sends selectively", "selective_send"),
        ("proposes late", "delay_proposals"),
        ("does not propose", "mute_leader"),
    }
    absent = book["most_absent"].join(book["periods"], "validator")["kind"]
    assert sorted(absent) == ["crash"] * 3 + ["selective_send"] * 2
    assert "slow_disk" in book["bad_turns"].join(book["periods"], "validator")["kind"]


def test_in_the_main_run_only_selective_senders_escape():
    book = run_cells(HUNT, sim.open_run(sim.experiments.example("main_run")), until_tag="answer")
    assert book["accused"] <= book["attackers"]
    assert (
        book["proofs"]["stake_lost"].sum() == book["run"].frame()["attacker_stake_slashed"].item()
    )
    escaped = book["attacks"].filter(pl.col("validator").is_in(book["traced"] - book["accused"]))
    assert set(escaped["kind"]) == {"selective_send"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "trouble",
    [
        {"adversaries": [SELECTIVE, WITHHOLDING]},
        {"adversaries": [SELECTIVE], "faults": [DEAD_LINKS]},
    ],
    ids=["withholding", "dead_links"],
)
def test_a_validator_that_misses_proposals_is_no_selective_sender(trouble, tmp_path):
    book = run_cells(HUNT, sim.run(SMALL | trouble, tmp_path), until_tag="truth")
    assert book["accused"] == {11}
    assert 20 in book["unwell"]
    assert book["lapses"].filter(validator=20)["most_lapses"].item() == 0


@pytest.mark.replay
@pytest.mark.parametrize(("seed", "at"), [(6, "5548 ms"), (10, "6096 ms")])
def test_connections_that_return_late_after_a_partition_accuse_nobody(seed, at, tmp_path):
    network = {"seed": seed, "duration": "30 s", "validators": {"count": 36, "placement": REGIONS}}
    scenario = (
        sim.load_scenario(SMALL | network)
        .set({"consensus.epoch_blocks": 50})
        .with_fault("partition", groups=[{"ids": list(range(17))}], at=at, until="13 s")
    )
    book = run_cells(HUNT, sim.run(scenario, tmp_path), until_tag="truth")
    assert book["absences"]["len"].max() >= book["LEAST_LAPSES"]
    assert book["accused"] == set()


def placed(*counts):
    validators = {"count": sum(counts), "placement": dict(zip(REGIONS, counts, strict=True))}
    return sim.load_scenario(SMALL | {"validators": validators}, {"consensus.epoch_blocks": 50})


def slow_and_withheld(scenario, out):
    """Hunt with a slow link from validator 3 to the west, and with an attack on the west."""
    slow = {"kind": "link_delay", "at": "0 s", "from": {"ids": [3]}, "to": WEST, "amount": "400 ms"}
    attack = {"nodes": {"ids": [3]}, "what": ["votes", "proposals"], "victims": WEST}
    both = scenario.set(faults=[slow]), scenario.with_attack("withhold", **attack)
    return [run_cells(HUNT, sim.run(each, out), until_tag="truth") for each in both]


@pytest.mark.slow
def test_a_slow_link_is_told_from_withholding_if_the_quorum_waits_for_it(tmp_path):
    slow, withheld = slow_and_withheld(placed(12, 12, 12), tmp_path)
    assert (slow["accused"], slow["unwell"]) == (set(), {3})
    assert withheld["accused"] == {3}


@pytest.mark.slow
def test_a_link_that_turns_slow_late_in_the_run_accuses_nobody(tmp_path):
    link = {"from": {"ids": [3]}, "to": WEST, "amount": "600 ms"}
    scenario = placed(12, 12, 12).set(duration="40 s").with_fault("link_delay", at="25 s", **link)
    book = run_cells(HUNT, sim.run(scenario, tmp_path), until_tag="truth")
    assert (book["accused"], book["unwell"]) == (set(), {3})


@pytest.mark.slow
def test_a_slow_link_for_which_nobody_waits_looks_like_withholding(tmp_path):
    """In both runs, the west learns of that validator's views only when they are over."""
    for book in slow_and_withheld(placed(14, 14, 8), tmp_path):
        own_views = book["attendance"].join(book["leaders"].filter(leader=3), "number")
        west = own_views.filter(pl.col("validator") >= 28, reason="certificate")
        assert west.height >= 16
        assert (west["entered_s"] > west["certified_s"]).all()
        assert set(west["vote"]) <= {"missing", "unknown"}
        assert book["accused"] == {3}


@pytest.mark.slow
def test_under_short_views_only_the_crashed_validators_of_a_distant_region_are_unwell(tmp_path):
    scenario = (
        placed(26, 1, 9)
        .set({"duration": "12 s", "consensus.min_block_interval": "10 ms"})
        .with_fault("crash", nodes={"ids": [2, 30]}, at="6 s", until="10 s")
    )
    book = run_cells(HUNT, sim.run(scenario, tmp_path), until_tag="truth")
    assert (book["accused"], book["unwell"]) == (set(), {2, 30})


def test_a_delay_below_the_block_interval_is_told_from_slow_clocks_and_disks(tmp_path):
    slow_blocks = {"timer_base": "2 s", "min_block_interval": "1 s"}
    scenario = (
        sim.load_scenario(SMALL | {"consensus": slow_blocks, "duration": "60 s"})
        .with_attack("delay_proposals", nodes={"ids": [3, 5]}, amount="600 ms")
        .with_fault("clock_skew", nodes={"ids": [10, 11]}, at="1 s", rate=0.8)
        .with_fault("slow_disk", nodes={"ids": [13]}, at="1 s", write="500 ms")
    )
    book = run_cells(HUNT, sim.run(scenario, tmp_path), until_tag="truth")
    assert book["accused"] == set(book["late_leaders"]["validator"]) == {3, 5}
    assert book["turns"].filter(validator=11)["held_s"].max() > 1.2
    assert book["unwell"] == {13}


def test_the_hunt_meets_its_goals_on_unseen_seeds():
    scores = pl.read_csv(sim.experiments.example("evidence") / "hunt.csv")
    assert scores.height == 20
    assert scores["named"].sum() >= 0.9 * scores["left_a_trace"].sum()
    assert (scores["honest_accused"] > 0).sum() <= 1
