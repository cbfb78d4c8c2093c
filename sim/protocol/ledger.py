"""The replicated state machine: state(block) = apply(state(parent), block), cached by block id.

The state holds stake, reputation, uptime, the number of each gateway's next transaction, and each
epoch's parameters. A block's id covers the keys that identify its evidence and late votes, but not
their signatures. `apply` uses only the covered fields, so two copies of a block cannot give
different states. `check_content` validates the evidence itself before a validator votes.

The last block of an epoch is the root of the next. Tail blocks are the empty blocks that follow it
in the old epoch, only to commit it. Attendance is the record of who voted for a block.

A gateway is a validator in its role as the entry point of agents' transactions.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from sim.protocol import leader_reputation
from sim.protocol import reputation_tracker as reputation
from sim.protocol import stake_manager as stakes
from sim.protocol.adaptive_quorum import (
    EpochSignals,
    LevelState,
    QuorumParameters,
    next_level,
    quorum_weight,
)
from sim.protocol.effects import Committed, LevelChanged
from sim.protocol.evidence import check_evidence
from sim.protocol.ledger_state import (
    Credit,
    EpochTally,
    GenesisAccount,
    LedgerAccounts,
    LedgerParameters,
    LedgerState,
    Mix,
    OffenceKey,
)
from sim.protocol.membership import limit_churn, seated_stakes
from sim.protocol.multi_signature import members
from sim.protocol.pacemaker import chain_link, present_member, shared_seed, substitute
from sim.protocol.reputation_tracker import Activity
from sim.protocol.stake_manager import StakeState
from sim.protocol.types import (
    QC,
    Block,
    BlockId,
    EpochParameters,
    Evidence,
    Operation,
    PayloadRef,
    ValidatorId,
    digest,
)
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import weight_table

__all__ = [
    "GenesisAccount",
    "Ledger",
    "LedgerParameters",
    "LedgerState",
    "NextEpoch",
    "close_epoch",
]

_NO_PARENT = bytes(32)
_EPOCHS_KEPT = 64
_EPOCHS_REMEMBERED = 4
"""Number of recent epochs that keep their cached leaders, certificates and validation results."""
_COMMITS_KEPT = 1024
_ELECTIONS_KEPT = 64


class NextEpoch(NamedTuple):
    parameters: EpochParameters
    change: LevelChanged | None


class Ledger:
    """Ledger states by block id. Any number of validators may share one instance.

    Its owner must call `forget` to bound its memory. `state`, `apply` and `next_epoch` raise
    KeyError if the block, or its parent, is unknown or forgotten; check with `knows` first.

    The id of the genesis block seeds the first epoch's leaders. It depends on `seed` alone, so runs
    that differ only in their accounts draw their leaders with the same random numbers. Without a
    seed it depends on the accounts.
    """

    def __init__(
        self,
        parameters: LedgerParameters,
        genesis: Sequence[GenesisAccount],
        seed: int | None = None,
    ) -> None:
        self.parameters = parameters
        accounts = tuple(tuple(account) for account in genesis)
        zero = digest("genesis", accounts if seed is None else seed)
        self.genesis_block = Block(0, 0, 0, 0, _NO_PARENT, QC(0, 0, zero, 0))
        state = _genesis_state(parameters, tuple(genesis), self.genesis_block)
        self.minted = state.supply
        self._states = {self.genesis_block.id: state}
        self._by_height = {0: [self.genesis_block.id]}
        self._epochs: dict[BlockId, NextEpoch] = {}
        self._committed: dict[BlockId, Committed] = {}
        self._missed_ppm: dict[BlockId, int] = {}

    def knows(self, block_id: BlockId) -> bool:
        """Return whether `state(block_id)` is available."""
        return block_id in self._states

    def state(self, block_id: BlockId) -> LedgerState:
        return self._states[block_id]

    def apply(self, block: Block) -> LedgerState:
        """Return the state after `block`. Invalid content has no effect and raises no error."""
        known = self._states.get(block.id)
        if known is not None:
            return known
        before = self._states[block.parent]
        if before.mix is not None:
            # A proposer can reveal only one link in a view, whatever its block contains.
            link = chain_link(self.genesis_block.id, block.proposer, block.epoch, block.view)
            before = replace(before, mix=Mix(digest("mix", before.mix.seed, link), block.proposer))
        if block.epoch == before.epoch and not before.is_tail:
            state = _apply_block(before, block, self.parameters)
            is_lottery = self.parameters.secret_leaders and block.tc is not None
            if self.parameters.leader_window and (block.view > before.view + 1 or is_lottery):
                state = self._blame_leaders(state, block)
            if state.blocks == self.parameters.epoch_blocks:
                self._record_missed_vote_share(state, block.id)
                state = close_epoch(state, block.id, self.parameters)
        else:
            # A tail block only helps to commit the epoch's last block, and changes no account.
            state = replace(before, height=before.height + 1)
        self._states[block.id] = state
        self._by_height.setdefault(state.height, []).append(block.id)
        return state

    def _blame_leaders(self, state: LedgerState, block: Block) -> LedgerState:
        """Suspend the leaders of the views that a block shows to have failed."""
        epoch = (self._epochs.get(state.root) or self._epoch_of(state)).parameters
        rules = self.parameters
        if rules.secret_leaders:
            failed = self._failed_secret_leaders(block, epoch)
            suspensions = leader_reputation.with_suspended(
                state.suspensions, failed, block.view, epoch, rules.leader, rules.leader_window
            )
        else:
            suspensions = leader_reputation.next_suspensions(
                state.suspensions, block, epoch, rules.leader, rules.leader_window
            )
        return replace(state, suspensions=suspensions)

    def _failed_secret_leaders(self, block: Block, epoch: EpochParameters) -> list[ValidatorId]:
        """Return the leader of the first view that timed out since a block's parent was proposed.

        That may be the parent's own view, if its QC came late. The chain does not show the winners
        of the lotteries in between.
        """
        certified = block.justify.view
        if block.view > certified + 1:
            return [self.successor(block.parent, epoch, certified + 1)]
        mix = self._states[block.parent].mix
        return [] if mix is None else [mix.proposer]

    def _record_missed_vote_share(self, state: LedgerState, root: BlockId) -> None:
        """Cache the closing epoch's share of missed vote weight, in ppm, under `root`."""
        signals = _quorum_signals(state)
        self._missed_ppm[root] = signals.missed_weight * PPM // max(1, signals.total_weight)
        if len(self._missed_ppm) > _EPOCHS_KEPT:
            del self._missed_ppm[next(iter(self._missed_ppm))]

    def missed_ppm(self, root: BlockId) -> int:
        """Return the share of the weight that missed its votes in the epoch that `root` closed.

        This is for monitoring, and is no part of the state: with a fixed quorum the state keeps no
        signals. It is 0 for genesis, and for a root that came with a snapshot.
        """
        return self._missed_ppm.get(root, 0)

    def restore(self, block_id: BlockId, state: LedgerState) -> None:
        """Store the state after a block, from a snapshot. The block's parent need not be known."""
        if block_id not in self._states:
            self._states[block_id] = state
            self._by_height.setdefault(state.height, []).append(block_id)

    def check_content(self, block: Block) -> str | None:
        """Return why an honest validator must not vote for this block's content, or None.

        The reason is unknown_parent, wrong_height, wrong_epoch, on_tail (a new epoch must extend
        its root), tail_not_empty, attendance_surplus, unknown_gateway, empty_range, gap, or
        "evidence:" followed by a reason of `check_evidence`.

        Content that merely has no effect is allowed, such as repeated attendance or evidence and
        stale operations. Under leader reputation, `proposing.refusal` is stricter.
        """
        before = self._states.get(block.parent)
        if before is None:
            return "unknown_parent"
        if block.height != before.height + 1:
            return "wrong_height"
        if block.epoch == before.epoch - 1 and before.blocks == 0:
            # This is a tail block. It will be discarded, so any content in it would be lost.
            content = (block.payload, block.operations, block.attendance, block.evidence)
            return "tail_not_empty" if any(content) else None
        if block.epoch != before.epoch:
            return "wrong_epoch"
        if before.is_tail:
            return "on_tail"
        most = (self.parameters.late_blocks + 1) * len(before.next_tx)
        if len(block.attendance) > most:
            return "attendance_surplus"
        for evidence in block.evidence:
            reason = check_evidence(evidence)
            if reason is not None:
                return f"evidence:{reason}"
        return _apply_payload(before.next_tx, block.payload)[2]

    def check_operation(self, parent_id: BlockId, operation: Operation) -> str | None:
        """Return why `operation` would have no effect in a child of `parent_id`, or None."""
        state = self._states[parent_id]
        return _check_operation(
            state.books.stake, state.books.nonces, operation, state.epoch, self.parameters
        )

    def check_accusation(self, parent_id: BlockId, evidence: Evidence) -> str | None:
        """Return why `evidence` would punish no validator in a child of `parent_id`, or None."""
        state = self._states[parent_id]
        return check_evidence(evidence) or _why_not_slashable(
            state, state.books.punished, evidence.key(), self.parameters
        )

    def elected(
        self, scheduled: ValidatorId, view: int, epoch: EpochParameters, final_id: BlockId
    ) -> ValidatorId:
        """Return who leads a view in place of `scheduled`, by the chain that ends at `final_id`."""
        state = self._states[final_id]
        if not state.suspensions:
            return scheduled
        # All validators ask for the same few views, so they share the answers.
        known: dict[tuple[int, int, BlockId], ValidatorId] = epoch.memo.setdefault("elected", {})
        key = (scheduled, view, final_id)
        if key not in known:
            if len(known) >= _ELECTIONS_KEPT:
                known.clear()
            turns = (state.suspensions, state.view)
            known[key] = leader_reputation.effective_leader(scheduled, view, epoch, *turns)
        return known[key]

    def successor(self, block_id: BlockId, epoch: EpochParameters, view: int) -> ValidatorId:
        """Return the secret leader of `view`, if a QC of the view before certifies `block_id`."""
        known: dict[tuple[BlockId, int], ValidatorId] = epoch.memo.setdefault("successors", {})
        key = (block_id, view)
        if key not in known:
            if len(known) >= _ELECTIONS_KEPT:
                known.clear()
            state = self._states[block_id]
            away = leader_reputation.suspended_bitmap(state.suspensions, epoch, view)
            who = substitute(epoch, view, ~away, _seed_of(state))
            known[key] = present_member(epoch, view) if who is None else who
        return known[key]

    def is_root(self, block_id: BlockId) -> bool:
        """Return whether the block is the root of an epoch: genesis, or an epoch's last block."""
        return self._states[block_id].root == block_id

    def committed(self, block: Block) -> Committed:
        """Return the `Committed` event that reports `block`. All validators share one object."""
        found = self._committed.get(block.id)
        if found is None:
            if len(self._committed) >= _COMMITS_KEPT:
                self._committed.clear()
            state = self._states[block.id].digest()
            found = Committed(block.id, block.epoch, block.view, block.height, state)
            self._committed[block.id] = found
        return found

    def beacon(self, root: Block) -> bytes:
        """Return the seed of the leaders of the epoch that starts at `root`."""
        if self.parameters.secret_leaders:
            return _seed_of(self.apply(root))
        return self._leader_seed(root.id, root.epoch)

    def _leader_seed(self, root: BlockId, closed_epoch: int) -> bytes:
        """Return the next epoch's leader seed: the modelled VRF output, or the root's id."""
        if self.parameters.seed_by_vrf and closed_epoch:
            return shared_seed(self.genesis_block.id, closed_epoch)
        return root

    def _epoch_of(self, state: LedgerState) -> NextEpoch:
        """Return the parameters of the epoch to which the next block after a state belongs.

        With secret leaders, only the epoch's root has its beacon, which only lotteries need.
        """
        beacon = _seed_of(state) or self._leader_seed(state.root, state.epoch - 1)
        return _derive_epoch(state, beacon, self.parameters.quorum.levels_ppm)

    def next_epoch(self, root: Block) -> NextEpoch:
        """Return the parameters of the epoch that starts at `root`, and any change of level.

        Raises ValueError if `root` does not close an epoch.
        """
        found = self._epochs.get(root.id)
        if found is None:
            state = self._states[root.id]
            if state.root != root.id:
                raise ValueError(f"block at height {root.height} closes no epoch")
            found = self._epochs[root.id] = self._epoch_of(state)
            if len(self._epochs) > _EPOCHS_KEPT:
                del self._epochs[next(iter(self._epochs))]
            if len(self._epochs) > _EPOCHS_REMEMBERED:
                # A validator that is still in that epoch recomputes what it needs.
                past = next(islice(reversed(self._epochs.values()), _EPOCHS_REMEMBERED, None))
                past.parameters.memo.clear()
        return found

    def forget(self, needed: Iterable[tuple[int, int]]) -> None:
        """Drop the states whose heights are in none of the `needed` (lowest, highest) ranges.

        Each validator that shares the ledger needs the heights of the blocks that it holds, because
        any new block extends one of them. Genesis always stays, because an amnesia crash returns to
        it. A dropped state is recomputed if its block is applied again.
        """
        ranges = sorted(needed)
        place = 0
        reach = 0
        for height in sorted(self._by_height):
            while place < len(ranges) and ranges[place][0] <= height:
                reach = max(reach, ranges[place][1])
                place += 1
            if height > reach:
                for block_id in self._by_height.pop(height):
                    del self._states[block_id]


