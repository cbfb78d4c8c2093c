"""The rules that the search tries: single ones to begin with, and changes to those that do harm.

Nothing here knows a protocol. The kinds of traffic come from runs, and times from the view timer.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from sim.attacks import message_kinds as kinds
from sim.attacks.rule_settings import LeadingPeers, MessageRule, PeersByWeight
from sim.protocol.units import PPM
from sim.search.worst.slowdowns.bench import SlowdownBench
from sim.search.worst.slowdowns.networks import Rules

MOST_RULES = 4
EVERYBODY = PeersByWeight(weight_ppm=PPM)
_WEIGHTS_PPM = (450_000, 300_000, 600_000, 150_000)
"""Sets of peers: enough to block a quorum, too few for that, too many for one without them, few."""
_THIRDS = PeersByWeight(weight_ppm=300_000, distinct=True)
_TIMERS = (0.8, 0.3, 1.3, 30)
"""Delays as multiples of the view timer: nearly one, a part, just too long, and for good."""
_LONGEST_NS = 600 * 10**9
_FLOOD = 64
_MOST_COPIES = 1_024
_REPLAYS_PER_TIMER = 10
_OWN_REPLAYS = 40
"""An attacker's own timeout is replayed for four view timers, by when it has sent a newer one."""
_LOSSES_PPM = (300_000, 10_000)
_ROLES = ("leader", "next_leader", "follower")


