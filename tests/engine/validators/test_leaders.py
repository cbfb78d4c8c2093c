"""The seed and the replicate draw the leaders, from the first view on."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest

from sim import load_scenario
from sim.engine.probe import Probe
from sim.engine.resolved import resolve
from sim.protocol.pacemaker import leader
from sim.scenario.model import Scenario
from sim.world.chance import Chance
from tests.engine.worlds import ran, scenario


def first_leaders(asked: Scenario, seed: int, replicate: int, rule: str) -> tuple[int, ...]:
    first = resolve(asked, Chance(seed, replicate)).first
    return tuple(leader(first, view, rule) for view in range(1, 61))


@pytest.mark.integration
def test_replicates_have_different_first_leaders(tmp_path: Path) -> None:
    result = ran(
        tmp_path,
        duration="1 s",
        replicates=3,
        validators={"count": 20},
        consensus={"leader": "weighted", "epoch_blocks": 100},
    )
    blocks = result.frame("blocks").sort("height").partition_by("replicate")
    orders = {tuple(rows["proposer"][:8]) for rows in blocks}
    assert len(orders) == 3
    assert all(len(order) == 8 for order in orders)


@pytest.mark.integration
@pytest.mark.parametrize("rule", ["weighted", "round_robin", "shuffled", "by_stake"])
@pytest.mark.parametrize("protocol", ["creto", "hotstuff"])
def test_every_seed_and_replicate_draws_its_own_leaders(
    tmp_path: Path, protocol: str, rule: str
) -> None:
    asked = scenario(
        tmp_path,
        protocol={"kind": protocol},
        validators={"count": 20},
        consensus={"leader": rule, "epoch_blocks": None},
        quorum=None,
    )
    orders = {first_leaders(asked, seed, number, rule) for seed in (1, 2) for number in (0, 1)}
    assert len(orders) == 4
    assert first_leaders(asked, 1, 0, rule) in orders


def test_runs_that_differ_in_their_accounts_stay_paired(tmp_path: Path) -> None:
    poor, rich = (
        scenario(tmp_path, validators={"count": 20, "stake": {"kind": "equal", "amount": amount}})
        for amount in (1_000_000, 5_000_000)
    )
    assert first_leaders(poor, 1, 0, "weighted") == first_leaders(rich, 1, 0, "weighted")


def rotating(count: int, consensus: dict[str, Any], **more: Any) -> pl.DataFrame:
    """Return the committed blocks of a quick network, by default under `round_robin`."""
    plain = {
        "duration": "1 s",
        "validators": {"count": count, "placement": ["aws:us-east-1"]},
        "signatures": {"kind": "ed25519"},
        "network": {"loss": "0 %", "delays": {"kind": "constant", "delay": "10 ms"}},
        "consensus": {"leader": "round_robin", "timer_base": "60 ms", "timer_backoff": 1},
    }
    plain["consensus"] |= consensus
    blocks = Probe(load_scenario(plain | more)).run().tables("blocks")
    return blocks.filter(status="committed").sort("height").collect()


@pytest.mark.parametrize("protocol", ["creto", "hotstuff", "simplex"])
def test_round_robin_is_the_same_order_in_every_protocol(protocol: str) -> None:
    proposers = rotating(5, {}, protocol={"kind": protocol})["proposer"]
    assert len(proposers) > 4 * 5
    assert set(proposers.diff().drop_nulls() % 5) == {1}


def down(*ids: int) -> list[dict[str, Any]]:
    return [{"kind": "crash", "nodes": {"ids": list(ids)}, "at": "0 s"}]


@pytest.mark.integration
@pytest.mark.parametrize(("count", "ids"), [(4, (0,)), (7, (0, 3))])
def test_a_fixed_order_with_the_fewest_leaders_in_a_row_passes_epoch_changes(
    count: int, ids: tuple[int, ...]
) -> None:
    never = {"byzantine": ["99 %", "100 %"], "missed": ["99 %", "100 %"]}
    quorum = never | {"timeouts_per_block": [999, 1000]}
    blocks = rotating(
        count,
        {"epoch_blocks": 3, "late_vote_leaders": 0},
        duration="8 s",
        faults=down(*ids),
        quorum=quorum,
    )
    assert blocks["epoch"].n_unique() >= 5
    assert blocks["committed_ns"].max() > 6 * 10**9


@pytest.mark.integration
@pytest.mark.parametrize(("order", "commits"), [("round_robin", False), ("reshuffled", True)])
def test_only_a_new_order_escapes_a_light_third_that_is_down(order: str, commits: bool) -> None:
    stakes = {"kind": "listed", "amounts": [10**6, 10**9, 10**9] * 2}
    blocks = rotating(
        6,
        {"leader": order},
        duration="8 s",
        validators={"count": 6, "placement": ["aws:us-east-1"], "stake": stakes},
        weights={"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"},
        faults=down(0, 3),
    )
    assert bool(blocks.height) == commits