def _seed_of(state: LedgerState) -> bytes:
    return b"" if state.mix is None else state.mix.seed


def _genesis_state(
    parameters: LedgerParameters, genesis: tuple[GenesisAccount, ...], block: Block
) -> LedgerState:
    """Build the ledger state of the genesis block, or raise ValueError for invalid accounts."""
    n = len(genesis)
    zeros = (0,) * n
    stake = stakes.genesis_stake(tuple(a.stake for a in genesis), tuple(a.free for a in genesis))
    scores = reputation.genesis_reputation(
        [a.reputation for a in genesis], 1, parameters.reputation
    )
    uptimes = tuple(a.uptime for a in genesis)
    if any(not 0 <= uptime <= PPM for uptime in uptimes):
        raise ValueError(f"genesis uptimes must be within 0..{PPM}")
    voting = seated_stakes(stakes.eligible(stake, parameters.stake), zeros, parameters.max_seats)
    count = sum(1 for s in voting if s)
    if count < parameters.least_members:
        raise ValueError(
            f"{count} accounts hold the minimum stake {parameters.stake.min_stake}; "
            f"least_members asks for {parameters.least_members}"
        )
    weights = weight_table(voting, scores.scores, uptimes, parameters.weights)
    level = parameters.quorum.initial_level
    accounts = LedgerAccounts(
        weights, LevelState(level), level, "initial", False, stake, scores, uptimes, zeros, ()
    )
    until = leader_reputation.TURNS_PER_BLOCK * parameters.leader_window * count
    away = tuple([leader_reputation.Suspension(who, until) for who in parameters.suspended])
    mix = Mix(block.id, block.proposer) if parameters.secret_leaders else None
    return LedgerState(0, 1, block.id, 0, 0, 0, accounts, zeros, 0, _empty_tally(n), away, mix)


