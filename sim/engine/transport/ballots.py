"""Count votes and timeouts in bulk, without an event or a call of the validator for each.

When all validators vote to all, nearly every ballot changes nothing but a count. A validator's
state machine says how much more weight it can count before it must act: its *room*.
Ballots wait in a `BallotBuffer`, each with the time and turn at which its verification ends, and
only the first one that exceeds the room is an event. Two rules make the result the same as that of
one event per ballot:

- Before the validator handles any event, and before anything reads its state, it counts the ballots
  whose time and turn have passed.
- After that, the room is asked for again, and the first ballot that exceeds it becomes an event.

Only an unwrapped validator has room. One that is under attack, runs on a faulty machine or acts in
rounds sees each ballot as an event, and so does every receiver of a ballot that may be forged.
"""

from __future__ import annotations

from typing import Any, Final

from sim.compiled.arrays import IS_PACKED, append, i64, vec
from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.transmission import BallotGroup, Transmission
from sim.protocol.hosting.gate import is_plain
from sim.protocol.hosting.replica import Replica
from sim.protocol.hosting.tallies import UNLIMITED
from sim.protocol.messages import TimeoutMessage, is_statement
from sim.protocol.validator import Validator
from sim.protocol.words import Ballot

_GROUPS_KEPT: Final = 256
_FORMS: Final = 16
"""The most forms of one group. Ballots of further forms are events."""
_BUFFERS: Final = 8
"""The most buffers of one validator, since each of its events visits all of them."""
_MARKS: Final = 3
"""The numbers that a buffer keeps per ballot: when it is verified, its turn, and its origin."""
_SIGNER_BITS: Final = 20
_PER_PAIR: Final = 1 << _SIGNER_BITS
_SIGNER_MASK: Final = _PER_PAIR - 1
"""The origin of a ballot is its signer in these bits, and its region pair above them."""
_EVENT: Final = -1
"""Replaces the origin of a ballot that is in the event queue."""


class BallotGroups:
    """The groups of the latest ballots."""

    def __init__(self, validators: int) -> None:
        self._validators = validators
        self._known: dict[object, BallotGroup] = {}

    def enrol(self, sent: Transmission) -> None:
        """Group a broadcast vote or timeout with those of the same view, for counting in bulk."""
        message = sent.message
        sender = sent.sender
        slot: Any
        form: Any = None
        if isinstance(message, Ballot) and is_plain(message, sender) and is_statement(message):
            slot = (type(message), message.view, message.height)
        elif isinstance(message, TimeoutMessage) and message.timeout.signer == sender:
            timeout = message.timeout
            slot = (timeout.epoch, timeout.view)
            form = (timeout.high_qc_view, timeout.high_qc_block)
        else:
            return
        group = self._known.get(slot)
        if group is None or group.ballots[sender] is not None:
            if len(self._known) >= _GROUPS_KEPT:
                self._known.clear()
            group = BallotGroup(slot, self._validators, sent.flow, sent.size_bytes)
            self._known[slot] = group
        if form not in group.forms:
            if len(group.forms) == _FORMS:
                return
            group.forms.append(form)
            group.examples.append(message)
        group.ballots[sender] = message
        sent.group = group
        sent.form = 1 << group.forms.index(form)


