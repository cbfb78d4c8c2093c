"""Secret leaders: each is known one view ahead at most, and nobody can vary the draw.

Every member has committed to a hash chain with one link per view (`pacemaker.chain_link`). Its
proposal or its timeout reveals that view's link. The revealed links name the next leader:

- After a QC, it is the *successor* of the certified block; see `Ledger.successor`.
- After a TC, it is the winner of a *lottery*, in which each link that the timeouts revealed is a
  ticket. The chain has no new randomness during a stall, so its leaders could be attacked in turn.

Validators may have seen different tickets, and a view may end in both a QC and a TC. A view can
thus have two leaders. That may waste it, but is safe, since a validator votes once in any view. To
make it rare, the winner waits for the remaining tickets and for the successor's proposal, and a
successor that has entered the view through the TC waits for the winner's.

Nobody can prove that a TC omits a better ticket, so a lottery is fair only if the voters receive
the timeouts before the proposal. `sim/docs/model/defences.md` says what an attacker gains if not.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.protocol.gate import Refused
from sim.protocol.leader_reputation import suspended_bitmap
from sim.protocol.pacemaker import VIEWS_AHEAD, VIEWS_BEHIND, chain_link, draw_table, members
from sim.protocol.types import TC, WEIGHT_UNIT, Block, BlockId, EpochParameters, ValidatorId, digest

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

UNKNOWN: Final = -1
"""Stands for a leader that is still secret."""
LOTTERY_WAITS_PER_TIMER: Final = 6
"""The winner of a lottery waits for this part of the view timer before it proposes."""
_LOTTERIES_KEPT: Final = 16
_FRACTION_BITS: Final = 30


class Election:
    """What a validator has learnt about the secret leaders of one epoch."""

    def __init__(self) -> None:
        self._tickets: dict[int, int] = {}
        """For each nearby view, a bitmap of the members that have revealed their link for it."""
        self._successors: dict[int, ValidatorId] = {}
        """For each recent view, the successor of the block for which this validator voted."""
        self._entered_ns = 0

    def on_entered(self, validator: Validator) -> None:
        """Note the start of a view, and forget the old ones."""
        self._entered_ns = validator.now_ns
        oldest = validator.view - VIEWS_BEHIND
        for known in (self._tickets, self._successors):
            for view in [each for each in known if each < oldest]:
                del known[view]

    def on_timeout(self, validator: Validator, view: int, signer: ValidatorId) -> None:
        """Note the ticket in a member's timeout, even if its view has just ended."""
        if validator.view - VIEWS_BEHIND <= view <= validator.view + VIEWS_AHEAD:
            self._tickets[view] = self._tickets.get(view, 0) | 1 << signer

    def on_tc(self, tc: TC) -> None:
        """Note the tickets in a verified TC."""
        signers = sum([1 << each.signer for each in tc.timeouts])
        self._tickets[tc.view] = self._tickets.get(tc.view, 0) | signers

    def on_voted(self, validator: Validator, block: Block) -> ValidatorId:
        """Return the collector of a vote for `block`."""
        who = self._successors[block.view] = successor(validator, block.id, block.view)
        return who

    def collector(self, view: int) -> ValidatorId:
        """Return to whom this validator sent its vote in a view, or `UNKNOWN` without one."""
        return self._successors.get(view, UNKNOWN)

    def leader(self, validator: Validator, view: int) -> ValidatorId:
        """Return the leader of a recent view or of the next one, or else `UNKNOWN`."""
        high = validator.chain.high_qc
        if high.view == view - 1:
            return successor(validator, high.block, high.view)
        if view > validator.view or high.view >= view:
            return self.collector(view - 1)
        return self._winner(validator, view - 1, high.block)

    def refusal(self, validator: Validator, block: Block) -> str | None:
        """Return why a block's proposer does not lead its view, or None. The parent must be here.

        A block with the last view's TC claims the lottery, and is `outbid` by a better ticket.
        """
        tc = block.tc
        if tc is None or tc.view != block.view - 1:
            is_due = block.proposer == successor(validator, block.parent, block.view - 1)
            return None if is_due else "not_the_leader"
        is_member = block.proposer in members(validator.chain.epoch)
        if not is_member or isinstance(validator.chain.gate.block(block), Refused):
            return "not_the_leader"
        if tc.view < validator.view - VIEWS_BEHIND:
            return "late"
        self.on_tc(tc)
        # The link in a proposal hashes to that of the view before.
        self._tickets[tc.view] |= 1 << block.proposer
        has_won = self._winner(validator, tc.view, block.parent) == block.proposer
        return None if has_won else "outbid"

    def won_lottery(self, validator: Validator) -> bool:
        """Return whether a TC began the current view, and no known ticket beats our own."""
        view = validator.view
        high = validator.chain.high_qc.block
        return _follows_tc(validator) and self._winner(validator, view - 1, high) == validator.me

    def wait_ns(self, validator: Validator) -> int | None:
        """Return the time until this validator may propose in its view, or None if it may not."""
        high = validator.chain.high_qc
        view = validator.view
        succeeds = high.view == view - 1 and self.leader(validator, view) == validator.me
        if not _follows_tc(validator):
            return 0 if succeeds else None
        has_won = self.won_lottery(validator)
        if view in validator.voting.proposals or not (has_won or succeeds):
            return None
        timer_ns = validator.pacemaker.delay_ns() - validator.parameters.min_block_interval_ns
        wait_ns = (1 if has_won else 2) * timer_ns // LOTTERY_WAITS_PER_TIMER
        return max(0, self._entered_ns + wait_ns - validator.now_ns)

    def _winner(self, validator: Validator, failed_view: int, parent: BlockId) -> ValidatorId:
        """Return the member with the best known ticket that is not suspended after `parent`."""
        epoch = validator.chain.epoch
        suspensions = validator.ledger.state(parent).suspensions
        away = suspended_bitmap(suspensions, epoch, failed_view + 1) if suspensions else 0
        tickets = self._tickets.get(failed_view, 0) & ~away
        for who in ranking(validator.ledger.genesis_block.id, epoch, failed_view):
            if tickets >> who & 1:
                return who
        return UNKNOWN


