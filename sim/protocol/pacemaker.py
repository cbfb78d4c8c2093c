"""The pacemaker: the leader of each view, the view timer, and the collection of timeouts.

This module also defines the consensus parameters, and the bound on recovery after a partition that
follows from the timer rule.
"""

from __future__ import annotations

from bisect import bisect_right
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Final, NamedTuple, TypeAlias

from sim.protocol.effects import SetTimer, ViewChanged
from sim.protocol.multi_signature import AcceptedTimeout, RejectedVote, TimeoutCollector
from sim.protocol.policies import ForkRule
from sim.protocol.state_sync.messages import StateSyncParameters
from sim.protocol.types import EpochParameters, Timeout, ValidatorId, WeightTable, digest
from sim.protocol.units import PPM, SECOND_NS

VIEWS_AHEAD: Final = 64
"""Votes and timeouts more than this many views ahead are rejected, which bounds memory."""
VIEWS_BEHIND: Final = 8
"""Number of views for which a vote collector is kept after its own, to receive late votes."""
LATE_VOTE_LEADERS: Final = 3
"""The default number of upcoming leaders that receive a late vote and may credit it."""
LONGEST_TIMER: Final = 4
"""The default maximum of the view timer, as a multiple of its base value."""
ALL_MEMBERS: Final = -1
"""Stands for a validator in `vrf_output`, if a quorum of the members computes it together."""
_SUBSTITUTE_DRAWS: Final = 64
_VIEWS_KEPT = 1024
_ORDERS_KEPT = 16
_ROTATIONS_PER_ORDER = 2
"""Rotations per leader order. Two contain every three neighbours, including across the wrap."""
_TURNS_PER_SPAN: Final = 16_384
"""Turns of `by_stake` that follow from one another. This bounds the work for a distant view."""
_SPANS_KEPT: Final = 2
PROPORTIONAL_SCHEDULES: Final = ("weighted", "by_stake")
"""The leader schedules that give out turns in proportion to weight, and not one per member."""
_SCHEDULES: Final = (*PROPORTIONAL_SCHEDULES, "round_robin", "reshuffled", "shuffled")


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsensusParameters:
    """Settings of the consensus protocol. Times are nanoseconds of the local clock.

    The section `consensus` of a scenario takes its defaults from here.
    """

    timer_base_ns: int = SECOND_NS
    timer_backoff_ppm: int = 1_500_000
    """Factor by which the view timer grows with each consecutive view that times out."""
    timer_max_ns: int = LONGEST_TIMER * SECOND_NS
    leader: str = "weighted"
    """The leader schedule: weighted, by_stake, round_robin, reshuffled or shuffled."""
    leader_window: int = 0
    """The `blocks` of leader reputation, or 0 without it."""
    late_vote_leaders: int = LATE_VOTE_LEADERS
    """Number of upcoming leaders to which late votes are forwarded."""
    min_block_interval_ns: int = 0
    """Minimum time from when a leader first sees the parent block to its own proposal."""
    max_block_refs: int = 2_000
    max_block_transactions: int = 100_000
    max_block_size_bytes: int | None = None
    """The most bytes that the batches of one block may have together, or None without a limit."""
    max_block_operations: int = 64
    max_block_evidence: int = 16
    max_block_attendance: int = 128
    mempool_refs: int = 100_000
    mempool_operations: int = 1_024
    sync_blocks: int = 64
    """Maximum number of blocks in one sync response."""
    sync_by_weight: bool = False
    """Whether the peers that are asked for the chunks of a snapshot are drawn by weight."""
    ask_to_return: bool = False
    """Whether a jailed validator asks to return once it has served its term."""
    store_blocks: int = 1_024
    """Number of final blocks that are kept for lagging peers, and also of epoch proofs."""
    state_sync: StateSyncParameters = field(default_factory=StateSyncParameters)
    on_safety_violation: str = "halt"
    """The reaction to conflicting commits: halt or reconcile."""
    fork_margin_ppm: int | None = None
    """The share of the total weight by which a branch must be heavier to win a reconciliation."""
    fork_rule: ForkRule | None = None
    """The rule that ranks branches, if it is not `LongestBranch`."""

    def __post_init__(self) -> None:
        if self.leader not in _SCHEDULES:
            raise ValueError(f"leader must be one of {', '.join(_SCHEDULES)}, not {self.leader!r}")
        if self.on_safety_violation not in ("halt", "reconcile"):
            raise ValueError(
                f"on_safety_violation must be halt or reconcile, not {self.on_safety_violation!r}"
            )
        if self.timer_base_ns <= 0 or self.timer_max_ns < self.timer_base_ns:
            raise ValueError("timers need 0 < timer_base_ns <= timer_max_ns")
        if self.timer_backoff_ppm < PPM:
            raise ValueError(f"timer_backoff_ppm must be at least {PPM}: a timer never shrinks")


