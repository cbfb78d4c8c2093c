"""Carry out a scripted attack on the messages that one validator sends.

The rules are those of `sim.scenario.sections.script`. They act at the sender, once per round, so a
dropped message is never sent and a delayed one is sent later. A Byzantine validator can put into a
false message only what it has received or can sign itself.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, cast

from sim.attacks.any_word import twin_of
from sim.attacks.base import Corrupted
from sim.protocol.effects import Broadcast, Send
from sim.protocol.messages import Proposal, TimeoutMessage, VoteMessage
from sim.protocol.multi_signature import members
from sim.protocol.types import QC, Block
from sim.protocol.words import NIL, YES, Again, BlockWord, Certificate, Word, fits, phases_of
from sim.scenario.sections.script import NEVER, Numbers, ScriptRule, term
from sim.world.crypto.signing import MARK


class _UnknownError(LookupError):
    """The sender has not received what a rule tells it to put into a message."""


@dataclass(slots=True)
class _Forgeries:
    """The messages and blocks that a Byzantine validator has forged, for later rules to cite."""

    messages: dict[Any, Word] = field(default_factory=dict)
    """The last false message that it has signed, by phase, view and height."""
    blocks: dict[int, Block] = field(default_factory=dict)
    """The blocks to which the script has given a number."""


def slot_of(message: Any) -> tuple[str, int, int] | None:
    """Return the phase, view and height by which rules match a message; None if it has no view."""
    if isinstance(message, Word):
        return type(message).__name__, message.view, message.height
    if isinstance(message, Certificate):
        return message.phase.__name__, message.view, message.height
    if isinstance(message, Proposal):
        return "Proposal", message.block.view, message.block.height
    if isinstance(message, VoteMessage):
        return "Vote", message.vote.view, 0
    if isinstance(message, TimeoutMessage):
        return "Timeout", message.timeout.view, 0
    return None


def _among(value: Any, wanted: Any) -> bool:
    """Return whether a value passes a rule's filter. The filter None accepts everything."""
    return wanted is None or (value is not None and value in wanted)


