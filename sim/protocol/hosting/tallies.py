"""What one validator has heard, counted by phase, view and height; and what a peer lacks of it.

Owns certificates, and the bounds on what is kept. Must not know blocks, timers or effects.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, TypeAlias

from sim.protocol.hosting.electorate import Electorate
from sim.protocol.types import Block, ValidatorId
from sim.protocol.words import FARTHEST, Ballot, Certificate, Missing, Phase, Word

Slot: TypeAlias = tuple[Any, ...]
"""Phase, view and height: each validator says one word in it."""

KEPT_BEHIND: Final = 16
"""Views, or heights, below the final block of which words are kept."""
KEPT_OF_EACH: Final = 64
"""Words without a certificate that are kept of one validator and phase: its highest."""
KEPT_CERTIFICATES: Final = 1024
"""Certificates of one phase that are kept beyond that, while nothing becomes final."""


class Tally:
    """What was said of one phase in one view and height."""

    def __init__(self, shared: bool = False) -> None:
        self.shared = shared
        """Whether other validators hold it too: who hears more takes a copy."""
        self.closed = False
        """Whether further words can't matter: they are ballots, and a quorum has agreed."""
        self.eager = False
        self.quorum = 0
        """Both known once a word was counted here: whether each matters, and a quorum's weight."""
        self.by: dict[ValidatorId, Word] = {}
        """The first word of each validator."""
        self.counted = 0
        """Their weight."""
        self.weight = 0
        """Weight of all who are known to have spoken, by their words or by a certificate."""
        self.weights: dict[bytes, int] = {}
        """The same for each value that is bytes."""
        self.value: bytes | None = None
        """What a quorum agreed on first; None if on nothing yet."""
        self.certificate: Certificate | None = None
        self.certificates: dict[bytes, Certificate] = {}
        """By value: quorums that need not overlap can agree on several."""
        self.numbers: Any = None
        """What `explore` compares a shared tally by."""

    def copy(self) -> Tally:
        own = Tally()
        own.by, own.weights = self.by.copy(), self.weights.copy()
        own.counted, own.weight, own.value = self.counted, self.weight, self.value
        own.certificate, own.certificates = self.certificate, self.certificates.copy()
        return own

    def certify(self, certificate: Certificate, weight: int) -> None:
        value = certificate.value
        self.certificates[value], self.weights[value] = certificate, weight
        self.weight = max(self.weight, weight)
        if self.certificate is None:
            self.certificate, self.value = certificate, value


_NOTHING: Final = Tally()


