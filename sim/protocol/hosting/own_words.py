"""The messages that a `Rules` validator has signed: at most one per phase, view and height."""

from __future__ import annotations

from collections.abc import Sequence
from operator import index
from typing import Any

from sim.protocol.effects import Broadcast, Send
from sim.protocol.hosting.step import HandlerStep
from sim.protocol.hosting.tallies import KEPT_BEHIND, Slot, Tallies
from sim.protocol.types import Block, ValidatorId, new_tuple
from sim.protocol.unchecked import Unchecked
from sim.protocol.words import YES, Certificate, Phase, Word, fits, without_proofs


class OwnWords:
    """Sends the rules' messages, and remembers them so that the validator never equivocates."""

    def __init__(self, me: ValidatorId, step: HandlerStep, heard: Tallies) -> None:
        self._me = me
        self._step = step
        self._heard = heard
        self._electorate = heard.electorate
        self.by_slot: dict[Slot, Word] = {}
        self._sent_to: dict[Slot, ValidatorId] = {}
        """The receiver of each message that went to a single validator."""

    def become(self, other: OwnWords) -> None:
        """Copy the state of `other`."""
        self.by_slot = other.by_slot.copy()
        self._sent_to = other._sent_to.copy()

    def say(
        self,
        phase: Phase,
        view: Unchecked[int],
        value: Any = YES,
        height: Unchecked[int] = 0,
        *,
        proof: Sequence[Any] = (),
        to: Unchecked[ValidatorId | None] = None,
    ) -> bool:
        """Sign a message and send it to all validators including this one, or only `to` one.

        If a message of this phase, view and height was already sent, do nothing and return False.
        `proof` holds certificates and other validators' signed messages to attach.
        """
        slot: Slot = (phase, view, height)
        if slot in self.by_slot:
            return False  # Never sign twice in a slot.
        if type(view) is not int or type(height) is not int:
            raise TypeError("view and height must be integers: say(Phase, view, value, height)")
        if self.spoke(phase, view, height):
            return False
        if type(value) is not phase.holds or type(value) is not bytes:
            value = _validate_value(phase, value)
        attached = _validate_proof(proof) if proof else ()
        signed = self.by_slot[slot] = new_tuple(
            phase, (view, height, value, self._me, attached, b"")
        )
        if to is None:
            self._step.out.append(new_tuple(Send, (self._me, signed)))
            self._step.out.append(new_tuple(Broadcast, (signed, ())))
        elif 0 <= to < self._electorate.size:
            self._sent_to[slot] = to = index(to)
            self._step.out.append(new_tuple(Send, (to, signed)))
        else:
            raise ValueError(f"there is no validator {to}")
        self._step.request_pass()
        return True

    def spoke(self, phase: Phase, view: Unchecked[int], height: Unchecked[int] = 0) -> bool:
        """Return whether this validator has signed a message for this phase, view and height.

        The result is also True for views so old that their record has been pruned, and at heights
        at which it is not in the validator set.
        """
        if (phase, view, height) in self.by_slot:
            return True
        if self._electorate.later and self._is_outsider(int(height)):
            return True
        return self._heard.age(int(view), int(height)) > KEPT_BEHIND

    def repeat(self, phase: Phase, view: Unchecked[int], height: Unchecked[int] = 0) -> None:
        """Broadcast a message that was sent to a single validator. Later calls do nothing."""
        if self._sent_to.pop((phase, view, height), None) is not None:
            signed = self.by_slot[phase, view, height].signed(b"")
            self._step.out += (Send(self._me, signed), Broadcast(signed))

    def _is_outsider(self, height: int) -> bool:
        """Return whether this validator has no vote at a height of a changing validator set."""
        if not height:
            raise ValueError("the validator set changes, so each message needs its block's height")
        return not self._electorate.at(height).weights[self._me]

    def resend_uncounted(self) -> None:
        """Send again the current messages that this validator has not received itself."""
        for slot, signed in self.by_slot.items():
            tally = self._heard.said(slot[0], slot[1], slot[2])
            unheard = self._me not in tally.by and tally.certificate is None
            if unheard and self._heard.age(signed.view, signed.height) <= 0:
                # The message went to a single peer, or a crash lost it before it was signed.
                self._step.out.append(Send(self._sent_to.get(slot, self._me), signed.signed(b"")))

    def forget_volatile(self) -> None:
        """Forget the messages of phases that are not `durable`, as a crash does."""
        self.by_slot = {slot: signed for slot, signed in self.by_slot.items() if signed.durable}
        self._sent_to = {slot: to for slot, to in self._sent_to.items() if slot in self.by_slot}

    def prune(self) -> None:
        """Forget the messages that lie far behind the final block."""
        self.by_slot = {slot: self.by_slot[slot] for slot in self._heard.recent_slots(self.by_slot)}
        self._sent_to = {
            slot: self._sent_to[slot] for slot in self.by_slot if slot in self._sent_to
        }


def _validate_value(phase: Phase, value: Any) -> Any:
    """Return a message's value without nested proofs. Raises TypeError if it has a wrong type."""
    if not fits(value, phase.holds):
        holds = phase.holds.__name__ if isinstance(phase.holds, type) else phase.holds
        hint = (
            "pass `block.id`" if isinstance(value, Block) else "declare its type as `holds = ...`"
        )
        raise TypeError(f"{phase.__name__} holds {holds}, not this {type(value).__name__}: {hint}")
    return without_proofs(value)


def _validate_proof(proof: Sequence[Any]) -> tuple[Any, ...]:
    """Return the certificates and signed messages to attach. Raises TypeError for other values."""
    if not all(each is None or isinstance(each, (Word, Certificate)) for each in proof):
        raise TypeError("`proof` must be a list of certificates and words")
    kept = [e for e in proof if isinstance(e, Word) or (e is not None and e.signers)]
    return tuple([without_proofs(each) for each in kept])