def _empty_tally(n: int) -> EpochTally:
    return EpochTally(0, (0,) * n, (0,) * n, (0,) * n, 0, ())


def _apply_block(state: LedgerState, block: Block, parameters: LedgerParameters) -> LedgerState:
    """Return the ledger state after a block that counts, that is, one before its epoch's end."""
    tally = state.tally
    accounts, offences = _apply_evidence(state, block, parameters)
    accounts = _apply_operations(accounts, block.operations, state.epoch, parameters)
    next_tx, count, _ = _apply_payload(state.next_tx, block.payload)
    recent = _credit_voters(state, block)
    expected = tally.expected
    attended = tally.attended
    if len(recent) > parameters.late_blocks + 1:
        # The oldest block's window for late votes has closed, so its attendance counts now.
        # Counting earlier would penalise distant regions.
        voters = recent[0].voters
        recent = recent[1:]
        counts = list(attended)
        for voter in members(voters):
            counts[voter] += 1
        attended = tuple(counts)
        expected = expected + 1
    proposals = tally.proposals
    if 0 <= block.proposer < len(proposals):
        proposals = _increment_at(proposals, block.proposer)
    timeouts = tally.timeouts + max(0, block.view - state.view - 1)
    return replace(
        state,
        height=state.height + 1,
        view=block.view,
        blocks=state.blocks + 1,
        books=accounts,
        next_tx=next_tx,
        transactions=state.transactions + count,
        tally=EpochTally(expected, attended, proposals, offences, timeouts, recent),
    )


