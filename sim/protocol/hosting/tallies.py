"""The signed messages that one validator has received, counted by phase, view and height.

A `Word` is one signed message, and a slot is its (phase, view, height). This module forms
certificates, bounds what is kept, and works out what a peer is missing.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, TypeAlias

from sim.protocol.hosting.electorate import Electorate
from sim.protocol.limits import MISSING_SLOTS
from sim.protocol.types import Block, ValidatorId
from sim.protocol.unchecked import Unchecked
from sim.protocol.words import FARTHEST, Ballot, Certificate, Missing, Phase, Word

Slot: TypeAlias = tuple[Any, ...]
"""A (phase, view, height). Each validator signs at most one message per slot."""

KEPT_BEHIND: Final = 16
"""Number of views, or heights, below the final block for which messages are kept."""
KEPT_OF_EACH: Final = 64
"""Number of uncertified messages kept per validator and phase. The highest ones are kept."""
KEPT_CERTIFICATES: Final = 1024
"""Number of additional certificates kept per phase while no block becomes final."""
_PACKED_ABOVE: Final = 32
_WORD_BITS: Final = 60
"""Compiled code handles integers of this many bits without allocating them."""
UNLIMITED: Final = 1 << 61
"""The room in a tally that ignores further ballots."""


class Tally:
    """The signed messages received for one phase, view and height."""

    def __init__(self, shared: bool = False) -> None:
        self.shared = shared
        """Whether other validators hold this object too, so that it is copied before a change."""
        self.closed = False
        """Whether further messages are ignored, because a quorum of ballots has agreed."""
        self.eager = False
        self.quorum = 0
        """The quorum weight. It is set on first use, as is `eager`, which says whether the rules
        are applied after every message."""
        self._by: dict[ValidatorId, Word] = {}
        self._packed: tuple[Word, ...] = ()
        """The messages of a large closed tally, in place of `_by`, in a seventh of its memory."""
        self.counted = 0
        """The total weight of the messages in `by`."""
        self.weight = 0
        """The weight known to have signed in this slot, from messages or a certificate."""
        self.weights: dict[bytes, int] = {}
        """The weight known to have signed each value, for values that are bytes."""
        self.value: bytes | None = None
        """The first value that reached a quorum, or None."""
        self.certificate: Certificate | None = None
        self.certificates: dict[bytes, Certificate] = {}
        """Certificates by value. There can be several if quorums need not intersect."""

    @property
    def by(self) -> dict[ValidatorId, Word]:
        """The first signed message of each validator, in order of arrival."""
        if self._packed:
            self._by = {signed.by: signed for signed in self._packed}
            self._packed = ()
        return self._by

    def size(self) -> int:
        """Return the number of messages."""
        return len(self._by) + len(self._packed)

    def close(self) -> None:
        """Ignore all further messages."""
        self.closed = True
        if len(self._by) > _PACKED_ABOVE:
            self._packed = tuple(self._by.values())
            self._by = {}

    def copy(self) -> Tally:
        own = Tally()
        own._by = self.by.copy()
        own.weights = self.weights.copy()
        own.counted = self.counted
        own.weight = self.weight
        own.value = self.value
        own.certificate = self.certificate
        own.certificates = self.certificates.copy()
        return own

    def certify(self, certificate: Certificate, weight: int) -> None:
        value = certificate.value
        self.certificates[value] = certificate
        self.weights[value] = weight
        self.weight = max(self.weight, weight)
        if self.certificate is None:
            self.certificate = certificate
            self.value = value


_NOTHING: Final = Tally()


def _is_unanimous(tally: Tally, phase: Phase) -> bool:
    """Return whether all messages and certificates in a tally are known to have one value."""
    return len(tally.weights) == 1 and phase.holds is bytes


def _recount(tally: Tally, phase: Phase, value: bytes, voters: Electorate) -> int:
    """Return the weight of the messages in a tally that have one of its certified values."""
    if _is_unanimous(tally, phase):
        return tally.counted
    return voters.weight([who for who, each in tally.by.items() if each.value == value])


class Tallies:
    """A validator's received messages and certificates, which the caller has validated."""

    def __init__(self, electorate: Electorate, *, chained: bool) -> None:
        self.slots: dict[Slot, Tally] = {}
        self.final = electorate.genesis
        self.quorum_of: Callable[[Phase, Electorate], int]
        self.thresholds_of: Callable[[Phase, Electorate], tuple[int, ...]] | None = None
        """Returns the ascending weights that the rules wait for in a phase, if they state any."""
        self.electorate = electorate
        self.current = electorate
        """The validator set of the height after the final block."""
        self.chained = chained
        self._quorums: dict[tuple[Phase, int], int] = {}
        self._thresholds: dict[tuple[Phase, int], tuple[int, ...]] = {}
        self._high: dict[Phase, Certificate] = {}
        self._recent: dict[Phase, list[Certificate]] = {}
        """Certificates from the final block on, for the phases passed to `certificates`."""
        self._top: dict[Phase, tuple[int, int]] = {}
        """The highest (height, view) seen, for the phases passed to `ahead`."""
        self._beyond: dict[Phase, int] = {}
        """The last `above` that was passed to `ahead`, by phase."""
        self._news: dict[Phase, list[Word]] = {}
        """The messages that the rules have not fetched yet, for the phases passed to `news`."""
        self.eager = False
        """Whether the rules are applied after every ballot, and not only from a quorum on."""
        self.is_settled = False
        """Whether a pass over the rules would do nothing until a weight reaches a threshold."""

    def become(self, other: Tallies) -> None:
        """Copy the state of `other`. Its tallies are not copied, so they must be `shared`."""
        self.slots = other.slots.copy()
        self.final = other.final
        self.eager = other.eager
        self._quorums = other._quorums.copy()
        self._high = other._high.copy()
        self._top = other._top.copy()
        self._beyond = other._beyond.copy()
        self._recent = {phase: each.copy() for phase, each in other._recent.items()}
        self._news = {phase: each.copy() for phase, each in other._news.items()}

    # Queries by rules

    def said(self, phase: Phase, view: Unchecked[int], height: Unchecked[int] = 0) -> Tally:
        """Return the tally of one phase, view and height.

        It has the signed messages (`by`), their `weight`, and the `value` that a quorum signed.
        """
        return self.slots.get((phase, view, height), _NOTHING)

    def news(self, phase: Phase) -> list[Word]:
        """Return the messages of a phase that have arrived since the last call, in any view.

        The phase must hold neither bytes nor blocks. The first call returns nothing.
        """
        found = self._news.get(phase, [])
        self._news[phase] = []
        return found

    def high(self, phase: Phase) -> Certificate:
        """Return the highest certificate of a phase, by height and then view, ignoring NIL.

        Initially this is the certificate of the genesis block, in view 0.
        """
        known = self._high.get(phase)
        if known is None:
            known = self._high[phase] = Certificate(phase, 0, 0, self.electorate.genesis.id)
        return known

    def certificates(self, phase: Phase) -> list[Certificate]:
        """Return the certificates of a phase from the final block on, in order of arrival."""
        if phase not in self._recent:
            tallies = [tally for slot, tally in self.slots.items() if slot[0] is phase]
            held = [each for tally in tallies for each in tally.certificates.values()]
            self._recent[phase] = [c for c in held if self.age(c.view, c.height) <= 0]
        return self._recent[phase].copy()

    def certificate(self, phase: Phase, block: Unchecked[Block]) -> Certificate | None:
        """Return the certificate that a block received in the view of its proposal, or None."""
        if not block.height:
            return Certificate(phase, 0, 0, block.id)
        return self.slots.get((phase, block.view, block.epoch), _NOTHING).certificates.get(block.id)

    def ahead(self, phase: Phase, above: Unchecked[int], height: Unchecked[int] = 0) -> int:
        """Return the highest view after `above` that more than f of the weight has reached, or 0.

        A validator has reached a view if it signed a message of `phase` in that view or a later
        one.
        """
        above, height = int(above), int(height)
        top = self._top.get(phase)
        if top is None:
            positions = [(slot[2], slot[1]) for slot in self.slots if slot[0] is phase]
            top = self._top[phase] = max(positions, default=(0, 0))
        self._beyond[phase] = above
        if top[0] < height or (top[0] == height and top[1] <= above):
            return 0
        views = [s[1] for s in self.slots if s[0] is phase and s[1] > above and s[2] == height]
        there: list[ValidatorId] = []
        voters = self.electorate.at(height)
        for view in sorted(views, reverse=True):
            tally = self.slots[phase, view, height]
            there += tally.by
            if max(tally.weight, voters.weight(there)) > voters.faults:
                return int(view)
        return 0

    # Counting

    def age(self, view: int, height: int) -> int:
        """Return how far a message of this view and height lies behind the last final block.

        The distance is in heights if the message has a height and the blocks form a chain, and
        otherwise in views.
        """
        return self.final.height - height if height and self.chained else self.final.view - view

    def on_commit(self, final: Block) -> None:
        """Record a new final block, and drop older certificates from the lists of recent ones."""
        self.final = final
        for recent in self._recent.values():
            recent[:] = [c for c in recent if self.age(c.view, c.height) <= 0]

    def quorum(self, phase: Phase, height: int = 0) -> int:
        """Return the weight that a certificate of this phase and height needs."""
        voters = self.electorate.at(height)
        known = self._quorums.get((phase, voters.height))
        if known is None:
            known = self._quorums[phase, voters.height] = self.quorum_of(phase, voters)
        return known

    def _thresholds_at(self, phase: Phase, height: int) -> tuple[int, ...]:
        """Return the thresholds of a phase and height, or nothing if the rules state none."""
        if self.thresholds_of is None:
            return ()
        voters = self.electorate.at(height)
        known = self._thresholds.get((phase, voters.height))
        if known is None:
            known = self._thresholds[phase, voters.height] = self.thresholds_of(phase, voters)
        return known

    def _room_below(self, thresholds: tuple[int, ...], tally: Tally, slot: Slot) -> int:
        """Return the least weight of further messages that may take a count to a threshold.

        The messages may have any values. A count is the weight of one value or of several.
        """
        if not self.is_settled or slot[1] > self._beyond.get(slot[0], FARTHEST):
            return 0
        if tally.weights and not _is_unanimous(tally, slot[0]):
            return 0
        room = thresholds[0]
        for threshold in thresholds:
            # A received certificate may have raised `weight` above `counted`.
            if threshold > tally.weight:
                return min(room, threshold - tally.weight)
            if threshold > tally.counted:
                room = min(room, threshold - tally.counted)
        return room

    def share(self, slot: Slot, tally: Tally) -> bool:
        """Store `tally` for a (phase, view, height) that has none yet; return whether it was."""
        before = len(self.slots)
        self.slots.setdefault(slot, tally)
        if len(self.slots) == before:
            return False
        if slot[0] in self._top:
            self._top[slot[0]] = max(self._top[slot[0]], (slot[2], slot[1]))
        return True

    def add(self, signed: Word, formed: list[Any]) -> bool:
        """Count a signed message, and return whether the protocol's rules must be applied.

        If the message completes a certificate, that is appended to `formed`.
        """
        fields: tuple[Any, ...] = signed  # Compiled code finds a subclass's fields slowly by name.
        phase = type(signed)
        value = fields[2]
        by = fields[3]
        slot: Slot = (phase, fields[0], fields[1])
        tally = self.slots.get(slot)
        if tally is None:
            # Do not reopen a slot that has been pruned.
            if self.age(signed.view, signed.height) > KEPT_BEHIND:
                return False
            self.share(slot, tally := Tally())
        elif tally.closed or by in tally._by:
            # Only a validator's first message counts, so no validator adds its weight twice.
            return False
        elif tally.shared:
            tally = self.slots[slot] = tally.copy()
        tally._by[by] = signed
        voters = self.electorate.at(fields[1]) if self.electorate.later else self.electorate
        weight = voters.weights[by]
        thresholds = self._thresholds_at(phase, fields[1])
        is_awaited = not thresholds or weight >= self._room_below(thresholds, tally, slot)
        tally.counted = counted = tally.counted + weight
        if counted > tally.weight:
            tally.weight = counted
        if type(value) is not bytes:
            # Only values that are bytes form certificates. The rules evaluate the others.
            if phase in self._news:
                self._news[phase].append(signed)
            return is_awaited
        if not tally.quorum:
            tally.quorum = self.quorum(phase, fields[1])
            tally.eager = not isinstance(signed, Ballot)
        if tally.certificate is not None and value in tally.certificates:
            # The value is already certified, perhaps by a received certificate that includes this
            # signer. Recount instead of adding, so that it is not counted twice.
            tally.weights[value] = max(_recount(tally, phase, value, voters), tally.weights[value])
        else:
            tally.weights[value] = agreed = tally.weights.get(value, 0) + weight
            if counted < tally.quorum and not thresholds:
                # Below a quorum, a ballot matters only to rules that use f, n or `ahead`.
                return self.eager or tally.eager or fields[0] > self._beyond.get(phase, FARTHEST)
            if agreed < tally.quorum:
                return is_awaited
            formed.append(made := self._build_certificate(signed, tally))
            tally.certify(made, agreed)
            self._update_high_and_recent(made)
        if not (self.eager or tally.eager or thresholds) and tally.quorum >= voters.quorum:
            tally.close()
        return is_awaited

    def room_for(self, signed: Word) -> int:
        """Return the weight at which further ballots in this one's slot need the rules applied.

        As long as their total weight stays below it and no other event comes between them, a driver
        may collect such ballots and pass them to `add_all`.
        """
        fields: tuple[Any, ...] = signed
        slot: Slot = (type(signed), fields[0], fields[1])
        tally = self.slots.get(slot)
        if tally is None or tally.shared:
            return 0
        if tally.closed:
            return UNLIMITED
        if thresholds := self._thresholds_at(slot[0], slot[2]):
            return self._room_below(thresholds, tally, slot)
        if self.eager or tally.eager or tally.certificate is not None:
            return 0
        if fields[0] > self._beyond.get(type(signed), FARTHEST):
            return 0
        return tally.quorum - tally.counted

    def add_all(self, ballots: list[Any]) -> None:
        """Count ballots of one open slot that stay within `room_for`, as `add` would each one."""
        first: tuple[Any, ...] = ballots[0]
        tally = self.slots[type(first), first[0], first[1]]
        by = tally._by
        weights = tally.weights
        certified = [(each, weights[each]) for each in tally.certificates]
        voters = self.electorate.at(first[1])
        of = voters.weights
        value = first[2]
        agreed = 0
        for ballot in ballots:
            fields: tuple[Any, ...] = ballot
            known = len(by)
            by.setdefault(fields[3], ballot)
            if len(by) == known:
                continue
            if fields[2] is not value:
                if agreed:
                    weights[value] = weights.get(value, 0) + agreed
                value = fields[2]
                agreed = 0
            signer: int = fields[3]
            weight = of[signer]
            agreed += weight
            tally.counted += weight
        if agreed:
            weights[value] = weights.get(value, 0) + agreed
        tally.weight = max(tally.weight, tally.counted)
        for each, before in certified:
            weights[each] = max(_recount(tally, type(ballots[0]), each, voters), before)

    def _build_certificate(self, last: Word, tally: Tally) -> Certificate:
        """Build the certificate from all signed messages that have the same value as `last`."""
        value = last.value
        by_signer: list[Any] = [None] * self.electorate.size
        for message in tally._by.values():
            fields: tuple[Any, ...] = message
            if fields[2] is value or fields[2] == value:
                who: int = fields[3]
                by_signer[who] = fields[5]
        signers = 0
        for first in range(0, len(by_signer), _WORD_BITS):
            word = 0
            for who in range(first, min(first + _WORD_BITS, len(by_signer))):
                word |= (by_signer[who] is not None) << (who - first)
            signers |= word << first
        signatures = self.electorate.intern(tuple([each for each in by_signer if each is not None]))
        made = (type(last), last.view, last.height, value, signers, signatures)
        return tuple.__new__(Certificate, made)

    def adopt(self, certificate: Certificate, slot: Slot, alone: Tally) -> bool:
        """Store a certificate from a peer, and return whether it is new."""
        if not self.share(slot, alone):
            if certificate.value in self.slots[slot].certificates:
                return False
            tally = self.slots[slot] = self.slots[slot].copy()
            tally.certify(certificate, alone.weight)
        self._update_high_and_recent(certificate)
        return True

    def _update_high_and_recent(self, new: Certificate) -> None:
        phase, view, height, value, _, _ = new
        if phase in self._recent and self.age(view, height) <= 0:
            self._recent[phase].append(new)
        high = self._high.get(phase) or self.high(phase)
        if value and (view > high.view if height == high.height else height > high.height):
            self._high[phase] = new

    def forget(self) -> None:
        """Drop the messages of old views and heights, and limit the rest per signer.

        A validator that floods its peers therefore cannot displace the messages of another.
        """
        self.slots = {slot: self.slots[slot] for slot in self.recent_slots(self.slots)}
        if len(self.slots) > 2 * KEPT_OF_EACH:
            for slot in self._surplus_slots(list(self.slots)):
                del self.slots[slot]
        self._top.clear()
        self._recent.clear()

    def drop(self, phase: Phase) -> None:
        """Lose all messages and certificates of a phase, as a restart may."""
        self.slots = {slot: tally for slot, tally in self.slots.items() if slot[0] is not phase}
        self._high.pop(phase, None)
        self._recent.pop(phase, None)
        self._top.pop(phase, None)

    def recent_slots(self, slots: dict[Slot, Any]) -> list[Slot]:
        """Return the (phase, view, height) keys at most `KEPT_BEHIND` behind the final block."""
        view = self.final.view - KEPT_BEHIND
        height = self.final.height - KEPT_BEHIND
        return [s for s in slots if (s[2] >= height if s[2] and self.chained else s[1] >= view)]

    def _surplus_slots(self, slots: list[Slot]) -> dict[Slot, None]:
        """Return the (phase, view, height) keys to drop: those not among any signer's newest."""
        # If blocks form a DAG, a validator may sign one message for each block of a view.
        each = KEPT_OF_EACH * (1 if self.chained else self.electorate.size)
        counts: dict[Slot, int] = {}
        found: dict[Slot, None] = {}
        for slot in sorted(slots, key=lambda slot: (self.age(slot[1], slot[2]), -slot[1])):
            tally = self.slots[slot]
            found[slot] = None
            for who in [-1] if tally.certificates else list(tally.by):
                count = counts[slot[0], who] = counts.get((slot[0], who), 0) + 1
                if count <= each + KEPT_CERTIFICATES * (who < 0):
                    found.pop(slot, None)
        return found

    def block_ids(self) -> list[bytes]:
        """Return the ids of the blocks that the stored messages propose or certify."""
        found = [certificate.value for certificate in self._high.values()]
        for slot, tally in self.slots.items():
            found += tally.certificates
            if slot[0].holds is Block:
                found += [signed.value.id for signed in tally.by.values()]
        return found

    # Retransmission

    def missing(self) -> Missing:
        """Return a request for lost messages, listing those received from the final block on."""
        heard = {(c.phase, c.view, c.height): (0, 1) for c in self._high.values()}
        for slot, tally in self.slots.items():
            if self.age(slot[1], slot[2]) <= 0:
                bitmap = sum([1 << who for who in tally.by])
                heard[slot[0], slot[1], slot[2]] = (bitmap, len(tally.certificates))
        listed = tuple([(s[0], s[1], s[2], has[0], has[1]) for s, has in heard.items()])
        return Missing(self.final.view, self.final.height, listed[:MISSING_SLOTS], False)

    def missing_at_peer(self, request: Missing, me: ValidatorId) -> list[Any]:
        """Return the certificates and signed messages that the sender of `request` is missing."""
        theirs = {entry[:3]: entry[3:] for entry in request.heard}
        found: list[Any] = []
        for high in self._high.values():
            behind = self.age(high.view, high.height) > 0 and request.height < self.final.height
            if request.of_others and high.signers and behind and high[:3] not in theirs:
                found.append(high)
        for slot, tally in self.slots.items():
            phase, view, height = slot
            past = height < request.height if height and self.chained else view < request.view
            if past or self.age(view, height) > 0:
                continue
            heard, certified = theirs.get((phase, view, height), (0, 0))
            if request.of_others and len(tally.certificates) > certified:
                found += tally.certificates.values()
            settled = certified or (request.of_others and tally.certificates)
            if not (settled and issubclass(phase, Ballot)):
                asked = list(tally.by) if request.of_others else [me]
                found += [tally.by[i] for i in asked if i in tally.by and not heard >> i & 1]
        return found