class Tallies:
    """All that a validator has heard. It takes words and certificates that were checked."""

    def __init__(self, electorate: Electorate, *, chained: bool) -> None:
        self.slots: dict[Slot, Tally] = {}
        self.final = electorate.genesis
        self.quorum_of: Callable[[Phase], int]
        self.electorate = electorate
        self.chained = chained
        self._quorums: dict[Phase, int] = {}
        self._high: dict[Phase, Certificate] = {}
        self._recent: dict[Phase, list[Certificate]] = {}
        """Of the phases whose `certificates` were asked for."""
        self._top: dict[Phase, tuple[int, int]] = {}
        """Of the phases for which `ahead` was asked: the highest height and view spoken of."""
        self._beyond: dict[Phase, int] = {}
        """And the view that it was last asked about."""
        self.eager = False
        """Whether rules are applied after every ballot."""

    def become(self, other: Tallies) -> None:
        """Take on the state of another, all of whose tallies are `shared`."""
        self.slots, self.final, self.eager = other.slots.copy(), other.final, other.eager
        self._quorums, self._high = other._quorums.copy(), other._high.copy()
        self._top, self._beyond = other._top.copy(), other._beyond.copy()
        self._recent = {phase: each.copy() for phase, each in other._recent.items()}

    # -- what rules ask -------------------------------------------------------------------------

    def said(self, phase: Phase, view: int, height: int = 0) -> Tally:
        """Return what was heard of a phase: `by` whom, its `weight`, the `value` of a quorum."""
        return self.slots.get((phase, view, height), _NOTHING)

    def high(self, phase: Phase) -> Certificate:
        """Return the highest certificate of a phase, by height and then view; none for NIL.

        At first that is the one of the first block, in view 0.
        """
        known = self._high.get(phase)
        if known is None:
            known = self._high[phase] = Certificate(phase, 0, 0, self.electorate.genesis.id)
        return known

    def certificates(self, phase: Phase) -> list[Certificate]:
        """Return the certificates of a phase from the final block on, as they came."""
        if phase not in self._recent:
            tallies = [tally for slot, tally in self.slots.items() if slot[0] is phase]
            held = [each for tally in tallies for each in tally.certificates.values()]
            self._recent[phase] = [c for c in held if self.age(c.view, c.height) <= 0]
        return self._recent[phase].copy()

    def certificate(self, phase: Phase, block: Block) -> Certificate | None:
        """Return the certificate that a block got in the view of its proposal, or None."""
        if not block.height:
            return Certificate(phase, 0, 0, block.id)
        return self.slots.get((phase, block.view, block.epoch), _NOTHING).certificates.get(block.id)

    def ahead(self, phase: Phase, above: int, height: int = 0) -> int:
        """Return the highest view beyond `above` that more than f have reached in a phase, or 0."""
        top = self._top.get(phase)
        if top is None:
            spoken = [(slot[2], slot[1]) for slot in self.slots if slot[0] is phase]
            top = self._top[phase] = max(spoken, default=(0, 0))
        self._beyond[phase] = above
        if top[0] < height or (top[0] == height and top[1] <= above):
            return 0
        views = [s[1] for s in self.slots if s[0] is phase and s[1] > above and s[2] == height]
        there: list[ValidatorId] = []
        for view in sorted(views, reverse=True):
            tally = self.slots[phase, view, height]
            there += tally.by
            if max(tally.weight, self.electorate.weight(there)) > self.electorate.faults:
                return int(view)
        return 0

    # -- hearing --------------------------------------------------------------------------------

    def age(self, view: int, height: int) -> int:
        """Return how far a word lies below the final block: by its height, if it has one."""
        return self.final.height - height if height and self.chained else self.final.view - view

    def settle(self, final: Block) -> None:
        """Take in the block that has become final last."""
        self.final = final
        for recent in self._recent.values():
            recent[:] = [c for c in recent if self.age(c.view, c.height) <= 0]

    def quorum(self, phase: Phase) -> int:
        """Return the weight that makes a certificate of a phase."""
        known = self._quorums.get(phase)
        if known is None:
            known = self._quorums[phase] = self.quorum_of(phase)
        return known

    def share(self, slot: Slot, tally: Tally) -> bool:
        """Take a tally for a slot of which nothing was heard yet; return whether that was so."""
        before = len(self.slots)
        self.slots.setdefault(slot, tally)
        if len(self.slots) == before:
            return False
        if slot[0] in self._top:
            self._top[slot[0]] = max(self._top[slot[0]], (slot[2], slot[1]))
        return True

    def add(self, word: Word, formed: list[Any]) -> bool:
        """Count a word; return whether rules may care. A new certificate is added to `formed`."""
        phase, by, value = type(word), word.by, word.value
        slot: Slot = (phase, word.view, word.height)
        tally = self.slots.get(slot)
        if tally is None:
            if self.age(word.view, word.height) > KEPT_BEHIND:
                return False
            self.share(slot, tally := Tally())
        elif tally.closed or by in tally.by:
            return False
        elif tally.shared:
            tally = self.slots[slot] = tally.copy()
        tally.by[by] = word
        weight = self.electorate.weights[by]
        tally.counted = counted = tally.counted + weight
        if counted > tally.weight:
            tally.weight = counted
        if type(value) is not bytes:
            return True
        if not tally.quorum:
            tally.quorum, tally.eager = self.quorum(phase), not isinstance(word, Ballot)
        if tally.certificate is not None and value in tally.certificates:
            same = [who for who, said in tally.by.items() if said.value == value]
            tally.weights[value] = max(self.electorate.weight(same), tally.weights[value])
        else:
            tally.weights[value] = agreed = tally.weights.get(value, 0) + weight
            if counted < tally.quorum:
                return self.eager or tally.eager or word.view > self._beyond.get(phase, FARTHEST)
            if agreed < tally.quorum:
                return True
            formed.append(made := _assembled(word, tally))
            tally.certify(made, agreed)
            self._rank(made)
        tally.closed = not (self.eager or tally.eager) and tally.quorum >= self.electorate.quorum
        return True

    def adopt(self, certificate: Certificate, slot: Slot, alone: Tally) -> bool:
        """Keep a certificate that a peer has sent; return whether it is new."""
        if not self.share(slot, alone):
            if certificate.value in self.slots[slot].certificates:
                return False
            tally = self.slots[slot] = self.slots[slot].copy()
            tally.certify(certificate, alone.weight)
        self._rank(certificate)
        return True

    def _rank(self, new: Certificate) -> None:
        phase, view, height, value, _, _ = new
        if phase in self._recent and self.age(view, height) <= 0:
            self._recent[phase].append(new)
        high = self._high.get(phase) or self.high(phase)
        if value and (view > high.view if height == high.height else height > high.height):
            self._high[phase] = new

    def forget(self) -> None:
        """Drop what is old. The rest is bounded by who has said it: no flood crowds anybody out."""
        self.slots = {slot: self.slots[slot] for slot in self.young(self.slots)}
        if len(self.slots) > 2 * KEPT_OF_EACH:
            for slot in self._surplus(list(self.slots)):
                del self.slots[slot]
        self._top.clear()
        self._recent.clear()

    def young(self, slots: dict[Slot, Any]) -> list[Slot]:
        """Return the slots whose `age` lets them be kept."""
        view, height = self.final.view - KEPT_BEHIND, self.final.height - KEPT_BEHIND
        return [s for s in slots if (s[2] >= height if s[2] and self.chained else s[1] >= view)]

    def _surplus(self, slots: list[Slot]) -> dict[Slot, None]:
        """Return the slots that are among the highest of none who has spoken in them."""
        # In a graph of blocks a validator may speak once for each block of a view.
        each = KEPT_OF_EACH * (1 if self.chained else self.electorate.size)
        counts: dict[Slot, int] = {}
        found: dict[Slot, None] = {}
        for slot in sorted(slots, key=lambda slot: (self.age(slot[1], slot[2]), -slot[1])):
            tally, found[slot] = self.slots[slot], None
            for who in [-1] if tally.certificates else list(tally.by):
                count = counts[slot[0], who] = counts.get((slot[0], who), 0) + 1
                if count <= each + KEPT_CERTIFICATES * (who < 0):
                    found.pop(slot, None)
        return found

    def block_ids(self) -> list[bytes]:
        """Return the ids of the blocks that were proposed or certified, as far as that is kept."""
        found = [certificate.value for certificate in self._high.values()]
        for slot, tally in self.slots.items():
            found += tally.certificates
            if slot[0].holds is Block:
                found += [word.value.id for word in tally.by.values()]
        return found

    # -- repairs --------------------------------------------------------------------------------

    def missing(self) -> Missing:
        """Return a request that lists what was heard from the final block on."""
        heard = {(c.phase, c.view, c.height): (0, 1) for c in self._high.values()}
        for slot, tally in self.slots.items():
            if self.age(slot[1], slot[2]) <= 0:
                bitmap = sum([1 << who for who in tally.by])
                heard[slot[0], slot[1], slot[2]] = (bitmap, len(tally.certificates))
        listed = tuple([(s[0], s[1], s[2], has[0], has[1]) for s, has in heard.items()])
        return Missing(self.final.view, self.final.height, listed, False)

    def lacking(self, request: Missing, me: ValidatorId) -> list[Any]:
        """Return the certificates and the words that a peer asks for."""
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


def _assembled(last: Word, tally: Tally) -> Certificate:
    """Return the certificate of all words that say the same as the `last`."""
    signers, signatures, value = 0, [], last.value
    for who in sorted(tally.by):
        word = tally.by[who]
        if word.value == value:
            signers |= 1 << who
            signatures.append(word.signature)
    fields = (type(last), last.view, last.height, value, signers, tuple(signatures))
    return tuple.__new__(Certificate, fields)
