"""Baselines under f liars and bad links: never two blocks at a height, and life after the heal."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sized

import pytest

from sim.protocol.baselines import simplex
from sim.protocol.events import MessageReceived
from sim.protocol.types import QC, Block
from sim.protocol.words import YES
from tests.protocol.baselines.cluster import KINDS, Cluster, Twins, troubled
from tests.protocol.baselines.schedules import play
from tests.protocol.harness import MS
from tests.search.explore.wrong import NoLock
from tests.tiers import slow_after

SECOND = 1_000 * MS
TROUBLE_NS = 6 * SECOND
NAMES = sorted(KINDS)


def searched(kind: str, seed: int, liars: int, count: int) -> Cluster:
    """Run through trouble and a while beyond it."""
    first = seed % count
    who = [(first + i) % count for i in range(liars)]
    link = troubled(seed, TROUBLE_NS, count)
    cluster = Cluster(kind, count, seed=seed, liars=who, link=link)
    cluster.start()
    cluster.run(TROUBLE_NS)
    return cluster


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("kind", NAMES)
def test_f_byzantine_validators_break_neither_safety_nor_liveness(kind: str, seed: int) -> None:
    count, liars = ((4, 1), (7, 2))[seed % 2]
    cluster = searched(kind, seed, liars, count)
    assert cluster.conflicts(cluster.honest) == []
    before = cluster.heights(cluster.honest)
    cluster.run(TROUBLE_NS + 12 * SECOND)
    assert cluster.conflicts(cluster.honest) == []
    after = cluster.heights(cluster.honest)
    # Everybody catches up with whoever was ahead, and the chain grows further.
    assert min(after) >= max(before) + 5, (before, after)


@pytest.mark.integration
@pytest.mark.parametrize("kind", NAMES)
def test_f_twins_of_n_cannot_part_the_rest_and_f_plus_one_can(kind: str) -> None:
    """Two quorums of n - f share more than f: one twin of four is not enough, two are."""
    held = Twins(kind, 4, both=[3]).start()
    held.run(8 * SECOND)
    assert held.conflicts(held.honest) == []
    parted = Twins(kind, 4, both=[2, 3]).start()
    parted.run(20 * SECOND)
    assert parted.conflicts(parted.honest)


@pytest.mark.integration
@pytest.mark.parametrize("kind", NAMES)
def test_a_quorum_one_smaller_is_unsafe(kind: str) -> None:
    """n - f is the least that serves: with n - f - 1 votes a single twin parts the rest."""
    cluster = Twins(kind, 5, both=[4], quorum=3).start()
    cluster.run(20 * SECOND)
    assert cluster.conflicts(cluster.honest)


@pytest.mark.parametrize("kind", NAMES)
def test_everybody_commits_where_nothing_is_wrong(kind: str) -> None:
    cluster = Cluster(kind, 7).start()
    cluster.run(5 * SECOND)
    heights = cluster.heights()
    assert min(heights) >= 8, heights
    assert max(heights) - min(heights) <= 2
    assert cluster.conflicts() == []


@pytest.mark.parametrize("kind", NAMES)
def test_a_crashed_validator_comes_back_and_catches_up(kind: str) -> None:
    cluster = Cluster(kind, 4).start()
    cluster.run(2 * SECOND)
    cluster.crash(1)
    cluster.run(6 * SECOND)
    while_down = cluster.heights()
    assert max(while_down) > while_down[1] + 2
    cluster.restart(1)
    cluster.run(12 * SECOND)
    heights = cluster.heights()
    assert heights[1] >= max(while_down)
    assert heights[1] >= max(heights) - 2
    assert cluster.conflicts() == []


@pytest.mark.parametrize("kind", NAMES)
def test_what_does_not_verify_counts_for_nothing(kind: str) -> None:
    """A liar without the keys of others cannot make a quorum of its own voice."""
    cluster = Cluster(kind, 4, link=lambda s, r, m, now: 10 * MS if s == 0 else None)
    cluster.start()
    cluster.run(4 * SECOND)
    assert cluster.heights() == [0, 0, 0, 0]


def test_hotstuff_in_turn_bears_one_of_four_down_only_by_repeating_votes() -> None:
    """A block needs certificates of three adjacent views, the last collected by the fourth."""
    for repeat_votes in (False, True):
        cluster = Cluster("hotstuff", 4, leaders="round_robin", repeat_votes=repeat_votes).start()
        cluster.crash(1)
        cluster.run(10 * SECOND)
        assert min(cluster.heights([0, 2, 3])) >= 5 if repeat_votes else not any(cluster.heights())


@pytest.mark.integration
@pytest.mark.parametrize("kind", NAMES)
def test_random_schedules_end_without_conflict_or_hang(kind: str) -> None:
    seen: Counter[str] = Counter()
    assert [play(kind, number, seen) for number in range(60)] == [None] * 60
    assert min(seen[reason] for reason in ("below_quorum", "wrong_type", "malformed_block")) > 0


@pytest.mark.integration
def test_the_same_schedules_find_a_missing_lock() -> None:
    assert any(play(NoLock, number, Counter()) == "conflict" for number in range(300))


@pytest.mark.parametrize("kind", NAMES)
def test_votes_count_by_stake(kind: str) -> None:
    for down, lives in (([0], False), ([2, 3], True)):
        cluster = Cluster(kind, 4, stakes=(500, 300, 100, 100)).start()
        for who in down:
            cluster.crash(who)
        cluster.run(8 * SECOND)
        assert (cluster.heights([1])[0] > 2) is lives


@pytest.mark.integration
def test_a_flood_of_words_and_blocks_crowds_out_nobody() -> None:
    cluster = Cluster("simplex", 4).start().run(SECOND)
    victim, before = cluster.validators[0], cluster.heights()[0]
    on = victim.rules.final
    for view in range(1_000, 4_000):
        block = Block(0, view, on.height + 1, 3, on.id, QC(0, 0, on.id, 0))
        for word in (simplex.Skip(view, 0, YES, 3), simplex.Proposal(view, 0, block, 3)):
            cluster.handle(0, MessageReceived(3, word))
    assert max(len(victim.heard.slots), len(victim.blocks.held)) < 600
    cluster.crash(3)
    assert cluster.run(4 * SECOND).heights()[0] > before + 5


@pytest.mark.integration
@pytest.mark.interpreted
@pytest.mark.parametrize("kind", slow_after(1, NAMES))
def test_memory_does_not_grow_with_the_chain(kind: str) -> None:
    cluster = Cluster(kind, 4).start()
    core = cluster.validators[0]
    core.blocks.kept = 16
    cluster.run(1_000 * SECOND, stop=lambda: core.committed >= 700)
    assert core.committed >= 700
    held = [value for part in (core, core.heard, core.blocks) for value in vars(part).values()]
    assert max(len(value) for value in held if isinstance(value, Sized)) < 400
