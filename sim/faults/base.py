"""The base classes of faults, and the interface through which they change the running system.

A fault is a frozen dataclass in `sim.faults.kinds`. Its fields are the keys of the scenario, and
its methods say what happens when it starts and ends. The engine chooses the affected validators,
calls the fault at the right times, and writes the table `faults`.

An injection is one occurrence of a fault. A link rule drops, delays, duplicates or corrupts the
messages on some links.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, ClassVar, Literal, NamedTuple, Protocol, TypeAlias

from sim.faults.machine import FaultyDisk
from sim.settings.distributions import Distribution, Instant
from sim.settings.fields import Count, Text, settings, share
from sim.settings.selection import Selection
from sim.settings.user_code.own import ClassName, ClassSettings
from sim.world.agents.changes import Change
from sim.world.network.links import LinkRule

if TYPE_CHECKING:
    import numpy as np

FAULT_NAME = Text(40, r"[a-z][a-z0-9_-]*", "a name of lower-case letters, digits, _ and -")
Strikes: TypeAlias = Literal["all", "each", "one"]
"""How a recurring fault picks its targets: `all` together, `each` independently, or a random
`one`."""


class System(Protocol):
    """The operations that a fault can apply to the running system.

    `on` is True when the fault starts and False when it ends. Faults of one kind may overlap on a
    validator. It runs when all its crashes and freezes have ended. Of overlapping slowdowns,
    throttles and disk faults, the worst one applies.
    """

    def crash(self, node: int, *, on: bool, amnesia: bool = False) -> None:
        """Crash a validator if `on` is True, or else restart it.

        With `amnesia`, it restarts without its saved state.
        """

    def freeze(self, node: int, *, on: bool) -> None:
        """Pause a validator's machine if `on` is True, or else let it continue with its memory."""

    def slow(self, node: int, factor_ppm: int, *, on: bool) -> None:
        """Multiply the service times of a validator's CPU workers, for jobs that start from now."""

    def throttle(self, node: int, left_ppm: int, *, on: bool) -> None:
        """Reduce a validator's bandwidth to the share `left_ppm`, for transfers that start now."""

    def skew(self, node: int, step_ns: int, rate_ppm: int, *, on: bool) -> None:
        """Advance a validator's clock by `step_ns` and make it drift by `rate_ppm`.

        If `on` is False, undo both.
        """

    def disk(self, node: int) -> FaultyDisk:
        """Return a validator's disk."""

    def stop_signing(self, node: int, *, on: bool) -> None:
        """Make a validator's key service unavailable if `on` is True, or else available again."""

    def limit_signing(
        self, nodes: tuple[int, ...], rate_nhz: int, burst: int, delay_ns: int, *, on: bool
    ) -> None:
        """Give the validators a shared signing quota (0 for none) and delay each signature."""

    def by_region(self, nodes: tuple[int, ...]) -> list[tuple[int, ...]]:
        """Group the validators by region."""


class Span(NamedTuple):
    """A period in which a fault is active. If `until_ns` is None, it lasts to the end of the
    run."""

    at_ns: int
    until_ns: int | None


class AgentTargets(NamedTuple):
    """The data that a fault needs to find its targets among the agents and in their directory."""

    regions: tuple[str, ...]
    """Names of all regions, in the order of the network's tables."""
    registration_bytes: int
    shards: int
    validators: int
    select: Callable[[Selection], tuple[int, ...]]
    """Returns the validators that a selection names."""
    rank: int = 0
    """The fault's position among those of its kind, whatever their order in the file."""


@dataclass(frozen=True, slots=True)
class Injection:
    """One occurrence of a fault: its targets and the period in which it is active."""

    fault: Fault
    index: int
    """The fault's position in the scenario's list."""
    nodes: tuple[int, ...] = ()
    """The affected validators."""
    target: str = ""
    """The affected location or link, as the table `faults` names it."""
    groups: tuple[tuple[int, ...], ...] = ()
    """The validators at each end of the links, or in each group of a partition. An empty group
    means all validators."""
    changes: tuple[Change | None, Change | None] = (None, None)
    """The changes to the agent model when the fault starts and when it ends."""
    at_ns: int = 0
    until_ns: int | None = None
    """Time at which the fault ends, or None if it lasts to the end of the run."""

    @property
    def kind(self) -> str:
        """The fault's `kind`."""
        return self.fault.kind


class Fault:
    """Base class of all faults."""

    __slots__ = ()
    kind: str
    on_machines: ClassVar[bool] = False
    """Whether the fault acts on validators' clocks, disks or key services."""
    part: ClassVar[str] = ""
    """The affected part of the system, if it is neither validators nor links."""
    must_end: ClassVar[str] = ""
    """The error message for a fault of this kind that never ends. Empty if that is allowed."""

    @property
    def depends_on_run(self) -> bool:
        """Whether the state of the run decides when the fault starts or ends."""
        return False

    def problems(self) -> Iterator[str]:
        """Yield an error message for each combination of fields that is invalid."""
        yield from ()

    def link_rules(self, injection: Injection) -> tuple[LinkRule, ...]:
        """Return the fault's effect on messages, as link rules with a start and an end time."""
        return ()

    def agent_change(
        self, agents: AgentTargets, injection: Injection, *, on: bool
    ) -> Change | None:
        """Return the change to agents or their directory when the fault starts or ends."""
        return None

    def spans(self, stream: np.random.Generator, end_ns: int) -> Iterator[Span]:
        """Yield the periods in which the fault is active, in order. The run ends at `end_ns`."""
        raise NotImplementedError

    def turns(self, injection: Injection, end_ns: int) -> Iterator[tuple[int, bool]]:
        """Yield (time, True) for each start and (time, False) for each end of one occurrence."""
        yield injection.at_ns, True
        if injection.until_ns is not None:
            yield injection.until_ns, False

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        """Start the fault now if `on` is True, or else end it."""


