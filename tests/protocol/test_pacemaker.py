"""Timers: how long a view lasts, how a timeout is repeated, how soon a cut network is back."""

from __future__ import annotations

from itertools import combinations, count, pairwise, product

import pytest

from sim.protocol.messages import Message, TimeoutMessage
from sim.protocol.pacemaker import (
    ConsensusParameters,
    Pacemaker,
    delay_ns,
    leader,
)
from sim.protocol.types import EpochParameters, WeightTable
from tests.protocol.harness import MS, Network, draw, hash_delay, rules
from tests.protocol.healing import healing_ns
from tests.tiers import slow_after

SLOWEST_MS = 60
SIZES = [(n, down) for n in (4, 7, 10) for down in range((n - 1) // 3 + 1)]


def epoch(weights: tuple[int, ...], beacon: bytes = b"b" * 32) -> EpochParameters:
    total = sum(weights)
    quorum = -(-total * 67 // 100)
    table = WeightTable(weights, total)
    return EpochParameters(1, b"r" * 32, 0, table, 0, quorum, total - quorum, beacon)


def test_the_timer_backs_off_by_views_up_to_its_limit() -> None:
    parameters = ConsensusParameters(
        timer_base_ns=1_000,
        timer_backoff_ppm=2_000_000,
        timer_max_ns=5_000,
        min_block_interval_ns=7,
    )
    pace = Pacemaker(parameters, epoch((1, 1, 1, 1)))
    pace.enter(1, progress=True)
    seen = [pace.delay_ns()]
    for view in range(2, 6):
        pace.enter(view, progress=False)
        seen.append(pace.delay_ns())
    assert seen == [1_007, 2_007, 4_007, 5_007, 5_007]
    pace.enter(6, progress=True)
    assert pace.delay_ns() == 1_007


# -- a network that was cut ------------------------------------------------------------------------


class Cut:
    """Validators who reach their own side only, until `healed`; some are down from the cut on."""

    def __init__(self, n: int, down: int, parameters: ConsensusParameters, seed: int) -> None:
        order = sorted(range(n), key=lambda i: draw(seed, "order", i))
        self.down, self.up = order[:down], order[down:]
        # Three sides, dealt out in turn: none has more than half of the weight.
        self.side = {node: place % 3 for place, node in enumerate(order)}
        self.apart, self.seed = False, seed
        self.said: list[tuple[int, int, TimeoutMessage]] = []
        self.delay = hash_delay(seed, 10, SLOWEST_MS)
        self.network = Network(
            n, parameters=parameters, ledger=rules(epoch_blocks=100_000), link=self.link
        )

    def link(self, sender: int, receiver: int, message: Message, now_ns: int) -> int | None:
        if isinstance(message, TimeoutMessage):
            self.said.append((now_ns, sender, message))
        if self.apart and self.side[sender] != self.side[receiver]:
            return None
        return self.delay(sender, receiver, message, now_ns)

    def run(self, length_ns: int) -> None:
        """Let the chain run for a few seconds, cut the network, and heal it."""
        self.network.start().run((1_000 + draw(self.seed, "cut") % 3_000) * MS)
        for node in self.down:
            self.network.crash(node)
        self.apart = True
        self.network.run(self.network.now_ns + length_ns)
        self.apart = False

    def until_commit_ns(self, patience_ns: int) -> int:
        """Return how long the next commit takes, or more than `patience_ns`."""
        network, healed_ns = self.network, self.network.now_ns
        height = max(network.heights(self.up))
        network.run(
            healed_ns + patience_ns + 1, stop=lambda: max(network.heights(self.up)) > height
        )
        return network.now_ns - healed_ns


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [1, 10, 100, 1_000])
@pytest.mark.parametrize(("n", "down"), [(4, 0), (4, 1), (7, 0), (7, 2), (10, 0), (10, 3)])
def test_the_wait_after_a_cut_is_bounded_whatever_its_length(
    n: int, down: int, seconds: int
) -> None:
    parameters = ConsensusParameters(leader="round_robin")
    bound_ns = healing_ns(parameters, 4 * down, SLOWEST_MS * MS)
    cut = Cut(n, down, parameters, seed=n + down)
    cut.run(seconds * 1_000 * MS)
    assert cut.until_commit_ns(bound_ns) <= bound_ns


def test_a_timeout_is_repeated_at_one_pace() -> None:
    cut = Cut(4, 0, ConsensusParameters(), seed=1)
    cut.run(300_000 * MS)
    times = sorted({now for now, sender, _ in cut.said if sender == 0})
    pauses = {later - earlier for earlier, later in pairwise(times[1:])}
    assert len(times) > 90
    assert len(pauses) == 1


def worst_of(n: int, down: int, runs: range) -> tuple[float, float]:
    """Return the longest wait of many short cuts, and the bound, in timers that do not grow."""
    parameters = ConsensusParameters(
        timer_base_ns=500 * MS, timer_backoff_ppm=1_000_000, leader="round_robin"
    )
    bound_ns = healing_ns(parameters, 4 * down, SLOWEST_MS * MS)
    waits = []
    for seed in runs:
        cut = Cut(n, down, parameters, seed)
        cut.run((300 + draw(seed, "length") % 4_000) * MS)
        waits.append(cut.until_commit_ns(bound_ns))
    return max(waits) / parameters.timer_base_ns, bound_ns / parameters.timer_base_ns


@pytest.mark.integration
@pytest.mark.parametrize(("n", "down"), slow_after(1, SIZES))
def test_no_moment_of_a_cut_breaks_the_bound(n: int, down: int) -> None:
    worst, bound = worst_of(n, down, range(12))
    assert worst <= bound


@pytest.mark.slow
@pytest.mark.parametrize(("n", "down"), [(4, 0), (4, 1), (7, 2)])
def test_the_bound_is_tight_within_a_factor_of_two(n: int, down: int) -> None:
    worst, bound = worst_of(n, down, range(150))
    assert bound / 2 < worst <= bound


# -- views that are lost ---------------------------------------------------------------------------


def lost_views(up: list[bool], first: int) -> int:
    """Count views from `first` on, in a circle, that pass nothing until three leaders are up."""
    lost = 0
    for view in count(first):
        here, after, later = (up[(view + ahead) % len(up)] for ahead in range(3))
        if here and after and later:
            return lost
        lost += not (here and after)
    raise AssertionError


def test_leaders_in_turn_lose_two_views_for_each_who_is_down() -> None:
    for n, down in SIZES:
        found = [
            lost_views([i not in gone for i in range(n)], first)
            for gone in combinations(range(n), down)
            for first in range(n)
        ]
        assert max(found) == 2 * down


@pytest.mark.parametrize(("n", "down"), [(4, 1), (7, 2)])
def test_a_new_order_of_turns_doubles_that_at_most(n: int, down: int) -> None:
    orders = [[i not in gone for i in range(n)] for gone in combinations(range(n), down)]
    found = [
        lost_views(old * 2 + new * 2, first)
        for old, new in product(orders, orders)
        for first in range(2 * n)
    ]
    assert max(found) == 4 * down


@pytest.mark.integration
def test_leaders_by_weight_lose_what_the_formula_says_on_average() -> None:
    weights = (20, 30, 10, 25, 15)
    for gone in (0, 1, 3):
        a = 1 - weights[gone] / 100
        up = [leader(epoch(weights), view, "weighted") != gone for view in range(60_000)]
        found = [lost_views(up, first) for first in range(0, 59_000, 59)]
        mean = sum(found) / len(found)
        spread = (sum((lost - mean) ** 2 for lost in found) / len(found) ** 2) ** 0.5
        assert abs(mean - ((1 + a) / a**3 - 2)) < 4.5 * spread


def test_the_bound_follows_the_longest_timer_in_use() -> None:
    steady = ConsensusParameters(timer_base_ns=1_000, timer_backoff_ppm=1_000_000)
    grows = ConsensusParameters(timer_base_ns=1_000, timer_max_ns=4_000, min_block_interval_ns=10)
    assert healing_ns(steady, 0, 0) == 3 * delay_ns(steady, 99)
    assert healing_ns(grows, 2, 5) == 5 * (delay_ns(grows, 99) + 5) + 3 * (2 * 5 + 10)
