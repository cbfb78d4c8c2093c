"""The key services and the cloud providers' audit trails in a run.

Each region has one key service, which its validators share. This module writes the tables
`signatures`, `trail` and `trail_losses`.

A trail record can be read outside its region after a random delay. Nothing leaves a region that is
lost: its records are delivered when it returns, or never.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from sim.faults.base import Injection
from sim.faults.of_places import Outage
from sim.protocol.units import SECOND_NS
from sim.record.tables.recorder import Sink
from sim.settings.distributions import Distribution
from sim.world.chance import Chance
from sim.world.cloud.custody import Custody, custody_of
from sim.world.cloud.settings import Clouds, entry_at
from sim.world.network.regions import provider_of

NEVER = -1


class _Record(NamedTuple):
    due_ns: int
    number: int
    time_ns: int
    source: str
    action: str
    acts: int


class _Loss(NamedTuple):
    """The state of a region's audit trail when the region was lost."""

    time_ns: int
    newest_ns: int
    complete_ns: int
    unseen: int


class RegionTrail:
    """One region's audit trail. Calls come in time order; records may be up to a second late."""

    def __init__(self, region: str, delay: Distribution, streams: Chance, recorder: Sink) -> None:
        self._region = region
        self._delay = delay
        self._rng = streams.stream(f"clouds/trail/{region}")
        self._recorder = recorder
        self._pending: list[_Record] = []
        self._ages: list[tuple[int, int]] = []
        """A heap of (time, number) of the undelivered records, and of some delivered since."""
        self._delivered: dict[int, None] = {}
        self._number = 0
        self._newest_ns = NEVER
        self._outages = 0
        self._loss: _Loss | None = None

    def record(self, time_ns: int, source: str, action: str, acts: int) -> None:
        """Add actions to the audit trail. Other regions can read them only after a delay."""
        due_ns = time_ns + self._delay.draw_ns(self._rng)
        self._number += 1
        record = _Record(due_ns, self._number, time_ns, source, action, acts)
        heapq.heappush(self._pending, record)
        heapq.heappush(self._ages, (time_ns, self._number))

    def deliver(self, now_ns: int) -> None:
        """Write the audit records that have become readable outside the region by now."""
        until_ns = now_ns if self._loss is None else self._loss.time_ns
        while self._pending and self._pending[0].due_ns <= until_ns:
            record = heapq.heappop(self._pending)
            self._write_trail_row(record, record.due_ns)

    def suspend(self, now_ns: int) -> None:
        """Stop the delivery of the region's audit records."""
        self._outages += 1
        if self._outages > 1:
            return
        self.deliver(now_ns)
        self._loss = _Loss(
            now_ns,
            self._newest_ns,
            self._oldest_pending_ns(now_ns),
            sum(record.acts for record in self._pending),
        )

    def resume(self, now_ns: int) -> None:
        """Resume the delivery, first with the records that became due meanwhile."""
        self._outages -= 1
        if self._outages or self._loss is None:
            return
        self.deliver(now_ns)
        self._write_loss_row(self._loss, now_ns)
        self._loss = None
        while self._pending and self._pending[0].due_ns <= now_ns:
            self._write_trail_row(heapq.heappop(self._pending), now_ns)

    def lag_ns(self, now_ns: int) -> int:
        """Return the age of the oldest record that nobody outside can read yet."""
        return now_ns - self._oldest_pending_ns(now_ns)

    def _oldest_pending_ns(self, now_ns: int) -> int:
        """Return the time of the oldest undelivered record, or `now_ns` if there is none."""
        while self._ages and self._ages[0][1] in self._delivered:
            del self._delivered[heapq.heappop(self._ages)[1]]
        return self._ages[0][0] if self._ages else now_ns

    def finish(self, now_ns: int) -> None:
        """Write the records that are still undelivered at the end of the run."""
        self.deliver(now_ns)
        for record in sorted(self._pending):
            self._write_trail_row(record, NEVER)
        if self._loss is not None:
            self._write_loss_row(self._loss, NEVER)

    def _write_trail_row(self, record: _Record, visible_ns: int) -> None:
        """Mark a record as settled and write its row. `visible_ns` is NEVER if it is never seen."""
        self._delivered[record.number] = None
        if visible_ns != NEVER:
            self._newest_ns = max(self._newest_ns, record.time_ns)
        self._recorder.append_row(
            "trail",
            time_ns=record.time_ns,
            region=self._region,
            source=record.source,
            action=record.action,
            acts=record.acts,
            visible_ns=visible_ns,
        )

    def _write_loss_row(self, loss: _Loss, back_ns: int) -> None:
        self._recorder.append_row(
            "trail_losses",
            time_ns=loss.time_ns,
            region=self._region,
            newest_ns=loss.newest_ns,
            complete_ns=loss.complete_ns,
            unseen=loss.unseen,
            back_ns=back_ns,
        )


