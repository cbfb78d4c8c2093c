"""The reference model's service accounting: honest requests, and their failures and delays."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from sim.world.agents import kinds, tables
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.state.model import retry_waits
from tests.world.agents.reference.parts import Message, second_of

if TYPE_CHECKING:
    from tests.world.agents.reference.model import Reference


class EndedRequest(NamedTuple):
    """An honest request that was not served in time by its first attempt."""

    last_attempt: Message
    ended_ns: int
    reason: int
    is_wrongly_refused: bool

    @property
    def is_agents_own(self) -> bool:
        """Whether it was dropped for a reason that shows no failure of the network."""
        return self.reason in kinds.AGENTS_OWN_REASONS and not self.is_wrongly_refused


def _step_start_ns(time_ns: int) -> int:
    return (time_ns - 1) // GRID_NS * GRID_NS


class ServiceReference:
    """Writes the rows of `demand` and `setbacks` to the model's ledgers."""

    def __init__(self, model: Reference) -> None:
        self.model = model
        self.p = model.p
        self.offered = Counter[int]()
        """The honest requests of each region in this time step."""
        self.online = self._count_online()
        """The online agents of each region when this time step began."""
        self.ended_ns = 0
        """When the last time step was written. The faults of that instant belong to the next."""
        self.ended: list[EndedRequest] = []
        self._returned_ns: dict[int, int] = {}
        """When each agent last came back online, rounded up to the time step."""
        self._stayed_ns: dict[int, int] = {}
        """For each agent, the start of its last finished session that was longer than the release
        delay plus the deadline."""
        self._last_session_ns: dict[int, tuple[int, int]] = {}
        """The start and the end of each agent's last finished session."""

    def note_return(self, agent: int) -> None:
        """Note that an agent comes online now."""
        self._returned_ns[agent] = _step_start_ns(self.model.env.now) + GRID_NS

    def note_departure(self, agent: int) -> None:
        """Note that an agent goes offline now."""
        returned_ns = self._returned_ns.get(agent, 0)
        self._last_session_ns[agent] = returned_ns, self.model.env.now
        if self.model.env.now - returned_ns - self.p.store.release_delay_ns > self.p.deadline_ns:
            self._stayed_ns[agent] = returned_ns

    def offer(self, m: Message) -> None:
        """Count a new request."""
        self.model.ledgers.offer(m, self.model.env.now)
        if not m.is_flooded:
            self.offered[m.source_region] += 1

    def end_step(self) -> None:
        """Write the requests of the time step that ends now, or of the part that has passed."""
        model = self.model
        if model.env.now == self.ended_ns:
            return
        self.ended_ns = model.env.now
        online = self._count_online()
        start_ns = _step_start_ns(model.env.now)
        for region in self.offered | online | self.online:
            requests = self.offered[region]
            if requests or online[region] != self.online[region]:
                model.ledgers.demand.append((start_ns, region, online[region], requests))
        self.offered.clear()
        self.online = online

    def _count_online(self) -> Counter[int]:
        regions = self.model.population.region.tolist()
        return Counter(region for agent, region in enumerate(regions) if self.model.online(agent))

    def finish(self, m: Message, reason: int, *, is_wrongly_refused: bool) -> None:
        """Keep an honest request for classification, unless its first attempt succeeded in time."""
        now_ns = self.model.env.now
        is_in_time = reason == kinds.DELIVERED and now_ns - m.created_ns <= self.p.deadline_ns
        if not is_in_time or m.attempt > 0 or m.refuge >= 0:
            self.ended.append(EndedRequest(m, now_ns, reason, is_wrongly_refused))

    def end_second(self) -> None:
        """Classify the requests that have ended since the last call, and count their setbacks."""
        for request in self.ended:
            m = request.last_attempt
            outcome = self._outcome(request)
            offered_ns = _step_start_ns(m.created_ns)
            is_unserved = outcome in (tables.FAILED, tables.LATE)
            steps = self._lasted_ns(request) // GRID_NS if is_unserved else 0
            until_ns = offered_ns + (steps + 1) * GRID_NS
            place = (second_of(request.ended_ns), m.kind, m.source_region, offered_ns)
            self.model.ledgers.setbacks[(*place, outcome, until_ns)] += 1
            self.model.ledgers.note(f"setback_{tables.SETBACK_OUTCOMES[outcome]}")
        self.ended = []

    def _outcome(self, request: EndedRequest) -> int:
        m = request.last_attempt
        if m.kind == kinds.MESSAGE:
            began_ns, left_ns = self._last_session_ns.get(m.target, (0, 0))
            decided_ns = min(request.ended_ns, m.created_ns + self.p.deadline_ns)
            has_stayed = began_ns < m.created_ns and decided_ns < left_ns
            if not has_stayed and self._back_ns(m) >= m.created_ns:
                return self._outcome_after_absence(request)
            if has_stayed and left_ns <= request.ended_ns and request.is_agents_own:
                return tables.LATE_AT_DEPARTURE
        if request.is_agents_own or m.refuge >= 0:
            return tables.EXCUSED
        if request.reason != kinds.DELIVERED:
            return tables.FAILED
        is_late = request.ended_ns - m.created_ns > self.p.deadline_ns
        return tables.LATE if is_late else tables.RECOVERED

    def _outcome_after_absence(self, request: EndedRequest) -> int:
        m = request.last_attempt
        store = self.p.store
        back_ns = self._back_ns(m)
        release_ns = back_ns + store.release_delay_ns
        if request.reason == kinds.DELIVERED:
            if request.ended_ns - m.created_ns <= self.p.deadline_ns:
                return tables.RECOVERED
            is_overdue = request.ended_ns - release_ns > self.p.deadline_ns
            return tables.MISSED_ON_RETURN if is_overdue else tables.SERVED_ON_RETURN
        if request.ended_ns < back_ns and request.reason == kinds.SENDER_OFFLINE:
            return tables.FAILED
        if request.is_agents_own and request.reason not in kinds.STORE_REASONS:
            return tables.EXCUSED
        would_expire = 0 < store.ttl_ns < back_ns - m.created_ns
        if would_expire or back_ns >= self.p.duration_ns:
            return tables.EXCUSED
        return tables.MISSED_ON_RETURN

    def _back_ns(self, m: Message) -> int:
        """Return the time at which the receiver of a message counts as being back."""
        if (stayed_ns := self._stayed_ns.get(m.target, 0)) >= m.created_ns:
            return stayed_ns
        if self.model.online(m.target):
            return self._returned_ns.get(m.target, 0)
        return int(self.model.population.session[m.target]) >> 1

    def _lasted_ns(self, request: EndedRequest) -> int:
        """Return for how long after its creation a request is known to have met a failure."""
        last_failed = request.last_attempt.attempt
        if request.reason in (kinds.DELIVERED, kinds.SENDER_OFFLINE):
            last_failed -= 1
        if last_failed < 0:
            return self.p.deadline_ns
        return sum(retry_waits(self.p)[:last_failed])
