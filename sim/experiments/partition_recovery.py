"""Measure how long a network waits for its next commit after a partition has healed.

Two ways of repeating a timeout are compared. The protocol repeats it at a steady pace.
`GrowingPause` imitates pacemakers whose timer also backs off within a view.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.formatting import thousands
from sim.engine.probe import Probe
from sim.engine.protocol_parameters import consensus_parameters
from sim.faults.kinds import Crash, Partition
from sim.plots.style import SERIES, new_figure, style
from sim.protocol.effects import Effect, SetTimer
from sim.protocol.events import Event, TimerFired
from sim.protocol.ledger import Ledger
from sim.protocol.pacemaker import ConsensusParameters, healing_ns
from sim.protocol.types import ValidatorId
from sim.protocol.units import PPM
from sim.protocol.validator import Validator
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario
from sim.scenario.sections.chain import Consensus, NetworkSettings
from sim.scenario.sections.checks import Safety
from sim.scenario.sections.validators import Validators
from sim.settings.fields import Placement
from sim.settings.selection import Ids, IdsEnd
from sim.study.survival.chain import CommitsAfter

if TYPE_CHECKING:
    from matplotlib.figure import Figure

NS = 10**9
MS = 10**6
VALIDATORS = 7
SIDE = (0, 1, 2)
"""One side of the partition. Neither side has a quorum."""
DOWN = ((), (3, 5))
"""The validators that crash when the partition begins. Round-robin leaders lose the most views
to two crashed validators with a live one between them."""
CUT_NS = 5 * NS
LONGEST_PAUSE_NS = 60 * NS
MESSAGE_NS = 250 * MS
"""An upper bound on the time to deliver and process a message between the two regions."""
TIMEOUT_NS = 600 * NS
LENGTHS_NS = tuple(round(10 ** (9 + step / 16)) for step in range(49))
"""The lengths of the partitions, from 1 s to 1,000 s."""
CONSENSUS = Consensus(timer_base_ns=2 * NS, min_block_interval_ns=250 * MS, leader="reshuffled")


class GrowingPause:
    """A validator whose pause between repeated timeouts backs off, up to a minute.

    It wraps a validator, because a class cannot inherit from one that may be compiled.
    """

    def __init__(self, me: ValidatorId, parameters: ConsensusParameters, ledger: Ledger) -> None:
        self._validator = Validator(me, parameters, ledger)
        self._pause: tuple[object, int] = (None, 0)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._validator, name)

    def handle(self, event: Event, now_ns: int) -> list[Effect]:
        """Handle an event like a validator, but lengthen the timer of a view that goes on."""
        out = self._validator.handle(event, now_ns)
        if isinstance(event, TimerFired) and event.timer_id[2] == "view":
            out = [self._backed_off_timer(e, event) if isinstance(e, SetTimer) else e for e in out]
        return out

    def _backed_off_timer(self, timer: SetTimer, fired: TimerFired) -> SetTimer:
        """Lengthen a timer that re-arms the fired one by exponential backoff, up to a cap."""
        if timer.timer_id != fired.timer_id:
            return timer
        view, pause_ns = self._pause
        if view != timer.timer_id:
            pause_ns = timer.delay_ns
        pause_ns = min(pause_ns * self.parameters.timer_backoff_ppm // PPM, LONGEST_PAUSE_NS)
        self._pause = timer.timer_id, pause_ns
        return SetTimer(timer.timer_id, pause_ns)


def measure_healing(seed: int = 1, lengths_ns: Sequence[int] = LENGTHS_NS) -> pl.DataFrame:
    """Partition seven validators into three and four, and measure how soon commits resume.

    Args:
        seed: The seed for the first duration. Each further duration uses the next seed.
        lengths_ns: The partition durations. The default is 49 values from 1 s to 1,000 s.

    Returns:
        One row per duration (`cut_ns`), number of validators `down`, and `pace` at which timeouts
        are resent (the protocol uses "steady"). `waited_ns` is the time from healing to the first
        commit of a new block, and `bound_ns` is its upper bound at the steady pace.
    """
    return pl.DataFrame(list(_measure_waits(lengths_ns, seed)))


def _measure_waits(lengths_ns: Sequence[int], seed: int) -> Iterator[dict[str, object]]:
    """Yield the time from healing to the next commit, per crash set, partition length and pace."""
    for down in DOWN:
        for number, length_ns in enumerate(lengths_ns):
            scenario = _healing_scenario(length_ns, down, seed + number)
            for pace, validator_class in (("steady", Validator), ("growing", GrowingPause)):
                probe = Probe(scenario, rows=NullRecorder())
                ledger = probe.world.ledger
                assert ledger is not None
                for index, node in enumerate(probe.world.nodes):
                    made: Any = validator_class(index, consensus_parameters(scenario), ledger)
                    node.validator = made
                later = CommitsAfter(probe.world, CUT_NS + length_ns)
                probe.run(later.has_any, every_ns=NS // 4)
                yield {
                    "pace": pace,
                    "down": len(down),
                    "cut_ns": length_ns,
                    "waited_ns": later.first_ns,
                    "bound_ns": bound_ns(len(down)),
                }


def bound_ns(down: int) -> int:
    """Return the bound on the time from a partition's end to a commit, with `down` crashed."""
    parameters = consensus_parameters(_healing_scenario(NS, (), 0))
    return healing_ns(parameters, 4 * down, MESSAGE_NS)