def _credit_voters(state: LedgerState, block: Block) -> tuple[Credit, ...]:
    """Credit the voters in a block's QC and late votes with having voted for its ancestors.

    Also add an empty attendance record for the block itself.
    """
    recent = list(state.tally.recent)
    weights = state.weights.weights
    everyone = (1 << len(weights)) - 1 - sum([1 << i for i, w in enumerate(weights) if not w])
    if recent and block.justify.block == recent[-1].block and block.justify.signers > 0:
        last = recent[-1]
        recent[-1] = last._replace(voters=last.voters | block.justify.signers & everyone)
    place = {credit.block: i for i, credit in enumerate(recent)}
    voters = [credit.voters for credit in recent]
    for vote in block.attendance:
        i = place.get(vote.block, -1)
        if i < 0 or (vote.epoch, vote.view) != (state.epoch, recent[i].view):
            continue
        if not 0 <= vote.voter < len(weights):
            continue
        voters[i] |= 1 << vote.voter & everyone
    recent = [Credit(each.block, each.view, voters[i]) for i, each in enumerate(recent)]
    return (*recent, Credit(block.id, block.view, 0))


def _apply_evidence(
    state: LedgerState, block: Block, parameters: LedgerParameters
) -> tuple[LedgerAccounts, tuple[int, ...]]:
    """Slash the offenders that a block's evidence convicts. Repeated or old evidence is ignored."""
    accounts = state.books
    offences = state.tally.offences
    for evidence in block.evidence:
        key = evidence.key()
        if _why_not_slashable(state, accounts.punished, key, parameters) is not None:
            continue
        kind, who, since, _ = key
        stake = stakes.slash(accounts.stake, who, kind, since, state.epoch, parameters.stake)
        offences = _increment_at(offences, who)
        accounts = replace(accounts, stake=stake, punished=(*accounts.punished, key))
    return accounts, offences


