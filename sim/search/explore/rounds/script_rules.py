"""Build the script rules of a schedule, and put them into words.

The search writes its faults in the language of scripted attacks (`sim.scenario.sections.script`). A
false message names its contents, and the sender must have received or be able to sign each of them.
No schedule can therefore forge a signature, however it is shortened.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from sim.attacks.any_word import twin_of
from sim.protocol.types import Block, BlockId
from sim.protocol.words import NIL, YES, Certificate, Word
from sim.scenario.sections.script import Numbers, ScriptRule
from sim.search.explore.rounds.history import History, Slot, message_slot
from sim.search.explore.rounds.schedule import RULE, Step

_BLOCK_NAME = re.compile(r"block \d+|block of view \d+ height \d+ by \d+")
_LARGEST_NUMBER = 10**9


class NamelessError(LookupError):
    """Scripts have no name for a value."""


def _step(
    number: int, slot: Slot, by: Sequence[int] | None, to: Sequence[int] | None, **action: Any
) -> Step:
    """Return the step that begins a rule. An empty phase or a view of -1 in `slot` matches all."""
    rule = ScriptRule(
        phase=(slot.phase,) if slot.phase else None,
        view=Numbers((slot.view,)) if slot.view >= 0 else None,
        height=Numbers((slot.height,)) if slot.height or action["does"] == "send" else None,
        source=None if by is None else tuple(by),
        target=None if to is None else tuple(to),
        **action,
    )
    return Step(number, RULE, (), rule)


def drop(number: int, slot: Slot, by: Sequence[int] | None, to: Sequence[int] | None) -> Step:
    return _step(number, slot, by, to, does="drop")


def delay(
    number: int, slot: Slot, by: Sequence[int] | None, to: Sequence[int] | None, rounds: int
) -> Step:
    return _step(number, slot, by, to, does="delay", rounds=rounds)


def replace(
    number: int,
    slot: Slot,
    by: int,
    to: Sequence[int] | None,
    value: Any,
    proof: Any = None,
    rounds: int | None = None,
) -> Step:
    return _step(number, slot, [by], to, does="replace", value=value, proof=proof, rounds=rounds)


def send(
    number: int,
    slot: Slot,
    by: int | Sequence[int],
    to: Sequence[int] | None,
    value: Any,
    proof: Any = None,
) -> Step:
    now = Numbers((number,))
    senders = [by] if isinstance(by, int) else sorted(by)
    return _step(number, slot, senders, to, does="send", round=now, value=value, proof=proof)


def delays(lateness_of: Mapping[tuple[Slot, int, int], int | None]) -> Iterator[Step]:
    """Yield the rules under which messages are so many rounds late, or with None never arrive.

    Each message is given by its slot, its sender and its receiver.
    """
    missed: dict[tuple[Slot, int | None, int], list[int]] = {}
    for (slot, by, to), lateness in lateness_of.items():
        if lateness != 0:
            missed.setdefault((slot, lateness, by), []).append(to)
    # No rule affects what a validator sends to itself, so more senders can share one.
    senders: dict[tuple[Slot, int | None, tuple[int, ...]], list[int]] = {}
    for (slot, lateness, by), receivers in missed.items():
        ends = tuple(sorted([by, *receivers]))
        senders.setdefault((slot, lateness, ends), []).append(by)
    for (slot, lateness, ends), who in senders.items():
        who.sort()
        targets = [me for me in ends if [me] != who]
        step = delay(1, slot, who, targets, lateness) if lateness else drop(1, slot, who, targets)
        yield step._replace(detail=dataclasses.replace(step.detail, height=Numbers((slot.height,))))


# Names of contents


def place_name(slot: Slot, by: int | None = None) -> str:
    return f"view {slot.view} height {slot.height}" + ("" if by is None else f" by {by}")


def certificate_name(slot: Slot) -> str:
    return f"{slot.phase} certificate of {place_name(slot)}"


def message_name(message: Word, form: str = "") -> str:
    """Return the name of a signed message, or with the form "block" that of its block."""
    return f"{form or type(message).__name__} of {place_name(message_slot(message), message.by)}"


def block_name(history: History, block_id: bytes, form: str = "block of") -> str:
    """Return the name of a block, or with the form "new block on" that of a new child of it."""
    sent = history.proposals.get(block_id)
    block = history.blocks.get(block_id)
    if sent is not None:
        return f"{form} {place_name(sent.slot, sent.by)}"
    if block is None:
        return "genesis" if form == "block of" else "new block on genesis"
    # The block is one that a script rule has made.
    if form != "block of":
        return f"{form} {place_name(Slot('', block.view, block.epoch), block.proposer)}"
    for sent in history.proposals.values():
        if sent.slot.view == block.view and twin_of(sent.value).id == block_id:
            return f"twin of {place_name(sent.slot, sent.by)}"
    return block_name(history, block.parent, "new block on")


def name_of(history: History, value: Any) -> Any:
    """Return the contents of a script rule that stand for a value in a signed message."""
    if isinstance(value, Word):
        return message_name(value)
    if isinstance(value, Certificate):
        return certificate_name(message_slot(value))
    if isinstance(value, tuple):
        return tuple(name_of(history, each) for each in value)
    if isinstance(value, Block | bytes):
        block_id = value.id if isinstance(value, Block) else value
        return "nil" if block_id == NIL else block_name(history, block_id)
    if type(value) is int:
        return max(0, value)
    return "none" if value is None else "same"


def exact_name(value: Any, blocks: Mapping[BlockId, str], quote: Callable[[Word], None]) -> Any:
    """Return the contents of a script rule that give exactly a value. Raises NamelessError.

    `blocks` has the names of the known blocks. `quote` is called with each message in the value.
    """
    if isinstance(value, Word):
        quote(value)
        return message_name(value)
    if isinstance(value, Certificate):
        name = certificate_name(message_slot(value))
        has_subject = value.signers and value.value != YES
        return f"{name} for {exact_name(value.value, blocks, quote)}" if has_subject else name
    if isinstance(value, tuple):
        distinct = {id(each): each for each in value}
        names = {key: exact_name(each, blocks, quote) for key, each in distinct.items()}
        return tuple(names[id(each)] for each in value)
    value = value.id if isinstance(value, Block) else value
    if isinstance(value, bytes) and (value == NIL or value in blocks):
        return "nil" if value == NIL else blocks[value]
    if type(value) is int and 0 <= value <= _LARGEST_NUMBER:
        return value
    if value is None:
        return "none"
    raise NamelessError


# Rules as sentences


def id_list(nodes: Iterable[int]) -> str:
    return ", ".join(map(str, nodes))


def _contents_text(contents: Any, names: Mapping[str, str]) -> str:
    if isinstance(contents, tuple):
        return f"[{', '.join(_contents_text(each, names) for each in contents)}]"
    if contents == "twin":
        return "a conflicting block"
    text = _BLOCK_NAME.sub(lambda found: names.get(found[0], found[0]), str(contents))
    return names.get(contents) or text.replace(" height 0", "").replace("new B", "the new block B")


def subject_text(rule: ScriptRule) -> str:
    """Return which messages a rule of the search matches, without their senders and receivers."""
    if rule.phase == ("Missing",):
        return "every request for retransmission"
    view = f" in view {id_list(rule.view.listed)}" if rule.view else ""
    has_height = rule.height and rule.height.listed != (0,)
    height = f" at height {id_list(rule.height.listed)}" if rule.height and has_height else ""
    return f"{rule.phase[0] if rule.phase else 'every message'}{view}{height}"


def rule_text(rule: ScriptRule, names: Mapping[str, str]) -> str:
    """Return a rule of the search as a sentence. `names` has short names for its contents."""
    subject = subject_text(rule)
    by = id_list(rule.source or ())
    to = f" to {id_list(rule.target)}" if rule.target else ""
    late = f"{rule.rounds} round{'s' if rule.rounds != 1 else ''} late"
    if rule.does in ("drop", "delay"):
        if rule.view is None:
            subject = f"from now on, every {subject.removeprefix('every ')}"
        return f"{subject}{f' from {by}' if by else ''}{to} is {late if rule.rounds else 'lost'}"
    to += f", {late}" if rule.rounds else ""
    if rule.does == "send" and rule.target == rule.source:
        to = " to nobody"
    given = {"value": rule.value, "proof": rule.proof}
    contents = [f"{key}: {_contents_text(x, names)}" for key, x in given.items() if x is not None]
    verb = "falsifies its" if rule.does == "replace" else "sends an extra"
    by = f"each of {by}" if len(rule.source or ()) > 1 else by
    return f"{by} {verb} {subject}{to}" + (f" ({'; '.join(contents)})" if contents else "")
