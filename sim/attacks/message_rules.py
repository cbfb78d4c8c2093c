"""The attack that is made of rules about messages, and the base class of its presets.

It knows no protocol: it sees only the kind of a message, its view, and the peer at its other end.
The engine asks `rule_for_carried` about the traffic that it carries for a validator, such as
batches, and `rule_for_hop` about the hops of messages that peers relay.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from typing import Annotated, Any, Literal, NamedTuple, Protocol, TypeAlias

from sim.attacks.base import Alarm, Delayed, Edited, Postponed, ValidatorAttack, Withheld, view_of
from sim.attacks.message_kinds import (
    CODED_CHUNK,
    OF_BATCHES,
    RELAYED,
    TRANSACTIONS,
    names_of,
    names_of_carried,
    names_of_hop,
    subject_of,
)
from sim.attacks.rule_peers import PeerSets, View, has_role
from sim.attacks.rule_settings import MessageRule
from sim.protocol.effects import Broadcast, Committed, RequestBlocks, RequestPayload, Send
from sim.protocol.events import BlocksReceived, Event, MessageReceived, PayloadReady
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import BlocksRequest
from sim.protocol.types import PayloadRef
from sim.protocol.units import PPM
from sim.protocol.words import Again, Word
from sim.settings.errors import Finding
from sim.settings.fields import duration
from sim.world.chance import mix

Spared: TypeAlias = Literal["attackers", "itself", "nobody"]
_Due: TypeAlias = list[tuple[MessageRule, Container[int] | None]]
"""The rules that are in force for a message, each with the peers that it selects, or None."""
SENT = True
RECEIVED = False
_COPYING = ("repeat", "replay")
_NO_PEER = -1


class Replay(NamedTuple):
    """The token of an `Alarm` at which a rule sends a message again."""

    rule: MessageRule
    sends: tuple[Edited, ...]
    copies_left: int
    phase_number: int
    """The number of changes of phase before the message was first seen."""


class Hop(NamedTuple):
    """A message, or a `part` of a coded one, that an attacker passes to a peer or gets from it.

    `bits` seed the random draws of the rules. With None, they take the attack's next draw.
    """

    message: Any
    part: str | None
    peer: int
    is_sent: bool
    bits: int | None = None


class Surroundings(Protocol):
    """What rules need from the engine besides their coalition."""

    def neighbours(self, me: int) -> Container[int] | None:
        """Return the fixed peers through which a validator floods, or None if it has none."""

    def give_back(self, me: int, refs: tuple[PayloadRef, ...]) -> None:
        """Have batches offered to a validator again when it next asks for transactions."""


def _select_rules(
    rules: Sequence[MessageRule], is_sent: bool, names: tuple[str | None, ...]
) -> list[MessageRule]:
    """Return the rules for sent (or else received) traffic whose `message` is in `names`."""
    return [rule for rule in rules if rule.message in names and (rule.source is None) == is_sent]


def _is_plain(rule: MessageRule) -> bool:
    """Return whether a rule neither copies nor is `once`, as engine-carried traffic requires."""
    return rule.action not in _COPYING and not rule.once


def _at_hops(rules: Sequence[MessageRule]) -> list[MessageRule]:
    """Return the rules that can apply to relay hops, with `replay` of received ones as `pass`."""
    kept = [rule for rule in rules if rule.source is not None or _is_plain(rule)]
    return [replace(rule, action="pass") if rule.action == "replay" else rule for rule in kept]


def _asks_for_new(request: RequestPayload) -> bool:
    """Return whether a request is for transactions to propose, and waits for no batch."""
    return not request.refs and request.own_from is None and request.any_from is None


def _only_watches(validator: Any) -> bool:
    """Return whether a validator asks for transactions only to see that its leader orders them."""
    is_watching = isinstance(validator, Replica) and validator.transactions.has_watched()
    return is_watching and has_role(validator, "follower", (validator.epoch, validator.view))


def _may_let_through(rule: MessageRule) -> bool:
    """Return whether a rule may keep later ones from only some kinds of relayed message."""
    is_for_some = rule.message not in (None, RELAYED, TRANSACTIONS, *OF_BATCHES)
    return is_for_some and rule.source is None and rule.action != "drop"


@dataclass(kw_only=True)
class RuleAttack(ValidatorAttack):
    """An attack whose behaviour is a list of rules. The first rule that applies decides."""

    def stated_rules(self) -> Sequence[MessageRule]:
        """Return the attack's message rules, in order of precedence."""
        raise NotImplementedError

    def spared(self) -> Spared:
        """Return the peers to which no rule applies."""
        return "attackers"

    def prepare(self) -> None:
        self._rules = self.stated_rules()
        self._spared = self.spared()
        self._peers = PeerSets(self.coalition)
        self._by_class: dict[tuple[bool, type, str, bool], list[MessageRule]] = {}
        self._draws = 0
        self._is_stalled = False
        self._phase_number = 0
        self._used: set[tuple[MessageRule, int, int]] = set()
        """The rules with `once` that have applied since the last commit, with attacker and peer."""
        self.applied: set[MessageRule] = set()
        """The rules that have selected any traffic so far."""
        self.effective: set[MessageRule] = set()
        """The rules that have dropped, delayed or copied any traffic so far."""
        self.surroundings: Surroundings | None = None
        self.seen: dict[tuple[bool, str], None] = {}
        """The kinds of traffic that attackers have met so far, each after whether it was sent."""

    def _rules_named(self, is_sent: bool, names: tuple[str | None, ...]) -> list[MessageRule]:
        """Return the rules for one direction and any of `names`, and record the kind as seen."""
        self.seen[is_sent, str(names[0])] = None
        return _select_rules(self._rules, is_sent, names)

    def _rules_of(self, is_sent: bool, message: Any, is_coded: bool = False) -> list[MessageRule]:
        """Return the rules that name a message's kind, for sending or for receiving it."""
        key = (is_sent, type(message), subject_of(message), is_coded)
        if key not in self._by_class:
            names = (*names_of(*key[1:3]), CODED_CHUNK if is_coded else None)
            self._by_class[key] = self._rules_named(is_sent, names)
        return self._by_class[key]

    def _due(self, rules: list[MessageRule], me: int, view: View) -> _Due:
        """Return (rule, peers) for each rule whose phase and role hold; None means all peers."""
        validator = self.coalition.cores[me]
        due: _Due = []
        for rule in rules:
            if rule.phase is not None and self._is_stalled != (rule.phase == "stall"):
                continue
            if rule.role is None or has_role(validator, rule.role, view):
                peers = rule.source or rule.target
                due.append((rule, None if peers is None else self._peers.of(peers, me, view)))
        return due

    def _first(self, due: _Due, me: int, peer: int, bits: int | None = None) -> MessageRule | None:
        """Return the first matching rule, or None to pass the message; use up a `once` rule."""
        if self._is_spared(me, peer):
            return None
        for rank, (rule, peers) in enumerate(due):
            is_used = rule.once and (rule, me, peer) in self._used
            if (
                (peers is None or peer in peers)
                and not is_used
                and self._is_sampled(rule, rank, bits)
            ):
                if rule.once:
                    self._used.add((rule, me, peer))
                self.applied.add(rule)
                return None if rule.action == "pass" else rule
        return None

    def _note_effect(self, rule: MessageRule | None) -> MessageRule | None:
        """Mark a rule as applied and effective if it changes traffic, and return the rule."""
        if rule is not None and rule.changes_traffic:
            self.applied.add(rule)
            self.effective.add(rule)
        return rule

    def _is_spared(self, me: int, peer: int) -> bool:
        """Return whether the traffic between attacker `me` and `peer` is exempt from all rules."""
        if self._spared == "attackers":
            return self.coalition.owns(peer)
        return peer == me and self._spared == "itself"

    def _is_sampled(self, rule: MessageRule, rank: int, bits: int | None) -> bool:
        """Draw whether a rule applies under its `probability`, seeded by `bits` or by a counter."""
        if rule.probability_ppm is None:
            return True
        if bits is None:
            bits = self._draws = self._draws + 1
        return mix(self.coalition.key, bits, rank) % PPM < rule.probability_ppm

    def change(self, me: int, effect: Edited, now_ns: int) -> Sequence[Edited]:
        """Apply the rules to an outgoing message, broadcast or request for blocks."""
        if type(effect) is RequestBlocks:
            return self._edit_send(me, effect, effect.peer, BlocksRequest(*effect[1:]))
        if type(effect) is Send:
            return self._edit_send(me, self._without_dropped(me, effect), effect.to, effect.message)
        if type(effect) is Broadcast:
            return self._broadcast(me, effect, now_ns)
        return (effect,)

    def _rule_for_send(self, me: int, to: int, message: Any) -> MessageRule | None:
        """Return the rule that applies to a message from attacker `me` to peer `to`, or None."""
        if not (rules := self._rules_of(SENT, message)):
            return None
        view = view_of(Send(to, message), self.coalition.cores[me])
        return self._first(self._due(rules, me, view), me, to)

    def _edit_send(self, me: int, effect: Edited, to: int, message: Any) -> list[Edited]:
        return self._apply_rule(self._rule_for_send(me, to, message), [effect])

    def _without_dropped(self, me: int, effect: Send) -> Send:
        """Return a retransmission without the signed messages that the rules drop."""
        if not isinstance(effect.message, Again):
            return effect
        kept = []
        for part in effect.message.proof:
            rule = self._rule_for_send(me, effect.to, part) if isinstance(part, Word) else None
            if rule is None or rule.action != "drop":
                kept.append(part)
            else:
                self._note_effect(rule)
        return Send(effect.to, Again(tuple(kept)))

    def _broadcast(self, me: int, effect: Broadcast, now_ns: int) -> list[Edited]:
        """Apply the rules to each of the attacker's own hops of a broadcast.

        Where nobody relays the message, those hops are one message for each peer.
        """
        coalition = self.coalition
        if not (rules := self._rules_of(SENT, effect.message, coalition.is_coded(effect.message))):
            return [effect]
        due = self._due(rules, me, view_of(effect, coalition.cores[me]))
        groups: dict[MessageRule | None, list[int]] = {}
        for to in range(coalition.identities):
            if to != me:
                groups.setdefault(self._first(due, me, to), []).append(to)
        if len(groups) == 1:
            return self._apply_rule(next(iter(groups)), [effect])
        if coalition.is_relayed(effect.message):
            return self._with_own_hops(me, effect, groups)
        out: list[Edited] = []
        for rule, peers in groups.items():
            sends: list[Edited] = [
                Send(to, effect.message) for to in coalition.shuffled(peers, now_ns)
            ]
            out += self._apply_rule(rule, sends)
        return out

    def _with_own_hops(
        self, me: int, effect: Broadcast, groups: dict[MessageRule | None, list[int]]
    ) -> list[Edited]:
        """Return a broadcast whose first hops the rules drop or delay, and any further copies."""
        delays_ns = dict(effect.hop_delays_ns)
        further: list[Edited] = []
        for rule, peers in groups.items():
            if rule is None:
                continue
            if rule.action in _COPYING:
                sends: list[Edited] = [Send(to, effect.message) for to in peers]
                further += self._apply_rule(rule, sends)[len(sends) :]
                continue
            for to in self._first_hops(me, effect, peers):
                self._note_effect(rule)
                before_ns = delays_ns.get(to, 0)
                if rule.action == "drop" or before_ns is None:
                    delays_ns[to] = None
                else:
                    delays_ns[to] = before_ns + (rule.amount_ns or 0)
        return [effect._replace(hop_delays_ns=tuple(delays_ns.items())), *further]

    def _first_hops(self, me: int, effect: Broadcast, peers: list[int]) -> list[int]:
        """Return those of some peers that may get a relayed broadcast from the attacker itself."""
        if self.surroundings is None or self.coalition.is_coded(effect.message):
            return peers
        neighbours = self.surroundings.neighbours(me)
        return peers if neighbours is None else [to for to in peers if to in neighbours]

    def _apply_rule(self, rule: MessageRule | None, effects: list[Edited]) -> list[Edited]:
        """Apply a rule to the effects that send a message, and return the resulting effects."""
        if rule is None:
            return effects
        if rule.action == "replay":
            return [*effects, self._first_replay(rule, effects)]
        self._note_effect(rule)
        if rule.action == "delay":
            return [Delayed(effect, rule.amount_ns or 0) for effect in effects]
        return effects * (1 + (rule.copies or 1)) if rule.action == "repeat" else []

    def _first_replay(self, rule: MessageRule, sends: Sequence[Edited]) -> Alarm:
        replay = Replay(rule, tuple(sends), rule.copies or 1, self._phase_number)
        return Alarm(replay, rule.amount_ns or 0)


