"""Validation of messages for protocols written as `Rules`, after their signatures are verified.

A message is accepted or rejected in its entirety. The result depends only on the message and the
protocol, so it is computed once for all receivers.

A slot is the (phase, view, height) of a signed message, and a tally holds a slot's messages.
"""

from __future__ import annotations

from typing import Any, Final

from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.tallies import Slot, Tallies, Tally
from sim.protocol.messages import Message
from sim.protocol.types import Block
from sim.protocol.words import FARTHEST, BlockWord, Certificate, Phase, Word, fits, parts

_CONTENTS_KEPT: Final = 512


class Contents:
    """The parts of a message, or in `flaw` the reason why it is invalid.

    Each certificate and proposal comes with its slot (phase, view, height) and with a `Tally` that
    counts it alone. All validators that have received nothing else in that slot share this tally.
    """

    __slots__ = ("_phases", "certificates", "flaw", "message", "proposals", "words")

    def __init__(self, message: Any, tallies: Tallies) -> None:
        self.message = message
        self.flaw = ""
        self.certificates: list[tuple[Certificate, Slot, Tally]] = []
        self.proposals: list[tuple[Word, Slot, Tally]] = []
        self.words: list[Word] = []
        self._phases: set[Phase] | None = None
        for part in parts(message):
            if type(part) is Certificate:
                self._add_certificate(part, tallies)
            elif isinstance(part, Word):
                self.flaw = self.flaw or _rejection_reason(part, tallies)
                if not self.flaw:
                    self._add_message(part, tallies.electorate)

    def is_only_of(self, phases: frozenset[Phase]) -> bool:
        """Return whether the message has no block, and nothing of any other phase."""
        if self._phases is None:
            self._phases = {type(signed) for signed in self.words}
            self._phases.update([each[0].phase for each in self.certificates])
        return not self.proposals and self._phases <= phases

    def _add_certificate(self, certificate: Certificate, tallies: Tallies) -> None:
        weight = tallies.electorate.at(certificate.height).weight_of(certificate.signers)
        if weight >= tallies.quorum(certificate.phase, certificate.height):
            tally = Tally(shared=True)
            tally.certify(certificate, weight)
            self.certificates.append((certificate, certificate[:3], tally))
        elif certificate[1:5] != (0, 0, tallies.electorate.genesis.id, 0):
            # Only the genesis certificate is valid without a quorum.
            self.flaw = "below_quorum"

    def _add_message(self, signed: Word, electorate: Electorate) -> None:
        if not isinstance(signed, BlockWord):
            self.words.append(signed)
            return
        view, height, block, by, _, signature = signed
        tally = Tally(shared=True)
        tally.by[by] = signed
        tally.counted = tally.weight = electorate.at(height).weights[by]
        self.proposals.append((signed, (type(signed), view, height), tally))
        if signed.counts_as is not None:
            self.words.append(signed.counts_as(view, height, block.id, by, (), signature))


def is_plain(signed: Word, sender: int) -> bool:
    """Return whether a message is a valid vote of its sender with nothing attached.

    Nearly all messages are, and these are all the checks that `Contents` would make on them.
    """
    fields: tuple[Any, ...] = signed  # Compiled code finds a subclass's fields slowly by name.
    if type(fields[2]) is not bytes or fields[4] or signed.holds is not bytes:
        return False
    return bool(fields[3] == sender and 0 <= fields[0] | fields[1] < FARTHEST)


def _rejection_reason(signed: Word, tallies: Tallies) -> str:
    view, height, value, by, _, _ = signed
    if not (0 <= view | height < FARTHEST and 0 <= by < tallies.electorate.size):
        return "out_of_range"
    if not fits(value, signed.holds):
        return "wrong_type"
    if not isinstance(signed, BlockWord):
        return ""
    own = value.view == view and value.proposer == by
    placed = value.epoch == height and (own or (not signed.fresh and value.view < view))
    return "" if placed and is_sound(value, tallies) else "malformed_block"


def is_sound(block: Block, tallies: Tallies) -> bool:
    """Return whether a block has only the fields that `propose` fills, with valid values."""
    if block.tc or block.operations or block.attendance or block.evidence or block.signature:
        return False
    if tallies.chained and (block.others or block.epoch not in (0, block.height)):
        return False
    placed = 0 <= block.proposer < tallies.electorate.size and 0 <= block.view < FARTHEST
    return placed and not block.justify.signers and not block.justify.signatures


def contents_of(message: Message, heard: Tallies) -> Contents:
    """Return the validated parts of a message, which all its receivers share."""
    known = heard.electorate.contents
    contents: Contents | None = known.get(id(message))
    if contents is None or contents.message is not message:
        if len(known) >= _CONTENTS_KEPT:
            known.clear()
        contents = known[id(message)] = Contents(message, heard)
    return contents
