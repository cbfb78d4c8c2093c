"""Tiny attacked networks, with a record of what each state machine says and hears.

An attack sits between a state machine and the network. The difference between what the attacker's
machine said and what the others heard is therefore the work of the attack.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import sim
from sim.attacks.message_kinds import names_of, subject_of
from sim.engine.judging.no_effect import without_effect
from sim.engine.judging.untested import absent_entries
from sim.engine.probe import Probe
from sim.protocol.effects import Broadcast, RequestBlocks, Send
from sim.protocol.events import BlocksReceived, MessageReceived
from sim.protocol.messages import BlocksRequest
from sim.record.tables.recorder import NullRecorder
from tests.engine.worlds import MS, WEST
from tests.support.simple import simple

Settings = dict[str, Any]

PROTOCOLS = (
    *("creto", "pbft", "hotstuff", "tendermint", "streamlet", "simplex"),
    *("alpenglow", "autobahn", "mysticeti", "bullshark", "tusk"),
)
BROADCASTS: dict[str, Settings] = {
    "star": {"kind": "star"},
    "tree": {"kind": "tree", "fanout": 2},
    "gossip": {"kind": "gossip", "fanout": 2},
    "mesh": {"kind": "mesh", "fanout": 2},
    "ring": {"kind": "mesh", "graph": {"generator": "small_world", "degree": 2, "rewired": "0 %"}},
    "coded": {"kind": "coded", "chunks": 6},
}
ATTACKER = 1
HONEST = (0, 2, 3)
END_NS = 800 * MS
SLOW_SPELL = {"kind": "link_delay", "from": {"ids": [0]}, "amount": "200 ms", "at": "100 ms"}
"""A fault that loses nothing, but makes validators time out and ask for what they lack."""


def network(protocol: str, broadcast: str = "star", **more: Any) -> Settings:
    """Return four validators under a light load. `more` replaces sections, or None omits one."""
    consensus: Settings = {"timer_base": "150 ms", "dissemination": BROADCASTS[broadcast]}
    consensus |= {"leader": "reshuffled"} | more.pop("consensus", {})
    if protocol != "streamlet":
        consensus["min_block_interval"] = "60 ms"
    if protocol == "pbft":
        consensus["first_leader"] = {"ids": [ATTACKER]}
    sections = {
        "duration": f"{END_NS // MS} ms",
        "protocol": {"kind": protocol},
        "network": {"delays": {"kind": "constant", "delay": "20 ms"}, "loss": "0 %"},
        "signatures": {"kind": "ed25519"},
        "validators": {"count": 4, "placement": [WEST]},
        "consensus": consensus,
        "clients": {"rate": "100 /s"},
        "expect": [{"metric": "violations", "at_most": 0}],
    }
    return simple({key: value for key, value in (sections | more).items() if value is not None})


def attack(kind: str, **settings: Any) -> Settings:
    return {"kind": kind, "nodes": {"ids": [ATTACKER]}, **settings}


class Copy(NamedTuple):
    """One message for one receiver, at the time at which a state machine said or heard it."""

    source: int
    target: int
    message: Any
    time_ns: int

    def is_named(self, name: str | None) -> bool:
        return name in names_of(type(self.message), subject_of(self.message))


class _Tap:
    """Stands in for a state machine, and records its messages."""

    def __init__(self, core: Any, me: int, run: ObservedRun) -> None:
        self.core = core
        self._me = me
        self._run = run

    @property
    def chain(self) -> Any:
        return self.core.chain

    def handle(self, event: Any, now_ns: int) -> list[Any]:
        me = self._me
        if isinstance(event, MessageReceived | BlocksReceived) and event.sender != me:
            self._run.all_heard.append(Copy(event.sender, me, event[1], now_ns))
        effects = self.core.handle(event, now_ns)
        for effect in effects:
            if isinstance(effect, RequestBlocks):
                effect = Send(effect.peer, BlocksRequest(*effect[1:]))
            if isinstance(effect, Send | Broadcast):
                targets = [effect.to] if isinstance(effect, Send) else range(4)
                copies = [Copy(me, to, effect.message, now_ns) for to in targets if to != me]
                self._run.all_said += copies
        return effects


class ObservedRun:
    """A run that keeps no tables, unless it is asked to."""

    def __init__(self, sections: Settings, *, has_tables: bool = False) -> None:
        self.all_said: list[Copy] = []
        self.all_heard: list[Copy] = []
        self.probe = Probe(sim.load_scenario(sections), rows=None if has_tables else NullRecorder())
        self.world = self.probe.world
        for node in self.world.nodes:
            if node.attacked is None:
                node.validator = _Tap(node.validator, node.id, self)
            else:
                node.attacked.host = _Tap(node.attacked.host, node.id, self)
        self.probe.run()

    @property
    def attack(self) -> Any:
        return self.world.resolved.validator_attacks[ATTACKER][-1].attack

    def is_reported(self) -> bool:
        """Return whether the verdict says of some attack or rule that it went untested."""
        names = absent_entries(self.world.resolved) | without_effect(self.world, _no_table)
        return any(name.startswith("adversaries") for name in names)

    def said(self, name: str | None, *, is_sent: bool = True) -> list[Copy]:
        """Return what state machines meant the attacker to send, or else to receive."""
        return _of_attacker(self.all_said, name, is_sent)

    def heard(self, name: str | None, *, is_sent: bool = True) -> list[Copy]:
        """Return what state machines got from the attacker, or else what its own machine got."""
        return _of_attacker(self.all_heard, name, is_sent)


def _of_attacker(copies: list[Copy], name: str | None, is_sent: bool) -> list[Copy]:
    ours = [each for each in copies if (each.source if is_sent else each.target) == ATTACKER]
    return [each for each in ours if each.is_named(name)]


def _no_table(name: str) -> Any:
    raise AssertionError(f"an attack by validators is judged without the table {name}")


def are_late(said: list[Copy], heard: list[Copy], delay_ns: int) -> bool:
    """Return whether on each link the n-th copy was heard a delay after the n-th was said."""
    for link in dict.fromkeys(each[:2] for each in heard):
        said_ns = [each.time_ns for each in said if each[:2] == link]
        heard_ns = [each.time_ns for each in heard if each[:2] == link]
        if any(late < early + delay_ns for early, late in zip(said_ns, heard_ns, strict=False)):
            return False
    return True
