"""Tables of attacks count newcomers, and mark lower bounds."""

from __future__ import annotations

from pathlib import Path

import polars as pl
import pytest

import sim
from sim.engine.compliance.staff import PLAYBOOKS
from sim.export.report.page import content
from sim.record.metrics.measures import CONTAINED_CAUSES
from sim.record.metrics.unfinished import longest_wait_ns
from sim.settings.quantities import AtLeast
from tests.notebooks.cells import run_cells

NETWORK = {
    "duration": "2 s",
    "validators": {"count": 7, "placement": ["aws:us-gov-west-1"]},
    "consensus": {"timer_base": "200 ms", "min_block_interval": "50 ms", "epoch_blocks": 8},
}


def with_newcomers() -> sim.Scenario:
    return sim.load_scenario(NETWORK).with_attack(
        "silent", nodes={"stake": "10 %", "identities": 7}
    )


@pytest.mark.integration
def test_the_notebook_of_weights_counts_newcomers(tmp_path: Path) -> None:
    rules = {"weights.combine": ["additive", "stake_multiplied"]}
    study = sim.sweep(with_newcomers(), rules, out=tmp_path, workers=0)
    peaks = run_cells("price_of_a_halt", study, until_tag="own_rule")["at_their_peak"]
    additive, multiplied = peaks["weight_percent"].round(1)
    # By hand, 0.4 x 10 % + 0.6 x 7/14 = 34 %, less the reputation that the others earned first.
    assert additive == 33.6
    assert multiplied == pytest.approx(10, abs=0.5)


@pytest.mark.slow
def test_the_longest_gap_is_a_lower_bound_only_if_the_chain_has_stopped(tmp_path: Path) -> None:
    halted, calm = (sim.run(each, tmp_path) for each in (with_newcomers(), NETWORK))
    assert halted.frame(metrics=["longest_commit_gap"])["lower_bounds"][0] == "longest_commit_gap_s"
    assert calm.frame(metrics=["longest_commit_gap"])["lower_bounds"][0] is None
    assert dict(content(halted)["facts"])["validators"] == "7, plus 7 registered by attackers"
    assert "> >" not in str(halted.verdict.lines)


@pytest.mark.parametrize(("open_since", "longest"), [(None, 30), (90, 30), (20, AtLeast(80))])
def test_an_open_wait_that_exceeds_the_ended_ones_is_a_lower_bound(
    open_since: int | None, longest: int
) -> None:
    frames = {
        "waits": pl.LazyFrame(
            {"taken": [30, None], "since": pl.Series([None, open_since], dtype=pl.Int64)}
        ),
        "ending": pl.LazyFrame({"time_ns": [100]}),
    }
    found = longest_wait_ns("waits", pl.col("taken"), pl.col("since"))(frames.__getitem__)
    assert (found, type(found)) == (longest, type(longest))


def test_only_incidents_that_a_playbook_contains_wait_for_containment() -> None:
    assert set(CONTAINED_CAUSES) == {cause for cause in PLAYBOOKS if "contain" in PLAYBOOKS[cause]}
