"""Explain a stall from the state of the validators: their views, locks and incomplete quorums.

`run`, `fuzz` and `explore` all print this. It knows no particular protocol. In one written as
`Rules`, a lock is any certificate or block above the final one that the rules keep in an attribute.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, TypeAlias

from sim.protocol.hosting.replica import Replica
from sim.protocol.types import Block
from sim.protocol.words import NIL, YES, Ballot, BlockWord, Certificate, Word

Namer: TypeAlias = Callable[[bytes], str]
Citer: TypeAlias = Callable[[int], str]
NOT_RECEIVED = "no validator has received more than"
_MOST_GROUPS = 4
"""The number of different views or locks that are listed."""
_MOST_IDS = 8
_HABIT = 3
"""The number of views after which what happened in each of them counts as the rule."""


def short_name(block: bytes) -> str:
    """Name a block by the start of its id."""
    return f"block {block.hex()[:8]}"


def explain_stall(
    validators: Mapping[int, Any], name: Namer = short_name, cite: Citer = str
) -> list[str]:
    """Return clauses that say where validators stand, what they are locked on and what is missing.

    `validators` has the state machines of the running honest validators, by id. `name` names a
    block, given its id, and `cite` a validator.
    """
    if not validators:
        return ["no honest validator is running"]
    if all(hasattr(each, "whereabouts") for each in validators.values()):
        positions = ((me, each.whereabouts()) for me, each in validators.items())
        return joined_facts(positions, "is", "are", cite)
    views = ((me, _describe_view(each)) for me, each in validators.items())
    found = joined_facts(views, "is", "are", cite)
    if all(isinstance(each, Replica) for each in validators.values()):
        locks = [(me, text) for me, each in validators.items() for text in _locks(each, name)]
        short = [
            *_missing_proposals(validators),
            *_missing_votes(validators),
            *_short_quorums(validators, name, cite),
        ]
    else:
        locks = [(me, _highest_certificate(each, name)) for me, each in validators.items()]
        short = [_short_of_timeouts(validators)]
    return [*found, *joined_facts(locks, "is", "are", cite), *filter(None, short)]


def _list_ids(ids: Iterable[int], cite: Citer) -> str:
    """Format ids as `validators 1, 2 and 5 more`, writing each id with `cite`."""
    ordered = sorted(ids)
    more = f" and {len(ordered) - _MOST_IDS} more" if len(ordered) > _MOST_IDS else ""
    noun = "validators" if len(ordered) > 1 else "validator"
    return f"{noun} {', '.join(map(cite, ordered[:_MOST_IDS]))}{more}"


def joined_facts(
    facts: Iterable[tuple[int, str]], singular: str, plural: str, cite: Citer
) -> list[str]:
    """Join the validators of which the same is true into one clause, the largest groups first."""
    groups: dict[str, list[int]] = {}
    for me, text in facts:
        groups.setdefault(text, []).append(me)
    largest = sorted(groups.items(), key=lambda group: -len(group[1]))
    found = [
        f"{_list_ids(ids, cite)} {plural if ids[1:] else singular} {text}" for text, ids in largest
    ]
    rest = len(found) - _MOST_GROUPS
    return [*found[:_MOST_GROUPS], f"{rest} smaller groups are omitted"] if rest > 1 else found


def _view_and_height_text(view: int, height: int) -> str:
    return f"view {view}" + (f" of height {height}" if height else "")


def _describe_view(validator: Any) -> str:
    """Return a phrase that says in which view the validator is, or that it has halted."""
    if validator.halted:
        return "halted after conflicting commits"
    if isinstance(validator, Replica):
        return f"in {_view_and_height_text(validator.view, validator.epoch)}"
    return f"in view {validator.view} of epoch {validator.epoch}"


# Protocols that are written as `Rules`


def _locks(validator: Replica, name: Namer) -> Iterator[str]:
    """Describe what a validator's rules keep above its final block."""
    final = validator.heard.final
    for key, value in vars(validator.rules).items():
        is_lock = "lock" in key.lower().replace("block", "").replace("clock", "")
        if isinstance(value, Certificate) and value.value not in (final.id, NIL, YES):
            if validator.heard.age(value.view, value.height) < 0:
                proof = f"{value.phase.__name__} certificate of view {value.view}"
                yield f"locked on {name(value.value)} (`{key}`: {proof})"
        elif isinstance(value, Block) and value.height > final.height:
            relation = "locked on" if is_lock else "at"
            yield f"{relation} {name(value.id)} of view {value.view} (`{key}`)"
        elif is_lock and value and isinstance(value, int | bytes):
            shown = name(value) if isinstance(value, bytes) else f"`{key}` = {value}"
            yield f"locked on {shown}"


def _open_messages(validators: Mapping[int, Replica]) -> list[Word]:
    """Return the messages that the validators have signed since their last final blocks."""
    return [
        message
        for each in validators.values()
        for message in each.mine.values()
        if each.heard.age(message.view, message.height) < 0
        or (each.epoch == 0 < message.height and message.view > each.heard.final.view)
    ]