def _why_not_slashable(
    state: LedgerState,
    punished: tuple[OffenceKey, ...],
    key: OffenceKey,
    parameters: LedgerParameters,
) -> str | None:
    """Return why an offence cannot be slashed in this state, or None if it can."""
    kind, who, epoch, _ = key
    if kind not in stakes.SAFETY_OFFENCES:
        return "unknown_kind"
    if not 0 <= who < len(state.next_tx):
        return "unknown_validator"
    if not state.epoch - parameters.stake.evidence_epochs < epoch <= state.epoch:
        return "out_of_age"
    return "punished" if key in punished else None


def _apply_operations(
    accounts: LedgerAccounts,
    operations: Sequence[Operation],
    epoch: int,
    parameters: LedgerParameters,
) -> LedgerAccounts:
    """Apply the valid stake operations of a block, and ignore the others."""
    stake = accounts.stake
    nonces = accounts.nonces
    for operation in operations:
        if _check_operation(stake, nonces, operation, epoch, parameters) is None:
            stake = stakes.apply_operation(stake, operation, epoch, parameters.stake)
            nonces = _increment_at(nonces, operation.validator)
    return accounts if nonces is accounts.nonces else replace(accounts, stake=stake, nonces=nonces)


def _check_operation(
    stake: StakeState,
    nonces: tuple[int, ...],
    operation: Operation,
    epoch: int,
    parameters: LedgerParameters,
) -> str | None:
    """Return why a stake operation is invalid, including a wrong nonce, or None if it is valid."""
    reason = stakes.check_operation(stake, operation, epoch, parameters.stake)
    if reason is None and operation.nonce != nonces[operation.validator]:
        return "nonce"
    return reason


