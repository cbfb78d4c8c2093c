"""The cells of the findings say what their headings claim, and new runs give them again."""

from __future__ import annotations

from typing import Any

import polars as pl
import pytest

import sim
from notebooks.evidence import findings, leader_rates
from notebooks.evidence.catalogue import MEASUREMENTS
from notebooks.evidence.measurement import ORIGIN
from sim.search.worst.halting import halting_gap_ns
from tests.support.figures import unless_outdated, within_tolerance

FINDINGS = {False: MEASUREMENTS["findings"], True: MEASUREMENTS["findings_repaired"]}
"""The measurement of the repaired design, and that of the other two."""
OWN_SEEDS = {"spoiled_turns_repaired": 5}
"""The cells for which the design's seed would draw the attackers as leaders too seldom."""


def stored(name: str) -> dict[str, Any]:
    rows = FINDINGS[name.endswith("_repaired")].stored().drop(ORIGIN)
    return rows.row(by_predicate=pl.col("scenario") == name, named=True)


@pytest.mark.parametrize("is_repaired", FINDINGS)
def test_every_scenario_was_met(is_repaired: bool) -> None:
    expected = [(name, "met") for name in findings.scenario_names(is_repaired=is_repaired)]
    assert FINDINGS[is_repaired].stored().select("scenario", "verdict").rows() == expected


@pytest.mark.slow
def test_each_cell_attacks_the_unmodified_design_of_its_column() -> None:
    for row in (findings.THEIR_FLAWS | findings.OUR_FLAWS).values():
        for cell, name in zip(row, findings.DESIGNS.values(), strict=True):
            design = sim.load_scenario(name)
            attacked = sim.load_scenario(f"findings/{cell.scenario}")
            assert attacked.seed == OWN_SEEDS.get(cell.scenario, design.seed), cell
            for section in ("network", "consensus", "weights", "quorum", "signatures"):
                assert getattr(attacked, section) == getattr(design, section), cell
            assert attacked.set({"ledger.min_signed": None}).ledger == design.ledger, cell
            assert attacked.agents in (None, design.agents), cell
            assert attacked.validators.placement == design.validators.placement, cell
            assert attacked.compliance == design.compliance, cell
            assert attacked.clouds == design.clouds, cell


def test_the_cost_of_the_repairs_compares_runs_on_one_network() -> None:
    before = sim.load_scenario("findings/calm_documented")
    after = sim.load_scenario("findings/calm_repaired")
    assert before.agents
    assert after.agents
    assert (before.seed, before.duration_ns) == (after.seed, after.duration_ns)
    assert before.validators == after.validators
    assert before.agents.workload == after.agents.workload
    assert before.agents.directory == after.agents.directory


@pytest.mark.parametrize(
    ("attacked", "calm", "is_halved"),
    [
        ("flood_phase7", "calm_phase7", True),
        ("spoiled_turns_repaired", "calm_long_repaired", True),
        ("large_blocks_repaired", "calm_long_repaired", True),
        ("mute_leader_repaired", "calm_long_repaired", False),
        ("no_proposals_repaired", "calm_validators_repaired", False),
    ],
)
def test_the_block_rate_is_judged_against_a_calm_run(
    attacked: str, calm: str, is_halved: bool
) -> None:
    assert stored(attacked)["seconds"] == stored(calm)["seconds"]
    blocks = stored(attacked)["blocks_committed"]
    assert (2 * blocks <= stored(calm)["blocks_committed"]) == is_halved


def test_a_stop_counts_as_a_halt_only_if_it_is_final_or_as_long_as_worst_demands() -> None:
    assert findings.has_halted(stored("silence_coded"))
    assert not findings.has_halted(stored("silence_coded") | {"verdict": "missed"})
    flood = stored("halting_flood_coded")
    gap_ns = halting_gap_ns(sim.load_scenario("designs/as_coded"))
    assert not findings.has_halted(flood | {"longest_commit_gap_ns": gap_ns - 1})
    assert findings.has_halted(flood | {"longest_commit_gap_ns": gap_ns})


def test_a_tenth_of_the_stake_halves_the_block_rate_for_ten_minutes() -> None:
    full_size = MEASUREMENTS["leader_rates"].stored().filter("is_full_size")
    calm, spoiled = full_size.sort("stake").to_dicts()
    assert (spoiled["stake"], spoiled["seconds"], spoiled["verdict"]) == (0.1, 600, "met")
    assert 2 * spoiled["blocks_per_s"] <= calm["blocks_per_s"]


def test_a_calm_copy_is_about_as_fast_as_the_full_network() -> None:
    calm = MEASUREMENTS["leader_rates"].stored().filter(attack="none")
    full_size = calm.filter("is_full_size")["blocks_per_s"].item()
    assert calm["blocks_per_s"].to_list() == pytest.approx([full_size] * calm.height, rel=0.2)


def test_each_figure_is_that_of_the_attack_which_is_worse_for_it() -> None:
    columns = ["attack", "stake", "seed", "blocks_per_s", "in_time", "pauses_per_hour"]
    runs = [
        ("none", 0.0, 1, 4.0, 1.0, 0.0),
        ("mute", 0.1, 1, 3.0, 0.5, 20.0),
        ("mute", 0.1, 2, 3.0, 0.7, 40.0),
        ("late", 0.1, 1, 1.0, 0.9, 0.0),
        ("late", 0.1, 2, 3.0, 0.9, 0.0),
    ]
    frame = pl.DataFrame(runs, columns, orient="row").with_columns(design=pl.lit("Repaired"))
    worst = leader_rates.worst_rates(frame).filter(stake=0.1)
    assert worst.select("figure", "attack", "mean", "least", "most").rows() == [
        ("block_rate", "late", 0.5, 0.25, 0.75),
        ("in_time", "mute", 0.6, 0.5, 0.7),
        ("pauses_per_hour", "mute", 30.0, 20.0, 40.0),
    ]


@pytest.mark.slow
@pytest.mark.replay
@unless_outdated("findings", "findings_repaired")
@pytest.mark.parametrize("name", ["silence_repaired", "framing_phase7", "framing_coded"])
def test_a_new_run_gives_the_stored_cell(name: str) -> None:
    measurement, found = FINDINGS[name.endswith("_repaired")], findings.measure_finding(name)
    assert found == within_tolerance(stored(name)), f"run {measurement.command}"
