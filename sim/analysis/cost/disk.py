"""How fast a validator's disk fills, what its retention keeps, and what a longer one would cost."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from sim.analysis.cost.lines import backup_lines
from sim.analysis.cost.prices import Prices, mean_usd
from sim.analysis.formatting import number_text
from sim.protocol.units import SECOND_NS
from sim.scenario import sizing
from sim.scenario.model import Scenario
from sim.scenario.sizing import DAY_S, Growth, MachineGroup
from sim.world.cloud.machines import GIB, Disk
from sim.world.cloud.settings import Clouds

_SPANS = ((2 * 365 * DAY_S, 365 * DAY_S, "years"), (2 * DAY_S, DAY_S, "days"))
_SPANS_BELOW_A_DAY = ((7_200, 3_600, "hours"), (120, 60, "minutes"), (0, 1, "seconds"))


def span_text(seconds: float) -> str:
    """Format a time with two digits, in a unit from seconds to years: `33 minutes`."""
    _, size, unit = next(each for each in (*_SPANS, *_SPANS_BELOW_A_DAY) if seconds >= each[0])
    return f"{number_text(seconds / size, 2)} {unit}"


def size_text(size_bytes: float) -> str:
    """Format a size in the binary units in which providers sell disks: `4.3 TiB`."""
    for unit, size in (("TiB", 1024 * GIB), ("GiB", GIB)):
        if size_bytes >= size:
            return f"{number_text(size_bytes / size, 3)} {unit}"
    return f"{number_text(size_bytes / 2**20, 3)} MiB"


def _dollars(usd: float) -> str:
    return f"${usd:,.{2 * (usd < 100)}f}"


def retention_span(retention: str) -> str:
    """Return the time span in a `DiskUse.retention`, which stored plans keep only as text."""
    return retention.rpartition("(")[2].rstrip(")")


class BackupGrowth(NamedTuple):
    """What a longer history adds to the monthly price of the backups of all validators.

    A history that is shorter than the time between two backups limits the size of each of them.
    `usd_until_interval` is what they add until the history is that long, and `usd_per_day` what
    each day adds from then on.
    """

    usd_per_day: float
    usd_until_interval: float
    interval_s: float


@dataclass(frozen=True, slots=True)
class DiskUse:
    """The disk of one validator. If their sizes differ, it is the smallest."""

    size_bytes: int
    state_bytes: int
    growth_bytes_per_day: float
    """What is written: committed blocks and their transaction batches."""
    kept_bytes: float
    """What the disk must hold under the scenario's retention."""
    retention: str
    """The retention in words."""
    full_after_s: float | None
    """When the disk is full under the scenario's retention, or None if it never is."""
    usd_per_retained_day: float | None
    """What the volumes of all validators cost per month to hold one day of the chain."""
    split: tuple[str, ...]
    """A sentence for each provider at which one volume is too small or too slow."""
    backups: BackupGrowth

    @property
    def full_unpruned_after_s(self) -> float | None:
        """When the disk is full if nothing is deleted, or None if the chain does not grow."""
        free = max(0, self.size_bytes - self.state_bytes)
        return free / self.growth_bytes_per_day * DAY_S if self.growth_bytes_per_day else None

    def sentences(self) -> list[str]:
        """Return the growth, the retention and its price in words."""
        if self.full_unpruned_after_s is None:
            return [f"Each disk has {size_text(self.size_bytes)}. No block was committed."]
        return [
            f"The chain grows by {size_text(self.growth_bytes_per_day)} per day. Without pruning, "
            f"a validator's {size_text(self.size_bytes)} disk fills in "
            f"{span_text(self.full_unpruned_after_s)}.",
            f"Retaining {self.retention} takes {size_text(self.kept_bytes)}, including the state.",
            *self.split,
        ]

    @property
    def price_of_a_day(self) -> str:
        """The price of a longer retention in words, or nothing if it is not known."""
        if not (usd := self.usd_per_retained_day):
            return ""
        backups = self.backups
        whole = _dollars(usd + backups.usd_per_day)
        items = "volumes and backups" if backups.usd_per_day else "volumes"
        text = f"Each extra day of retention adds {whole} per month in {items}."
        if backups.usd_until_interval >= 0.01:
            text += (
                f" Backups also rise by {_dollars(backups.usd_until_interval)} in total until the "
                f"retention reaches the backup interval of {span_text(backups.interval_s)}."
            )
        return text

    def warnings(self) -> Iterator[str]:
        """Yield a sentence if the disk is too small for the retention."""
        if self.full_after_s is not None:
            yield (
                f"The disks fill up in {span_text(self.full_after_s)}. Increase "
                "`validators.disk.size` or shorten `validators.disk.retention`."
            )


