"""Read a replayed time window as events: views, proposals, certificates, commits and faults.

The module also tracks the state in which these events leave each validator.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, Literal, NamedTuple, TypeAlias

import polars as pl

from sim.analysis.replicate import RunData
from sim.faults.effects import FaultEffect
from sim.record.folder.runs import Run
from sim.record.metrics.fault_effects import RecordedEffects
from sim.scenario.model import Scenario
from sim.scenario.names import Names, cited

Kind: TypeAlias = Literal[
    "entered",
    "proposed",
    "voted",
    "timed_out",
    "certified",
    "timeout_certified",
    "committed",
    "down",
    "up",
    "disturbed",
    "accused",
    "punished",
    "level",
    "forked",
    "violated",
]

NOBODY = -1
STATEMENTS: dict[str, Kind] = {"proposal": "proposed", "vote": "voted", "timeout": "timed_out"}
"""The kinds of messages whose first sending is an event."""


class ReplayEvent(NamedTuple):
    """An event at one validator. `node` is NOBODY if it concerns no single one.

    `epoch` and `view` are -1 if they do not apply, and `note` gives details. For a commit, `branch`
    numbers the conflicting history that the block belongs to. It is 0 if there is no conflict.
    """

    time_ns: int
    kind: Kind
    node: int
    epoch: int = -1
    view: int = -1
    note: str = ""
    branch: int = 0


class Stretch(NamedTuple):
    """A time window of one replicate, with both ends included."""

    point: int
    replicate: int
    from_ns: int
    to_ns: int


@dataclass(frozen=True, slots=True)
class Scene:
    """The events and messages of a time window.

    `happenings` runs from the first recorded event to the end of the window. `messages` has one row
    per copy of a message, in the order sent. `attackers` are the validators that have begun an
    attack, and `names` has the name of each validator that has one.
    """

    stretch: Stretch
    validators: int
    happenings: tuple[ReplayEvent, ...]
    messages: pl.DataFrame
    attackers: tuple[int, ...] = ()
    names: Mapping[int, str] = field(default_factory=dict)

    def inside(self) -> tuple[ReplayEvent, ...]:
        """Return the events within the window."""
        return tuple(h for h in self.happenings if h.time_ns >= self.stretch.from_ns)

    def involved(self) -> tuple[int, ...]:
        """Return the validators that an event or a message in the window concerns."""
        ends = [*self.messages["source"].to_list(), *self.messages["destination"].to_list()]
        ends += [h.node for h in self.inside() if h.node != NOBODY]
        return tuple(sorted(dict.fromkeys(ends)))


def scene(replayed: Run, stretch: Stretch) -> Scene:
    """Read a time window from a run that has recorded its messages in that window."""
    rows = _ReplicateRows(replayed, stretch)
    found = [*_views(rows), *_statements(rows), *_chain(rows), *_disorder(rows), *_offences(rows)]
    order = {kind: rank for rank, kind in enumerate(Kind.__args__)}  # type: ignore[attr-defined]
    found.sort(key=lambda h: (h.time_ns, order[h.kind], h.node, h.epoch, h.view, h.note))
    validators = rows.frame("validators").select(pl.col("validator").max()).item()
    scenario = RunData.of(replayed, stretch.point, stretch.replicate).scenario
    if validators is None:  # a protocol without a ledger
        validators = scenario.validators.count - 1
    meets = (pl.col("ended_ns") >= stretch.from_ns) & (pl.col("sent_ns") <= stretch.to_ns)
    messages = rows.frame("messages").filter(meets)
    has_begun = pl.col("time_ns") <= stretch.to_ns
    attacks = rows.frame("faults").filter(has_begun, pl.col("node") != NOBODY, source="adversary")
    return Scene(
        stretch,
        int(validators) + 1,
        tuple(h for h in found if h.time_ns <= stretch.to_ns),
        messages.sort("sent_ns", "source", "destination", "ended_ns"),
        tuple(sorted({*attacks["node"], *liars(scenario)})),
        Names(scenario).by_number,
    )


def liars(scenario: Scenario) -> list[int]:
    """Return the validators to which a lockstep schedule gives a Byzantine action."""
    lockstep = scenario.lockstep
    if lockstep is None:
        return []
    return [*(lockstep.byzantine or ()), *(d.node for d in lockstep.deeds if d.is_byzantine)]


class _ReplicateRows:
    """The tables of the window's replicate."""

    def __init__(self, run: Run, stretch: Stretch) -> None:
        self._run = run
        self._of = {"point": stretch.point, "replicate": stretch.replicate}

    def table(self, name: str) -> pl.LazyFrame:
        return self._run.table(name, **self._of)

    def frame(self, name: str) -> pl.DataFrame:
        return self.table(name).collect()

    def of(self, name: str) -> Iterator[Mapping[str, Any]]:
        return self.frame(name).iter_rows(named=True)


