"""A bad release, a bad disk and an empty data folder, on the protocols besides the main one."""

from __future__ import annotations

from pathlib import Path

import pytest

from sim.engine.transport.node import state_machine_of
from sim.faults.rollout import MONITORS, MONITORS_OF_ANY_PROTOCOL
from sim.scenario.notes.warnings import warnings_of
from sim.settings.errors import ScenarioErrors
from tests.engine.faults.protocols import (
    OWN,
    RULES,
    THREE,
    Settings,
    cases,
    fault,
    has_caught_up,
    heights_of,
    ran_on,
    sections_of,
)
from tests.engine.worlds import MS, scenario, world


def bad_release(nodes: list[int], **keys: object) -> Settings:
    """Write a rollout from 300 ms on, whose version does not start."""
    pace = {"downtime": "50 ms", "strategy": {"kind": "rolling"}}
    return fault("rollout", nodes, 300) | pace | {"bad_version": {}} | keys


def test_a_release_that_does_not_start_on_half_of_tendermint_halts_it(tmp_path: Path) -> None:
    done = ran_on(
        tmp_path,
        "tendermint",
        bad_release([0, 1]),
        validators={"count": 4},
        expect=[{"liveness": {"commit_within": "1 s"}}],
    )
    assert done.verdict == "violated"
    assert done.metric("signing_weight_ppm") == 500_000
    # The second validator stops at 350 ms, and one block may be under way.
    assert done.metric("halted_since_ns") < 400 * MS


@pytest.mark.slow
@pytest.mark.parametrize("kind", cases(*RULES, "program"))
def test_a_bad_release_stops_the_chain_until_it_is_rolled_back(kind: str, tmp_path: Path) -> None:
    release = bad_release(THREE, bad_version={"noticed_after": "600 ms"})
    done = ran_on(tmp_path, kind, release, duration="2500 ms")
    # The first wave should be up at 350 ms. The abort follows 600 ms later, and takes 50 ms.
    (row,) = done.rows("rollouts")
    assert (row["outcome"], row["reached"], row["back_ns"]) == ("aborted", 3, 1_000 * MS)
    assert done.commits_between(550 * MS, 1_000 * MS) == 0
    assert done.commits_between(1_000 * MS, 2_500 * MS) > 0
    assert done.rows("violations") == []


@pytest.mark.integration
def test_a_rollout_on_a_baseline_is_aborted_when_commits_stop(tmp_path: Path) -> None:
    release = bad_release(THREE, abort_on={"no_commit_for": "1 s"})
    done = ran_on(tmp_path, "pbft", release, duration="3500 ms")
    # The quorum is lost at 400 ms, so the check at 2 s is the first to find a second's gap.
    (row,) = done.rows("rollouts")
    assert (row["cause"], row["seen_ns"]) == ("no_commit", 2_000 * MS)
    assert done.commits_between(2_000 * MS, 3_500 * MS) > 0


def test_only_monitors_that_watch_a_baseline_may_abort_its_rollout(tmp_path: Path) -> None:
    watching = {
        each.name for each in world(tmp_path, **sections_of(tmp_path, "pbft")).monitors.active
    }
    assert watching & set(MONITORS) == set(MONITORS_OF_ANY_PROTOCOL)
    release = bad_release([0], abort_on={"monitors": ["jail"]})
    with pytest.raises(ScenarioErrors, match="`jail` monitors only the main protocol"):
        scenario(tmp_path, **sections_of(tmp_path, "pbft", faults=[release]))


@pytest.mark.integration
@pytest.mark.parametrize("kind", cases(*RULES))
def test_validators_whose_disks_fail_do_not_vote(kind: str, tmp_path: Path) -> None:
    done = ran_on(tmp_path, kind, fault("failing_disk", THREE, 300, 800))
    assert done.reasons("dropped")["not_persisted"] > 0
    assert done.commits_between(400 * MS, 800 * MS) == 0
    assert done.commits_between(800 * MS, 2_000 * MS) > 0
    assert done.rows("violations") == []


@pytest.mark.integration
def test_disks_that_fail_for_good_halt_a_baseline(tmp_path: Path) -> None:
    done = ran_on(tmp_path, "tendermint", fault("failing_disk", THREE, 300), duration="1 s")
    assert done.metric("halted_since_ns") < 350 * MS
    assert done.metric("signing_weight_ppm") == 4 * 10**6 // 7