def _missing_proposals(validators: Mapping[int, Replica]) -> Iterator[str]:
    """Yield a finding if no honest leader has proposed for a whole rotation of leaders."""
    messages = _open_messages(validators)
    size = next(iter(validators.values())).electorate.size
    last = max((message.view for message in messages if isinstance(message, BlockWord)), default=0)
    last = last or max(0 if each.epoch else each.heard.final.view for each in validators.values())
    if max(each.view for each in validators.values()) > last + size:
        yield "no honest leader has proposed a block" + (f" since view {last}" if last else "")


def _missing_votes(validators: Mapping[int, Replica]) -> Iterator[str]:
    """Yield a finding if only their proposers voted for the latest blocks of honest leaders."""
    signed = [message for each in validators.values() for message in each.mine.values()]
    voters: dict[bytes, set[int]] = {}
    for message in signed:
        if isinstance(message, Ballot) and message.value not in (NIL, YES):
            voters.setdefault(message.value, set()).add(message.by)
    if not voters:
        return  # The votes of this protocol may not name blocks.
    current = min(each.view for each in validators.values())
    proposals = [
        w for w in _open_messages(validators) if isinstance(w, BlockWord) and w.view < current
    ]
    voted = [w.view for w in proposals if voters.get(w.value.id, set()) - {w.by}]
    views = {message.view for message in proposals if message.view > max(voted, default=-1)}
    if len(views) >= _HABIT:
        yield (
            f"honest leaders have proposed in {len(views)} views since view {min(views)}, "
            "but no other honest validator has voted for those blocks"
        )


def _short_quorums(validators: Mapping[int, Replica], name: Namer, cite: Citer) -> Iterator[str]:
    """Describe, for each phase, the last view in which it has failed to reach its quorum."""
    slots: dict[tuple[Any, int, int], list[Word]] = {}
    current = min(each.view for each in validators.values())
    recent = current - 2 * next(iter(validators.values())).electorate.size
    # A phase in which only a leader speaks has no quorum.
    tallies = [each for validator in validators.values() for each in validator.heard.slots.items()]
    collective = {slot[0] for slot, tally in tallies if len(tally.by) > 1}
    for message in _open_messages(validators):
        is_counted = isinstance(message, Ballot) or type(message) in collective
        if is_counted and message.view >= recent and not isinstance(message, BlockWord):
            slots.setdefault((type(message), message.view, message.height), []).append(message)
    # A view that some validator has not left may still reach its quorum, so it comes last.
    # If its phase has kept reaching the quorum, its messages are merely under way.
    reported = set()
    reached = Counter[Any]()
    for slot in sorted(slots, key=lambda slot: (slot[1] >= current, -slot[2], -slot[1])):
        phase, view, _ = slot
        if phase in reported or (view >= current and reached[phase] >= _HABIT):
            continue
        if text := _shortfall(validators, slots[slot], name, cite):
            reported.add(phase)
            yield text
        else:
            reached[phase] += 1


def _shortfall(
    validators: Mapping[int, Replica], messages: list[Word], name: Namer, cite: Citer
) -> str:
    """Describe how the honest messages of one phase and view miss their quorum, if they do."""
    phase = type(messages[0])
    view = messages[0].view
    height = messages[0].height
    sample = next(iter(validators.values()))
    needed = sample.heard.quorum(phase, height)
    weigh = sample.electorate.at(height).weight
    tallies = [each.heard.said(phase, view, height) for each in validators.values()]
    is_vote = phase.holds is bytes and messages[0].value != YES
    received = max(tally.weight for tally in tallies)
    certified = any(value != NIL for tally in tallies for value in tally.certificates)
    if certified or (not is_vote and received >= needed):
        return ""
    voters: dict[bytes, list[int]] = {}
    for message in messages:
        voters.setdefault(message.value if is_vote else YES, []).append(message.by)
    subjects = {value: f" for {name(value)}" for value in voters} | {NIL: " for nil", YES: ""}
    parts = [
        f"weight {weigh(ids):,}{subjects[value]} ({_list_ids(ids, cite)})"
        for value, ids in list(voters.items())[:_MOST_GROUPS]
    ]
    text = f"{phase.__name__} of {_view_and_height_text(view, height)} needs weight {needed:,}"
    text += " for one block and has " if is_vote else " and has "
    text += " and ".join(parts)
    if max(map(weigh, voters.values())) >= needed > received:
        return f"{text}, but {NOT_RECEIVED} {received:,}"
    silent = {me for me in validators if weigh([me])} - {message.by for message in messages}
    return f"{text}, but nothing from {_list_ids(silent, cite)}" if silent else text


# The main protocol


def _highest_certificate(validator: Any, name: Namer) -> str:
    high = validator.chain.high_qc
    return f"locked on {name(high.block)} (certificate of view {high.view})"


def _short_of_timeouts(validators: Mapping[int, Any]) -> str:
    """Compare the quorum with the weight in the newest view, which it takes to leave that view."""
    front = max(validators.values(), key=lambda validator: (validator.epoch, validator.view))
    epoch = front.chain.epoch
    there = [
        me
        for me, each in validators.items()
        if (each.epoch, each.view) == (front.epoch, front.view)
    ]
    weight = sum(epoch.weights.weights[me] for me in there)
    total = epoch.weights.total
    needs = f"a certificate needs {epoch.quorum * 100 // total} % of the weight"
    if weight >= epoch.quorum:
        return f"{needs}, and enough honest validators are in view {front.view}"
    return f"{needs}, and the honest validators in view {front.view} have {weight * 100 // total} %"
