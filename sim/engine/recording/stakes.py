"""Record what happens to stakes, in the tables `evidence`, `slashes` and `operations`."""

from __future__ import annotations

from sim.engine.events.row_stream import RowStream
from sim.engine.recording.blocks import clamp
from sim.protocol.effects import (
    Accused,
)
from sim.protocol.ledger import Ledger, LedgerState
from sim.protocol.stake_manager import holdings
from sim.protocol.types import Block, Evidence, Operation
from sim.world.recent import Recent


class StakeRows:
    """Writes offences and operations. `recorded` holds the accusations that already have a row."""

    def __init__(self, rows: RowStream, recorded: Recent) -> None:
        self._rows = rows
        self._recorded = recorded

    def _on_accused(self, node: int, now_ns: int, seen: Accused) -> None:
        if self._recorded.add(("accused", *seen.evidence.key())):
            self._write_evidence(seen.evidence, node, now_ns, "accused")

    def record_changes(self, block: Block, ledger: Ledger, now_ns: int) -> None:
        """Record what a block that has just been committed did to stakes."""
        before = ledger.state(block.parent)
        after = ledger.state(block.id)
        lost = _burned_stake(before, after)
        for validator, burned in lost.items():
            self._rows.append_row(
                "slashes",
                time_ns=now_ns,
                height=block.height,
                block=block.id.hex(),
                validator=validator,
                burned=burned,
            )
        judged = {each.key(): each for each in block.evidence}
        for evidence in judged.values():
            if ledger.check_accusation(block.parent, evidence) is not None:
                continue  # It is too old, or its offence was punished before.
            burned = lost.pop(evidence.offender, 0)
            self._write_evidence(evidence, block.proposer, now_ns, "punished", block.height, burned)
        for operation in block.operations:
            who = operation.validator
            if after.books.nonces[who] > before.books.nonces[who]:
                self.record_operation(operation, now_ns, "applied", block.height)
            else:
                self.record_operation(operation, now_ns, "refused", block.height, "no_effect")

    def _write_evidence(
        self,
        evidence: Evidence,
        node: int,
        now_ns: int,
        event: str,
        height: int = -1,
        slashed: int = 0,
    ) -> None:
        """Record that an offence is proved by `node`, or punished in a block at `height`."""
        self._rows.append_row(
            "evidence",
            time_ns=now_ns,
            node=node,
            event=event,
            kind=evidence.kind,
            offender=evidence.offender,
            epoch=evidence.epoch,
            view=clamp(evidence.view),
            height=height,
            slashed=slashed,
        )

    def record_operation(
        self, operation: Operation, now_ns: int, event: str, height: int = -1, reason: str = ""
    ) -> None:
        """Record what became of a validator operation, in a block at `height` or before."""
        self._rows.append_row(
            "operations",
            time_ns=now_ns,
            validator=operation.validator,
            kind=operation.kind,
            amount=operation.amount,
            nonce=operation.nonce,
            event=event,
            height=height,
            reason=reason,
        )


def _burned_stake(before: LedgerState, after: LedgerState) -> dict[int, int]:
    """Return the stake that a block burned, by validator. Stake can vanish in no other way."""
    if after.books.stake.burned == before.books.stake.burned:
        return {}

    pairs = enumerate(zip(holdings(before.books.stake), holdings(after.books.stake), strict=True))
    return {who: had - has for who, (had, has) in pairs if had != has}
