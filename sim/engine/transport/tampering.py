"""What attackers may do to the traffic that the engine carries for them: batches and relays."""

from __future__ import annotations

from typing import Protocol

from sim.engine.transport.node import Node
from sim.engine.transport.transmission import Transmission
from sim.world.network.links import LinkRule, LinkVerdict


class Tampering(Protocol):
    """The rules of all attackers. A run without such rules has no such object."""

    def judge(
        self, kind: str, source: int, target: int, bits: int, verdict: LinkVerdict | None
    ) -> LinkVerdict | None:
        """Return the `verdict` of a link on some traffic, with what attackers at its ends add."""

    def link_rules(self, kind: str) -> list[LinkRule]:
        """Return what attackers do to one kind of traffic now, as rules for their links."""

    def relayed_now(self, node: Node, sent: Transmission, targets: list[int]) -> list[int]:
        """Return the targets to which a validator relays a message at once, and see to the rest."""