class Moves:
    """The rules that suit one network, given the kinds of traffic that its runs have shown."""

    def __init__(self, bench: SlowdownBench) -> None:
        self._bench = bench
        network = bench.network
        self._timer_ns = network.timer_ns
        self._knows_leaders = network.baseline.protocol.kind != "program"
        honest = network.count - network.attackers
        each_ppm = (PPM - network.weight_ppm) // honest
        sizes = {max(1, ppm // each_ppm): ppm for ppm in reversed(_WEIGHTS_PPM)}
        weights = [ppm for size, ppm in sizes.items() if size < honest]
        self._sets = [PeersByWeight(weight_ppm=ppm) for ppm in _WEIGHTS_PPM if ppm in weights]
        if network.attackers > 1:
            distinct = [replace(each, distinct=True) for each in self._sets]
            self._sets[1:1] = distinct[1:2]
            self._sets += distinct[:1] + distinct[2:]

    def _time_ns(self, timers: float) -> int:
        """Return a number of view timers as a rounded time."""
        return _rounded_ns(timers * self._timer_ns)

    def _delay_rule(self, kind: str | None, timers: float, **more: Any) -> MessageRule:
        return MessageRule(action="delay", message=kind, amount_ns=self._time_ns(timers), **more)

    def _sent_kinds(self) -> list[str]:
        """Return the kinds that attackers send to peers. Batches and relays come first."""
        is_relayed = self._bench.network.baseline.consensus.dissemination.kind != "star"
        seen = [kind for kind in self._bench.sent if kind != kinds.TRANSACTIONS]
        seen = [kind for kind in seen if kind != kinds.RELAYED or is_relayed]
        return sorted(seen, key=lambda kind: kind not in kinds.CARRIED)

    def singles(self) -> list[Rules]:
        """Return each kind of traffic under each simple rule, the most promising rules first."""
        sent = [kind for kind in self._sent_kinds() if kind in self._bench.usually_sent]
        # Silence comes first, so that even a short search finds the harm of a crash.
        rules = [MessageRule(action="drop", message=kind) for kind in (None, *sent)]
        rules += [self._delay_rule(kind, timers) for timers in _TIMERS[:2] for kind in sent]
        for peers in self._sets[:2]:
            rules += [MessageRule(action="drop", message=kind, target=peers) for kind in sent]
            rules += [self._delay_rule(kind, _TIMERS[0], target=peers) for kind in sent]
        rules.append(MessageRule(action="repeat", message=kinds.CONSENSUS, copies=_FLOOD))
        received = self._bench.usually_received
        rules += [MessageRule(action="drop", message=kind, source=EVERYBODY) for kind in received]
        if kinds.TRANSACTIONS in self._bench.sent:
            rules.append(MessageRule(action="drop", message=kinds.TRANSACTIONS))
        rules += [MessageRule(action="drop", probability_ppm=ppm) for ppm in _LOSSES_PPM]
        rules += [self._replay_rule(kinds.CONSENSUS, source) for source in (None, EVERYBODY)]
        for peers in self._sets[2:]:
            rules += [MessageRule(action="drop", message=kind, target=peers) for kind in sent]
        return [(rule,) for rule in rules]

    def _replay_rule(self, kind: str, source: PeersByWeight | None) -> MessageRule:
        """Return a rule that replays two copies of each message of a kind from `source`."""
        amount_ns = self._time_ns(_TIMERS[0])
        return MessageRule(
            action="replay", message=kind, source=source, amount_ns=amount_ns, copies=2
        )

    def tunings(self, rule: MessageRule) -> list[MessageRule]:
        """Return a rule with one of its amounts or sets of peers a little different."""
        found = []
        if rule.amount_ns:
            times_ns = (_rounded_ns(rule.amount_ns * factor) for factor in (1.2, 0.8))
            found += [replace(rule, amount_ns=time_ns) for time_ns in times_ns]
        if rule.action == "repeat":
            copies = rule.copies or 1
            found += [replace(rule, copies=min(_MOST_COPIES, copies * 4))]
        peers = rule.target
        if isinstance(peers, PeersByWeight):
            shares_ppm = (min(PPM, max(0, peers.weight_ppm + step)) for step in (30_000, -70_000))
            found += [replace(rule, target=replace(peers, weight_ppm=ppm)) for ppm in shares_ppm]
            if self._bench.network.attackers > 1 and not peers.distinct:
                # Few peers leave little room for distinct sets, so the small network may miss them.
                found.append(replace(rule, target=_THIRDS))
        return found

    def variants(self, rule: MessageRule) -> Iterator[MessageRule]:
        """Yield a rule with one part changed, the most promising changes first."""
        if rule.message == kinds.TRANSACTIONS:
            return
        yield from self.tunings(rule)[:2] if rule.action != "drop" else ()
        end = "target" if rule.source is None or rule.action == "replay" else "source"
        if rule.action == "delay":
            yield from (replace(rule, amount_ns=self._time_ns(each)) for each in _TIMERS[2:])
        peers: list[Any] = [*self._sets, None if end == "target" else EVERYBODY]
        if self._knows_leaders and rule.message not in kinds.CARRIED:
            peers += [LeadingPeers(leader="next"), LeadingPeers(leader="next", others=True)]
        yield from (replace(rule, **{end: each}) for each in peers)
        if rule.action == "drop":
            yield replace(rule, action="delay", amount_ns=self._time_ns(_TIMERS[2]))
        if self._knows_leaders:
            yield from (replace(rule, role=role) for role in _ROLES)  # type: ignore[arg-type]
        yield replace(rule, phase="progress")
        yield replace(rule, phase="stall")

    def neighbours(self, rules: Rules) -> list[Rules]:
        """Return the attacks that differ from one in a part of one rule."""
        return [
            (*rules[:at], variant, *rules[at + 1 :])
            for at, rule in enumerate(rules)
            for variant in self.variants(rule)
            if variant != rule
        ]

    def follow_ups(self, rules: Rules) -> list[Rules]:
        """Return an attack with one more rule, which hinders the recovery from what it has done.

        Kinds that only troubled runs have shown come first.
        """
        own = {rule.message for rule in rules}
        sent = [kind for kind in reversed(self._sent_kinds()) if kind not in own]
        if any(rule.message is None and rule.source is None for rule in rules):
            # An attacker that stays visible in one kind of message may keep its turns as a leader.
            return [(MessageRule(action="pass", message=kind), *rules) for kind in sent]
        more = [MessageRule(action="drop", message=kinds.CONSENSUS, phase="stall")]
        more += [MessageRule(action="drop", message=kind) for kind in sent]
        more += [replace(self._replay_rule(kinds.CONSENSUS, EVERYBODY), phase="stall")]
        return [(*rules, rule) for rule in more]

    def splits(self, kind: str | None) -> list[Rules]:
        """Return attacks that leave some peers a step behind, and keep them from catching up.

        A kind of message whose loss fails a view reaches the other peers, but only after the view.
        The attackers then repeat their newest timeouts and everybody's oldest, and answer nothing.
        Every part is needed before the harm shows, so single changes would not lead there.
        """
        if not self._knows_leaders:
            return []
        amount_ns = self._time_ns(1 / _REPLAYS_PER_TIMER)
        own = MessageRule(
            action="replay",
            message="timeouts",
            amount_ns=amount_ns,
            copies=_OWN_REPLAYS,
            phase="stall",
        )
        stale = replace(self._replay_rule("timeouts", EVERYBODY), phase="stall")
        hindrances = (
            MessageRule(action="drop", message=kind),
            own,
            replace(stale, copies=_MOST_COPIES, once=True),
            MessageRule(action="drop", message=kinds.CONSENSUS, phase="stall"),
        )
        sets = [peers for peers in self._sets if not peers.distinct][:2]
        return [(self._delay_rule(kind, _TIMERS[2], target=peers), *hindrances) for peers in sets]

    def mutate_rules(self, rules: Rules, others: Sequence[Rules], draw: random.Random) -> Rules:
        """Return an attack with a changed or a new rule, or with one from the `others`."""
        way = draw.random()
        if len(rules) >= MOST_RULES or way < 0.4:
            return draw.choice(self.neighbours(rules) or [rules])
        rule = draw.choice(draw.choice(others)) if way < 0.6 else self.draw_rule(draw)
        return tuple(dict.fromkeys((rule, *rules)))

    def draw_rule(self, draw: random.Random) -> MessageRule:
        """Return a random rule about a kind of traffic that some run has shown."""
        is_sent = not self._bench.received or draw.random() < 0.7
        kind = draw.choice(
            (self._sent_kinds() or [kinds.CONSENSUS]) if is_sent else [*self._bench.received]
        )
        source = None if is_sent else EVERYBODY
        rules = [MessageRule(action="drop", message=kind, source=source)] * 2
        rules.append(self._delay_rule(kind, draw.choice(_TIMERS), source=source))
        if kind not in kinds.CARRIED:
            rules.append(self._replay_rule(kind, source))
        rule = draw.choice(rules)
        return draw.choice(list(self.variants(rule))) if draw.random() < 0.6 else rule


def _rounded_ns(time_ns: float) -> int:
    """Return a time with two significant digits, within what a rule may state."""
    return min(_LONGEST_NS, max(1_000, int(float(f"{time_ns:.2g}"))))


def simpler(rules: Rules) -> Iterator[Rules]:
    """Yield an attack without one of its rules, and then without one condition of a rule.

    A replay keeps its phase, since its copies would otherwise pile up from one stall to the next.
    """
    if len(rules) > 1:
        yield from ((*rules[:at], *rules[at + 1 :]) for at in range(len(rules)))
    for at, rule in enumerate(rules):
        phase = rule.phase if rule.action == "replay" else None
        for plainer in (replace(rule, role=None), replace(rule, phase=phase)):
            if plainer != rule:
                yield (*rules[:at], plainer, *rules[at + 1 :])
