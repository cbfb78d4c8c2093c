"""Keep the parameters of the epochs, and write the tables `epochs`, `validators` and `levels`.

A protocol without a ledger has only weights, and one epoch for each validator set.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.monitor.base import remember
from sim.protocol.effects import (
    EpochChanged,
    LevelChanged,
)
from sim.protocol.ledger import LedgerState
from sim.protocol.types import Block, BlockId, EpochParameters, digest
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import effective_cap_ppm
from sim.record.tables.definitions import table_of
from sim.world.recent import Recent

_EPOCHS_KEPT = 64
"""More epochs than the kept blocks can span, since an epoch has at least three blocks."""


class EpochRows:
    """The epochs of a run. `recorded` holds the observations that already have a row."""

    def __init__(
        self,
        rows: RowStream,
        resolved: ResolvedNetwork,
        block_of: Callable[[BlockId], Block | None],
        recorded: Recent,
    ) -> None:
        self._rows = rows
        self._regions = resolved.regions
        self._ledger = resolved.ledger
        self._fixed = resolved.first if resolved.ledger is None else None
        self._later = resolved.later
        self._block_of = block_of
        self._recorded = recorded
        self.entered: dict[int, EpochParameters] = {}
        """The latest epochs that a validator has entered, by number and in order."""

    def epoch_of(self, epoch: int) -> EpochParameters | None:
        """Return the parameters of an epoch, or None if no validator has entered it.

        Without a ledger, the field `epoch` of a message or a block holds its height.
        """
        for each in reversed(self._later):
            if each.root_height < epoch:
                return each
        return self._fixed or self.entered.get(epoch)

    def missed_ppm(self, root: BlockId) -> int:
        """Return the share of the weight that missed its votes in the epoch that `root` closed."""
        return 0 if self._ledger is None else self._ledger.missed_ppm(root)

    def on_first_commit(self, block: Block, now_ns: int) -> None:
        """Record the validator set that the scenario starts after this block, if there is one."""
        for each in self._later:
            if each.root_height == block.height:
                self.record_epoch(replace(each, root=block.id), now_ns)

    def _on_epoch_changed(self, node: int, now_ns: int, seen: EpochChanged) -> None:
        """Record an epoch when the first validator enters it."""
        root = self._block_of(seen.root)
        if seen.epoch not in self.entered and root is not None and self._ledger is not None:
            self.record_epoch(self._ledger.next_epoch(root).parameters, now_ns)

    def record_epoch(self, parameters: EpochParameters, now_ns: int) -> None:
        """Record an epoch's parameters and every validator's account, once per epoch."""
        if parameters.epoch in self.entered:
            return
        remember(self.entered, parameters.epoch, parameters, _EPOCHS_KEPT)
        ledger = self._ledger
        state = None if ledger is None else ledger.state(parameters.root)
        window = () if state is None else state.books.level.window
        signals = window[-1] if window else None
        weights = parameters.weights.weights
        member_count = sum(w > 0 for w in weights)
        cap = PPM // member_count
        if ledger is not None:
            cap = effective_cap_ppm(member_count, ledger.parameters.weights)
        self._rows.append_row(
            "epochs",
            epoch=parameters.epoch,
            root=parameters.root.hex(),
            root_height=parameters.root_height,
            started_ns=now_ns,
            members=member_count,
            total_weight=parameters.weights.total,
            quorum=parameters.quorum,
            level=parameters.level,
            effective_cap_ppm=cap,
            weights_digest=digest("weights", tuple(weights)).hex(),
            proven_weight=signals.proven_weight if signals else 0,
            timeouts=signals.timeouts if signals else 0,
            committed_blocks=signals.committed_blocks if signals else 0,
            missed_weight=signals.missed_weight if signals else 0,
        )
        if state is not None:
            self._write_accounts(state, parameters)

    def _write_accounts(self, state: LedgerState, parameters: EpochParameters) -> None:
        """Write each validator's weight, stake and reputation at the start of an epoch."""
        books = state.books
        weights = parameters.weights.weights
        rows: list[tuple[object, ...]] = [
            (
                parameters.epoch,
                validator,
                self._regions[validator],
                int(weight > 0),
                weight,
                *_bonded_and_unbonding(state, validator),
                books.reputation.scores[validator],
                books.uptimes[validator],
                int(books.stake.jailed_until[validator] > parameters.epoch),
            )
            for validator, weight in enumerate(weights)
        ]
        self._rows.append_rows("validators", table_of("validators").names, rows)

    def _on_level_changed(self, node: int, now_ns: int, seen: LevelChanged) -> None:
        """Write an epoch's change of quorum level to `levels`, on its first report only."""
        if self._recorded.add(("level", seen.epoch)):
            self._rows.append_row(
                "levels",
                time_ns=now_ns,
                epoch=seen.epoch,
                old_level=seen.old,
                new_level=seen.new,
                reason=seen.reason,
            )


def _bonded_and_unbonding(state: LedgerState, validator: int) -> tuple[int, int]:
    """Return a validator's bonded and unbonding stake."""
    stake = state.books.stake
    leaving = sum(entry.amount for entry in stake.unbonding if entry.validator == validator)
    return stake.bonded[validator], leaving
