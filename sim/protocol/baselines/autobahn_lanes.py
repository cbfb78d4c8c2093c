"""Autobahn's data layer (section 5.1 of the paper): every validator has a lane of its own batches.

A car names the next batches of a lane, up to a size. A validator votes for it once it holds them,
and more than f votes are a proof of availability. The next car waits for that proof, so an overload
waits in the mempool. Lanes grow whether or not consensus makes progress. A place in a lane is the
number of its owner's next transaction.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.protocol.rules import Ballot, Certificate, Rules, Word
from sim.protocol.types import PayloadRef, new_tuple
from sim.protocol.words import FARTHEST, Phase

if TYPE_CHECKING:
    from sim.protocol.hosting.replica import Replica

_LONGEST_LIFE = 256
"""The most slots for which a car asks to be kept, besides those of every message."""


class Car(Word):
    """Batches as (first transaction, last transaction, bytes), with the lane's latest proof of
    availability attached. A car without batches only announces that proof."""

    holds = tuple[tuple[int, int, int], ...]


class Stored(Ballot):
    """A vote for a car, sent to the lane's owner. Its view is (place after the car) x n + lane."""


class Lanes(Rules):
    """A validator's own lane, and what it knows of the others."""

    car_size_bytes: int = 500_000

    def __init__(self, replica: Replica) -> None:
        super().__init__(replica)
        self.holds = replica.transactions.holds
        self._blocks = replica.blocks
        self._changed = replica.transactions.changed_lanes
        """The lanes whose car may have become answerable."""

    def start(self) -> None:
        """Initialise every lane as empty, with no proofs of availability."""
        self._lanes = self.n
        self.tips = [0] * self._lanes
        """The place that each lane has reached with its latest car, certified or not."""
        self.available: dict[int, Certificate] = {}
        """The latest proof of availability of each lane."""
        self._unanswered: dict[int, Word] = {}
        self._seen_final = self.final
        self._cars = self._life = 0
        self._awaited: tuple[int, int] | None = None
        """The view and height of the votes that this validator's latest car waits for."""

    def quorum_of(self, phase: Phase) -> int:
        return self.f + 1 if phase is Stored else self.quorum

    def certified(self, lane: int) -> int:
        """Return the place up to which a lane is known to be available."""
        final = self._blocks.tip.next_tx[lane]
        proof = self.available.get(lane)
        return max(final, proof.view // self._lanes) if proof else final

    def open_proofs(self) -> list[Certificate]:
        """Return the proofs of availability that reach beyond the final block."""
        final = self._blocks.tip.next_tx
        proofs = sorted(self.available.items())
        return [proof for lane, proof in proofs if proof.view // self._lanes > final[lane]]

    def note_proofs(self, word: Word) -> None:
        """Keep the proofs of availability that are attached to a message."""
        for proof in word.proof:
            if isinstance(proof, Certificate) and proof.phase is Stored:
                place, lane = divmod(proof.view, self._lanes)
                if place > self.certified(lane):
                    self.available[lane] = proof
                    self._changed.add(lane)

    def run_lanes(self) -> None:
        """Vote for the cars whose batches are here, and extend this validator's lane."""
        for car in self.news(Car):
            self.note_proofs(car)
            if car.value and car.view >= self._unanswered.get(car.by, car).view:
                self._unanswered[car.by] = car
                self.tips[car.by] = max(self.tips[car.by], car.value[-1][1] + 1)
                self._changed.add(car.by)
        if self._seen_final is not self.final:
            self._seen_final = self.final
            self._changed.update(self._unanswered)
        if self._changed:
            self._answer_cars()
        self._extend()

    def _answer_cars(self) -> None:
        """Look at the unanswered cars of the lanes that have changed, in order of arrival."""
        changed = self._changed
        changed.intersection_update(self._unanswered)
        # The filter is lazy, because `holds` may add lanes.
        for lane in filter(changed.__contains__, list(self._unanswered)):
            changed.remove(lane)
            car = self._unanswered[lane]
            refs = tuple([new_tuple(PayloadRef, (lane, *each)) for each in car.value])
            if self._continues(refs, self.certified(lane)) and self.holds(refs):
                del self._unanswered[lane]
                self.say(Stored, self._view_after(refs), height=car.height, to=lane)

    def _view_after(self, refs: tuple[PayloadRef, ...]) -> int:
        """Return the view of the votes for a car with these batches."""
        return (refs[-1].last + 1) * self._lanes + refs[-1].gateway

    def _continues(self, refs: tuple[PayloadRef, ...], place: int) -> bool:
        """Return whether batches follow the certified part of their lane without a gap."""
        for _, first, last, _ in refs:
            if not 0 <= first <= place or last < first:
                return False
            place = last + 1
        return place * self._lanes < FARTHEST

    def _next_car(self, waiting: tuple[PayloadRef, ...]) -> tuple[PayloadRef, ...]:
        """Return the first waiting batches, up to the one that fills a car.

        Voters wait for the batches of a tip without a proof. If a car named a whole backlog, that
        wait would outlast the view timer.
        """
        size_bytes = 0
        for count, ref in enumerate(waiting, start=1):
            size_bytes += ref.size_bytes
            if size_bytes >= self.car_size_bytes:
                return waiting[:count]
        return waiting

    def _extend(self) -> None:
        """Send the next car once the last one is certified or final, or a timer has expired."""
        proof = None
        if self._awaited is not None:
            proof = self.said(Stored, *self._awaited).certificate
            if proof is not None:
                self.available[self.me] = proof
                self._changed.add(self.me)
            is_open = self._awaited[0] // self._lanes > self.certified(self.me)
            if is_open and not self.timer("car", self.reply_patience(), self._cars):
                return
        if (waiting := self.own_batches(self.certified(self.me))) is None:
            return
        if not waiting and self._awaited is None:
            return
        refs = self._next_car(waiting)
        if self._awaited is not None and proof is None:
            # Messages are dropped 16 slots after their height, which a distant lane may exceed.
            self._life = min(2 * self._life + 16, _LONGEST_LIFE)
        height = self.final.height + 1 + self._life
        if refs or proof:
            self._cars += 1
            value = tuple((ref.first, ref.last, ref.size_bytes) for ref in refs)
            self.say(Car, self._cars, value, height, proof=[self.available.get(self.me)])
        self._awaited = (self._view_after(refs), height) if refs else None