@dataclass(kw_only=True)
class MessageRules(RuleAttack):
    """Attackers follow the protocol, but drop, delay, repeat or replay messages according to rules.

    For each message and peer, the first matching rule applies. The rules cover all of an attacker's
    peer traffic, including batches and relayed messages. They work with every protocol and with
    external programs, and `creto-sim worst` searches over them. The metric `mean_honest_wait` shows
    what the attack costs honest users. Attackers sign nothing false, so none is convicted.
    """

    kind: Literal["message_rules"]
    rules: tuple[MessageRule, ...]
    """The rules, in order of precedence."""
    spare: Spared | None = None
    """Peers that are exempt from the rules: all `attackers`, only the attacker `itself` (for
    messages that it sends to itself), or `nobody`. Default: `attackers`."""
    stall_after_ns: Annotated[int, duration("1 ms", "1 h")] | None = None
    """Time without a commit after which the phase `stall` begins. Default: half of
    `consensus.timer_base`."""

    def findings(self) -> Iterator[Finding]:
        if not self.rules:
            yield ("rules",), "the attack does nothing: list at least one rule"
        for index, rule in enumerate(self.rules):
            yield from ((("rules", index, *path), text) for path, text in rule.findings())

    def stated_rules(self) -> Sequence[MessageRule]:
        return self.rules

    def spared(self) -> Spared:
        return self.spare or "attackers"

    def withholds_for_good(self, me: int) -> Withheld:
        return "everything" if self.rules[0] == MessageRule(action="drop") else None

    def prepare(self) -> None:
        super().prepare()
        self._stall_ns = self.stall_after_ns or self.coalition.timer_ns // 2
        self._commit_ns = self.start_ns
        self._asking: dict[int, int] = {}
        """By attacker, the id of its last request for transactions to propose. A protocol may ask
        several times under one id."""
        self._carried: dict[tuple[bool, str], list[MessageRule]] = {}
        self._hop_rules = _at_hops(self.rules)
        self._certain = list(takewhile(lambda rule: not _may_let_through(rule), self._hop_rules))
        """The rules before the first that tells relayed messages apart, and lets some through."""

    def _track_stall_phase(self, now_ns: int) -> None:
        """Update whether the chain counts as stalled, and count each change as a new phase."""
        is_stalled = now_ns - self._commit_ns >= self._stall_ns
        self._phase_number += is_stalled != self._is_stalled
        self._is_stalled = is_stalled

    def on_alarm(self, me: int, token: Replay, now_ns: int) -> list[Edited]:
        """Send a replay's next copy and schedule the rest, unless its rule's phase has ended."""
        self._track_stall_phase(now_ns)
        if token.rule.phase is not None and token.phase_number != self._phase_number:
            return []
        if token.sends:
            self._note_effect(token.rule)
        if token.copies_left == 1:
            return list(token.sends)
        following = token._replace(copies_left=token.copies_left - 1)
        return [*token.sends, Alarm(following, token.rule.amount_ns or 0)]

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Track commits and payload requests, then apply the rules to the outgoing messages."""
        for effect in effects:
            if type(effect) is Committed:
                self._commit_ns = now_ns
                self._used.clear()
            elif type(effect) is RequestPayload and _asks_for_new(effect):
                self._asking[me] = effect.request_id
        self._track_stall_phase(now_ns)
        return super().edit(me, effects, now_ns)

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        """Drop, delay or replay an incoming message, or filter a payload; None lets it pass."""
        self._track_stall_phase(now_ns)
        if type(event) is PayloadReady:
            return self._filter_payload(me, event, now_ns)
        if not isinstance(event, MessageReceived | BlocksReceived):
            return None
        sender, message, verified = event
        rules = self._rules_of(RECEIVED, message)
        if rules and sender != me and self.coalition.is_relayed(message):
            # `rule_for_hop` has already dropped or delayed it, by the peer that it came from.
            rules = [rule for rule in rules if rule.action in ("replay", "pass")]
        if not rules:
            return None
        view = view_of(Send(me, message), self.coalition.cores[me])
        if (rule := self._first(self._due(rules, me, view), me, sender)) is None:
            return None
        if rule.action != "replay":
            self._note_effect(rule)
            return [] if rule.action == "drop" else [Alarm(Postponed(event), rule.amount_ns or 0)]
        # Attackers that replayed each other's messages would never stop.
        if not verified or self.coalition.owns(sender):
            return None
        peers = self.coalition.others()
        if rule.target is not None:
            chosen = self._peers.of(rule.target, me, view)
            peers = [to for to in peers if to in chosen]
        sends = [Send(to, message) for to in peers]
        return [Alarm(Postponed(event), 0), self._first_replay(rule, sends)]

    def _filter_payload(self, me: int, event: PayloadReady, now_ns: int) -> list[Edited] | None:
        """Keep from an attacker the transactions that it could propose, if a rule drops them."""
        # A program is handed its batches unasked, and so needs no answer.
        validator = self.coalition.cores[me]
        is_program = not hasattr(validator, "parameters")
        if not is_program and self._asking.get(me) != event.request_id:
            return None
        # All requests of one instant are for the same block, and so share their random draw.
        due = self._due_carried(SENT, TRANSACTIONS, me)
        if (rule := self._first(due, me, _NO_PEER, mix(me, now_ns))) is None:
            return None
        if is_program:
            self._note_effect(rule)
            return []
        # The mempool may still hold batches of earlier requests, or of abandoned blocks.
        withheld = (*validator.pool.take_refs(), *event.refs)
        if withheld and not _only_watches(validator):
            self._note_effect(rule)
        if withheld and self.surroundings is not None:
            self.surroundings.give_back(me, withheld)
        return [Alarm(Postponed(event._replace(refs=())), 0)]

    def _due_carried(self, is_sent: bool, kind: str, me: int) -> _Due:
        """Return the rules in force for a kind of content that travels inside other messages."""
        if (is_sent, kind) not in self._carried:
            rules = self._rules_named(is_sent, names_of_carried(kind))
            self._carried[is_sent, kind] = list(filter(_is_plain, rules))
        validator = self.coalition.cores[me]
        return self._due(self._carried[is_sent, kind], me, (validator.epoch, validator.view))

    def rule_for_carried(
        self, kind: str, me: int, peer: int, now_ns: int, bits: int, *, is_sent: bool
    ) -> MessageRule | None:
        """Return the rule that drops or delays one of `CARRIED`. `bits` seed its random draws."""
        self._track_stall_phase(now_ns)
        return self._note_effect(self._first(self._due_carried(is_sent, kind, me), me, peer, bits))

    def rule_for_hop(self, me: int, hop: Hop, now_ns: int) -> MessageRule | None:
        """Return the rule that drops or delays one hop of a message that peers relay."""
        self._track_stall_phase(now_ns)
        validator = self.coalition.cores[me]
        names = names_of_hop(hop.message, hop.part, is_sent=hop.is_sent)
        view = view_of(Send(me, hop.message), validator)
        due: _Due = []
        for rule in _select_rules(self._hop_rules, hop.is_sent, names):
            # A rule for all that is relayed also decides routes, which belong to no message.
            is_for_all = hop.is_sent and rule.message in (None, RELAYED)
            due += self._due([rule], me, (validator.epoch, validator.view) if is_for_all else view)
        return self._note_effect(self._first(due, me, hop.peer, hop.bits))

    def rules_by_peer(
        self, kind: str, me: int, now_ns: int, *, is_sent: bool
    ) -> list[tuple[MessageRule, tuple[int, ...]]]:
        """Return the rules in force for one of `CARRIED`, each with the peers that it selects."""
        self._track_stall_phase(now_ns)
        everybody = range(self.coalition.identities)
        peers = [who for who in everybody if who != me and not self._is_spared(me, who)]
        found = [
            (rule, tuple(who for who in peers if chosen is None or who in chosen))
            for rule, chosen in self._due_carried(is_sent, kind, me)
        ]
        decided: set[int] = set()
        for rule, selected in found:
            if not decided.issuperset(selected):
                self.applied.add(rule)
                self._note_effect(rule)
            if rule.probability_ppm in (None, PPM):
                decided.update(selected)
        return found

    def relays_to(self, me: int, peers: list[int]) -> list[int]:
        """Leave out the peers to which an attacker certainly relays nothing, so routes avoid it."""
        due = self._due_carried(SENT, RELAYED, me)

        def cutting_rule(peer: int) -> MessageRule | None:
            for rule, chosen in due:
                if chosen is None or peer in chosen:
                    drops_all = rule.action == "drop" and rule.probability_ppm in (None, PPM)
                    return rule if drops_all and rule in self._certain else None
            return None

        served = []
        for peer in peers:
            rule = None if self._is_spared(me, peer) else cutting_rule(peer)
            if rule is None:
                served.append(peer)
            self._note_effect(rule)
        return served