def _apply_payload(
    next_tx: tuple[int, ...], refs: Sequence[PayloadRef]
) -> tuple[tuple[int, ...], int, str | None]:
    """Apply a block's references to transaction batches, skipping the invalid ones.

    `next_tx` holds the number of each gateway's next transaction, at which its next batch must
    begin. Return the updated numbers, the number of transactions committed, and the reason why the
    first invalid reference was skipped, or None if all were valid.
    """
    after = list(next_tx)
    count = 0
    reason = None
    for ref in refs:
        if not 0 <= ref.gateway < len(after):
            reason = reason or "unknown_gateway"
        elif ref.last < ref.first:
            reason = reason or "empty_range"
        elif ref.first != after[ref.gateway]:
            reason = reason or "gap"
        else:
            after[ref.gateway] = ref.last + 1
            count += ref.tx_count
    return (tuple(after), count, reason) if count else (next_tx, 0, reason)


def close_epoch(state: LedgerState, root: BlockId, parameters: LedgerParameters) -> LedgerState:
    """Close the epoch at its last block, and fix the next one's weights, level and members."""
    accounts = state.books
    tally = state.tally
    terms = parameters.stake
    weights = accounts.weights.weights
    stake = accounts.stake
    # The keys of this epoch's convictions are the last ones that were added.
    convicted = accounts.punished[len(accounts.punished) - sum(tally.offences) :]
    offences = [(key[0], key[1]) for key in convicted]
    absences = _absences(state, terms.min_signed_ppm)
    for who, epochs in absences:
        if epochs >= terms.downtime_epochs:
            stake = stakes.punish_downtime(stake, who, state.epoch, terms)
            offences.append(("downtime", who))
    stake = stakes.end_epoch(stake, state.epoch, terms)
    activities = _activities(state, offences, parameters)
    scores = reputation.update(accounts.reputation, activities, parameters.reputation)
    uptimes = _uptimes(state, parameters)
    level, reason = _next_quorum_level(state, uptimes, parameters.quorum)
    voting = seated_stakes(stakes.eligible(stake, terms), weights, parameters.max_seats)
    # If too few validators qualify, keep the old members: a chain must not vote itself away.
    least_uptime = parameters.weights.min_uptime_ppm
    able = sum(1 for s, uptime in zip(voting, uptimes, strict=True) if s and uptime >= least_uptime)
    kept = able < parameters.least_members
    table = accounts.weights
    if not kept:
        table = weight_table(voting, scores.scores, uptimes, parameters.weights)
        if not table.total:  # A rule has given weight only to members below the limit on uptime.
            kept, table = True, accounts.weights
        elif parameters.max_join_ppm is not None:
            held = stakes.without_unbonded(weights, accounts.stake, state.epoch, terms)
            table = limit_churn(held, table, parameters.max_join_ppm, parameters.weights.cap_ppm)
    window = parameters.quorum.window_epochs if parameters.quorum.distinct_offenders else 0
    draws_late = parameters.seed_by_vrf or parameters.secret_leaders
    oldest = state.epoch + 2 - max(terms.evidence_epochs, window)
    accounts = LedgerAccounts(
        weights=table,
        level=level,
        old_level=accounts.level.level,
        level_reason=reason,
        membership_kept=kept,
        stake=stake,
        reputation=scores,
        uptimes=uptimes,
        nonces=accounts.nonces,
        punished=tuple(key for key in accounts.punished if key[2] >= oldest),
        absences=tuple([each for each in absences if each[1] < terms.downtime_epochs]),
        draw_weights=accounts.weights if draws_late else None,
    )
    return replace(
        state,
        epoch=state.epoch + 1,
        root=root,
        root_height=state.height,
        view=0,
        blocks=0,
        books=accounts,
        tally=_empty_tally(len(weights)),
    )


