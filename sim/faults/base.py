"""What every fault is: fields, times, and what it does to the running system.

A fault is one frozen dataclass in `sim.faults.kinds`: the fields that a scenario states, and what
happens at its beginning and its end. The engine chooses whom it strikes, calls it at its times and
writes the table `faults`. Must not know: the event loop.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, ClassVar, Literal, NamedTuple, Protocol, TypeAlias

from sim.faults.machine import Disk
from sim.settings.distributions import Distribution, Instant
from sim.settings.fields import Text, settings
from sim.settings.own import ClassName, ClassSettings
from sim.settings.selection import Selection
from sim.world.agents.changes import Change
from sim.world.network.links import LinkRule

if TYPE_CHECKING:
    import numpy as np

FAULT_NAME = Text(40, r"[a-z][a-z0-9_-]*", "a name of small letters, digits, _ and -")
Strikes: TypeAlias = Literal["all", "each", "one"]
"""`all`: together; `each`: every one at times of its own; `one`: another one drawn each time."""


class System(Protocol):
    """The running system, as far as faults may change it. `on`: the fault begins; else it ends.

    Faults of one kind may overlap on a validator: it is up again when every crash has ended, and of
    slowdowns, throttles and writes the worst in force holds.
    """

    def crash(self, node: int, *, on: bool, amnesia: bool = False) -> None:
        """Stop a validator, or restart it with what it had persisted; `amnesia`: without."""

    def slow(self, node: int, factor_ppm: int, *, on: bool) -> None:
        """Multiply the service times of its workers, from the next start on."""

    def throttle(self, node: int, left_ppm: int, *, on: bool) -> None:
        """Leave its links that share of their bandwidth, from the next start on."""

    def skew(self, node: int, step_ns: int, rate_ppm: int, *, on: bool) -> None:
        """Put its clock forward by `step_ns` and let it gain `rate_ppm`, or set it right again."""

    def disk(self, node: int) -> Disk:
        """Return its disk."""

    def stop_signing(self, node: int, *, on: bool) -> None:
        """Take its key service away, or give it back."""

    def limit_signing(
        self, nodes: tuple[int, ...], rate_nhz: int, burst: int, delay_ns: int, *, on: bool
    ) -> None:
        """Make these validators share a quota of signatures (0: no limit), each `delay_ns` late."""

    def by_region(self, nodes: tuple[int, ...]) -> list[tuple[int, ...]]:
        """Return the validators in groups that live in one region each."""


class Span(NamedTuple):
    """One stretch of time in which a fault is on; `until_ns` None: to the end of the run."""

    at_ns: int
    until_ns: int | None


class AgentTargets(NamedTuple):
    """What faults on agents and on their directory refer to."""

    regions: tuple[str, ...]
    """Names of all regions, in the order of the network's tables."""
    registration_bytes: int
    shards: int
    validators: int
    select: Callable[[Selection], tuple[int, ...]]
    """Returns the validators that a selection means."""


@dataclass(frozen=True, slots=True)
class Injection:
    """A fault on its target for one stretch of time."""

    fault: Fault
    index: int
    """The fault's place in the scenario's list."""
    nodes: tuple[int, ...] = ()
    """Validators that it strikes."""
    target: str = ""
    """The place or link that it strikes, as the table `faults` names it."""
    groups: tuple[tuple[int, ...], ...] = ()
    """The validators at each end of its links, or in each group of a partition; none: everyone."""
    changes: tuple[Change | None, Change | None] = (None, None)
    """What happens to agents at its beginning, and at its end."""
    at_ns: int = 0
    until_ns: int | None = None
    """When it ends; None: with the run."""

    @property
    def kind(self) -> str:
        """The fault's `kind`."""
        return self.fault.kind


class Fault:
    """Base of every fault."""

    __slots__ = ()
    kind: str
    on_machines: ClassVar[bool] = False
    """Whether it acts on the clock, the disk or the keys of validators."""
    part: ClassVar[str] = ""
    """The part of the system that it strikes, where that is neither validators nor links."""
    must_end: ClassVar[str] = ""
    """What is wrong with one that never ends; empty if it may last."""

    def problems(self) -> Iterator[str]:
        """Yield what is wrong with its own fields taken together."""
        yield from ()

    def link_rules(self, injection: Injection) -> tuple[LinkRule, ...]:
        """Return what it does to messages on links, as rules with times of their own."""
        return ()

    def agent_change(
        self, agents: AgentTargets, injection: Injection, *, on: bool
    ) -> Change | None:
        """Return what its beginning, or its end, does to agents or their directory."""
        return None

    def spans(self, stream: np.random.Generator, end_ns: int) -> Iterator[Span]:
        """Yield when it is on, in turn; `end_ns`: the end of the run."""
        raise NotImplementedError

    def turns(self, injection: Injection, end_ns: int) -> Iterator[tuple[int, bool]]:
        """Yield when it begins (True) and ends (False); `end_ns`: the end of the run."""
        yield injection.at_ns, True
        if injection.until_ns is not None:
            yield injection.until_ns, False

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        """Begin the fault now, or end it."""


@settings
class TimedFault(Fault):
    """Fields of every fault that comes and goes.

    By timetable: from `at` to `until`. By rates: between `at` and `until` it comes after times
    drawn from `every` and stays for times drawn from `lasting`. Draws depend on the seed, the
    replicate and the fault's name, and on nothing else of the scenario.
    """

    name: Annotated[str, FAULT_NAME] | None = None
    """Names its draws, so that other faults may come and go; left out, its rank by `at`."""
    at_ns: Instant
    """When it begins, or may begin."""
    until_ns: Instant | None = None
    """When it ends; left out, with the run."""
    every: Distribution | None = None
    """Times from its end, or from `at`, to its next beginning; left out, it begins once."""
    lasting: Distribution | None = None
    """How long it lasts each time; left out, until `until`."""

    def spans(self, stream: np.random.Generator, end_ns: int) -> Iterator[Span]:
        if self.every is None:
            lasts_ns = None if self.lasting is None else self.lasting.draw_ns(stream)
            yield self._span(self.at_ns, lasts_ns)
            return
        assert self.lasting is not None, "rates need to say how long a fault lasts"
        last_ns = end_ns if self.until_ns is None else min(self.until_ns, end_ns)
        at_ns = self.at_ns + self.every.draw_ns(stream)
        while at_ns < last_ns:
            lasts_ns = self.lasting.draw_ns(stream)
            yield self._span(at_ns, lasts_ns)
            at_ns += lasts_ns + self.every.draw_ns(stream)

    def _span(self, at_ns: int, lasts_ns: int | None) -> Span:
        if lasts_ns is None:
            return Span(at_ns, self.until_ns)
        end_ns = at_ns + lasts_ns
        return Span(at_ns, end_ns if self.until_ns is None else min(end_ns, self.until_ns))


@settings
class ValidatorFault(TimedFault):
    """Fields of every fault that strikes validators."""

    nodes: Selection
    """Who; a random choice is drawn once a replicate."""
    strikes: Strikes = "all"
    """By rates: all of them together, each at times of its own, or one of them each time."""

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        for node in injection.nodes:
            self.switch_node(system, node, on=on)

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        """Begin the fault on one validator now, or end it there."""
        raise NotImplementedError


@settings
class OwnFault(ValidatorFault):
    """A fault of your own: a subclass of `sim.faults.base.ValidatorFault`."""

    kind: ClassName
    """`file.py:Class`, counted from the scenario's folder, or `package.module:Class`."""
    settings: ClassSettings | None = None
    """Values for the annotated attributes of the class."""