class ScriptRunner:
    """Applies a script to the effects of one of `size` validators.

    Rules that name no `round` end before round `honest_from`. `used` has the indices of the rules
    that have applied.
    """

    def __init__(
        self,
        script: Sequence[ScriptRule],
        byzantine: Collection[int],
        size: int,
        honest_from: int | None = None,
    ) -> None:
        self.script = list(script)
        self.byzantine = byzantine
        self.honest_from = honest_from
        self.used: set[int] = set()
        self._size = size
        self._number = 0
        self._is_corrupted = False
        self._active: list[tuple[int, ScriptRule]] = []
        """The rules of this round, with their indices."""
        self._by_view: dict[int | None, list[tuple[int, ScriptRule]]] = {}
        """Those that change messages, by the views that they list, or else under None."""
        self._by_slot: dict[tuple[Any, ...], list[tuple[int, ScriptRule]]] = {}
        """Those that match each phase, view and height that has been sent in this round."""
        self._late: dict[int, list[Send]] = {}
        """The delayed messages, by the round in which they are sent."""
        self._sent: set[tuple[int, str, int, int]] = set()
        """The rule, phase, view and height of each message that a `send` rule has made."""
        self._forgeries = _Forgeries()

    @property
    def next_round(self) -> int:
        """The next round in which a message is due even if the validator itself does nothing."""
        timed = (rule.round for rule in self.script if rule.does == "send" and rule.round)
        return min([NEVER, *self._late, *(rounds.after(self._number) for rounds in timed)])

    @property
    def numbered_blocks(self) -> dict[int, Block]:
        """The blocks that rules have made with `new block 1 on ...`, by their numbers."""
        return self._forgeries.blocks

    @property
    def delayed(self) -> list[tuple[int, Send]]:
        """The messages that rules are holding back, each with the round in which it is sent."""
        return [(due, send) for due, sends in self._late.items() for send in sends]

    def apply(self, number: int, replica: Any, effects: list[Any]) -> list[Any]:
        """Return the effects of round `number` as the script changes them."""
        me = replica.me
        self._number = number
        out = list[Any]()
        if me in self.byzantine and not self._is_corrupted:
            self._is_corrupted = True
            out.append(Corrupted())
        is_early = self.honest_from is None or number < self.honest_from
        self._active = [
            (index, rule)
            for index, rule in enumerate(self.script)
            if (is_early if rule.round is None else number in rule.round)
        ]
        self._index_rules()
        for effect in effects:
            kind = type(effect)
            if kind is Broadcast and self._matches_any_rule(me, effect.message):
                for to in self._others(me):
                    self._apply_rule_and_queue(replica, to, effect.message)
            elif kind is Send and effect.to != me and self._active:
                self._apply_rule_and_queue(replica, effect.to, effect.message)
            else:
                out.append(effect)
        for index, rule in self._active:
            if rule.does == "send" and _among(me, rule.source):
                self._run_send_rule(replica, index)
        return out + self.release(number)

    def release(self, number: int = NEVER) -> list[Send]:
        """Return and forget the delayed messages that are due by a round; by default, all."""
        due = sorted(at for at in self._late if at <= number)
        return [send for at in due for send in self._late.pop(at)]

    def _others(self, me: int) -> list[int]:
        return [to for to in range(self._size) if to != me]

    def _matches_any_rule(self, me: int, message: Any) -> bool:
        return bool(self._active) and self._first_rule(me, None, message) is not None

    def _first_rule(self, by: int, to: int | None, message: Any) -> int | None:
        """Return the index of the first rule that matches a message to `to`, or to anybody."""
        slot = slot_of(message) or (type(message).__name__, None, None)
        if slot not in self._by_slot:
            self._by_slot[slot] = self._matching_rules(*slot)
        for index, rule in self._by_slot[slot]:
            if _among(by, rule.source) and (to is None or _among(to, rule.target)):
                return index
        return None

    def _index_rules(self) -> None:
        """Sort the rules of this round by view. A long attack of `explore` has hundreds of them."""
        self._by_slot = {}
        self._by_view = {None: []}
        for index, rule in self._active:
            if rule.does != "send":
                for view in (rule.view and rule.view.listed) or (None,):
                    self._by_view.setdefault(view, []).append((index, rule))

    def _matching_rules(
        self, phase: str, view: int | None, height: int | None
    ) -> list[tuple[int, ScriptRule]]:
        """Return the rules that match a slot, in the order of the script."""
        candidates = dict(self._by_view[None] + self._by_view.get(view, []))
        return [
            (index, rule)
            for index, rule in sorted(candidates.items())
            if _among(phase, rule.phase) and _among(view, rule.view) and _among(height, rule.height)
        ]

    def _apply_rule_and_queue(self, replica: Any, to: int, message: Any) -> None:
        """Apply the first matching rule to a message, and queue it unless it is dropped."""
        index = self._first_rule(replica.me, to, message)
        number = self._number
        if isinstance(message, Again):
            kept = [part for part in message.proof if self._may_repeat(replica.me, to, part, index)]
            if not kept:
                return
            message = Again(tuple(kept))
        if index is not None:
            rule = self.script[index]
            with suppress(_UnknownError):
                if rule.does == "replace":
                    message = self._falsify(replica, message, rule.value, rule.proof)
                self.used.add(index)
                number += rule.rounds or 0
            if rule.does == "drop":
                return
        self._late.setdefault(number, []).append(Send(to, message))

    def _may_repeat(self, relay: int, to: int, part: Word | Certificate, own: int | None) -> bool:
        """Return whether a retransmission may carry a part, or would undo a rule by doing so.

        `own` is the rule that matches the retransmission itself, and so is not undone.
        A Byzantine signer cannot keep honest validators from passing its messages on.
        """
        signers = [part.by] if isinstance(part, Word) else members(part.signers)
        for by in (relay, *(each for each in signers if each not in self.byzantine)):
            index = None if by == to else self._first_rule(by, to, part)
            if index is not None and index != own and self.script[index].does != "deliver":
                return False
        return True

    def forge(self, replica: Any, blank: Word, value: Any, proof: Any) -> Word | None:
        """Return the message that a `send` rule makes, or None if its sender lacks the contents."""
        try:
            return self._falsify(replica, blank, value, proof)
        except _UnknownError:
            return None

    def _falsify(self, replica: Any, message: Any, value: Any, proof: Any) -> Word:
        """Return a false message, and keep it for later messages that quote it."""
        if not isinstance(message, Word):
            raise _UnknownError
        forged = _Knowledge(replica, message, self.byzantine, self._forgeries).falsify(value, proof)
        self._forgeries.messages[type(forged), forged.view, forged.height] = forged.signed(MARK)
        return forged

    def _run_send_rule(self, replica: Any, index: int) -> None:
        """Sign the messages of a `send` rule that are due and have not been sent."""
        rule = self.script[index]
        for message in _due_messages(replica, rule):
            key = (index, type(message).__name__, message.view, message.height)
            if key in self._sent:
                continue
            forged = self.forge(replica, message, rule.value, rule.proof)
            if forged is None:
                continue
            self._sent.add(key)
            self.used.add(index)
            sends = [Send(to, forged) for to in self._others(replica.me) if _among(to, rule.target)]
            self._late.setdefault(self._number + (rule.rounds or 0), []).extend(sends)