def _healing_scenario(length_ns: int, down: tuple[int, ...], seed: int) -> Scenario:
    """Return a scenario whose partition lasts `length_ns`, with `down` crashing as it begins."""
    healed_ns = CUT_NS + length_ns
    cut = Partition(kind="partition", groups=(IdsEnd(ids=SIDE),), at_ns=CUT_NS, until_ns=healed_ns)
    scenario = Scenario(
        name="healing",
        title="A cut that heals",
        question="When is the next commit?",
        seed=seed,
        duration_ns=healed_ns + TIMEOUT_NS,
        # The bound is the pacemaker's. TCP's own back-off would add to both ways of repeating.
        network=NetworkSettings(bandwidth_bits_per_s=10**9, connections=None),
        validators=Validators(
            count=VALIDATORS, placement=Placement(("aws:us-gov-west-1", "aws:us-gov-east-1"))
        ),
        consensus=CONSENSUS,
        faults=(cut,),
        expect=(Safety(safety="held"),),
    )
    if not down:
        return scenario
    crash = Crash(kind="crash", nodes=Ids(ids=down), at_ns=CUT_NS)
    return replace(scenario, faults=(cut, crash))


LOOKS = (
    ("growing", "timeouts resent with backoff, up to 60 s", SERIES[1]),
    ("steady", "timeouts resent at a fixed interval (Creto)", SERIES[0]),
)


@style()
def plot_healing(data: pl.DataFrame, seed: int = 1) -> Figure:
    """Plot the result of `measure_healing`. Pass the `seed` used for the measurement."""
    shortest_s = CONSENSUS.timer_base_ns // NS
    longest_s = CONSENSUS.longest_timer_ns // NS
    caption = (
        f"{VALIDATORS} validators, round-robin leaders, "
        f"view timers of {shortest_s} to {longest_s} s; one run per point; seeds from {seed}"
    )
    figure, panels = new_figure(caption, 1, 2, (9.5, 3.6), sharey=True)
    highest_ns = max(*data["waited_ns"], *data["bound_ns"])
    for axes, down in zip(panels, map(len, DOWN), strict=True):
        rows = data.filter(down=down)
        for pace, label, colour in LOOKS:
            part = rows.filter(pace=pace)
            x, y = (part[name].to_numpy() / NS for name in ("cut_ns", "waited_ns"))
            axes.plot(x, y, "o", ms=3.2, color=colour, label=label)
        axes.axhline(
            rows["bound_ns"][0] / NS, color=SERIES[0], ls="--", label="bound for a fixed interval"
        )
        axes.set_xscale("log")
        axes.xaxis.set_major_formatter(thousands)
        axes.set(xlabel="partition duration (s)", ylim=(0, 1.08 * highest_ns / NS))
        axes.set_title(f"{down} validators down" if down else "All validators up")
    panels[0].set_ylabel("first commit after healing (s)")
    handles, labels = panels[0].get_legend_handles_labels()
    figure.legend(handles, labels, loc="outside upper center", ncols=3)
    return figure
