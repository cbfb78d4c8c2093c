"""The reference model's senders: their timers, their retries and their budgets."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING

import simpy

from sim.protocol.units import PPM
from sim.world.agents import kinds
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.tables import RETRIED
from sim.world.chance import mix
from tests.world.agents.reference.parts import WRITING, Lost, Message, OrderedStage, Request, Steps
from tests.world.agents.reference.stations import SETTLE

if TYPE_CHECKING:
    from tests.world.agents.reference.model import Reference


class AttemptsReference:
    """Runs each attempt as a process, and decides which further attempts are made."""

    def __init__(self, model: Reference) -> None:
        self.model = model
        self.env = model.env
        self.rules = model.p.retries
        self.under_way: dict[Message, None] = {}
        """The attempts that have been sent and have not ended."""
        self.losses = OrderedStage(self.env, SETTLE, self._retry_or_drop)
        self.spent_ppm = Counter[int]()
        self.earned_ppm = Counter[int]()
        """What each agent's new requests have earned in this time step."""

    def begin(self, m: Message) -> None:
        """Count a new request, and send its first attempt."""
        self.model.service.offer(m)
        if self.rules.budget is not None:
            self.earned_ppm[m.source] += self.rules.budget.ratio_ppm
        self.env.process(self.run(m))

    def run(self, m: Message) -> Steps:
        """Send an attempt, and follow it to its end."""
        m.sent_ns = self.env.now
        m.answer_bytes = None
        m.lease_ns = int(self.model.population.lease_until_ns[m.source])
        self.under_way[m] = None
        try:
            yield from self.model.attempt(m)
        except Lost as loss:
            self.losses.submit(m, loss.reason)
        del self.under_way[m]

    def release(self, request: Request) -> None:
        """End one of a request's attempts, and drop the request if it is open and has no other."""
        request.attempts -= 1
        if request.attempts == 0 and request.is_open:
            assert request.first is not None
            dropped = replace(request.first, attempt=request.latest)
            reason = kinds.WITHDRAWN if dropped.refuge >= 0 else request.reason
            self.model.record_outcome(dropped, reason)

    # -- losses -------------------------------------------------------------------------------

    def _retry_or_drop(self, m: Message, reason: int, _: simpy.Event) -> None:
        self._blame_network(m, reason)
        is_final = reason in kinds.FINAL_REASONS or m.refuge >= 0 or m.is_abandoned
        if not is_final and self._awaits_answer(m) and self._charge_retry(m):
            due_ns = 0 if m.is_acknowledged else self._due_ns(m)
            self._schedule_retry(m, reason, max(due_ns, self.env.now + GRID_NS))
        m.request.reason = reason
        self.release(m.request)

    def _blame_network(self, m: Message, reason: int) -> None:
        """Blame the network for an honest agent's lost registration or renewal."""
        is_needed = m.kind in WRITING and not self._is_answered(m.request)
        if is_needed and reason not in kinds.FINAL_REASONS and not m.is_flooded:
            self.model.registry.wronged_ns.setdefault(m.source, self.env.now)

    # -- timers -------------------------------------------------------------------------------

    def begin_step(self, boundary_ns: int) -> None:
        """Act on the timers that had run out by a boundary, one nanosecond after it."""
        for agent, earned_ppm in self.earned_ppm.items():
            self.spent_ppm[agent] = max(0, self.spent_ppm[agent] - earned_ppm)
        self.earned_ppm.clear()
        expired = self._expire_attempts(boundary_ns) + self._overdue_commits(boundary_ns)
        expired.sort(key=lambda each: (each[0], each[1].ident, each[1].attempt))
        for due_ns, m in expired:
            request = m.request
            if m.is_acknowledged:
                closed_ns = due_ns - (self.rules.commit_timeout_ns or 0)
                is_awaited = request.is_open and request.answered_ns == closed_ns
            else:
                is_awaited = self._awaits_answer(m)
            if is_awaited and self._charge_retry(m):
                self.model.ledgers.note("resubmitted" if m.is_acknowledged else "overlapped")
                if m.is_acknowledged:
                    request.answered_ns = kinds.NEVER
                self._schedule_retry(m, kinds.TIMED_OUT, due_ns + GRID_NS)
        if self.rules.deadline_propagation:
            for station in (*self.model.stations.ingress, *self.model.stations.egress):
                station.drop_abandoned()

    def _expire_attempts(self, boundary_ns: int) -> list[tuple[int, Message]]:
        """Abandon the attempts that have had no answer in time; return them with their times."""
        expired = []
        for m in self.under_way:
            is_timed = not (m.is_acknowledged or m.is_abandoned or m.refuge >= 0)
            if is_timed and self._due_ns(m) <= boundary_ns:
                m.is_abandoned = True
                expired.append((self._due_ns(m), m))
        return expired

    def _overdue_commits(self, boundary_ns: int) -> list[tuple[int, Message]]:
        """Return the transactions whose commits became overdue in the last step, with the times."""
        expired = []
        for batch in self.model.payload.batches:
            due_ns = batch.closed_ns + (self.rules.commit_timeout_ns or kinds.NEVER)
            if batch.committed_ns == kinds.NEVER and boundary_ns - GRID_NS < due_ns <= boundary_ns:
                expired += [(due_ns, m) for m, _ in batch.members]
        return expired

    def _due_ns(self, m: Message) -> int:
        """Return when the sender stops waiting for an attempt."""
        rules = self.rules
        wait_ns = rules.timeout_ns
        for _ in range(m.attempt):
            wait_ns = min(wait_ns * rules.backoff_micro // PPM, rules.max_ns)
        bits = mix(self.model.keys["retry"], m.ident, m.attempt)
        jitter_ns = bits % rules.jitter_ns if rules.jitter_ns else 0
        return m.sent_ns + min(wait_ns, rules.max_ns) + jitter_ns

    # -- retries ------------------------------------------------------------------------------

    def _is_answered(self, request: Request) -> bool:
        """Return whether a request had been answered when this time step began."""
        return request.answered_ns <= (self.env.now - 1) // GRID_NS * GRID_NS

    def _awaits_answer(self, m: Message) -> bool:
        return m.attempt == m.request.latest and not self._is_answered(m.request)

    def _charge_retry(self, m: Message) -> bool:
        """Return whether the limit and the sender's budget allow a retry, and charge the budget."""
        if m.request.latest >= self.rules.limit:
            return False
        if self.rules.budget is None:
            return True
        if self.spent_ppm[m.source] + PPM > self.rules.budget.burst * PPM:
            self.model.ledgers.note("over_budget")
            return False
        self.spent_ppm[m.source] += PPM
        return True

    def _schedule_retry(self, m: Message, reason: int, due_ns: int) -> None:
        request = m.request
        self.model.ledgers.count(m, self.env.now, RETRIED, reason)
        request.latest += 1
        request.attempts += 1
        retry = replace(
            m, attempt=request.latest, reason=reason, is_abandoned=False, is_acknowledged=False
        )
        self.env.process(self._retry_when_due(retry, due_ns))

    def _retry_when_due(self, m: Message, due_ns: int) -> Steps:
        yield self.env.timeout(due_ns - self.env.now)
        if self._is_answered(m.request):
            self.model.ledgers.note("retry_cancelled")
            self.losses.submit(m, kinds.TIMED_OUT)
        elif self.model.online(m.source):
            yield from self.run(m)
        else:
            self.losses.submit(m, kinds.SENDER_OFFLINE)
