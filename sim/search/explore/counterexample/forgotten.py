"""Describe what the restarts of a counterexample make validators of a `Rules` protocol forget."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from sim.protocol.words import Certificate
from sim.search.explore.counterexample.block_tree import BlockNames
from sim.search.explore.rounds.watched import WatchedNode

_SHOWN = 3
"""The number of forgotten messages, and of certificates, that are named."""


class RestartWatch:
    """Notes what one validator forgets. Call `remember` after each round in which it has acted.

    `now` gives the current round.
    """

    def __init__(self, node: WatchedNode, names: BlockNames, now: Callable[[], int]) -> None:
        self._replica = replica = node.core
        self.lost: list[tuple[int, str]] = []
        """The round and a description of each thing that it has forgotten."""
        self.remember()
        restart = replica.rules.restart

        def on_restart() -> None:
            restart()  # The runtime calls this last, before the rules apply again.
            self.lost += [(now(), text) for text in _losses(replica, names, *self._before)]

        replica.rules.restart = on_restart

    def remember(self) -> None:
        """Keep the state from which a restart in a later round begins."""
        replica = self._replica
        self._before = _state(replica), list(replica.mine.values()), dict(replica.heard.slots)


def _state(replica: Any) -> dict[str, Any]:
    """Return the attributes of a validator's rules, with copies of the containers among them."""
    kept = vars(replica.rules).items()
    return {name: _copy_nested(v) for name, v in kept if name != "now_ns" and not callable(v)}


def _copy_nested(value: Any) -> Any:
    """Copy nested containers, but not the messages and blocks in them."""
    if isinstance(value, dict):
        return {key: _copy_nested(each) for key, each in value.items()}
    if isinstance(value, list):
        return [_copy_nested(each) for each in value]
    return set(value) if isinstance(value, set) else value


def _losses(
    replica: Any, names: BlockNames, state: dict[str, Any], signed: list[Any], slots: dict[Any, Any]
) -> Iterator[str]:
    for name, old in state.items():
        if (new := getattr(replica.rules, name, None)) != old:
            yield f"forgets `{name}`, which was {names.text(old)} and is now {names.text(new)}"
    messages = [each for each in signed if (type(each), each.view, each.height) not in replica.mine]
    if messages:
        yield f"forgets that it signed {_latest(messages, names)}"
    gone = {slot: tally for slot, tally in slots.items() if slot not in replica.heard.slots}
    if gone:
        phases = " and ".join(dict.fromkeys(slot[0].__name__ for slot in gone))
        held: list[Certificate] = [c for each in gone.values() for c in each.certificates.values()]
        certificates = f", including {_latest(held, names)}" if held else ""
        yield f"forgets all {phases} messages that it received{certificates}"


def _latest(values: list[Any], names: BlockNames) -> str:
    earlier = f" and {len(values) - _SHOWN} earlier ones" if len(values) > _SHOWN else ""
    return "; ".join(map(names.text, values[-_SHOWN:])) + earlier
