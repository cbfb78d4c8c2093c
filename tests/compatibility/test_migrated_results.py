"""The metrics that early releases stored get the names and the ranges that they have today."""

import polars as pl
import pytest

from sim.analysis.diagnosis.recorded import stop_of
from sim.record.folder.runs import restored_metrics
from sim.record.migrations.runs import current_result
from sim.record.migrations.tables import estimate_of
from sim.settings.quantities import AtLeast, range_of


def migrated(metrics, **more):
    return restored_metrics(current_result({"release": "38c7d23"}, {"metrics": metrics, **more}))


def test_a_halt_that_was_inferred_from_a_gap_is_a_stall_of_open_length():
    metrics = migrated({"longest_commit_gap_ns": 7, "halted_since_ns": 3})
    assert stop_of(metrics) == ("stall", 3)
    assert isinstance(metrics["longest_commit_gap_ns"], AtLeast)


def test_a_halt_that_was_told_from_a_stall_stays_one():
    assert stop_of(migrated({"halted_since_ns": 3, "stalled_since_ns": None})) == ("halt", 3)


@pytest.mark.parametrize("name", ["served_in_time_ppm", "agent_availability_ppm"])
def test_a_share_that_is_only_a_lower_bound_ends_at_all_requests(name):
    assert range_of(migrated({name: 700_000}, at_least=[name])[name]) == (700_000, 10**6)


def test_committed_transactions_are_served_ones():
    assert migrated({"transactions_committed": 5})["transactions_served"] == 5


def test_effects_that_were_not_recorded_follow_from_the_kind_or_the_step_of_a_fault():
    kinds = ["crash", "rollout", "rollout", "throttle"]
    targets = ["", "restart", "bad_version", ""]
    faults = pl.LazyFrame({"index": range(4), "kind": kinds, "target": targets})
    faults = faults.with_columns(source=pl.lit("fault"), node=1)
    effects = estimate_of("fault_effects", lambda _: faults).collect().sort("index")
    assert effects.select("index", "effect").rows() == [(0, "down"), (1, "down")]