@settings
class TimedFault(Fault):
    """The keys of every fault that starts and ends.

    A scheduled fault lasts from `at` to `until`. A recurring fault appears repeatedly between `at`
    and `until`, after intervals drawn from `every` and for durations drawn from `lasting`. These
    random times depend only on the seed, the replicate and the fault's name, so adding a named
    fault does not move the others.
    """

    name: Annotated[str, FAULT_NAME] | None = None
    """Name of the fault's random stream. A named fault keeps its random times and targets when
    other faults are added or removed. Default: the fault's position when sorted by `at`."""
    at_ns: Instant
    """Time at which the fault starts. With `every`, the start of the period in which it can occur.
    Alias: `start`."""
    until_ns: Instant | None = None
    """Latest time at which the fault ends. Alias: `end`. Default: the end of the run."""
    every: Distribution | None = None
    """Distribution of the time from `at`, or from the end of one occurrence, to the start of the
    next. Default: the fault occurs once."""
    lasting: Distribution | None = None
    """Distribution of the duration of each occurrence. Default: the fault lasts until `until`."""

    def lasts_until(self, end_ns: int) -> bool:
        """Return whether the fault holds without a break from its start to `end_ns`."""
        is_plain = self.lasting is None and not self.depends_on_run
        return is_plain and (self.until_ns or end_ns) >= end_ns

    def spans(self, stream: np.random.Generator, end_ns: int) -> Iterator[Span]:
        if self.every is None:
            lasts_ns = None if self.lasting is None else self.lasting.draw_ns(stream)
            yield self._span_within_fault(self.at_ns, lasts_ns)
            return
        assert self.lasting is not None, "a recurring fault needs `lasting`"
        last_ns = end_ns if self.until_ns is None else min(self.until_ns, end_ns)
        at_ns = self.at_ns + self.every.draw_ns(stream)
        while at_ns < last_ns:
            lasts_ns = self.lasting.draw_ns(stream)
            yield self._span_within_fault(at_ns, lasts_ns)
            at_ns += lasts_ns + self.every.draw_ns(stream)

    def _span_within_fault(self, at_ns: int, lasts_ns: int | None) -> Span:
        """Return the span of one occurrence, ending no later than the fault's `until`."""
        if lasts_ns is None:
            return Span(at_ns, self.until_ns)
        end_ns = at_ns + lasts_ns
        return Span(at_ns, end_ns if self.until_ns is None else min(end_ns, self.until_ns))


@settings
class ValidatorFault(TimedFault):
    """The keys of every fault that affects validators."""

    at_ns: Instant = 0
    """Time at which the fault starts. With `every` or `at_height`, the start of the period in which
    it can occur. Alias: `start`."""
    nodes: Selection
    """The affected validators. A random selection is sampled once per replicate."""
    strikes: Strikes = "all"
    """How a recurring fault picks among `nodes`: `all` fail together, `each` fails at its own
    random times, or a random `one` fails each time."""
    at_height: Annotated[int, Count(1, 2**53)] | None = None
    """Height of the block that triggers the fault: it strikes each validator when that validator
    commits the block. `lasting` is then each operator's time to patch, sampled per validator and
    counted from the first strike. A validator that is patched first is spared. Default: the fault
    starts at `at`."""

    @property
    def awaited_ppm(self) -> int:
        """The fault's `resume_at`, or 0. A user-defined class has it without inheriting it."""
        return getattr(self, "resume_at_ppm", None) or 0

    @property
    def depends_on_run(self) -> bool:
        return bool(self.at_height or self.awaited_ppm)

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        for node in injection.nodes:
            self.switch_node(system, node, on=on)

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        """Start the fault on one validator if `on` is True, or else end it there."""
        raise NotImplementedError


@settings
class StoppingFault(ValidatorFault):
    """The keys of every fault that can stop validators."""

    resume_at_ppm: Annotated[int, share("0.01 %", "100 %")] | None = None
    """Share of the voting weight that must be back before any stopped validator resumes. A selected
    validator is back once it is patched, after its own sample of `lasting`, and any other while it
    runs. `until` ends the wait. Default: no validator waits for the others."""


@settings
class OwnFault(StoppingFault):
    """A user-defined fault, written as a subclass of `sim.faults.base.ValidatorFault`."""

    kind: ClassName
    """The class of the fault: `file.py:Class`, relative to the scenario's folder, or
    `package.module:Class`."""
    settings: ClassSettings | None = None
    """Values for the annotated attributes of the class."""