def disk_use(
    scenario: Scenario, groups: Sequence[MachineGroup], growth: Growth, prices: Prices
) -> DiskUse:
    """Return how the validators' disks are used if the chain grows as given."""
    size = sizing.disk_bytes(scenario, groups)
    state = sizing.state_bytes(scenario)
    kept = sizing.kept_bytes(scenario, growth)
    disk = scenario.validators.disk or Disk()
    retention = f"the last {scenario.consensus.store_blocks:,} blocks"
    if growth.blocks_per_s:
        retention += f" ({span_text(scenario.consensus.store_blocks / growth.blocks_per_s)})"
    if disk.retention_ns is not None:
        retention = span_text(disk.retention_ns / SECOND_NS)
        retention += " without transaction batches" if not disk.payload else ""
    retained = growth.bytes_per_s if disk.payload else growth.block_bytes_per_s
    full_after_s = None
    if kept > size:
        # Batches that are not retained stop adding to the disk after the most recent blocks.
        recent = 0.0
        if not disk.payload and growth.blocks_per_s:
            blocks = scenario.consensus.store_blocks
            recent = growth.payload_bytes_per_s * blocks / growth.blocks_per_s
        free = size - state
        full_after_s = 0.0
        if free > 0:
            full_after_s = max(free / growth.bytes_per_s, (free - recent) / retained)
    bought = sizing.volumes(scenario)
    each = [
        (mean_usd(prices.find("disk", g.region), 1), g.count, bought[g.region.partition(":")[0]])
        for g in groups
    ]
    per_gib = sum((usd or 0) * count * own.price_factor for usd, count, own in each)
    is_priced = all(usd is not None for usd, _, _ in each)
    per_day = per_gib * sizing.VOLUME_MARGIN * retained * DAY_S / GIB if is_priced else None
    split = [
        f"On {name}, this needs {own.number} volumes of {size_text(own.gib * GIB)} ({own.kind})."
        for name, own in bought.items()
        if own.number > 1
    ]
    daily = growth.bytes_per_s * DAY_S
    found = size, state, daily, kept, retention, full_after_s, per_day, tuple(split)
    return DiskUse(*found, _backup_growth(scenario, groups, growth, prices))


def _backup_growth(
    scenario: Scenario, groups: Sequence[MachineGroup], growth: Growth, prices: Prices
) -> BackupGrowth:
    """Price the backups at longer retentions, with the bill's own arithmetic."""
    disk = scenario.validators.disk or Disk()

    def usd_at(retention_ns: int | None) -> float:
        validators = replace(scenario.validators, disk=replace(disk, retention_ns=retention_ns))
        lines = backup_lines(replace(scenario, validators=validators), groups, growth, prices)
        return sum(line.usd or 0.0 for line in lines)

    every_ns = (scenario.clouds or Clouds()).backups.every_ns
    covering_ns = max(disk.retention_ns or 0, every_ns)
    covering_usd = usd_at(covering_ns)
    return BackupGrowth(
        usd_per_day=usd_at(covering_ns + DAY_S * SECOND_NS) - covering_usd,
        usd_until_interval=max(0.0, covering_usd - usd_at(disk.retention_ns)),
        interval_s=every_ns / SECOND_NS,
    )
