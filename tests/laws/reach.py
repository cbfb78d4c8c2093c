"""Who can reach whom, and when, worked out from a scenario's settings.

Only what is certain counts: partitions, crashes, outages, incidents, the start of a rollout, and
rules or faults that lose every message of a link. Validators without an edge in a graph of peers
are cut apart for good. The run itself only says when validators were at a standby site.
Links have no delay here, so every time is a lower bound.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator
from itertools import permutations, product

from sim.scenario.geography import peers_of
from sim.scenario.sybils import with_newcomers
from sim.search.draws import Settings
from sim.settings.quantities import DURATION
from tests.laws.case import Case, Stay

Span = tuple[int, float]
"""A time from which something holds, and the time from which it does not."""


def _span(item: Settings, first: str = "at", last: str = "until") -> Span:
    return DURATION.parse(item[first]), DURATION.parse(item[last]) if last in item else math.inf


def _after(spans: list[Span], time_ns: float) -> float:
    """Return the first time from `time_ns` on that lies in none of the spans."""
    for begin_ns, end_ns in sorted(spans):
        if begin_ns <= time_ns < end_ns:
            time_ns = end_ns
    return time_ns


def _outside(spans: list[Span], gap: Span) -> Iterator[Span]:
    """Yield the parts of some spans that lie before or after another one."""
    for begin_ns, end_ns in spans:
        if begin_ns < gap[0]:
            yield begin_ns, min(end_ns, gap[0])
        if end_ns > gap[1]:
            yield int(max(begin_ns, gap[1])), end_ns


class Reach:
    """The times at which each link is `cut`, and at which each validator is `down`."""

    def __init__(self, case: Case) -> None:
        self._case, self.nodes = case, range(len(case.regions))
        self.cut: dict[tuple[int, int], list[Span]] = defaultdict(list)
        self.down: dict[int, list[Span]] = defaultdict(list)
        for fault in case.draft.get("faults", ()):
            self._add_fault(fault)
        # A later rule applies only to the messages that the first does not match.
        for rule in case.draft.get("network.rules", ())[:1]:
            if rule["kind"] == "drop" and rule["probability"] == "100 %":
                self._cut_links(rule, _span(rule, "start", "end"))
        for stay in case.stays:
            self._move(stay)
        validators = with_newcomers(case.scenario.validators, case.scenario.adversaries)
        newcomers = len(self.nodes) - len(case.draft.validators)
        peers = peers_of(case.scenario.consensus.dissemination, validators, newcomers)
        if peers is not None:
            for link in permutations(self.nodes, 2):
                if not peers.has_edge(*link):
                    self.cut[link].append((0, math.inf))
        self.is_whole = not (self.cut or self.down)

    def _add_fault(self, fault: Settings) -> None:
        match fault:
            case {"kind": "crash" | "amnesia_crash", "nodes": nodes}:
                self._lose(nodes["ids"], _span(fault), cut_off=False)
            case {"kind": "region_outage", "cut_off": cut_off}:
                self._lose(self._members(fault), _span(fault), cut_off=cut_off)
            case {"kind": "rollout", "nodes": nodes, "at": at, "downtime": downtime}:
                # Every strategy begins with the lowest id. Later waves may be called off.
                at_ns = DURATION.parse(at)
                self.down[min(nodes["ids"])].append((at_ns, at_ns + DURATION.parse(downtime)))
            case {"kind": "link_loss", "probability": "100 %"}:
                self._cut_links(fault, _span(fault))
            case {"kind": "partition", "groups": groups}:
                for span in self._flaps(fault):
                    self._divide(list(map(self._members, groups)), span, fault.get("one_way"))
            case {"kind": "incidents", "file": file}:
                for row in self._case.draft.files[file]:
                    first, last = (int(row[key][-2:]) * 10**9 for key in ("from", "until"))
                    self._lose([row["validator"]], (first, last), row["effect"] == "cut_off")

    def _move(self, stay: Stay) -> None:
        """Lift the faults of a validator's own machine and links while it runs elsewhere."""
        away = (stay.from_ns, stay.until_ns)
        self.down[stay.node] = list(_outside(self.down[stay.node], away))
        for link, spans in self.cut.items():
            if stay.node in link:
                self.cut[link] = list(_outside(spans, away))

    def _members(self, end: Settings | None) -> list[int]:
        if end is None:
            return list(self.nodes)
        return end.get("ids") or self._case.nodes_in(*end["regions"])

    def _flaps(self, fault: Settings) -> Iterator[Span]:
        at_ns, until_ns = _span(fault)
        flap_ns = DURATION.parse(fault["flap"]) if "flap" in fault else until_ns - at_ns
        for begin_ns in range(at_ns, until_ns, 2 * flap_ns):
            yield begin_ns, min(begin_ns + flap_ns, until_ns)

    def _lose(self, nodes: list[int], span: Span, cut_off: bool) -> None:
        if cut_off:
            self._divide([nodes], span, one_way=False)
        else:
            for node in nodes:
                self.down[node].append(span)

    def _divide(self, groups: list[list[int]], span: Span, one_way: bool | None) -> None:
        rest = [node for node in self.nodes if not any(node in group for group in groups)]
        for (first, senders), (second, receivers) in permutations(enumerate([*groups, rest]), 2):
            if first < second or not one_way:
                for link in product(senders, receivers):
                    self.cut[link].append(span)

    def _cut_links(self, rule: Settings, span: Span) -> None:
        ends = rule.get("between") or (rule.get("from"), rule.get("to"))
        for source, target in product(*map(self._members, ends)):
            if source != target:
                self.cut[source, target].append(span)
                if "between" in rule:
                    self.cut[target, source].append(span)

    def opens_ns(self, source: int, target: int, time_ns: float) -> float:
        """Return the first time from `time_ns` on at which a link is not cut."""
        return _after(self.cut[source, target], time_ns)

    def is_down(self, node: int, time_ns: int) -> bool:
        """Return whether a validator is down both just before and just after an instant."""
        return any(begin_ns < time_ns < end_ns for begin_ns, end_ns in self.down[node])

    def earliest_ns(self, sources: list[int], time_ns: int) -> list[float]:
        """Return when each validator can first know what one of `sources` is given at `time_ns`."""
        known = [math.inf] * len(self.nodes)
        news = [(_after(self.down[source], time_ns), source) for source in sources]
        while news:
            at_ns, node = news.pop()
            if at_ns < known[node]:
                known[node] = at_ns
                for peer in self.nodes:
                    sent_ns = _after(self.cut[node, peer] + self.down[node], at_ns)
                    news.append((_after(self.down[peer], sent_ns), peer))
        return known