class BallotBuffer:
    """The ballots of one group that a validator has received in one `life` and not yet counted.

    They are in the order in which their verification ends. Those before the first event among them
    weigh less than the room.
    """

    __slots__ = (
        "_first",
        "_has_event",
        "_last_ns",
        "_marks",
        "_room",
        "_weight",
        "_weights",
        "forms",
        "group",
        "life",
    )

    def __init__(self, group: BallotGroup, life: int) -> None:
        self.group = group
        self.forms = 0
        """A bit for each form of ballot that `_room` holds for."""
        self._room = self._weight = self._last_ns = 0
        self._weights: tuple[int, ...] = ()
        self._has_event = False
        self._marks = vec[i64](capacity=_MARKS * len(group.ballots)) if IS_PACKED else vec[i64]()
        self._first: i64 = 0
        """The index in `_marks` of the first ballot that has not been counted."""
        self.life = life

    def size(self) -> int:
        """Return the number of ballots."""
        return (len(self._marks) - self._first) // _MARKS

    def accepts(self, form: int, validator: object) -> bool:
        """Return whether `validator` has room for ballots of a form. Ask it only the first time."""
        if self.forms & form:
            return True
        room, weights = _room(validator, self.group.examples[form.bit_length() - 1])
        if room <= 0 or (self.forms and room < self._room):
            return False
        if not self.forms:
            self._room = room
            self._weights = weights
        self.forms |= form
        return True

    def add(self, signer: int, pair: int, done_ns: int, turn: int) -> bool:
        """Take a ballot that is verified at `done_ns`. Return False if it needs an event."""
        if done_ns < self._last_ns:
            return False
        self._last_ns = done_ns
        origin = pair * _PER_PAIR + signer
        if not self._has_event:
            self._weight += self._weights[signer]
            if self._weight >= self._room:
                origin = _EVENT
                self._has_event = True
        if IS_PACKED:
            self._marks = append(append(append(self._marks, done_ns), turn), origin)
        else:
            marks: Any = self._marks
            marks += done_ns, turn, origin
        return origin != _EVENT

    def take_verified(self, queue: EventQueue) -> list[Any]:
        """Count the ballots whose time and turn have passed as delivered, and remove them.

        Return those that the validator has to see.
        """
        marks = self._marks
        at = self._first
        group = self.group
        flow = group.flow
        size_bytes = group.size_bytes
        matter = self._room != UNLIMITED
        ballots: list[Any] = []
        end = len(marks)
        while at < end and (marks[at] < queue.now_ns or queue.has_passed(marks[at], marks[at + 1])):
            origin = marks[at + 2]
            at += _MARKS
            if origin != _EVENT:
                flow.deliver(origin >> _SIGNER_BITS, size_bytes)
                if matter:
                    ballots.append(group.ballots[origin & _SIGNER_MASK])
        self._first = at
        return ballots

    def review(self, validator: object) -> tuple[int, int, int, int]:
        """Ask `validator` for its room again, and find the first ballot that exceeds it.

        Return its signer, region pair, time and turn, for an event that the caller must schedule.
        The signer is -1 if all ballots fit, up to the first one that is an event already.
        """
        self._room = UNLIMITED + 1
        for index, example in enumerate(self.group.examples):
            if self.forms >> index & 1:
                room, weights = _room(validator, example)
                if room < self._room:
                    self._room = room
                    self._weights = weights
        self._weight = 0
        self._has_event = True
        marks = self._marks
        for at in range(self._first, len(marks), _MARKS):
            if marks[at + 2] == _EVENT:
                return -1, 0, 0, 0
            if self._room > 0:
                self._weight += self._weights[marks[at + 2] & _SIGNER_MASK]
            if self._weight >= self._room:
                return self._as_event(at)
        self._has_event = False
        return -1, 0, 0, 0

    def abandon(self) -> list[tuple[int, int, int, int]]:
        """Return all ballots that are not yet events, in the format of `review`, after a crash."""
        places = range(int(self._first), len(self._marks), _MARKS)
        return [self._as_event(at) for at in places if self._marks[at + 2] != _EVENT]

    def _as_event(self, at: i64) -> tuple[int, int, int, int]:
        """Mark the ballot at `at` as scheduled; return its signer, pair, end time and turn."""
        marks = self._marks
        origin: int = marks[at + 2]
        marks[at + 2] = _EVENT
        return origin & _SIGNER_MASK, origin >> _SIGNER_BITS, int(marks[at]), int(marks[at + 1])


def _room(validator: object, ballot: object) -> tuple[int, tuple[int, ...]]:
    """Return the weight of such ballots that makes a validator act, and each signer's weight.

    The room is 0 or less if any of them may.
    """
    if type(validator) is Replica and isinstance(ballot, Ballot) and not validator.halted:
        return validator.heard.room_for(ballot), validator.electorate.at(ballot.height).weights
    if type(validator) is Validator and isinstance(ballot, TimeoutMessage):
        return validator.room_for(ballot.timeout)
    return 0, ()


def buffer_for(
    buffers: list[BallotBuffer], sent: Transmission, validator: object, life: int
) -> BallotBuffer | None:
    """Return the buffer among a validator's `buffers` that accepts a ballot, or None.

    A new buffer is added to `buffers`.
    """
    group = sent.group
    if group is None:
        return None
    for buffer in buffers:
        if buffer.group is group:
            return buffer if buffer.accepts(sent.form, validator) else None
    if len(buffers) == _BUFFERS or (
        type(validator) is not Replica and type(validator) is not Validator
    ):
        return None
    for buffer in buffers:
        if buffer.group.slot == group.slot:
            # Two buffers must not share one room.
            return None
    buffer = BallotBuffer(group, life)
    if not buffer.accepts(sent.form, validator):
        return None
    buffers.append(buffer)
    return buffer