def _due_messages(replica: Any, rule: ScriptRule) -> Iterator[Word]:
    """Yield a blank message for each phase, view and height in which a `send` rule is due."""

    def listed_or_current(numbers: Numbers | None, now: int) -> Sequence[int]:
        listed = numbers.listed if numbers else ()
        return listed or ([now] if _among(now, numbers) else [])

    by_name = _phases_by_name(replica.rules.__class__)
    phases = [each for name, each in by_name.items() if _among(name, rule.phase)]
    for height in listed_or_current(rule.height, replica.epoch):
        for view in listed_or_current(rule.view, replica.view):
            # Where views run on across heights, the validator has entered no height.
            if rule.round is not None or (replica.epoch or height, replica.view) >= (height, view):
                yield from (phase(view, height, YES, replica.me) for phase in phases)


@lru_cache(maxsize=8)
def _phases_by_name(protocol: type) -> dict[str, Any]:
    return {each.__name__: each for each in phases_of(protocol)}


def _blocks_to_ids(value: Any) -> Any:
    """Return `value` with each block replaced by its id, also within nested tuples."""
    if type(value) is tuple:
        return tuple(map(_blocks_to_ids, value))
    return value.id if isinstance(value, Block) else value


def _require(value: Any) -> Any:
    """Return a value that a rule needs. If it is None, the rule does not apply."""
    if value is None:
        raise _UnknownError
    return value