def _views(rows: _ReplicateRows) -> Iterator[ReplayEvent]:
    for r in rows.of("views"):
        yield ReplayEvent(r["time_ns"], "entered", r["node"], r["epoch"], r["view"], r["reason"])


def _statements(rows: _ReplicateRows) -> Iterator[ReplayEvent]:
    """Yield each proposal, vote and timeout at the time when its author first sends it."""
    own = pl.col("source") == pl.col("origin")
    first = (
        rows.frame("messages")
        .filter(own, pl.col("kind").is_in(list(STATEMENTS)))
        .group_by("kind", "source", "epoch", "view")
        .agg(pl.col("sent_ns").min())
    )
    for r in first.iter_rows(named=True):
        yield ReplayEvent(r["sent_ns"], STATEMENTS[r["kind"]], r["source"], r["epoch"], r["view"])


def _chain(rows: _ReplicateRows) -> Iterator[ReplayEvent]:
    """Yield the events of certificates and of the chain's progress."""
    for r in rows.of("certificates"):
        kind: Kind = "certified" if r["kind"] == "quorum" else "timeout_certified"
        note = f"{r['signers']} signatures"
        yield ReplayEvent(r["time_ns"], kind, r["collector"], r["epoch"], r["view"], note)
    branches = _branches(rows.frame("commits"), rows.frame("blocks"))
    for r in rows.of("commits"):
        note = f"height {r['height']}"
        branch = branches.get(r["block"], 0)
        yield ReplayEvent(r["time_ns"], "committed", r["node"], r["epoch"], r["view"], note, branch)
    for r in rows.of("forks"):
        yield ReplayEvent(r["time_ns"], "forked", r["node"], note=f"{r['event']} {r['kind']}")
    for r in rows.of("levels"):
        note = f"{r['old_level']} to {r['new_level']}: {r['reason']}"
        yield ReplayEvent(r["time_ns"], "level", NOBODY, r["epoch"], note=note)


def _branches(commits: pl.DataFrame, blocks: pl.DataFrame) -> dict[int, int]:
    """Number the conflicting histories from 1, and return the history of each of their blocks."""
    first = commits.sort("height", "time_ns").unique("block", maintain_order=True)
    contested = first.filter(pl.col("height").is_duplicated())["height"]
    if contested.is_empty():
        return {}
    parents = dict(blocks.select("block", "parent").rows())
    branches: dict[int, int] = {}
    for block in first.filter(pl.col("height") >= contested[0])["block"]:
        inherited = branches.get(parents.get(block, NOBODY))
        branches[block] = inherited or max(branches.values(), default=0) + 1
    return branches


def _disorder(rows: _ReplicateRows) -> Iterator[ReplayEvent]:
    """Yield an event for each start and end of a fault or an attack."""
    effects = RecordedEffects(rows.table)
    for r in rows.of("faults"):
        note = f"{r['kind']} {r['index']} {r['event']}s"
        kind: Kind = "disturbed"
        if FaultEffect.DOWN in effects.of(r):
            kind = "down" if r["event"] == "begin" else "up"
        yield ReplayEvent(r["time_ns"], kind, r["node"], note=note)


def _offences(rows: _ReplicateRows) -> Iterator[ReplayEvent]:
    """Yield an event for each accusation, punishment and invariant violation."""
    for r in rows.of("evidence"):
        kind: Kind = "accused" if r["event"] == "accused" else "punished"
        yield ReplayEvent(r["time_ns"], kind, r["offender"], r["epoch"], r["view"], r["kind"])
    for r in rows.of("violations"):
        yield ReplayEvent(r["time_ns"], "violated", r["node"], note=r["monitor"])


# -- states ---------------------------------------------------------------------------------------

GLYPHS = {
    "leader": "L",
    "voted": "v",
    "timed_out": "t",
    "committed": "c",
    "down": "x",
    "behind": "b",
    "idle": ".",
}
"""One character for what a validator does in the newest view that any validator has entered. A
validator that has timed out keeps that state until it enters a later view."""


