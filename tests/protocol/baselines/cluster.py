"""Protocols of rules on the test driver, with liars among them and links that lose, delay and part.

A liar runs an honest core, tells each peer something else now and then, and makes up whatever its
keys allow. Everything is a pure function of the seed.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

from sim.attacks.any_word import WordForger
from sim.protocol.baselines.hotstuff import HotStuff
from sim.protocol.baselines.pbft import Pbft
from sim.protocol.baselines.simplex import Simplex
from sim.protocol.baselines.streamlet import Streamlet
from sim.protocol.baselines.tendermint import Tendermint
from sim.protocol.effects import Broadcast, Effect, Send
from sim.protocol.events import BlocksReceived, MessageReceived
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import BlocksResponse, Message, with_signatures
from sim.protocol.rules import FaultModel
from tests.protocol.harness import MS, Link, Network, draw, settings, sign

KINDS = {each.__name__.lower(): each for each in (HotStuff, Pbft, Simplex, Streamlet, Tendermint)}
TIMER_MS = {"streamlet": 200}
"""Where an epoch has a length of its own: twice the longest delay of a good link."""
GOOD = (5 * MS, 40 * MS)
"""Delays of a link after it has healed."""


class Cluster(Network):
    """Validators of one protocol, by name or class; `liars` lie from beginning to end."""

    def __init__(
        self,
        kind: Any,
        count: int,
        *,
        seed: int = 0,
        liars: Iterable[int] = (),
        link: Link | None = None,
        leaders: str = "weighted",
        stakes: Iterable[int] = (),
        timer_ms: int = 0,
        model: FaultModel | None = None,
        consensus: dict[str, Any] | None = None,
        **own: Any,
    ) -> None:
        timer = (timer_ms or TIMER_MS.get(kind, 400)) * MS
        parameters = settings(timer_base_ns=timer, timer_max_ns=4 * timer, sync_blocks=8)
        parameters = replace(parameters, **(consensus or {}))
        electorate = Electorate(list(stakes) or [1] * count, seed, leaders, model)
        rules, own = KINDS.get(kind, kind), {"checkpoint_interval": 4} | own
        cores = {i: Replica(i, parameters, electorate, rules, own) for i in range(count)}
        super().__init__(count, parameters=parameters, link=link, validators=cores)
        self.liars = tuple(liars)
        self.honest = [i for i in range(count) if i not in self.liars]
        below = Random(seed).randrange

        def signed(who, word):
            return with_signatures(word, who, partial(sign, who))

        self._forgers = {i: WordForger(cores[i], self.liars, below, signed) for i in self.liars}
        self.minds = dict.fromkeys(self.liars, self._lie)

    def _members_of(self, node: int) -> tuple[int, ...]:
        return tuple(range(len(self.validators)))

    def send(self, node: int, to: int, message: Message) -> None:
        self.checked = node in self.liars
        super().send(node, to, message)

    def _lie(self, network: Network, node: int, effects: list[Effect]) -> list[Effect]:
        forger, told = self._forgers[node], []
        for effect in effects:
            if isinstance(effect, Broadcast):
                other = forger.changed(effect.message)
                versions = [other if forger.below(2) else effect.message for _ in range(2)]
                peers = [peer for peer in self.validators if peer != node and forger.below(8)]
                told += [Send(peer, versions[forger.below(2)]) for peer in peers]
                told.append(Broadcast(forger.message()))
            elif isinstance(effect, Send) and effect.to != node and not forger.below(3):
                told.append(Send(effect.to, forger.changed(effect.message)))
            else:
                told.append(effect)
        return told


def troubled(seed: int, until_ns: int, count: int, *, loss_percent: int = 10) -> Link:
    """Lose, delay and part until `until_ns`, by turns of half a second; be good afterwards."""

    def link(sender: int, receiver: int, message: Message, now_ns: int) -> int | None:
        bits = draw(seed, sender, receiver, type(message).__name__, now_ns)
        low, high = GOOD
        if now_ns < until_ns:
            turn = draw(seed, "turn", now_ns // (500 * MS))
            if turn % 3 == 0 and (turn >> sender & 1) != (turn >> receiver & 1):
                return None
            if bits % 100 < loss_percent:
                return None
            high *= 1 + turn % 7
        return low + (bits >> 8) % (high - low)

    return link


class Twins(Cluster):
    """Two sides that never hear of each other, and identities that stand on both.

    `both`: validators that run a core a side, under one key; the others stand on one side each.
    """

    def __init__(self, kind: str, count: int, *, both: Iterable[int], quorum: int = 0) -> None:
        self.both = tuple(both)
        self.count = count
        super().__init__(kind, count)
        some = next(iter(self.validators.values()))
        electorate: Electorate = some.electorate
        if quorum:
            electorate.quorum = quorum
            for i in range(count):
                self.validators[i] = self.validators[i].twin()
        for place, twin in enumerate(self.both):
            self.validators[count + place] = self.validators[twin].twin()
            self._life[count + place] = 0
            self._members[count + place] = tuple(range(count))
        single = [i for i in range(count) if i not in self.both]
        self.honest = single
        self._side = {i: place % 2 for place, i in enumerate(single)}
        self._side |= dict.fromkeys(self.both, 0)
        self._side |= {count + place: 1 for place in range(len(self.both))}

    def _name(self, node: int) -> int:
        return node if node < self.count else self.both[node - self.count]

    def signed(self, node: int, message: Message) -> Message:
        return super().signed(self._name(node), message)

    def send(self, node: int, to: int, message: Message) -> None:
        """Hand a message to whoever is called `to` on the sender's side."""
        me = self._name(node)
        message = self.signed(node, message)
        for peer in self.validators:
            if self._name(peer) == to and self._side[peer] == self._side[node]:
                delay = 0 if peer == node else 20 * MS
                if isinstance(message, BlocksResponse):
                    self.push(peer, BlocksReceived(me, message, True), delay)
                else:
                    self.push(peer, MessageReceived(me, message, True), delay)

    def execute(self, node: int, effect: Effect) -> None:
        if isinstance(effect, Broadcast):
            for peer in range(self.count):
                if peer != self._name(node):
                    self.send(node, peer, effect.message)
        else:
            super().execute(node, effect)
