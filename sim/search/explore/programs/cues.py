"""Recognise, in the replies of a program, the moments at which a fault does most harm.

The content of messages cannot be read. A cue therefore rests only on what a reply does, and on the
labels `kind`, `view` and `height` of its messages.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from sim.engine.programs.wire import Json

COMMIT = "(commit)"
"""The label of the first commit at a height."""
CATCH_UP = "(catching up)"
"""The label of a commit at the highest height, after another validator's."""
LEAD = "(taking the lead)"
"""The label of the messages with which a validator begins to lead."""


class Cue(NamedTuple):
    """Something that a validator has done, with the receiver if it has sent a message to one."""

    label: str
    node: int
    peer: int | None = None


def label_of(effect: Json) -> str:
    """Return the `kind` of a message, or for another effect what it does, in parentheses."""
    if effect["do"] in ("send", "broadcast"):
        return str(effect.get("kind", "Unlabelled"))
    return f"({effect['do']})"


def sent_to_several(effects: list[Json]) -> list[Json]:
    """Return one message for each label with which a reply addresses several validators."""
    first_receivers: dict[str, int] = {}
    found: dict[str, Json] = {}
    for effect in effects:
        if effect["do"] == "broadcast":
            found[label_of(effect)] = effect
        elif effect["do"] == "send":
            label = label_of(effect)
            if first_receivers.setdefault(label, effect["to"]) != effect["to"]:
                found[label] = effect
    return list(found.values())


class CueReader:
    """Turns the replies of one run into cues. `leader_label` is the label that only leaders use."""

    def __init__(self, size: int, leader_label: str) -> None:
        self._leader_label = leader_label
        self._height = 0
        """The highest height that any validator has committed."""
        self._sent = [0] * size
        self._announced: dict[int, tuple[str, int]] = {}
        """By validator: the label and the view with which it has last addressed several others."""
        self._led: set[tuple[int, int, int]] = set()
        """Each validator with a view and a height in which it has led."""

    def read(self, node: int, effects: list[Json]) -> Iterator[Cue]:
        """Yield the cues in a reply of a validator."""
        for message in sent_to_several(effects):
            if self._takes_lead(node, message):
                yield Cue(LEAD, node)
        for effect in effects:
            does = effect["do"]
            if does == "commit":
                if effect["height"] >= self._height:
                    is_first = effect["height"] > self._height
                    self._height = effect["height"]
                    yield Cue(COMMIT if is_first else CATCH_UP, node)
            elif does != "timer":
                self._sent[node] += does != "persist"
                yield Cue(label_of(effect), node, effect.get("to"))

    def busiest(self, among: list[int]) -> int:
        """Return who has sent the most since the last call, and is thus likely to lead."""
        node = max(among, key=self._sent.__getitem__)
        self._sent = [0] * len(self._sent)
        return node

    def _takes_lead(self, node: int, message: Json) -> bool:
        label = label_of(message)
        view = message.get("view", 0)
        is_repeated = self._announced.get(node) == (label, view)
        self._announced[node] = (label, view)
        if label != self._leader_label or is_repeated:
            return False
        # A leader may send other labels in between, such as heartbeats. Its view tells.
        turn = (node, view, message.get("height", 0))
        has_led = view > 0 and turn in self._led
        self._led.add(turn)
        return not has_led
