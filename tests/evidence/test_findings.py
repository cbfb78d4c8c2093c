"""The cells of the findings say what their headings claim, and new runs give them again."""

from __future__ import annotations

from typing import Any

import polars as pl
import pytest

import sim
from tests.evidence import findings
from tests.evidence.catalogue import MEASUREMENTS
from tests.evidence.measurement import ORIGIN

FINDINGS = MEASUREMENTS["findings"]
FEWER_AGENTS = {"mute_denial_repaired": 20_000}
"""The cells of which the page says that they have fewer agents than their design."""


def stored(name: str) -> dict[str, Any]:
    return FINDINGS.stored().drop(ORIGIN).row(by_predicate=pl.col("scenario") == name, named=True)


def test_every_scenario_was_met() -> None:
    expected = [(name, "met") for name in findings.scenario_names()]
    assert FINDINGS.stored().select("scenario", "verdict").rows() == expected


def test_each_cell_attacks_the_unmodified_design_of_its_column() -> None:
    for row in (findings.THEIR_FLAWS | findings.OUR_FLAWS).values():
        for cell, name in zip(row, findings.DESIGNS.values(), strict=True):
            if cell is None:
                continue
            design = sim.load_scenario(name)
            attacked = sim.load_scenario(f"findings/{cell.scenario}")
            for section in ("network", "consensus", "weights", "quorum", "signatures"):
                assert getattr(attacked, section) == getattr(design, section), cell
            assert attacked.set({"ledger.min_signed": None}).ledger == design.ledger, cell
            if cell.scenario in FEWER_AGENTS:
                design = design.set({"agents.count": FEWER_AGENTS[cell.scenario]})
            assert attacked.agents in (None, design.agents), cell
            assert (attacked.seed != design.seed) == cell.has_chosen_seed, cell


def test_the_block_rate_is_halved_against_a_calm_run() -> None:
    for attacked, calm in (
        ("flood_documented", "calm_documented"),
        ("no_proposals_repaired", "calm_validators_repaired"),
        ("mute_leader_repaired", "calm_long_repaired"),
    ):
        assert stored(attacked)["seconds"] == stored(calm)["seconds"]
        assert 2 * stored(attacked)["blocks_committed"] <= stored(calm)["blocks_committed"]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["silence_repaired", "framing_documented", "framing_coded"])
def test_a_new_run_gives_the_stored_cell(name: str) -> None:
    expected = pytest.approx(stored(name), rel=1e-6)  # One unit of stake changes no printed share.
    assert findings.measured(name) == expected, f"run {FINDINGS.command}"
