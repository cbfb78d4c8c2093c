"""The hunt names attackers from what operators can observe, and spares faulty validators."""

from __future__ import annotations

import polars as pl
import pytest

import sim
from tests.notebooks.cells import run_cells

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


@pytest.mark.parametrize(("seed", "at"), [(6, "5548 ms"), (10, "6096 ms")])
def test_connections_that_return_late_after_a_partition_accuse_nobody(seed, at, tmp_path):
    regions = ["aws:us-east-1", "aws:us-east-2", "aws:us-west-2"]
    network = {"seed": seed, "duration": "30 s", "validators": {"count": 36, "placement": regions}}
    scenario = (
        sim.load_scenario(SMALL | network)
        .set({"consensus.epoch_blocks": 50})
        .with_fault("partition", groups=[{"ids": list(range(17))}], at=at, until="13 s")
    )
    book = run_cells(HUNT, sim.run(scenario, tmp_path), until_tag="truth")
    assert book["absences"]["len"].max() >= book["LEAST_LAPSES"]
    assert book["accused"] == set()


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
