"""A validator's defences against flooding peers: weighted fair queueing and temporary bans.

Both drivers use them. The state machine does not know of them.
"""

from __future__ import annotations

from collections import deque
from heapq import heappop, heappush
from typing import Any, Final

from sim.protocol.chain import Chain
from sim.protocol.limits import OVER_SHARE
from sim.protocol.stake_manager import StakeState, holdings
from sim.protocol.types import EpochParameters, ValidatorId
from sim.protocol.units import PPM, SECOND_NS

SHUT_OUT: Final = "shut_out"
LONGEST_SHUT_OUT_NS: Final = 86_400 * SECOND_NS
PEER_METRICS: Final = {
    SHUT_OUT: "peers_shut_out",
    OVER_SHARE: "peer_overflows",
    "evicted": "operations_evicted",
}
"""The reasons for a rejection that alerts count by its sender, each with its metric."""
_NON_MEMBERS: Final = -1
"""The clock that all peers without a vote have in common."""
_STRANGERS: Final = -2
"""The queue that all peers with neither a vote nor a deposit have in common."""
_CREDITS_PER_TIMER: Final = 4
"""A peer can save its share for `timer_base` divided by this."""


class PeerRanks:
    """Each peer's class and resource share in one epoch.

    A member votes. Half of its share follows its stake and the other half is the same for all, so
    no share is below half of an equal one. A candidate does not vote, but owns at least the minimum
    stake, which bounds the number of candidates. All other peers are strangers, who cost nothing.
    """

    def __init__(
        self, epoch: EpochParameters, stake: StakeState, min_stake: int, stakeless_ppm: int
    ) -> None:
        self.epoch = epoch
        self.stake = stake
        self.stakeless_ppm = stakeless_ppm
        members = [who for who, weight in enumerate(epoch.weights.weights) if weight]
        total = max(1, sum([stake.bonded[who] for who in members]))
        half_ppm = (PPM - stakeless_ppm) // 2
        equal_ppm = max(1, half_ppm // len(members))
        self.members_ppm = {
            who: equal_ppm + half_ppm * stake.bonded[who] // total for who in members
        }
        """The share of each member."""
        owners = {who for who, amount in enumerate(holdings(stake)) if amount >= min_stake}
        self.candidates = owners - set(members)

    def queue_of(self, peer: ValidatorId) -> int:
        """Return the number of the queue in which the work for a peer waits."""
        return peer if peer in self.members_ppm or peer in self.candidates else _STRANGERS

    def receivers(self, peers: list[ValidatorId]) -> tuple[list[ValidatorId], list[ValidatorId]]:
        """Return the members and the candidates among some peers, in the given order."""
        members = [peer for peer in peers if peer in self.members_ppm]
        return members, [peer for peer in peers if peer in self.candidates]


def ranks_of(chain: Chain, stakeless_ppm: int, known: PeerRanks | None) -> PeerRanks:
    """Return the ranks in a validator's epoch, which are `known` unless the epoch has changed."""
    epoch = chain.epoch
    if known is not None and known.epoch is epoch:
        return known
    ledger = chain.ledger
    stake = ledger.state(chain.tree.final.id).books.stake
    key = ("ranks", stakeless_ppm)
    shared: PeerRanks | None = epoch.memo.get(key)
    if shared is None or shared.stake is not stake:
        shared = PeerRanks(epoch, stake, ledger.parameters.stake.min_stake, stakeless_ppm)
        epoch.memo[key] = shared
    return shared


class FairOrder:
    """The work that waits for one resource, in the order of start-time fair queueing.

    Each member has a clock, and the non-members have one in common, whose turns go round their
    queues. Work of duration d moves a clock d / share ahead, and the earliest clock goes next. No
    clock starts more than the credit behind the latest one that was served.

    Suppose that a member waits with work W, and that all work is served in parts of at most L. Its
    own clock is at most the credit and L / share ahead of any other, and passes W / share more. In
    that span, each other clock is served for its share of the span and one part, whatever it sends.
    """

    def __init__(self, timer_base_ns: int) -> None:
        self._credit_ns = timer_base_ns // _CREDITS_PER_TIMER
        self._queues: dict[int, deque[Any]] = {}
        """The queues that are not empty."""
        self._turns: list[tuple[int, int, int]] = []
        """A heap with the time, a serial number and the owner of each clock that has work."""
        self._non_members: deque[int] = deque()
        """The queues that wait for the common clock."""
        self._clocks_ns: dict[int, int] = {}
        self._earliest_ns = 0
        self._serial = 0

    def is_empty(self) -> bool:
        """Return whether no work waits."""
        return not self._turns

    def add(self, ranks: PeerRanks, peer: ValidatorId, work: Any) -> None:
        """Append work to a peer's queue."""
        queue = ranks.queue_of(peer)
        if queue not in self._queues:
            self._queues[queue] = deque()
            self._schedule_queue(ranks, queue)
        self._queues[queue].append(work)

    def first(self) -> Any:
        """Return the work whose turn it is."""
        owner = self._turns[0][2]
        return self._queues[self._non_members[0] if owner == _NON_MEMBERS else owner][0]

    def charge(self, ranks: PeerRanks, work_ns: int, is_done: bool) -> None:
        """Charge `work_ns` to the peer of the `first` work, and dequeue that work if it is done."""
        start_ns, _, owner = heappop(self._turns)
        self._earliest_ns = max(self._earliest_ns, start_ns - self._credit_ns)
        share_ppm = ranks.members_ppm.get(owner, ranks.stakeless_ppm)
        self._clocks_ns[owner] = start_ns + work_ns * PPM // share_ppm
        queue = owner
        if owner == _NON_MEMBERS:
            queue = self._non_members.popleft()
            if self._non_members:
                self._schedule_turn(_NON_MEMBERS)
        if is_done:
            self._queues[queue].popleft()
        if self._queues[queue]:
            self._schedule_queue(ranks, queue)
        else:
            del self._queues[queue]
        if not self._turns:
            # Nobody waits, so nobody is owed anything.
            self._clocks_ns.clear()
            self._earliest_ns = 0

    def _schedule_queue(self, ranks: PeerRanks, queue: int) -> None:
        """Give a member's queue its own turn, or add a non-member's to the turn that they share."""
        if queue in ranks.members_ppm:
            self._schedule_turn(queue)
            return
        self._non_members.append(queue)
        if len(self._non_members) == 1:
            self._schedule_turn(_NON_MEMBERS)

    def _schedule_turn(self, owner: int) -> None:
        """Queue a turn for `owner` at its virtual start time."""
        self._serial += 1
        start_ns = max(self._earliest_ns, self._clocks_ns.get(owner, 0))
        heappush(self._turns, (start_ns, self._serial, owner))


class ShutOuts:
    """The peers that one validator has temporarily banned. Each further offence doubles the ban."""

    def __init__(self, first_ns: int) -> None:
        self._first_ns = first_ns
        self._terms: dict[ValidatorId, tuple[int, int]] = {}
        """The end and the length of each peer's latest term."""

    def holds(self, peer: ValidatorId, now_ns: int) -> bool:
        """Return whether a peer is shut out now."""
        return peer in self._terms and now_ns < self._terms[peer][0]

    def blame(self, peer: ValidatorId, now_ns: int) -> bool:
        """Ban a peer, twice as long as last time; return False if bans are off or it is banned."""
        if not self._first_ns or self.holds(peer, now_ns):
            return False
        length_ns = 2 * self._terms[peer][1] if peer in self._terms else self._first_ns
        length_ns = min(length_ns, LONGEST_SHUT_OUT_NS)
        self._terms[peer] = (now_ns + length_ns, length_ns)
        return True
