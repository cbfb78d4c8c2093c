"""A tested cause is told by the way in which views failed, and never by an incidental count."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest

import sim
from sim.analysis.diagnosis import Incident
from sim.analysis.diagnosis.account import FailureKind
from sim.analysis.story.headlines import Headlines
from tests.tiers import slow_after

pytestmark = pytest.mark.integration

NINE = {
    "duration": "8 s",
    "validators": {"count": 9, "placement": ["aws:eu-west-1", "aws:eu-central-1"]},
    "quorum": {"adaptive": False},
    "consensus": {"leader": "reshuffled", "timer_base": "400 ms", "min_block_interval": "200 ms"},
}
TWO = {"ids": [2, 3]}
SELECTIVE = {"kind": "selective_send", "nodes": TWO, "reach": "20 %"}


def pauses_of(folder: Path, **sections: Any) -> tuple[sim.Result, list[Incident]]:
    run = sim.run(NINE | sections, folder, progress=False)
    pauses = [each for each in run.diagnosis().incidents if each.kind == "pause"]
    assert pauses
    for each in pauses:
        assert each.causes
        text = " ".join([each.summary, *each.sentences])
        assert not any(words in text for words in ("no votes", "as many", "silent")), text
    return run, pauses


@pytest.mark.slow
def test_a_block_that_begins_a_pause_is_known_to_have_reached_too_few(tmp_path: Path) -> None:
    run, pauses = pauses_of(tmp_path, adversaries=[SELECTIVE])
    lost = run.table("blocks").filter(pl.col("certified_ns") < 0).collect()
    assert any(lost["proposed_ns"].is_between(p.from_ns - 10**8, p.from_ns).any() for p in pauses)
    for pause in pauses:
        for view in pause.account.views:
            (proposer,) = lost.filter(view=view.view)["proposer"]
            assert (view.failure, view.validator) == (FailureKind.HEARD_BY_FEW, proposer)
        assert "reached too few peers in the attack" in pause.reason


@pytest.mark.slow
def test_without_a_known_mechanism_no_missing_votes_are_cited(tmp_path: Path) -> None:
    pauses_of(tmp_path, adversaries=[SELECTIVE], protocol={"kind": "hotstuff"}, quorum={})


@pytest.mark.parametrize(
    ("section", "entry", "words"),
    slow_after(
        1,
        [
            ("adversaries", {"kind": "equivocate", "nodes": TWO}, "proposed conflicting blocks"),
            (
                "faults",
                {"kind": "clock_skew", "nodes": TWO, "rate": 0.1, "at": "0 s"},
                "proposed nothing",
            ),
        ],
    ),
)
def test_the_failed_views_give_the_mechanism(
    section: str, entry: dict[str, Any], words: str, tmp_path: Path
) -> None:
    _, pauses = pauses_of(tmp_path, **{section: [entry]})
    assert all(words in each.reason for each in pauses)


@pytest.mark.slow
def test_faults_keep_their_names_also_when_stored_causes_are_read(tmp_path: Path) -> None:
    cut = {"kind": "partition", "at": "1 s", "until": "4 s"}
    faults = [
        cut | {"name": "north", "groups": [{"ids": [0, 1]}]},
        cut | {"name": "south", "groups": [{"ids": [7, 8]}]},
    ]
    run = sim.run(NINE | {"faults": faults}, tmp_path, progress=False)
    for _ in range(2):
        pause = sim.open_run(run.path).diagnosis().incidents[0]
        names = [each.name for each in pause.causes]
        assert names == ["the partition “north” (`faults.0`)", "the partition “south” (`faults.1`)"]
        assert pause.causes == (("faults", 0, "partition"), ("faults", 1, "partition"))
    assert run.timeline()["name"].to_list() == ["north", "south"]


def test_the_explanations_say_that_they_leave_pauses_out(tmp_path: Path) -> None:
    crash = {"kind": "crash", "nodes": {"ids": [2]}, "at": "0 s"}
    run = sim.run(NINE | {"faults": [crash], "duration": "20 s"}, tmp_path, progress=False)
    diagnosis = run.diagnosis(test=False)
    count = len(diagnosis.pauses(0, 20 * 10**9))
    assert count > 3
    lines = Headlines(diagnosis.run, diagnosis.scenario, diagnosis.result)
    lines.diagnosis = diagnosis
    told = " ".join(text for _, text in lines._evidence())
    assert told.count(f"Only the 3 longest of {count} stalls are explained.") == 1
