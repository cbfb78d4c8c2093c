"""One validator of a run: its core, its computer and its lines, and what survives a crash."""

from __future__ import annotations

from collections import deque
from typing import Any, Protocol

from sim.protocol.chain import Chain
from sim.protocol.effects import Effect, PersistentState
from sim.protocol.events import Event
from sim.protocol.validator import Validator
from sim.world.network.stations import AccessLink, Cpu, Lane
from sim.world.recent import Recent

_RELAYED_KEPT = 1024


class Core(Protocol):
    """Handles the events of a node: a validator's core, attacked or not."""

    def handle(self, event: Event, now_ns: int) -> list[Effect]: ...


class Chained(Protocol):
    """A core of the main protocol, attacked or not."""

    @property
    def chain(self) -> Chain: ...


class CoreUnderAttack(Core, Protocol):
    """A core whose events and effects pass through attacks."""

    host: Core
    """What runs the core: itself, or the faulty machine under it."""

    def on_alarm(self, alarm: Any, now_ns: int) -> list[Any]: ...


class ArmedTimer:
    """The latest timer of one purpose. `wake_ns`: of the one call in the queue that counts."""

    __slots__ = ("due_ns", "id", "wake_ns")

    def __init__(self, id_: Any, due_ns: int) -> None:
        self.id = id_
        self.due_ns = due_ns
        self.wake_ns = due_ns


class Node:
    """Mutable state of one validator; `life` counts its restarts, so that old events die."""

    __slots__ = (
        "attacked",
        "copies",
        "cpu",
        "downlink",
        "id",
        "keys_elsewhere",
        "leaving",
        "life",
        "links",
        "persisted",
        "region",
        "relayed",
        "sequence",
        "timers",
        "up",
        "uplink",
        "validator",
    )

    def __init__(
        self, id_: int, region: int, validator: Core, cpu: Cpu, links: tuple[AccessLink, AccessLink]
    ) -> None:
        self.id = id_
        self.region = region
        self.validator: Core = validator
        self.cpu = cpu
        self.links = links
        """Uplink and downlink, both lanes of each."""
        self.uplink: Lane = links[0].consensus
        self.downlink: Lane = links[1].consensus
        self.up = True
        self.keys_elsewhere = False
        """Whether a key service signs for it, so that its own processors don't."""
        self.life = 0
        self.sequence = 0
        self.persisted: PersistentState | None = None
        self.timers: dict[str, ArmedTimer] = {}
        self.relayed = Recent(_RELAYED_KEPT)
        self.leaving: deque[tuple[int, Any]] = deque()
        """(when its last bit leaves, delivery) of what may still wait in the uplink."""
        self.attacked: CoreUnderAttack | None = None
        self.copies: list[Validator] = []
        """Further cores of this identity, in an adversary's hands."""

    def take_over(self, attacked: CoreUnderAttack) -> None:
        """Replace the core by an attacked one."""
        self.attacked = self.validator = attacked