@dataclass(slots=True)
class ClusterView:
    """The state of all validators, updated event by event."""

    validators: int
    place: tuple[int, int] = (0, 0)
    """Epoch and view of the newest view."""
    height: str = ""
    _states: list[str] = field(default_factory=list)
    _places: list[tuple[int, int]] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._states = ["idle"] * self.validators
        self._places = [(0, 0)] * self.validators

    def take(self, seen: ReplayEvent) -> None:
        """Update the state by one event."""
        node = seen.node
        place = (seen.epoch, seen.view)
        if seen.kind in ("entered", "proposed", "voted", "timed_out"):
            if place > self.place:
                self.place = place
                lasting = ("down", "timed_out")
                self._states = [s if s in lasting else "idle" for s in self._states]
            if place > self._places[node]:
                self._places[node] = place
                self._states[node] = "idle"
            doing = {"proposed": "leader", "voted": "voted"}
            if seen.kind == "timed_out" and place == self._places[node]:
                self._states[node] = "timed_out"
            elif seen.kind in doing and place == self.place and self._states[node] != "leader":
                self._states[node] = doing[seen.kind]
        elif seen.kind == "committed" and self._states[node] == "idle":
            self._states[node] = "committed"
        elif seen.kind == "down":
            self._states[node] = "down"
        elif seen.kind == "up":
            self._states[node] = "idle"

    def state(self, node: int) -> str:
        """Return the state of a validator. It is `behind` if it lags two views or an epoch."""
        epoch, view = self._places[node]
        if self._states[node] == "idle" and self._places[node] > (0, 0):
            late = (epoch < self.place[0] and self.place[1] > 1) or view < self.place[1] - 1
            return "behind" if late else "idle"
        return self._states[node]

    def glyphs(self, nodes: Sequence[int]) -> str:
        """Return one character per validator."""
        return "".join(GLYPHS[self.state(node)] for node in nodes)


class ClusterViewLine(NamedTuple):
    """One line of the cluster view: an event, and the state after all events at its time."""

    time_ns: int
    place: tuple[int, int]
    glyphs: str
    text: str


def cluster_lines(shown: Scene, nodes: Sequence[int]) -> tuple[ClusterViewLine, ...]:
    """Return one line per notable event of the window, with a glyph for each of `nodes`.

    Notable events are the first proposal, timeout, certificate and commit of each view, and every
    crash, fault, accusation, change of level, fork and violation.
    """
    cluster = ClusterView(shown.validators)
    lines = []
    reported = dict[tuple[object, ...], None]()
    together: dict[tuple[str, int, str], list[int]] = {}
    for seen in shown.happenings:
        together.setdefault((seen.kind, seen.time_ns, seen.note), []).append(seen.node)
    for time_ns, group in groupby(shown.happenings, key=lambda seen: seen.time_ns):
        instant = list(group)
        for seen in instant:
            cluster.take(seen)
        for seen in instant:
            key, text = _event(seen, together[seen.kind, time_ns, seen.note], shown.names)
            if text and key not in reported:
                reported[key] = None
                if time_ns >= shown.stretch.from_ns:
                    glyphs = cluster.glyphs(nodes)
                    lines.append(ClusterViewLine(time_ns, cluster.place, glyphs, text))
    return tuple(lines)


def _event(
    seen: ReplayEvent, nodes: Sequence[int], names: Mapping[int, str]
) -> tuple[tuple[object, ...], str]:
    """Return a key that identifies an event, and its text, which is empty if it gets no line.

    `nodes` are the validators to which the same thing happens at the same time.
    """
    each = (cited(node, names) for node in nodes)
    named = f"validator{'s' if nodes[1:] else ''} {', '.join(each)}"
    are = "are" if nodes[1:] else "is"
    place = (seen.kind, seen.epoch, seen.view)
    who = "" if seen.node == NOBODY else f"validator {cited(seen.node, names)} "
    offence = seen.note.replace("_", " ")
    texts = {
        "proposed": f"{who}proposes",
        "timed_out": f"{who}is the first to time out",
        "certified": f"{who}certifies view {seen.view} with {seen.note}",
        "timeout_certified": f"{who}ends the view with {seen.note}",
        "committed": f"{who}is the first to commit {seen.note}",
    }
    if seen.kind in texts:
        return place, texts[seen.kind]
    if seen.kind == "entered":
        timed_out = seen.note == "timeout"
        return (*place, seen.note), f"{who}enters the view after a timeout" if timed_out else ""
    if seen.kind == "voted":
        return place, ""
    plain = {
        "down": f"{named} {are} down ({seen.note})",
        "up": f"{named} {are} back",
        "disturbed": seen.note,
        "accused": f"{who}is accused of {offence}",
        "punished": f"{who}is penalised for {offence}",
        "level": f"the quorum level goes from {seen.note}",
        "forked": f"{who}sees conflicting blocks ({offence})",
        "violated": f"the invariant {seen.note} is violated",
    }
    one = seen.kind in ("disturbed", "down", "up")
    return (seen.kind, -1 if one else seen.node, seen.note, seen.time_ns), plain[seen.kind]
