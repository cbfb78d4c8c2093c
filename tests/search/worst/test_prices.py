"""The prices of known attacks: their arithmetic, their bisection and their errors."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import matplotlib
import polars as pl
import pytest
from matplotlib.colors import to_hex

import sim
from sim.search.worst.prices.arithmetic import Market

pytestmark = pytest.mark.integration

BY_STAKE = {"weights.stake": "100 %", "weights.reputation": "0 %", "weights.uptime": "0 %"}
FAR = {"validators.placement": {"aws:ap-southeast-2": 2, "aws:us-gov-west-1": 2}}


def equal(count: int, changes: dict[str, Any]) -> sim.Scenario:
    """Return validators with 1,000,000 each, which is ten times the minimum stake."""
    consensus = {"timer_base": "100 ms", "min_block_interval": "20 ms", "epoch_blocks": 6}
    validators = {"count": count, "placement": ["aws:us-gov-west-1"]}
    return sim.load_scenario({"validators": validators, "consensus": consensus}).set(changes)


@pytest.mark.parametrize(
    ("changes", "is_open", "stake"),
    [
        # 100 identities hold 1/11 of the stake, and 0.4 / 11 + 0.6 / 2 = 33.6 % of the weight.
        ({}, True, 1 / 11),
        # Without uptime, half follows stake: 127 / 1,127 / 2 + 127 / 227 / 2 = 33.6 %.
        ({"validators.initial_uptime": "0 %"}, True, 127 / 1127),
        (BY_STAKE, True, 0.336),
        ({"weights.combine": "stake_multiplied"}, True, 0.336),
        # 33 identities take seats from 33 members, and need (33.6 % - 0.6 x 33 %) / 0.4 = 34.5 %
        # of the stake that has a seat. That costs more than 34 seats at 1,000,001.
        ({"ledger.max_seats": 100}, True, 34 / 134),
        ({}, False, 0.34),
    ],
)
def test_the_arithmetic_of_a_third(changes: dict[str, Any], is_open: bool, stake: float) -> None:
    assert Market(equal(100, changes), is_open).price(0.336) == pytest.approx(stake, rel=2e-3)


def test_a_price_allows_as_many_identities_as_it_needs() -> None:
    # 251 identities hold 251 / 1,251 of the stake, and 0.4 x 0.2006 + 0.6 x 251 / 351 = 50.9 %.
    market = Market(equal(100, {}))
    assert market.price(0.509) == pytest.approx(251 / 1251, rel=2e-3)
    assert (market.per_member_needed(0.509), market.per_member_needed(0.336)) == (3, 2)


def test_a_fork_at_a_high_quorum_is_found_near_its_price(tmp_path: Path) -> None:
    design = equal(6, {"quorum.adaptive": False, "quorum.initial_level": 2})
    row = sim.price_attacks(design, "fork", seeds=1, out=tmp_path).row(0, named=True)
    assert row["identities"] > 2 * 6
    assert row["arithmetic"] <= row["stake"] < 1.25 * row["arithmetic"]


def test_a_stake_is_split_only_where_that_pays() -> None:
    assert Market(equal(100, {})).identities(0.05) == 52
    assert Market(equal(100, BY_STAKE)).identities(0.05) == 4
    assert Market(equal(100, {})).identities(0.0005) == 0


def test_a_textbook_design_halts_just_above_a_third(tmp_path: Path) -> None:
    design = equal(4, {**BY_STAKE, "weights.cap": "100 %", "quorum.adaptive": False})
    prices = sim.price_attacks(design, "halt", seeds=1, out=tmp_path)
    row = prices.row(0, named=True)
    assert 0.33 < row["stake"] < 0.33 * 1.05
    attacked = design.with_attack("silent", nodes={"stake": row["stake_text"]})
    assert attacked == design.with_attack("silent", nodes={"stake": sim.Share(row["stake"])})
    assert row["arithmetic"] == pytest.approx(0.33)
    assert (row["attack"], row["lost"]) == ("fall silent", 0)
    assert row["left_out"] is None
    (bar,) = sim.plots.attack_prices(prices).axes[0].patches
    assert bar.get_width() == pytest.approx(100 * row["stake"])


def test_all_wrong_arguments_are_named_before_anything_is_written(tmp_path: Path) -> None:
    other = {"validators": {"count": 4}, "protocol": {"kind": "pbft"}}
    with pytest.raises(ValueError, match=r"`hold` is not a goal.*seeds at least 1.*main protocol"):
        sim.price_attacks(other, "hold", seeds=0, out=tmp_path)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("goal", "changes"),
    [
        # The ledger refuses every change of a stake.
        ("censor", {"ledger.min_stake": 1_000_000, "ledger.max_stake": 1_000_000}),
        # Every view times out before a vote has crossed the ocean.
        ("halt", {**FAR, "consensus.timer_base": "21 ms", "consensus.timer_max": "21 ms"}),
        # The distant victim's votes come too late to count.
        ("isolate", {**FAR, "consensus.late_vote_leaders": 0, "ledger.min_signed": "100 %"}),
    ],
)
def test_what_happens_without_an_attack_is_no_success(
    goal: str, changes: dict[str, Any], tmp_path: Path
) -> None:
    with pytest.raises(RuntimeError, match=f"`{goal}` is reached even without an attack"):
        sim.price_attacks(equal(4, changes), goal, seeds=1, out=tmp_path)


def test_a_price_below_a_thousandth_is_found(tmp_path: Path) -> None:
    design = equal(4, {"weights.one_vote_each": True, "ledger.min_stake": 1_000})
    prices = sim.price_attacks(design.set({"quorum.adaptive": False}), "halt", out=tmp_path)
    # Two of six nodes are more than 33 %.
    assert prices["identities"].item() == 2
    assert 2 / 4_002 <= prices["stake"].item() < 1.04 * 2 / 4_002


@pytest.mark.slow
def test_answers_say_that_the_small_network_lacks_the_graph_of_peers(tmp_path: Path) -> None:
    mesh = {"kind": "mesh", "graph": {"generator": "regular", "degree": 4}}
    design = equal(6, {"consensus.dissemination": mesh})
    prices = sim.price_attacks(design, "halt", small=4, seeds=1, out=tmp_path)
    assert prices["left_out"].to_list() == ["the graph of peers"]
    options = {"small": 4, "trials": 1, "rules": 0, "seeds": 1, "workers": 0, "progress": False}
    found = sim.worst(design, "halt", stake="5 %", out=tmp_path, **options)
    # `worst` keeps the graph, and with it all validators.
    assert {each.validators for each in found.tried} == {6}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("changes", "attack"),
    [
        ({}, "count no votes and propose nothing"),
        ({"consensus.leader_reputation": {}}, "ignore the votes, and propose just before"),
    ],
    ids=["mute", "late"],
)
def test_the_cheapest_slowdown_wastes_turns_unless_that_suspends_the_leader(
    changes: dict[str, Any], attack: str, tmp_path: Path
) -> None:
    fixed = {**BY_STAKE, "weights.cap": "100 %", "quorum.adaptive": False}
    design = equal(4, fixed | {"ledger.min_stake": 200_000} | changes)
    row = sim.price_attacks(design, "slow", seeds=1, out=tmp_path).row(0, named=True)
    assert row["attack"].startswith(attack)
    assert row["stake"] < 0.33


def test_a_design_has_one_colour_in_the_plots_and_in_notebooks() -> None:
    names = ["Phase 7 as documented", "As coded", "recommended"]
    prices = pl.DataFrame({"design": names, "goal": "halt", "stake": 0.1})
    bars = sim.plots.attack_prices(prices).axes[0].patches
    with matplotlib.rc_context(), pl.Config():
        sim.plots.use_notebook_style()
    named = [to_hex(name) for name in ("as documented", "as coded", "recommended")]
    assert [to_hex(bar.get_facecolor()) for bar in bars] == named
    assert len({*named, *map(to_hex, ("fault", "attack", "stall", "failure"))}) == 7
