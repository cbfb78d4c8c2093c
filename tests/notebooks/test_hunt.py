"""The hunt names attackers from what operators can observe, and spares faulty validators."""

from __future__ import annotations

import polars as pl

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


def test_the_hunt_meets_its_goals_on_unseen_seeds():
    scores = pl.read_csv(sim.experiments.example("evidence") / "hunt.csv")
    assert scores.height == 20
    assert scores["named"].sum() >= 0.9 * scores["left_a_trace"].sum()
    assert (scores["honest_accused"] > 0).sum() <= 1