def members(parameters: EpochParameters) -> tuple[ValidatorId, ...]:
    """Return the validators that have voting weight in the epoch, in ascending order."""
    known: tuple[ValidatorId, ...] | None = parameters.memo.get("members")
    if known is None:
        weights = parameters.weights.weights
        known = parameters.memo["members"] = tuple(i for i, w in enumerate(weights) if w > 0)
    return known


def leader(parameters: EpochParameters, view: int, kind: str) -> ValidatorId:
    """Return the leader of `view`, as a pure function of the epoch's weights and seed.

    - weighted: a member is drawn in proportion to its weight, by SHA-256 of (seed, epoch, view).
    - round_robin: members take turns by id, from a random offset. A commit needs three consecutive
      leaders that are up, and this order might never have them if a third of the members are down.
    - reshuffled: as round_robin, but a new order is drawn after every second rotation.
    - shuffled: members take turns in one random order for the entire epoch, with the same risk.
    - by_stake: members take turns in proportion to their weights, also with that risk.

    The members and their weights are those of `draw_table`. One that has left since is replaced.
    """
    who = _scheduled_leader(parameters, view, kind)
    if parameters.weights.weights[who]:
        return who
    other = substitute(parameters, view, -1)
    return present_member(parameters, view) if other is None else other


def present_member(parameters: EpochParameters, view: int) -> ValidatorId:
    """Return the leader of last resort, if nearly all the weight of `draw_table` has left."""
    present = members(parameters)
    return present[view % len(present)]


def _scheduled_leader(parameters: EpochParameters, view: int, kind: str) -> ValidatorId:
    """Return the leader of `view` under the schedule `kind`, ignoring any suspensions."""
    if kind == "weighted":
        draw = digest("leader", parameters.beacon, parameters.epoch, view)
        return drawn_by_weight(parameters, draw)
    if kind == "by_stake":
        return _leader_by_priority(parameters, view)
    if kind != "reshuffled":
        order = _leader_order(parameters, 0 if kind == "round_robin" else 1)
        return order[view % len(order)]
    number, place = divmod(view, _ROTATIONS_PER_ORDER * len(_leader_candidates(parameters)))
    order = _leader_order(parameters, number)
    return order[place % len(order)]