def _absences(state: LedgerState, min_signed_ppm: int) -> list[tuple[int, int]]:
    """Return the members that signed too little in this epoch, each with its streak of epochs."""
    tally = state.tally
    before = dict(state.books.absences)
    return [
        (who, before.get(who, 0) + 1)
        for who, attended in enumerate(tally.attended)
        if state.weights.weights[who] and attended * PPM < min_signed_ppm * tally.expected
    ]


def _uptimes(state: LedgerState, parameters: LedgerParameters) -> tuple[int, ...]:
    """Return the moving averages of attendance after the epoch that closes."""
    tally = state.tally
    gain_ppm = parameters.uptime_gain_ppm
    uptimes = list(state.books.uptimes)
    for who, uptime in enumerate(uptimes):
        if state.weights.weights[who] and tally.expected:
            uptimes[who] += (tally.attended[who] * PPM // tally.expected - uptime) * gain_ppm // PPM
        elif uptime < parameters.weights.min_uptime_ppm:
            # A validator without a vote cannot show that it is back. It counts as present until it
            # may vote again, or else it would be excluded permanently.
            uptimes[who] -= (uptime - PPM) * gain_ppm // PPM
    return tuple(uptimes)


def _next_quorum_level(
    state: LedgerState, uptimes: tuple[int, ...], parameters: QuorumParameters
) -> tuple[LevelState, str]:
    """Return the quorum level's state for the next epoch, and the reason for it."""
    voters = [uptimes[who] for who, weight in enumerate(state.weights.weights) if weight]
    before = state.epoch - parameters.window_epochs
    offenders = {key[1] for key in state.books.punished if key[2] > before}
    # An offender that has lost its vote stays in the whole, or its removal would raise the share.
    nodes = len(voters) + sum(1 for who in offenders if not state.weights.weights[who])
    return next_level(
        state.level,
        _quorum_signals(state),
        parameters,
        offenders_ppm=len(offenders) * PPM // max(1, nodes),
        uptime_ppm=sum(voters) // max(1, len(voters)),
    )


def _quorum_signals(state: LedgerState) -> EpochSignals:
    """Return the epoch's inputs to the adaptive quorum: offenders, timeouts and missed votes."""
    (weights, total) = state.weights
    tally = state.tally
    proven = sum(w for w, offences in zip(weights, tally.offences, strict=True) if offences)
    lost = sum(w * (tally.expected - a) for w, a in zip(weights, tally.attended, strict=True))
    missed = lost // max(1, tally.expected)
    return EpochSignals(proven, total, tally.timeouts, state.blocks, missed)


def _activities(
    state: LedgerState, offences: list[tuple[str, int]], parameters: LedgerParameters
) -> list[Activity]:
    """Return what each validator did in the epoch. `offences` are pairs of kind and offender."""
    tally = state.tally
    amounts = dict(parameters.reputation.penalties_ppm)
    penalties = [0] * len(tally.offences)
    for kind, who in offences:
        penalties[who] += amounts.get(kind, 0)
    columns = (state.weights.weights, tally.attended, tally.proposals, tally.offences)
    return [
        Activity(tally.expected if weight else 0, attended, proposals, count, penalties[who])
        for who, (weight, attended, proposals, count) in enumerate(zip(*columns, strict=True))
    ]


def _derive_epoch(state: LedgerState, beacon: bytes, levels_ppm: tuple[int, ...]) -> NextEpoch:
    """Return the parameters of the epoch that starts at this state."""
    accounts = state.books
    root = state.root
    old = accounts.old_level
    new = accounts.level.level
    table = accounts.weights
    quorum = quorum_weight(table.total, new, levels_ppm)
    join = table.total - quorum
    place = (state.epoch, root, state.root_height)
    pinned = EpochParameters(*place, table, new, quorum, join, beacon, accounts.draw_weights)
    change = LevelChanged(state.epoch, old, new, accounts.level_reason) if new != old else None
    return NextEpoch(pinned, change)


def _increment_at(values: tuple[int, ...], index: int) -> tuple[int, ...]:
    return (*values[:index], values[index] + 1, *values[index + 1 :])
