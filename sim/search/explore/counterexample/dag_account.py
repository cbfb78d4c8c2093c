"""Draw a DAG as two validators held it when they decided on an anchor in different ways.

The schedule is played again while the calls of the protocol's own methods are recorded. Those that
concern an anchor say why it was committed or skipped, whatever the commit rule is.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import wraps
from itertools import combinations
from typing import Any, TypeAlias

from sim.analysis.card import TextTable
from sim.protocol.dag_rules import DagRules
from sim.protocol.types import Block
from sim.search.explore.counterexample.block_tree import BlockNames
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import Schedule, longer
from sim.search.explore.rounds.watched import WatchedNode

Place: TypeAlias = tuple[int, int]
"""The view and the proposer of a block."""
_LEGEND = (
    "B4.1 is validator 1's block in view 4. Each cell lists the proposers of a block's parents in "
    "the previous view; - marks a block that has not arrived, and * an anchor. An anchor is open "
    "until the ordering reaches it, even if it is decided. The calls shown are those that the "
    "commit rule made at that moment."
)


@dataclass(slots=True)
class _Decision:
    """One application of the commit rule, with what the validator held and had committed after."""

    round: int
    calls: list[tuple[Place, str, tuple[Any, ...], Any]] = field(default_factory=list)
    """The anchor, the method, the arguments and the result of each call about an anchor."""
    blocks: list[Block] = field(default_factory=list)
    anchors: int = 0


class _Recorder:
    """Records the decisions of one validator."""

    def __init__(self, node: WatchedNode, now: Callable[[], int]) -> None:
        self.node = node
        self._now = now
        self._depth = 0
        rules = self._rules = node.core.rules
        self.decisions = [_Decision(0)]
        self.anchors = list[Block]()
        self._leaders: Callable[[int], list[int]] = getattr(rules, "leaders_of", lambda _: [])
        self._commit = rules.commit
        rules.commit = self._record_commit
        step = "decide" if isinstance(rules, DagRules) else "upon"
        for name, method in inspect.getmembers(type(rules), inspect.isfunction):
            if name == step:
                setattr(rules, name, self._deciding(getattr(rules, name)))
            elif not hasattr(DagRules, name) and method.__code__.co_argcount > 1:
                setattr(rules, name, self._noting(name, getattr(rules, name)))

    def places(self, view: int) -> list[Place]:
        """Return the places of the leaders of a view, in their order."""
        return [(view, leader) for leader in self._leaders(view)]

    def _record_commit(self, block_id: bytes | None) -> bool:
        final = self._rules.final
        is_final = self._commit(block_id)
        if self._rules.final is not final:
            self.anchors.append(self._rules.final)
        return bool(is_final)

    def _deciding(self, decide: Callable[..., None]) -> Callable[..., None]:
        def call(*values: Any) -> None:
            self.decisions.append(decision := _Decision(self._now()))
            self._depth = 1
            decide(*values)
            self._depth = 0
            store = self.node.core.blocks
            decision.anchors = len(self.anchors)
            decision.blocks = _delivered_blocks(store)

        return call

    def _noting(self, name: str, method: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(method)
        def call(*values: Any, **named: Any) -> Any:
            place = self._subject(values) if self._depth == 1 else None
            self._depth += place is not None
            result = method(*values, **named)
            if place is not None:
                self._depth -= 1
                self.decisions[-1].calls.append((place, name, values, result))
            return result

        return call

    def _subject(self, values: tuple[Any, ...]) -> Place | None:
        """Return the place that a call is about: its view and leader, or its earliest block."""
        match values:
            case (int(view), int(leader), *_) if view > 0 and (view, leader) in self.places(view):
                return view, leader
        blocks = [each for each in values if isinstance(each, Block)]
        return min(map(_place, blocks), default=None)


def _place(block: Block) -> Place:
    return block.view, block.proposer


def _delivered_blocks(store: Any) -> list[Block]:
    if not hasattr(store, "round"):
        return [each.block for each in store.held.values()]
    return [block for view in range(1, store.top + 3) for block in store.round(view).blocks]


def dag_tables(
    network: SmallNetwork, schedule: Schedule, names: BlockNames
) -> tuple[list[TextTable], range | None]:
    """Return the DAGs of two validators whose orders conflict, and the views that they show."""
    execution = network.execution(schedule)
    recorders = [_Recorder(node, lambda: execution.number) for node in execution.nodes.values()]
    network.outcome(execution)
    pairs = (p for p in combinations(recorders, 2) if not longer(p[0].node.chain, p[1].node.chain))
    pair = next((p for p in pairs if all(each.node.chain for each in p)), None)
    if pair is None:
        return [], None
    differing = (p for p in zip(pair[0].anchors, pair[1].anchors, strict=False) if p[0] != p[1])
    rivals = next(differing, (pair[0].anchors[-1], pair[1].anchors[-1]))
    disputed = min(map(_place, rivals), key=lambda place: _rank(pair[0], place))
    known = {_place(block) for each in recorders for block in each.anchors}
    first, first_views = _table(pair[0], rivals[0], disputed, known, names)
    second, second_views = _table(pair[1], rivals[1], disputed, known, names)
    return [first, replace(second, notes=[_LEGEND])], max(first_views, second_views, key=len)


def _rank(recorder: _Recorder, place: Place) -> tuple[int, int]:
    """Return the key that sorts anchors in the order in which they are decided."""
    places = recorder.places(place[0])
    return place[0], places.index(place) if place in places else len(places)


def _table(
    recorder: _Recorder, committed: Block, disputed: Place, known: set[Place], names: BlockNames
) -> tuple[TextTable, range]:
    """Draw a validator's DAG when it decided on a place, and return the views that are drawn.

    The validator `committed` the anchor of that place, or else the next one.
    """
    count = recorder.anchors.index(committed) + 1
    last = next((n for n, e in enumerate(recorder.decisions) if e.anchors >= count), -1)
    until = recorder.decisions[: last + 1 or None]
    about = (each for each in reversed(until) if any(c[0] == disputed for c in each.calls))
    decision = next(about, until[-1])
    size = recorder.node.size
    held = {block.id: block for block in decision.blocks}
    rows = []
    views = range(max(1, disputed[0] - 1), max(b.view for b in held.values()) + 1)
    for view in views:
        anchors = dict.fromkeys([*recorder.places(view), *sorted(p for p in known if p[0] == view)])
        cells = [
            "*" * ((view, by) in anchors) + _cell(held, (view, by), names) for by in range(size)
        ]
        fates = [_fate(recorder, decision, each, disputed, committed, names) for each in anchors]
        rows.append([str(view), *cells, *(fates[:1] or [""])])
        rows += [[""] * (1 + size) + [fate] for fate in fates[1:]]
    verdict = f"skips B{disputed[0]}.{disputed[1]}"
    if _place(committed) == disputed:
        verdict = f"commits {names(committed.id)}"
    title = f"Validator {recorder.node.core.me} {verdict} in round {decision.round}, on this DAG:"
    heads = ["view", *(f"by {by}" for by in range(size)), "anchor decisions"]
    return TextTable(heads, rows, len(heads), title=title), views


def _cell(held: dict[bytes, Block], place: Place, names: BlockNames) -> str:
    """Return the parents of each version of a block. A mark tells a parent's versions apart."""
    versions = []
    for block in (each for each in held.values() if _place(each) == place):
        parents = [held[each] for each in block.parents if each in held]
        previous = [each for each in parents if each.view == block.view - 1 > 0]
        text = " ".join(names(each.id).partition(".")[2] for each in sorted(previous, key=_place))
        name = names(block.id)
        versions.append((f"{name}: " if name.endswith("'") else "") + (text or "genesis"))
    return " / ".join(versions) or "-"


def _fate(
    recorder: _Recorder,
    decision: _Decision,
    place: Place,
    disputed: Place,
    committed: Block,
    names: BlockNames,
) -> str:
    """Describe an anchor's state after a decision, and the protocol's calls about it."""
    done = recorder.anchors[: decision.anchors]
    if place == disputed:
        done.append(committed)
    own = [block for block in done if _place(block) == place]
    is_passed = any(_rank(recorder, _place(block)) > _rank(recorder, place) for block in done)
    name = names(own[0].id) if own else f"B{place[0]}.{place[1]}"
    fate = "committed" if own else "skipped" if is_passed else "open"
    calls = dict.fromkeys(
        f"{method}({', '.join(map(names.text, values))}) = {names.text(result)}"
        for about, method, values, result in decision.calls
        if about == place
    )
    return f"{name} {fate}" + (f": {', '.join(calls)}" if calls else "")
