"""The reference model's sessions: agents go offline and return, singly or in large numbers.

Each agent has one pending event, for its next change of state.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.protocol.units import PPM
from sim.world.agents import draws, kinds
from sim.world.agents.changes import Disconnect
from sim.world.agents.draws import scaled
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.population import session_tables
from sim.world.agents.tables import HELD_TOO_LONG, RELEASED
from sim.world.chance import mix
from tests.world.agents.reference.parts import Lost, Message, at_priority

if TYPE_CHECKING:
    from tests.world.agents.reference.model import Reference


class SessionsReference:
    """All agents' sessions."""

    def __init__(self, model: Reference) -> None:
        self.model = model
        self.p = model.p
        self.env = model.env
        self.population = model.population
        self.version = [0] * self.p.agents
        self.tables = session_tables(self.p.sessions).whole.tolist() if self.p.sessions else None
        for agent in range(self.p.agents if self.p.sessions else 0):
            self.schedule_toggle(agent)

    def schedule_toggle(self, agent: int) -> None:
        toggle_ns = int(self.population.session[agent]) >> 1
        version = self.version[agent]
        event = at_priority(self.env, 0, toggle_ns - self.env.now)
        event.callbacks.append(lambda _: self._toggle_online(agent, version))

    def _toggle_online(self, agent: int, version: int) -> None:
        if version != self.version[agent]:
            return
        online = not self.model.online(agent)
        number = int(self.population.toggles[agent])
        self.population.toggles[agent] += 1
        if self.tables is None:
            self.population.session[agent] = (1 << 62) | 1
        else:
            table = self.tables[online]
            length = draws.duration_ns(table, mix(self.model.keys["session"], agent, number))
            self.population.session[agent] = (self.env.now + length) << 1 | online
            self.schedule_toggle(agent)
        if online:
            self._on_reconnect(agent)
        else:
            self.model.service.note_departure(agent)

    def _on_reconnect(self, agent: int) -> None:
        """Release what is stored for an agent that came back, and renew its lease."""
        now = self.env.now
        self.model.service.note_return(agent)
        self.release(agent)
        sessions = self.p.sessions
        if sessions and sessions.renew_within_ns:
            number = int(self.population.toggles[agent])
            ident = kinds.RETURN_ID_BIT | agent << kinds.ID_INDEX_BITS | number
            wait = mix(self.model.keys["return_"], agent, number) % sessions.renew_within_ns
            send_ns = now + GRID_NS + wait
            size = sessions.renew_size_bytes
            message = Message(ident, kinds.RENEWAL, agent, -1, size, send_ns)
            self.env.process(self.model.send_when_due(message))

    def release(self, agent: int) -> None:
        """Release the messages that running gateways store for an agent that is online."""
        now = self.env.now
        ttl = self.p.store.ttl_ns
        for row in self.model.stored.pop(agent, []):
            stored, host, stored_ns, event = row
            if self.model.down[host]:
                self.model.stored.setdefault(agent, []).append(row)
                self.model.ledgers.note("stored_at_a_crashed_gateway")
            elif ttl and now - stored_ns > ttl:
                event.fail(Lost(kinds.EXPIRED))
            else:
                self.model.ledgers.count(stored, now, RELEASED)
                if now + self.p.store.release_delay_ns - stored.created_ns > self.p.deadline_ns:
                    self.model.ledgers.count_blame(stored, now, HELD_TOO_LONG)
                event.succeed(True)

    def disconnect(self, change: Disconnect) -> None:
        now = self.env.now
        key = self.model.keys["disconnect"]
        for agent in range(self.p.agents):
            inside = change.region is None or self.population.region[agent] == change.region
            inside = inside and (
                change.homes is None or self.population.home[agent] in change.homes
            )
            struck = scaled(mix(key, agent, now), PPM) < change.share_ppm
            if inside and struck and self.model.online(agent):
                spread = mix(key, agent, now + 1) % change.spread_ns if change.spread_ns else 0
                self.population.session[agent] = (change.back_ns + spread) << 1
                self.model.service.note_departure(agent)
                self.version[agent] += 1
                self.schedule_toggle(agent)
                if change.register_bytes:
                    self._deregister(agent, change.back_ns + spread, change.register_bytes)

    def _deregister(self, agent: int, back_ns: int, size: int) -> None:
        """Cancel an agent's registration. It registers again once it is back."""
        self.population.lease_until_ns[agent] = 0
        number = int(self.population.toggles[agent])
        ident = kinds.RECONNECT_ID_BIT | agent << kinds.ID_INDEX_BITS | number
        message = Message(ident, kinds.REGISTRATION, agent, -1, size, back_ns + GRID_NS)
        self.env.process(self.model.send_when_due(message))
        self.model.ledgers.note("forgotten")