@pytest.mark.integration
@pytest.mark.parametrize(("kind", "follows"), [("failing_disk", True), ("full_disk", False)])
def test_only_a_full_disk_keeps_a_validator_from_following_the_chain(
    kind: str, follows: bool, tmp_path: Path
) -> None:
    done = ran_on(tmp_path, "tendermint", fault(kind, [6], 0, 300), duration="1 s")
    others = heights_of(done, 0, to_ms=290)
    assert others
    assert heights_of(done, 6, to_ms=290) == (others if follows else [])
    assert has_caught_up(done, 6)


@pytest.mark.integration
def test_a_block_of_tendermint_waits_for_two_more_writes(tmp_path: Path) -> None:
    slow = fault("slow_disk", list(range(7)), 0) | {"write": "20 ms"}
    world = {"duration": "1 s", "consensus": {"timer_base": "500 ms"}}
    calm, slowed = (ran_on(tmp_path, "tendermint", *faults, **world) for faults in ((), (slow,)))
    # After the proposal has left, the prevote and the precommit are written in turn.
    more_ns = slowed.metric("block_latency_p50_ns") - calm.metric("block_latency_p50_ns")
    assert more_ns == pytest.approx(40 * MS, abs=3 * MS)


@pytest.mark.parametrize("kind", ["slow_disk", "failing_disk", "full_disk"])
def test_a_program_cannot_be_told_of_its_disk(kind: str, tmp_path: Path) -> None:
    stated = fault(kind, [0], 300) | ({"write": "1 ms"} if kind == "slow_disk" else {})
    with pytest.raises(ScenarioErrors, match="slow or failed writes cannot be injected"):
        scenario(tmp_path, **sections_of(tmp_path, "program", faults=[stated]))


@pytest.mark.slow
@pytest.mark.parametrize("kind", cases(*RULES, "program"))
def test_a_validator_without_its_data_catches_up_from_genesis(kind: str, tmp_path: Path) -> None:
    done = ran_on(tmp_path, kind, fault("amnesia_crash", [6], 600, 700))
    assert heights_of(done, 6, to_ms=600)
    assert heights_of(done, 6, from_ms=700)[0] == 1
    assert has_caught_up(done, 6)
    assert done.rows("violations") == []


@pytest.mark.integration
def test_it_takes_a_snapshot_if_its_peers_have_pruned_the_blocks(tmp_path: Path) -> None:
    pruning = {"store_blocks": 16, "min_block_interval": "10 ms"}
    world = {"duration": "1300 ms", "validators": {"count": 4}, "consensus": pruning}
    done = ran_on(tmp_path, "tendermint", fault("amnesia_crash", [3], 800, 850), **world)
    (row,) = done.rows("rejoins")
    assert (row["node"], row["from_height"], row["outcome"]) == (3, 0, "rejoined")


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["tendermint", "pbft"])
@pytest.mark.parametrize(("restart", "forks"), [("crash", False), ("amnesia_crash", True)])
def test_two_of_four_that_lose_their_data_sign_a_second_history(
    kind: str, restart: str, forks: bool, tmp_path: Path
) -> None:
    """Validators 0 to 2 commit while 3 is away. Then 1 to 3 are a quorum that knows no block."""
    faults = fault("crash", [3], 0, 700), fault("crash", [0], 600), fault(restart, [1, 2], 600, 700)
    done = ran_on(tmp_path, kind, *faults, validators={"count": 4}, expect=[{"safety": "violated"}])
    assert bool(done.rows("violations", monitor="agreement")) == forks
    assert done.commits_between(700 * MS, 2_000 * MS) > 0 or forks


def test_erasing_leaves_nothing_of_a_validators_past(tmp_path: Path) -> None:
    running = world(tmp_path, **sections_of(tmp_path, "tendermint"))
    running.start()
    running.advance(300 * MS)
    core = state_machine_of(running.nodes[0])
    assert core.committed
    core.erase()
    blank = core.twin()
    for name in ("epoch", "view", "committed", "mine", "timers"):
        assert getattr(core, name) == getattr(blank, name)
    assert not core.heard.slots
    assert core.blocks.held.keys() == blank.blocks.held.keys()
    assert vars(core.rules).keys() == vars(blank.rules).keys()


def test_lost_data_is_beyond_a_protocol_that_tolerates_only_crashes(tmp_path: Path) -> None:
    sections = sections_of(tmp_path, OWN, faults=[fault("amnesia_crash", [6], 600, 700)])
    source = tmp_path / "mine.py"
    source.write_text(source.read_text("utf-8").replace("pass", "byzantine = False"), "utf-8")
    (warning,) = warnings_of(scenario(tmp_path, **sections))
    assert "erases validators' data, but the protocol tolerates only crashes" in warning
