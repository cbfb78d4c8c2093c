"""Play one run of the search of a program under a tactic, and write it down as a scenario."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from simpy.events import URGENT

from sim.engine.build import Replicate
from sim.engine.programs.core import ProgramValidator
from sim.engine.programs.wire import Json, KeptProcesses
from sim.search.draws import Rng, Settings, time_text
from sim.search.explore.programs.cues import Cue, CueReader
from sim.search.explore.programs.link_faults import disorder, span
from sim.search.explore.programs.live_faults import LiveFaults
from sim.search.explore.programs.tactics import Wait, turn_of
from sim.search.explore.programs.trials import GivenUp, ProgramFinding, ProgramUnderTest, run_trial
from sim.settings.quantities import DURATION
from sim.world.chance import Chance

_US = 1_000
_MS = 1_000_000
_STORM_FACTOR = 10
"""So many times the messages of a busy network within one beat are a storm."""


class Depth(NamedTuple):
    """The longest simulated time and the highest committed height of some runs."""

    time_ns: int = 0
    height: int = 0

    def union(self, other: Depth) -> Depth:
        """Return the depth of these runs and the others together."""
        return Depth(max(self.time_ns, other.time_ns), max(self.height, other.height))


class Nemesis:
    """The faults of run `number` of a seed. `plain` is the scenario that repeats the run."""

    def __init__(self, tested: ProgramUnderTest, seed: int, number: int) -> None:
        self._tested = tested
        self._rng = rng = Rng(Chance(seed, number).stream("explore/programs"))
        self.tactic, self.size = turn_of(tested, number)
        beat_ms = tested.beat_ms
        heal_ms = beat_ms * rng.pick(self.tactic.beats)
        self._heal_ns = heal_ms * _MS
        self._healed_ms = heal_ms + beat_ms
        # Timers that double during the faults may be as long as the faults afterwards.
        within_ms = max(tested.commit_within_ms, 4 * heal_ms + 30 * beat_ms)
        rate = f"{max(0.001, rng.pick(self.tactic.batches_per_beat) * 1_000 / beat_ms):.3g} /s"
        end_ms = self._healed_ms + within_ms + beat_ms
        self.plain = tested.scenario(self.size, rng.whole(1, 999), rate, end_ms)
        live = {"commit_within": time_text(within_ms), "after": time_text(self._healed_ms)}
        self.plain["expect"].append({"liveness": live})
        may_lie = tested.model.byzantine and tested.model.tolerated(self.size) > 0
        if may_lie and rng.flip(self.tactic.twins_percent):
            self.plain["adversaries"] = [self._twins(heal_ms)]
        self.faults = disorder(tested, rng, self.size, self._heal_ns)
        self.labels = Counter[str]()
        """How often a cue with each label has ended a wait."""
        self.has_storm = False
        """Whether the run was given up, because its messages multiplied."""
        self.depth = Depth()
        """How far the run has come, up to the program's latest reply."""
        self._reader = CueReader(self.size, tested.leader_label)
        self._storm_messages = _STORM_FACTOR * tested.busy_messages(self.size)
        self._messages_by_beat = Counter[int]()
        self._waits = 0

    def _twins(self, heal_ms: int) -> Settings:
        rng = self._rng
        tested = self._tested
        everyone = range(self.size)
        most = tested.model.tolerated(self.size)
        doubled = rng.some(everyone, most, most)
        cut = tested.model.delay_bound_ns is None and rng.flip(self.tactic.twins_cut_percent)
        attack = {"kind": "twins", "nodes": {"ids": doubled}, "cut": cut, "end": time_text(heal_ms)}
        others = [each for each in everyone if each not in doubled]
        if rng.flip(60) or len(others) < 2:
            # New sides for each phase, each round, or each timeout.
            turns_ms = (tested.delay_ms, 3 * tested.delay_ms, tested.beat_ms, 2 * tested.beat_ms)
            return attack | {"turn": time_text(max(10, rng.pick(turns_ms)))}
        first = rng.some(others, 1, len(others) - 1)
        return attack | {"sides": [{"ids": first}, {"ids": [e for e in others if e not in first]}]}

    def run(
        self, kept: KeptProcesses | None = None, *, twice: bool = False
    ) -> ProgramFinding | None:
        """Run until something breaks, a commit follows the faults, or messages become a storm.

        With `twice`, a new second process checks the replies, unless the scenario forbids that.
        """
        protocol = {**self._tested.protocol}
        if not twice:
            protocol["run_twice"] = False
        # A fault that is never reached makes the simulation ready for those that are added later.
        end_ns = DURATION.parse(self.plain["duration"])
        unreached = {"kind": "partition", "groups": [{"ids": [0]}], **span(end_ns - _US, end_ns)}
        found = run_trial(
            self.plain | {"protocol": protocol, "faults": [*self.faults, unreached]},
            self._watch,
            lambda replicate: replicate.chain_rows.last_commit_ns > self._healed_ms * _MS,
            kept,
        )
        self.plain["faults"] = self.faults if found is None else list(map(_readable, self.faults))
        return found

    def _watch(self, replicate: Replicate) -> Callable[[ProgramValidator, Json, list[Json]], None]:
        self._replicate = replicate
        self._live = LiveFaults(self._tested, self._rng, replicate, self._heal_ns, self.faults)
        self._script = self.tactic.script(self._live)
        self._begin(next(self._script))
        return self._listen

    def _begin(self, wait: Wait) -> int:
        """Begin a wait of the tactic, and return the latest time at which it ends."""
        self._wait = wait
        self._has_cue = False
        self._skipped = 0
        end_ns = (self._replicate.env.now // _MS + wait.most_ms) * _MS
        self._end_wait(end_ns, None)
        return end_ns

    def _end_wait(self, at_ns: int, cue: Cue | None) -> None:
        if at_ns < self._heal_ns:
            self._replicate.env.at(at_ns, self._continue, (self._waits, cue), URGENT)

    def _listen(self, program: ProgramValidator, event: Json, effects: list[Json]) -> None:
        heights = [each["height"] for each in effects if each["do"] == "commit"]
        self.depth = Depth(self._replicate.env.now, max([self.depth.height, *heights]))
        if event["event"] == "message":
            self._count_message()
        for cue in self._reader.read(program.me, effects):
            if cue.label not in self._live.labels:
                self._live.labels.append(cue.label)
            # What a validator repeats when it starts is no news.
            if event["event"] != "start" and not self._has_cue and self._wait.is_for(cue):
                self._take(cue)

    def _count_message(self) -> None:
        """Raise GivenUp in a storm, which could take longer than all other runs together."""
        beat = self._replicate.env.now // (self._tested.beat_ms * _MS)
        self._messages_by_beat[beat] += 1
        if self._messages_by_beat[beat] > self._storm_messages:
            self.has_storm = True
            raise GivenUp

    def _take(self, cue: Cue) -> None:
        """End the wait shortly, unless it lets this cue pass."""
        self._skipped += 1
        if self._skipped > self._wait.skipped:
            self._has_cue = True
            self._end_wait(-(-self._replicate.env.now // _US) * _US + self._wait.lag_ns, cue)

    def _continue(self, due: tuple[int, Cue | None]) -> None:
        """End a wait, unless it has ended, and let the tactic change the faults."""
        number, cue = due
        if number != self._waits:
            return
        self._waits += 1
        busiest = self._reader.busiest(self._wait.among or self._live.everyone)
        if cue is not None:
            self.labels[cue.label] += 1
        try:
            wait = self._script.send(cue or Cue("", busiest))
        except StopIteration:  # Its last faults stay.
            wait = Wait(self._healed_ms)
        self._live.apply(self._begin(wait))


def _readable(fault: Settings) -> Settings:
    """Return a fault with its times in the usual units, which is too slow to do for every run."""
    keys = [key for key in ("amount", "within", "at", "until") if key in fault]
    return fault | {key: DURATION.format(DURATION.parse(fault[key])) for key in keys}