def _leader_by_priority(parameters: EpochParameters, view: int) -> ValidatorId:
    """Return a view's leader by CometBFT's proposer priorities (types/validator_set.go).

    In each turn, every priority rises by its member's weight. The member with the highest one leads
    and pays the total weight. A random order breaks ties, as addresses do in CometBFT.

    Priorities do not carry over to another set of weights, which enters its rotation at a random
    turn. If it began at the first, the light members would never lead in short epochs.
    """
    table = draw_table(parameters)
    order = _leader_order(parameters, 1)
    spans: dict[int, tuple[list[int], list[ValidatorId]]] = parameters.memo.setdefault("spans", {})
    number, place = divmod(view, _TURNS_PER_SPAN)
    if number not in spans:
        if len(spans) >= _SPANS_KEPT:
            del spans[next(iter(spans))]
        turn = int.from_bytes(digest("turn", parameters.beacon), "big") + view - place
        # After that many turns, each member is owed the fraction of a turn that its share leaves.
        # The turns that these fractions add up to have gone to the largest of them.
        owed = [turn * table.weights[who] % table.total for who in order]
        ranks = sorted([(-each, index) for index, each in enumerate(owed)])
        for _, index in ranks[: sum(owed) // table.total]:
            owed[index] -= table.total
        spans[number] = (owed, [])
    priorities, leaders = spans[number]
    while len(leaders) <= place:
        for index, who in enumerate(order):
            priorities[index] += table.weights[who]
        highest = priorities.index(max(priorities))
        priorities[highest] -= table.total
        leaders.append(order[highest])
    return leaders[place]


def draw_table(parameters: EpochParameters) -> WeightTable:
    """Return the weights by which an epoch's leaders are drawn."""
    return parameters.draw_weights or parameters.weights


def _leader_candidates(parameters: EpochParameters) -> tuple[ValidatorId, ...]:
    """Return the validators that may lead: those with a draw weight, or else all members."""
    if parameters.draw_weights is None:
        return members(parameters)
    return tuple([who for who, weight in enumerate(parameters.draw_weights.weights) if weight])


def substitute(
    parameters: EpochParameters, view: int, active: int, seed: bytes = b""
) -> ValidatorId | None:
    """Draw a member of the bitmap `active` by weight, or return None if the draws find none.

    Each view has one sequence of draws. A validator that drops out can therefore only lose turns.
    Their `seed` is the epoch's beacon by default.
    """
    seed = seed or parameters.beacon
    for attempt in range(_SUBSTITUTE_DRAWS):
        who = drawn_by_weight(parameters, digest("substitute", seed, view, attempt))
        if active >> who & 1 and parameters.weights.weights[who]:
            return who
    return None


def vrf_output(genesis: bytes, who: ValidatorId, epoch: int, view: int) -> bytes:
    """Stand in for a validator's verifiable random function, which has one output for each view."""
    return digest("vrf", genesis, who, epoch, view)


def shared_seed(genesis: bytes, epoch: int) -> bytes:
    """Stand in for the members' threshold VRF, whose output in `epoch` seeds the next epoch.

    Their votes carry its shares. No quorum can vary the output, and no attackers short of a quorum
    know it before the epoch has begun. Aptos makes its randomness so (Das et al., "Distributed
    Randomness using Weighted VUFs", IACR ePrint 2024/198).
    """
    return vrf_output(genesis, ALL_MEMBERS, epoch, 0)


def chain_link(genesis: bytes, who: ValidatorId, epoch: int, view: int) -> bytes:
    """Stand in for a member's secret for one view, which it fixed when it registered.

    It has a hash chain for each epoch, under one Merkle root. A link hashes to that of the view
    before, so anybody can check it, and nobody can compute the next. This is an indexed VRF (Esgin
    et al., "A New Look at Blockchain Leader Election", IACR ePrint 2022/993).

    The links do not travel in the simulated messages. Honest code may use one only after it has
    received its owner's proposal or timeout.
    """
    return digest("link", genesis, who, epoch, view)


def drawn_by_weight(parameters: EpochParameters, draw: bytes) -> ValidatorId:
    """Return the validator that the random bytes `draw` select, in proportion to `draw_table`."""
    table = draw_table(parameters)
    sums: tuple[int, ...] | None = parameters.memo.get("cumulative")
    if sums is None:
        sums = parameters.memo["cumulative"] = tuple(accumulate(table.weights))
    point = (int.from_bytes(draw[:16], "big") * table.total) >> 128
    return bisect_right(sums, point)


def _leader_order(parameters: EpochParameters, number: int) -> tuple[ValidatorId, ...]:
    """Return an epoch's `number`-th order of leaders.

    Order 0 goes round the members by id from a random start. The others are random permutations.
    """
    orders: dict[int, tuple[ValidatorId, ...]] = parameters.memo.setdefault("orders", {})
    if number in orders:
        return orders[number]
    if len(orders) >= _ORDERS_KEPT:
        orders.clear()
    everyone = _leader_candidates(parameters)
    beacon = parameters.beacon
    if number:
        order = tuple(sorted(everyone, key=lambda who: digest("order", beacon, number, who)))
    else:
        first = int.from_bytes(digest("turn", beacon)[:8], "big") % len(everyone)
        order = everyone[first:] + everyone[:first]
    orders[number] = order
    return order


class View(NamedTuple):
    """The facts about a view that are known in advance and are the same for all validators."""

    leader: ValidatorId
    entered: ViewChanged
    """The observation of entering this view through a quorum certificate."""
    timer: SetTimer
    """The view timer without backoff, as it is set after a quorum certificate."""


Views: TypeAlias = dict[int, View]
"""The views of one epoch by number. All validators share this cache."""


def views_of(epoch: EpochParameters, parameters: ConsensusParameters) -> Views:
    """Return the epoch's cache of `View`s, or an empty one if it is for other parameters."""
    shared: tuple[ConsensusParameters, Views] = epoch.memo.setdefault("views", (parameters, {}))
    return shared[1] if shared[0] is parameters or shared[0] == parameters else {}


def cache_view(
    known: Views, number: int, epoch: EpochParameters, parameters: ConsensusParameters
) -> View:
    """Compute a view's leader and timer, add them to the cache `known`, and return them."""
    if len(known) >= _VIEWS_KEPT:
        known.clear()
    timer = SetTimer((epoch.epoch, number, "view"), delay_ns(parameters, 0))
    entered = ViewChanged(epoch.epoch, number, "certificate")
    known[number] = View(leader(epoch, number, parameters.leader), entered, timer)
    return known[number]


def delay_ns(parameters: ConsensusParameters, failures: int) -> int:
    """Return the view timer after `failures` consecutive timeouts.

    It is min(base x backoff^failures, max), plus the minimum block interval. A validator repeats
    its timeout at this interval for as long as it stays in the view, as in Aptos
    (consensus/src/liveness/round_state.rs). If the interval grew with each repetition, a network
    would stay stalled after a partition for as long as its last interval.
    """
    delay = parameters.timer_base_ns
    for _ in range(failures):
        if delay >= parameters.timer_max_ns:
            break
        delay = delay * parameters.timer_backoff_ppm // PPM
    return min(delay, parameters.timer_max_ns) + parameters.min_block_interval_ns


class Pacemaker:
    """A validator's view in one epoch, its timer backoff, and the timeouts that it has counted."""

    __slots__ = ("_collectors", "_epoch", "_parameters", "consecutive", "view")

    def __init__(self, parameters: ConsensusParameters, epoch: EpochParameters) -> None:
        self._parameters = parameters
        self._epoch = epoch
        self._collectors: dict[int, TimeoutCollector] = {}
        self.view = 0
        self.consecutive = 0
        """Number of consecutive views that ended in a timeout."""

    def enter(self, view: int, *, progress: bool, keeps_backoff: bool = False) -> None:
        """Move to `view`. Progress resets the timer backoff, and a timeout increases it."""
        self.view = view
        if not keeps_backoff:
            self.consecutive = 0 if progress else self.consecutive + 1
        if self._collectors:
            for old in [v for v in self._collectors if v < view]:
                del self._collectors[old]

    def delay_ns(self) -> int:
        """Return the timer of the current view, including its backoff."""
        return delay_ns(self._parameters, self.consecutive)

    def add(self, timeout: Timeout) -> AcceptedTimeout | RejectedVote:
        """Count a verified timeout of this epoch, if its view is current or not too far ahead."""
        if timeout.view < self.view:
            return RejectedVote("late")
        if timeout.view > self.view + VIEWS_AHEAD:
            return RejectedVote("wrong_view")
        collector = self._collectors.get(timeout.view)
        if collector is None:
            collector = self._collectors[timeout.view] = TimeoutCollector(self._epoch, timeout.view)
        return collector.add(timeout, verified=True)

    def weight(self, view: int) -> int:
        """Return the weight that has timed out in `view`."""
        collector = self._collectors.get(view)
        return 0 if collector is None else collector.weight

    def should_join(self, view: int) -> bool:
        """Return whether so much weight has timed out in `view` that the rest is not a quorum."""
        return self.weight(view) > self._epoch.join
