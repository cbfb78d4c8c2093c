"""Who leads: a pure function of beacon, weights and view."""

from __future__ import annotations

from collections import Counter

import pytest

from sim.protocol.pacemaker import ConsensusParameters, leader, members
from sim.protocol.types import EpochParameters, WeightTable


def epoch(weights: tuple[int, ...], beacon: bytes = b"b" * 32) -> EpochParameters:
    total = sum(weights)
    quorum = -(-total * 67 // 100)
    table = WeightTable(weights, total)
    return EpochParameters(1, b"r" * 32, 0, table, 0, quorum, total - quorum, beacon)


def test_weighted_leaders_come_up_in_proportion_and_strangers_never() -> None:
    weights = (100, 0, 300, 600)
    views = 20_000
    count = Counter(leader(epoch(weights), view, "weighted") for view in range(views))
    assert count[1] == 0
    for who, weight in enumerate(weights):
        share = weight / 1_000
        band = 5 * (views * share * (1 - share)) ** 0.5
        assert abs(count[who] - views * share) <= band


def test_round_robin_keeps_the_order_of_the_ids() -> None:
    chosen = [leader(epoch((5, 0, 1, 9, 2)), view, "round_robin") for view in range(44)]
    assert chosen[chosen.index(0) :][:40] == [0, 2, 3, 4] * 10


def test_a_reshuffled_rotation_gives_every_member_its_turn() -> None:
    chosen = [leader(epoch((5, 0, 1, 9, 2)), view, "reshuffled") for view in range(40)]
    for start in range(0, 40, 4):
        assert sorted(chosen[start : start + 4]) == [0, 2, 3, 4]


def test_a_new_order_of_turns_ends_a_pattern_without_three_leaders_in_a_row() -> None:
    up = {0, 1, 3, 4, 6, 7}
    chosen = [leader(epoch((1,) * 9), view, "reshuffled") in up for view in range(9 * 8)]
    runs = [at for at in range(9 * 8 - 2) if all(chosen[at : at + 3])]
    assert min(runs) >= 9 * 2 - 2


def test_the_beacon_decides() -> None:
    one, other = epoch((1,) * 50), epoch((1,) * 50, b"c" * 32)
    for kind in ("weighted", "round_robin", "reshuffled"):
        differ = [v for v in range(50) if leader(one, v, kind) != leader(other, v, kind)]
        assert len(differ) > 40


def test_a_memo_changes_nothing() -> None:
    first, again = epoch((3, 1, 4, 1, 5)), epoch((3, 1, 4, 1, 5))
    forward = [leader(first, v, "weighted") for v in range(6_000)]
    backward = [leader(again, v, "weighted") for v in reversed(range(6_000))]
    assert forward == backward[::-1]
    assert members(first) == (0, 1, 2, 3, 4)


@pytest.mark.parametrize(
    "bad",
    [
        {"leader": "oldest"},
        {"on_safety_violation": "ignore"},
        {"timer_base_ns": 0},
        {"timer_max_ns": 1},
        {"timer_backoff_ppm": 999_999},
    ],
)
def test_impossible_settings_are_refused(bad: dict[str, object]) -> None:
    with pytest.raises(ValueError):
        ConsensusParameters(**bad)  # type: ignore[arg-type]


@pytest.mark.parametrize("weights", [(3, 3, 3, 1), (5, 0, 1, 9, 2), (1,) * 7, (40, 7, 6, 1, 1, 1)])
@pytest.mark.parametrize("first", [0, 16_300, 2**60])
def test_by_stake_gives_each_member_its_share(weights: tuple[int, ...], first: int) -> None:
    total = sum(weights)
    for seed in range(3):
        known = epoch(weights, bytes([seed]) * 32)
        turns = [leader(known, first + view, "by_stake") for view in range(20 * total)]
        for span in (1, 20):
            counts = Counter(turns[: span * total])
            assert all(abs(counts[who] - span * each) <= 1 for who, each in enumerate(weights))
        assert Counter(turns[-total:]) == Counter(dict(enumerate(weights)))


def test_by_stake_has_the_order_of_cometbft() -> None:
    """Worked by hand from priorities of 0, with weights that never tie."""
    known = epoch((4, 2, 1))
    assert "0102010" in "".join(str(leader(known, view, "by_stake")) for view in range(21))


def test_by_stake_does_not_depend_on_the_order_of_queries_and_keeps_little() -> None:
    weights = tuple(range(10**6, 10**6 + 1_000))
    views = [span * 16_384 + place for span in range(5) for place in (0, 9)]
    known = epoch(weights)
    found = [leader(known, view, "by_stake") for view in reversed(views)]
    assert found[::-1] == [leader(epoch(weights), view, "by_stake") for view in views]
    assert len(known.memo["spans"]) == 2


def test_by_stake_gives_light_members_their_turns_in_short_epochs() -> None:
    epochs = [epoch((90, 5, 5), bytes([seed]) * 32) for seed in range(250)]
    counts = Counter(leader(each, view, "by_stake") for each in epochs for view in range(4))
    assert counts[1] + counts[2] == pytest.approx(100, abs=30)
