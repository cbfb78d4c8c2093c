"""List the certificates of a counterexample, with their signers and the validators that got them.

A fork rests on certificates that validators assemble, but also on those that a Byzantine validator
completes and sends, and on those for no block, which end a view. Messages with different contents,
such as timeouts that each report a lock, form no `Certificate`, but a quorum of them acts as one.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from sim.analysis.card import TextTable
from sim.protocol.multi_signature import members
from sim.protocol.words import YES, Ballot, BlockWord
from sim.search.explore.counterexample.block_tree import BlockNames
from sim.search.explore.rounds.history import History, Slot
from sim.search.explore.rounds.script_rules import id_list
from sim.search.explore.rounds.watched import WatchedNode


@dataclass(slots=True)
class _Held:
    """One certificate: the signers of its first copy, and the round in which each holder got it."""

    slot: Slot
    value: bytes | None
    """What all have signed, or None for a quorum of messages with different contents."""
    signers: int
    rounds: dict[int, int] = field(default_factory=dict)


class CertificateLog:
    """The certificates that the validators have held."""

    def __init__(self, *, is_chain: bool) -> None:
        self._is_chain = is_chain
        self._held: dict[tuple[Slot, bytes | int], _Held] = {}
        self._seen: set[tuple[int, Slot, bytes | None]] = set()

    def see(self, number: int, node: WatchedNode, history: History) -> None:
        """Note the certificates that a validator holds after a round."""
        me = node.core.me
        for slot, value, signers in _certificates_of(node.core, history):
            if value is None and not self._is_chain:
                continue  # A quorum of different blocks shows in the drawing of the DAG.
            # The certificate of the genesis block has no signers.
            if signers and (me, slot, value) not in self._seen:
                self._seen.add((me, slot, value))
                # What a quorum of different messages proves depends on who is in it.
                key = slot, signers if value is None else value
                self._held.setdefault(key, _Held(slot, value, signers)).rounds[me] = number

    def signatures(self) -> Iterator[tuple[int, Slot, bytes | None, int]]:
        """Yield each signer of each certificate, with its slot, its value and its first round."""
        for held in self._held.values():
            for signer in members(held.signers):
                yield signer, held.slot, held.value, min(held.rounds.values())

    def table(self, names: BlockNames, last: int, views: range | None = None) -> TextTable | None:
        """Return a row for each certificate that somebody held by round `last`, if there is one.

        With `views`, only the certificates of those views are listed.
        """
        rows = []
        for held in self._held.values():
            if views is not None and held.slot.view not in views:
                continue
            by_round: dict[int, list[int]] = {}
            for me, number in held.rounds.items():
                if number <= last:
                    by_round.setdefault(number, []).append(me)
            if by_round:
                holders = "; ".join(f"{id_list(who)} in round {at}" for at, who in by_round.items())
                what = statement_text(held.slot, held.value, names)
                rows.append([what, id_list(members(held.signers)), holders])
        heads = ["certificate", "signers", "obtained by"]
        which = "" if views is None else f" for views {views[0]} to {views[-1]}"
        title = f"All certificates{which}:"
        return TextTable(heads, rows, len(heads), title=title) if rows else None


def statement_text(slot: Slot, value: bytes | None, names: BlockNames) -> str:
    """Return the signed statement of a certificate, such as `Vote for B1 in view 1`."""
    subject = "" if value is None or value == YES else f" for {names(value)}"
    # A DAG has no heights. Its slots hold the proposer there, which the name of a block includes.
    height = f" of height {slot.height}" if slot.height and names.is_chain else ""
    return f"{slot.phase}{subject} in view {slot.view}{height}"


def _certificates_of(validator: Any, history: History) -> Iterator[tuple[Slot, bytes | None, int]]:
    """Yield the slot, the value and the signers of each certificate that a validator holds."""
    if not history.has_rules:
        for each in history.certified:
            if validator.me in each.holders:
                yield each.slot, each.block, each.certificate.signers
        if (last := validator.timeouts.last_tc) is not None:
            signers = sum(1 << each.signer for each in last.timeouts)
            yield Slot("Timeout", last.view, last.epoch), None, signers
        return
    for (phase, view, height), tally in validator.heard.slots.items():
        slot = Slot(phase.__name__, view, height)
        for value, certificate in tally.certificates.items():
            yield slot, value, certificate.signers
        if tally.certificates or issubclass(phase, Ballot | BlockWord):
            continue
        if tally.counted >= validator.heard.quorum(phase, height):
            yield slot, None, sum(1 << signer for signer in tally.by)