class _Knowledge:
    """Forges the fields of `message` from what a Byzantine validator has received or can sign."""

    def __init__(
        self, replica: Any, message: Word, byzantine: Collection[int], forgeries: _Forgeries
    ) -> None:
        self._forged = forgeries.messages
        self._numbered = forgeries.blocks
        self._replica = replica
        self._message = message
        self._byzantine = byzantine

    def falsify(self, written_value: Any, written_proof: Any) -> Word:
        """Return the message with a rule's value and proof. Raises `_UnknownError`."""
        message = self._message
        value = message.value
        proof = message.proof
        # The proof comes first, so that a message that lacks it does not make a numbered block.
        if written_proof is not None:
            attached = self.contents(written_proof, message.proof)
            proof = tuple(each for each in attached if isinstance(each, Word | Certificate))
        if written_value is not None:
            value = self.contents(written_value, message.value)
            value = value if fits(value, message.holds) else _blocks_to_ids(value)
        if not fits(value, message.holds):
            raise _UnknownError
        return message._replace(value=value, proof=proof, signature=b"")

    def contents(self, written: Any, true: Any) -> Any:
        """Return a forged field's value. `written` is the rule's text, `true` the honest value."""
        if isinstance(written, tuple):
            parts = [*(true if type(true) is tuple else ()), *[None] * len(written)]
            return tuple(self.contents(*pair) for pair in zip(written, parts, strict=False))
        found = term(written) if isinstance(written, str) else None
        if found is None:
            return written
        (form, match) = found
        message = self._message
        if form == "constant":
            return self._resolve_constant(written, true)
        if form == "numbered block" and match["known"]:
            return _require(self._numbered.get(int(match["known"])))
        if form == "numbered block":
            return self._new_numbered(int(match["new"]), match["parents"].split(" and "))
        view = int(match["view"]) if match["view"] else message.view - (match["back"] != "this")
        is_parent = form == "block" and match["what"] == "new block on"
        height = int(match["height"] or max(0, message.height - is_parent))
        by = None if match["by"] is None else int(match["by"])
        if form == "block":
            block = self._proposed_block(view, height, by)
            if is_parent:
                return _new_block(message, block)
            return twin_of(block) if match["what"] == "twin of" else block
        phase = _require(_phases_by_name(self._replica.rules.__class__).get(match["phase"]))
        if form == "certificate" and match["subject"]:
            subject = _blocks_to_ids(self.contents(match["subject"], None))
            return self._largest_certificate(phase, view, height, subject)
        if form == "certificate":
            return self._certificate(phase, view, height)
        signed = self._replica.heard.said(phase, view, height).by
        if forged := self._forged.get((phase, view, height)):
            signed = signed | {message.by: forged}
        return _require(signed.get(message.by if by is None else by))._replace(proof=())

    def _resolve_constant(self, written: str, true: Any) -> Any:
        """Return the value that a script means by `written`, for a field whose value is `true`."""
        genesis = self._replica.electorate.genesis
        if written == "twin":
            held = self._replica.blocks.held.get(true) if isinstance(true, bytes) else None
            return twin_of(true if isinstance(true, Block) else _require(held).block)
        if written == "new block on genesis":
            return _new_block(self._message, genesis)
        return {"same": true, "none": None, "nil": NIL, "genesis": genesis}[written]

    def _new_numbered(self, number: int, parents: list[str]) -> Block:
        """Make a block that differs from those with other numbers, and keep it for peers."""
        if number not in self._numbered:
            block = _new_block(self._message, *(self.contents(each, None) for each in parents))
            while any(block.id == each.id for each in self._numbered.values()):
                block = twin_of(block)
            self._numbered[number] = block
            self._replica.blocks.add((block,), 0)
        return self._numbered[number]

    def _proposed_block(self, view: int, height: int, by: int | None) -> Block:
        """Return the first block that the validator has seen proposed in a view and at a height.

        If there is none, it may be one that the validator itself has made up.
        """
        for (phase, *place), tally in self._replica.heard.slots.items():
            if issubclass(phase, BlockWord) and place == [view, height]:
                for proposer, message in tally.by.items():
                    if by in (None, proposer):
                        block: Block = message.value
                        return block
        for forged in self._forged.values():
            if isinstance(forged, BlockWord) and forged[:2] == (view, height) and by == forged.by:
                return cast("Block", forged.value)
        raise _UnknownError

    def _certificate(self, phase: Any, view: int, height: int) -> Certificate:
        """Return a received certificate, or complete one with the Byzantine validators' votes."""
        heard = self._replica.heard
        electorate = self._replica.electorate
        tally = heard.said(phase, view, height)
        if not (view or tally.weight):  # Some protocols vote in view 0.
            return Certificate(phase, 0, 0, electorate.genesis.id)
        if tally.certificate is not None:
            return cast("Certificate", tally.certificate)
        for value in tally.weights:
            with suppress(_UnknownError):
                return self._largest_certificate(phase, view, height, value)
        raise _UnknownError

    def _largest_certificate(self, phase: Any, view: int, height: int, value: bytes) -> Certificate:
        """Join all received signatures on a value with those of the Byzantine validators."""
        heard = self._replica.heard
        tally = heard.said(phase, view, height)
        votes = {by: vote.signature for by, vote in tally.by.items() if vote.value == value}
        if received := tally.certificates.get(value):
            votes |= zip(members(received.signers), received.signatures, strict=True)
        votes |= dict.fromkeys(self._byzantine, MARK)
        if self._replica.electorate.at(height).weight(votes) < heard.quorum(phase, height):
            raise _UnknownError
        signatures = tuple(votes[by] for by in sorted(votes))
        return Certificate(phase, view, height, value, sum(1 << by for by in votes), signatures)


def _new_block(message: Word, parent: Block, *others: Block) -> Block:
    """Return the empty block on some parents that the sender of `message` could propose."""
    on = QC(parent.epoch, parent.view, parent.id, 0)
    height = 1 + max(each.height for each in (parent, *others))
    links = tuple(each.id for each in others)
    return Block(message.height, message.view, height, message.by, parent.id, on, others=links)
