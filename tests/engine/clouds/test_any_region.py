"""`million_agents` without any one of its regions, and without either provider."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from sim import load_scenario, open_run, run
from sim.engine.build import build
from sim.faults.kinds import ProviderOutage
from sim.record.tables.recorder import NullRecorder
from sim.study.survival.losses import places
from sim.study.survival.trials import Trials
from tests.analysis.test_recount import differences
from tests.support.paths import ROOT

FILE = ROOT / "scenarios" / "clouds" / "lose_any_region.yaml"
S = 10**9


def test_every_region_of_the_main_job_is_lost_once() -> None:
    scenario = load_scenario(FILE)
    lost = [point.scenario.faults[0].regions for point in scenario.points()]
    assert sorted(lost) == sorted((region,) for region in scenario.validators.placement.regions)
    expected = Trials(scenario).prediction
    outcomes = {(place.scope, expected(place).chain) for place in places(scenario)}
    assert outcomes == {("zone", "goes on"), ("region", "goes on"), ("provider", "halts")}


@pytest.mark.slow
def test_the_main_job_goes_on_without_a_region(tmp_path: Path) -> None:
    outcome = run(load_scenario(FILE).points()[0].scenario, tmp_path)
    assert outcome.verdict.outcome == "met", outcome.verdict.evidence
    blocks = open_run(outcome.path).table("blocks").filter(status="committed").collect()
    assert blocks.filter(blocks["proposed_ns"] > 8 * S).height > 5
    assert not differences(outcome)


@pytest.mark.slow
@pytest.mark.parametrize("provider", ["aws", "az"])
def test_without_a_provider_it_stands_and_nothing_conflicts(provider: str) -> None:
    """Half of the weight is no quorum: what was under way at the loss is all that follows."""
    scenario = load_scenario(FILE)
    outage = ProviderOutage(kind="provider_outage", providers=(provider,), at_ns=8 * S)
    alone = replace(scenario, faults=(outage,), sweep=None, expect=scenario.expect[:1])
    world = build(alone, 0, NullRecorder())
    world.start()
    world.advance(9 * S)
    height = world.chain_rows.height
    assert height > 10
    world.advance(24 * S)
    assert world.chain_rows.height == height
    assert world.close(24 * S) == ()
