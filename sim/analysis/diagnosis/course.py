"""The course of a replicate's faults, attacks, link rules and weights over time.

A run records when each fault and attack began and ended, and on which validators, but not the links
that it affected. This module resolves the scenario again to find them. It only says what was in
force; whether that mattered is decided elsewhere.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple, TypeAlias

import numpy as np
import polars as pl
from numpy.typing import NDArray

from sim.analysis.diagnosis.causes import FIREWALL, Cause, fault_cause
from sim.analysis.diagnosis.recorded import Recorded
from sim.analysis.diagnosis.views import entries_by_branch, views_of
from sim.analysis.stats.intervals import F64
from sim.attacks.base import EVERYTHING
from sim.attacks.on_agents import AgentAttack
from sim.engine.attacks.sybils import with_numbered_attackers
from sim.engine.faults.resolve import fault_injections, fault_key, link_rules
from sim.engine.genesis import census_of, validator_regions
from sim.faults.base import Injection
from sim.faults.effects import NOT_RUNNING, NOT_SIGNING, FaultEffect, stated_effects
from sim.faults.kinds import Incidents
from sim.monitor.base import NOBODY
from sim.record.metrics.fault_effects import RecordedEffects
from sim.record.metrics.outcomes import few
from sim.scenario.geography import network_tables, peers_of
from sim.scenario.names import place_texts
from sim.world.chance import Chance
from sim.world.network.links import DUPLICATE, FOREVER_NS, PPB, LinkRule, NodeGroup
from sim.world.network.tables import NetworkTables

Mask: TypeAlias = NDArray[np.bool_]


class ActivePeriod(NamedTuple):
    """A period in which a fault or an attack was in force on some validators, or on none.

    `kind` is the recorded kind, which for a table of incidents is that of the incident. `effects`
    says what a fault did to these validators.
    """

    cause: Cause
    kind: str
    nodes: tuple[int, ...]
    from_ns: int
    to_ns: int
    effects: tuple[FaultEffect, ...] = ()

    @property
    def span_ns(self) -> tuple[int, int]:
        return self.from_ns, self.to_ns

    @property
    def is_attack(self) -> bool:
        return self.cause.section == "adversaries"

    @property
    def is_down(self) -> bool:
        """Whether its validators do not run, because they have crashed or are frozen."""
        return any(effect in NOT_RUNNING for effect in self.effects)

    @property
    def prevents_signing(self) -> bool:
        return any(effect in NOT_SIGNING for effect in self.effects)


class EffectOnLinks(NamedTuple):
    """What the rules of one cause do to messages, by sender and receiver, and in which period."""

    passes: F64
    delay_ns: F64
    span_ns: tuple[int, int]


class RunCourse:
    """What was in force in a replicate at each time."""

    def __init__(self, recorded: Recorded) -> None:
        self.recorded = recorded
        streams = Chance(recorded.scenario.seed, recorded.data.replicate)
        numbered = with_numbered_attackers(recorded.with_known_weights(), streams)
        self._census = census_of(numbered, streams)
        self.scenario = replace(numbered, weights=recorded.scenario.weights)
        self._census.regions = validator_regions(self.scenario)
        self.regions = [site.partition("/")[0] for site in self._census.regions]
        self.places = list(map(place_texts(self.regions).__getitem__, self.regions))
        """The region of each validator as a sentence names it."""
        self.size = len(self.regions)
        self._faults = few(recorded.table("faults"))
        self._injections = list(self._on_links())
        self.periods = sorted(self._periods(), key=lambda period: (period.from_ns, period))
        self.rules = [each for each in self._caused_link_rules() if each[1].verdict != DUPLICATE]
        self._spans = [
            np.array([[each.from_ns, each.to_ns] for each in self.periods]).reshape(-1, 2),
            np.array([[rule.start_ns, rule.end_ns] for _, rule in self.rules]).reshape(-1, 2),
        ]
        self._members: dict[NodeGroup, Mask] = {}
        graph = peers_of(self.scenario.consensus.dissemination, self.scenario.validators)
        self.graph = graph
        self.has_graph = graph is not None
        self.edges = np.full((self.size, self.size), graph is None)
        """Whether there is a link, by sender and receiver. Each validator has one to itself."""
        np.fill_diagonal(self.edges, True)
        for sender, receiver in () if graph is None else graph.edges:
            self.edges[sender, receiver] = True

    def periods_between(self, from_ns: int, to_ns: int) -> list[ActivePeriod]:
        """Return the periods that overlap the time from `from_ns` to `to_ns`, both included."""
        starts, ends = self._spans[0].T
        return [self.periods[i] for i in np.flatnonzero((starts <= to_ns) & (from_ns < ends))]

    def acting_between(self, from_ns: int, to_ns: int) -> set[Cause]:
        """Return the faults, attacks and link rules that were in force at any time of a period."""
        acting = {period.cause for period in self.periods_between(from_ns, to_ns)}
        # The rules of twins hold only while the attack is active, which its periods say.
        rules = ((by, rule) for by, rule in self.rules if by.section != "adversaries")
        return acting | {by for by, r in rules if r.start_ns <= to_ns and from_ns < r.end_ns}

    def controlling(self, behaviour: str, attacks: Sequence[Cause]) -> list[Cause]:
        """Return which of the attacks on one validator control a behaviour, such as `timeouts`.

        If none declares that it does, these are the attacks that declare nothing.
        """
        entries = self.scenario.adversaries
        decides = {each: getattr(entries[each.index], "decides", ()) for each in attacks}
        declared = [each for each, own in decides.items() if behaviour in own or own == EVERYTHING]
        return declared or [each for each, own in decides.items() if not own]

    def cuts_backing_off(self, from_ns: int, to_ns: int) -> list[tuple[Cause, LinkRule]]:
        """Return the cuts whose connections may be waiting for their timers in a period.

        A timer that doubles may keep a connection silent for as long again as the cut lasted.
        """
        connections = self.scenario.network.connections
        if connections is None or not connections.backs_off:
            return []
        cuts = ((by, rule) for by, rule in self.rules if rule.drops_all and rule.start_ns < to_ns)
        return [(by, e) for by, e in cuts if from_ns - e.end_ns < e.end_ns - e.start_ns]

    @cached_property
    def views(self) -> pl.DataFrame:
        """The views of the main branch."""
        return self.views_by_branch.filter(branch=0)

    @cached_property
    def views_by_branch(self) -> pl.DataFrame:
        """The views of the whole replicate, as `views_of` returns them."""
        return views_of(self.recorded, self._entries_by_branch)

    @cached_property
    def _entries_by_branch(self) -> pl.DataFrame | None:
        return entries_by_branch(self.recorded)

    def branch_of(self, node: int, time_ns: int) -> int:
        """Return the branch that a validator was on at a time. It is 0 if that is unknown."""
        if self._entries_by_branch is None:
            return 0
        own = self._entries_by_branch.filter(pl.col("time_ns") <= time_ns, node=node)
        return int(own["branch"][-1]) if own.height else 0

    @cached_property
    def stops(self) -> list[tuple[int, int, int]]:
        """Each validator that stopped on seeing a fork, with the start and the end of its stop.

        Only the loss of its data makes it forget the fork.
        """
        if self.scenario.consensus.on_safety_violation != "halt":
            return []
        losses = [each for each in self.periods if FaultEffect.DATA_LOST in each.effects]
        found = []
        for node, at_ns in few(self.recorded.table("conflicts").select("node", "time_ns")).rows():
            later = (e.from_ns for e in losses if node in e.nodes and e.from_ns > at_ns)
            found.append((node, at_ns, min(later, default=FOREVER_NS)))
        return found

    def rules_at(self, time_ns: int) -> list[tuple[Cause, LinkRule]]:
        """Return the link rules in force. Twins cut links only while they are active."""
        starts, ends = self._spans[1].T
        due = (self.rules[i] for i in np.flatnonzero((starts <= time_ns) & (time_ns < ends)))
        active = {period.cause for period in self.periods_between(time_ns, time_ns)}
        return [
            (cause, rule)
            for cause, rule in due
            if rule.holds(time_ns) and (cause.section != "adversaries" or cause in active)
        ]

    def changes_ns(self) -> NDArray[np.int64]:
        """Return the times at which a fault, an attack or a link rule begins or ends, in order."""
        times = [self._faults["time_ns"].to_numpy(), *(spans.ravel() for spans in self._spans)]
        return np.unique(np.concatenate([each.astype(np.int64) for each in times]))

    def links(self, time_ns: int) -> dict[Cause, EffectOnLinks]:
        """Return what each cause does to the links at some time.

        A message that is delayed only by chance, and by more than half a timer, counts as lost.
        """
        found: dict[Cause, EffectOnLinks] = {}
        unshielded = np.ones((self.size, self.size))
        for cause, rule in self.rules_at(time_ns):
            matches = np.outer(self._mask(rule.sources), self._mask(rule.destinations))
            matches = matches | matches.T if rule.both_ways else matches
            matches &= self.edges
            np.fill_diagonal(matches, False)
            applies = matches * (rule.probability_ppb / PPB)
            if rule.shields:
                applies, unshielded = applies * unshielded, unshielded * (1 - applies)
            span_ns = (rule.start_ns, rule.end_ns)
            none = EffectOnLinks(np.ones(matches.shape), np.zeros(matches.shape), span_ns)
            passes, delays, span_ns = found.get(cause, none)
            delay_ns = rule.delay_ns + rule.jitter_ns / 2
            is_late = rule.probability_ppb < PPB and 2 * delay_ns > self.recorded.timer_ns
            if delay_ns and not is_late:
                delays = delays + applies * delay_ns
            else:
                passes = passes * (1 - applies)
            found[cause] = EffectOnLinks(passes, delays, span_ns)
        return found

    def open_links(self, time_ns: int) -> Mask:
        """Return which links let some messages pass at a time, by sender and receiver."""
        is_open = self.edges.copy()
        for effect in self.links(time_ns).values():
            is_open &= effect.passes > 0
        return is_open

    def twin_splits(self, time_ns: int) -> list[tuple[Mask, Mask, Mask]]:
        """Return the two sides and the twins of each partition by twins at a time."""
        twins = np.zeros(self.size, np.bool_)
        for period in self.periods_between(time_ns, time_ns):
            if period.is_attack and period.kind == "twins":
                twins[list(period.nodes)] = True
        cuts = (rule for cause, rule in self.rules_at(time_ns) if cause.section == "adversaries")
        distinct = dict.fromkeys((rule.sources, rule.destinations) for rule in cuts)
        sides = [(self._mask(first), self._mask(second)) for first, second in distinct]
        return [(first, second, twins & ~first & ~second) for first, second in sides]

    @cached_property
    def tables(self) -> NetworkTables:
        """The delays and limits of the network itself, between the validators' regions."""
        return network_tables(self.scenario.network, list(dict.fromkeys(self.regions)))

    @cached_property
    def delays_ns(self) -> F64:
        """The median delay of the network itself, by sender and receiver."""
        places = [self.tables.index(region) for region in self.regions]
        delays: F64 = self.tables.median_ns[np.ix_(places, places)].astype(np.float64)
        np.fill_diagonal(delays, 0)
        return delays

    def weights(self, times_ns: Sequence[int] | NDArray[np.int64]) -> tuple[F64, F64]:
        """Return each validator's share of the weight and the quorum's share, at each time."""
        genesis = self._census.weights
        known = self.recorded.epochs
        weights = np.zeros((len(times_ns), self.size))
        weights[:, : len(genesis)] = np.array(genesis, np.float64) / sum(genesis)
        if known.is_empty():
            return weights, np.full(len(times_ns), np.nan)
        places = np.searchsorted(known["started_ns"].to_numpy(), times_ns, side="right") - 1
        epochs = known[places.clip(0)]
        for epoch, (_, own) in enumerate(self.scenario.validators.later_sets(genesis), 1):
            weights[epochs["epoch"].to_numpy() == epoch] = np.array(own) / float(sum(own))
        # Only the main protocol records accounts.
        wanted = pl.col("epoch").is_in(epochs["epoch"].to_list())
        accounts = few(self.recorded.table("validators").filter(wanted)).sort("validator")
        for epoch, own in accounts.group_by("epoch").agg("weight").iter_rows():
            weights[epochs["epoch"].to_numpy() == epoch] = np.array(own) / float(sum(own))
        return weights, (epochs["quorum"] / epochs["total_weight"]).to_numpy()

    def _mask(self, group: NodeGroup) -> Mask:
        """Return the cached boolean mask of the validators in a group."""
        if group not in self._members:
            self._members[group] = np.array(group.members(self._census.regions))
        return self._members[group]

    def _on_links(self) -> Iterator[Injection]:
        """Yield the recorded occurrences of the faults that may affect links."""
        begun = self._faults.filter(source="fault", event="begin")
        recorded = set(begun.select("index", "time_ns").iter_rows())
        for index, fault in enumerate(self.scenario.faults):
            # Each is resolved alone, under the name of its random draws, so that no other one runs.
            if isinstance(fault, Incidents):
                alone = replace(self.scenario, faults=(fault,), agents=None)
            elif stated_effects(fault).link_rules:
                name = fault_key(self.scenario, index).removeprefix("fault/")
                alone = replace(self.scenario, faults=(replace(fault, name=name),), agents=None)
            else:
                continue
            for each in fault_injections(alone, self._census):
                if (index, each.at_ns) in recorded:
                    yield replace(each, index=index)

    def _caused_link_rules(self) -> Iterator[tuple[Cause, LinkRule]]:
        """Yield each link rule with the firewall, network rule, attack or fault behind it."""
        stated = enumerate(self.scenario.network.rules)
        for rule in link_rules(self.scenario, self._census, ()):
            if rule.cause == "firewall":
                yield FIREWALL, rule
            elif rule.shields:
                index, entry = next(stated)
                yield Cause("network.rules", index, entry.kind), rule
            else:
                yield Cause("adversaries", int(rule.cause.partition("/")[2]), "twins"), rule
        for each in self._injections:
            cause = fault_cause(self.scenario, each.index)
            yield from ((cause, rule) for rule in each.fault.link_rules(each))

    def _periods(self) -> Iterator[ActivePeriod]:
        """Yield the recorded periods of faults and attacks, except those that only affect links."""
        on_links = {
            (each.index, each.kind, each.target, at_ns)
            for each in self._injections
            if each.fault.link_rules(each)
            for at_ns, begins in each.fault.turns(each, self.recorded.end_ns + 1)
            if begins
        }
        promotions = self.recorded.table("recovery").filter(step="promoted")
        promoted = few(promotions.select("node", "time_ns")).rows()
        begun, ended = (
            pl.col("time_ns").filter(pl.col("event") == e).sort().alias(e) for e in ("begin", "end")
        )
        grouped = self._faults.group_by("source", "index", "kind", "target", "node")
        together: dict[ActivePeriod, list[int]] = {}
        recorded_effects = RecordedEffects(self.recorded.table)
        for row in grouped.agg(begun, ended).iter_rows(named=True):
            source, index, kind, target, node, begins, ends = row.values()
            if source == "fault":
                cause = fault_cause(self.scenario, index)
            else:
                cause = Cause("adversaries", index, self.scenario.adversaries[index].kind)
                if isinstance(self.scenario.adversaries[index], AgentAttack):
                    node = NOBODY  # Such an attack explains nothing about its validators' votes.
            effects = recorded_effects.of(row)
            for from_ns, to_ns in zip(begins, [*ends, *[FOREVER_NS] * len(begins)], strict=False):
                if source == "fault" and (index, kind, target, from_ns) in on_links:
                    continue
                # A validator whose standby is promoted runs again, although its outage goes on.
                back = [at for who, at in promoted if who == node and at > from_ns]
                until_ns = min([to_ns, *back]) if FaultEffect.DOWN in effects else to_ns
                period = ActivePeriod(cause, kind, (), from_ns, until_ns, effects)
                nodes = together.setdefault(period, [])
                nodes.extend([node] if node >= 0 else [])
        for period, nodes in together.items():
            yield period._replace(nodes=tuple(sorted(nodes)))