def successor(validator: Validator, block: BlockId, view: int) -> ValidatorId:
    """Return who leads after a stored block of `view`, if that block is certified."""
    return validator.ledger.successor(block, validator.chain.epoch, view + 1)


def ranking(genesis: bytes, epoch: EpochParameters, view: int) -> tuple[ValidatorId, ...]:
    """Return the members in the order of their tickets for a view, the best first.

    A ticket is exponentially distributed, with its member's weight as the rate. Each member thus
    wins in proportion to its weight, and splitting a stake gains nothing. The epoch's beacon is
    younger than the hash chains, so nobody can commit to good tickets. Newcomers rank last.
    """
    known: dict[int, tuple[ValidatorId, ...]] = epoch.memo.setdefault("lotteries", {})
    if view not in known:
        if len(known) >= _LOTTERIES_KEPT:
            known.clear()
        weights = draw_table(epoch).weights
        tickets: list[tuple[bool, int, ValidatorId]] = []
        for who in members(epoch):
            draw = digest("ticket", epoch.beacon, chain_link(genesis, who, epoch.epoch, view))
            ticket = _exponential(draw) * WEIGHT_UNIT // max(1, weights[who])
            tickets.append((not weights[who], ticket, who))
        known[view] = tuple([each[2] for each in sorted(tickets)])
    return known[view]


def _exponential(draw: bytes) -> int:
    """Return -log2(u) in fixed point, for the uniform u between 0 and 1 that `draw` stands for."""
    uniform = int.from_bytes(draw[:8], "big") | 1
    logarithm = uniform.bit_length() - 1
    mantissa = (uniform << _FRACTION_BITS) >> logarithm
    for _ in range(_FRACTION_BITS):
        # Squaring doubles the logarithm, and so moves its next bit before the point.
        mantissa = (mantissa * mantissa) >> _FRACTION_BITS
        bit = mantissa >> (_FRACTION_BITS + 1)
        mantissa >>= bit
        logarithm = 2 * logarithm + bit
    return (64 << _FRACTION_BITS) - logarithm


def _follows_tc(validator: Validator) -> bool:
    tc = validator.timeouts.last_tc
    return tc is not None and tc.view == validator.view - 1