class KeyServiceUse:
    """One region's key service, and its validators' use of it in the current second."""

    __slots__ = ("asked", "longest_ns", "nodes", "region", "service", "took_ns")

    def __init__(self, custody: Custody, nodes: tuple[int, ...], streams: Chance) -> None:
        self.region = custody.region
        self.nodes = nodes
        self.service = custody.service(streams.key(f"clouds/key_service/{custody.region}"))
        self.asked = self.took_ns = self.longest_ns = 0

    def count_signature(self, took_ns: int) -> None:
        """Count a signature that arrived `took_ns` after it was requested."""
        self.asked += 1
        self.took_ns += took_ns
        self.longest_ns = max(self.longest_ns, took_ns)


class KeyServices:
    """The key services of a run, in the order of their regions' first validators."""

    def __init__(self, clouds: Clouds | None, regions: Sequence[str], streams: Chance) -> None:
        found = [(region, custody_of(clouds, region)) for region in dict.fromkeys(regions)]
        self.accounts = tuple(
            KeyServiceUse(custody, tuple(i for i, r in enumerate(regions) if r == region), streams)
            for region, custody in found
            if custody is not None
        )

    def close_second(self, now_ns: int, recorder: Sink) -> None:
        """Record each key service's signatures in the second that ends now, unless it was idle."""
        for account in self.accounts:
            if not account.asked:
                continue
            recorder.append_row(
                "signatures",
                second=(now_ns - 1) // SECOND_NS,
                region=account.region,
                asked=account.asked,
                took_ns=account.took_ns,
                longest_ns=account.longest_ns,
            )
            account.asked = account.took_ns = account.longest_ns = 0


class CloudServices:
    """The key services and audit trails of a run. `regions` gives each validator's region."""

    def __init__(
        self, clouds: Clouds | None, regions: Sequence[str], streams: Chance, recorder: Sink
    ) -> None:
        self._regions = regions
        self._recorder = recorder
        self.keys = KeyServices(clouds, regions, streams)
        delivery = {} if clouds is None else clouds.audit.delivery
        self._trails = {
            region: RegionTrail(region, delay, streams, recorder)
            for region in dict.fromkeys(regions)
            if (delay := entry_at(delivery, region)) is not None
        }

    def record(self, region: str, time_ns: int, source: str, action: str, acts: int) -> None:
        """Record actions in a region's audit trail, if the scenario models one."""
        if region in self._trails:
            self._trails[region].record(time_ns, source, action, acts)

    def set_outage(self, place: str, now_ns: int, *, lost: bool) -> None:
        """Stop or resume the delivery of audit records from a region or a whole provider."""
        for region, trail in self._trails.items():
            if place in (region, provider_of(region)):
                (trail.suspend if lost else trail.resume)(now_ns)

    def on_fault(self, injection: Injection, now_ns: int, *, begins: bool) -> None:
        """Record a fault's start or end in the audit trails; an outage also suspends them."""
        if isinstance(injection.fault, Outage):  # A zone has no audit trail of its own to suspend.
            self.set_outage(injection.target, now_ns, lost=begins)
        action = f"{injection.kind}_{'begin' if begins else 'end'}"
        for region, acts in Counter(self._regions[node] for node in injection.nodes).items():
            self.record(region, now_ns, "machines", action, acts)

    def copy_audit_records(self, keeper: int, columns: Mapping[str, Any]) -> None:
        """Copy new audit log records to the cloud audit trail of validator `keeper`'s region."""
        rows = zip(columns["time_ns"], columns["action"], columns["acts"], strict=True)
        for time_ns, action, acts in rows:
            self.record(self._regions[keeper], time_ns, "audit", action, acts)

    def close_second(self, now_ns: int) -> None:
        """Record the use of key services in the second that ends now, and deliver audit records."""
        for account in self.keys.accounts:
            if account.asked:
                self.record(account.region, now_ns, "keys", "sign", account.asked)
        self.keys.close_second(now_ns, self._recorder)
        for trail in self._trails.values():
            trail.deliver(now_ns)

    def figures(self, now_ns: int) -> Iterator[tuple[str, str, int]]:
        """Yield (metric, series, value) for the alert rules."""
        for region, trail in self._trails.items():
            yield "trail_lag", region, trail.lag_ns(now_ns)

    def finish(self, now_ns: int) -> None:
        """Write the records that are still undelivered at the end of the run."""
        for trail in self._trails.values():
            trail.finish(now_ns)
