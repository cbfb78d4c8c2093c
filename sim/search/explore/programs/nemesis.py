"""Choose the faults of one run while it runs, and write them down as a scenario.

A run is a series of episodes. Each ends after a random time, or right after some validator has
written, committed, or sent a message with a chosen label. All labels are chosen equally often, so a
rare vote gets as much attention as a heartbeat. The next episode begins with a new cut around that
validator, or with restarts. Each run has its own mix of faults (Groce et al., "Swarm testing",
ISSTA 2012).

Some runs are a chase: whoever ends an episode is cut off, and the one before it is let back in.
Leader after leader then leaves work half done, which is what a change of leader must cope with.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from simpy.events import URGENT

from sim.engine.build import Replicate
from sim.engine.programs.core import WRITE_NS, ProgramCore
from sim.engine.programs.wire import Json, KeptProcesses
from sim.search.draws import Rng, Settings, time_text
from sim.search.explore.programs.link_faults import Cut, Cuts, disorder, span
from sim.search.explore.programs.trials import (
    COMMIT,
    ProgramFinding,
    ProgramUnderTest,
    label_of,
    run_trial,
)
from sim.settings.quantities import DURATION
from sim.world.chance import Chance

_US = 1_000
_MS = 1_000_000
_LONGEST_EPISODE_BEATS = 6


class _FaultMix(NamedTuple):
    """How often a run's episodes begin with a cut and with restarts, and whether it is a chase."""

    cut_percent: int
    restart_percent: int
    is_chase: bool = False


_MIXES = (_FaultMix(90, 0), _FaultMix(90, 40), _FaultMix(90, 70), _FaultMix(50, 70))
_CHASES = (_FaultMix(100, 0, is_chase=True), _FaultMix(100, 70, is_chase=True)) * 2
_BESIDE_TWINS = (_FaultMix(0, 0), _FaultMix(30, 10)) * 4


class _EpisodeEnd(NamedTuple):
    """The end of an episode, with the validator that has caused it and its peer, if any."""

    episode: int
    node: int | None = None
    peer: int | None = None


class Nemesis:
    """The faults of run `number` of a seed. `plain` is the scenario that repeats the run."""

    def __init__(self, tested: ProgramUnderTest, seed: int, number: int) -> None:
        self._tested = tested
        self._rng = rng = Rng(Chance(seed, number).stream("explore/programs"))
        self._size = rng.pick(tested.sizes)
        beat_ms = tested.beat_ms
        may_lie = tested.model.byzantine and tested.model.tolerated(self._size) > 0
        has_twins = may_lie and rng.chance(70)
        self._mix = self._drawn_mix(has_twins=has_twins)
        heal_ms = beat_ms * rng.pick((12, 20) if self._mix.is_chase else (5, 8, 12, 20))
        self._heal_ns = heal_ms * _MS
        self._calm_ms = heal_ms + beat_ms
        # Timers that double during the faults may be as long as the faults afterwards.
        within_ms = max(tested.commit_within_ms, 4 * heal_ms + 30 * beat_ms)
        rate = f"{max(0.001, rng.pick((2, 4, 10)) * 1_000 / beat_ms):.3g} /s"
        end_ms = self._calm_ms + within_ms + beat_ms
        self.plain = tested.scenario(self._size, rng.whole(1, 999), rate, end_ms)
        live = {"commit_within": time_text(within_ms), "after": time_text(self._calm_ms)}
        self.plain["expect"].append({"liveness": live})
        if has_twins:
            self.plain["adversaries"] = [self._twins(heal_ms)]
        self.faults = disorder(tested, rng, self._size, self._heal_ns)
        self.labels = Counter(dict.fromkeys(tested.labels, 0))
        """The labels that the program has shown, and how many episodes each has ended."""
        self._cuts = Cuts(tested, rng, self._size, self._heal_ns)
        self._cut: Cut | None = None
        self._up_ns = [0] * self._size
        self._sent = [0] * self._size
        self._height = 0
        """The highest height that any validator has committed."""
        self._episode = 0
        self._awaited = ""
        self._skipped = 0

    def _drawn_mix(self, *, has_twins: bool) -> _FaultMix:
        tested = self._tested
        beside_twins = _BESIDE_TWINS if has_twins else ()
        if tested.model.delay_bound_ns is not None:  # Its only cuts are short delays.
            return _FaultMix(self._rng.pick((0, 90)), 0)
        mix = self._rng.pick((*_MIXES, *_CHASES, *beside_twins))
        return mix if tested.protocol.get("restarts", True) else mix._replace(restart_percent=0)

    def _twins(self, heal_ms: int) -> Settings:
        rng = self._rng
        tested = self._tested
        everyone = range(self._size)
        most = tested.model.tolerated(self._size)
        doubled = rng.some(everyone, most, most)
        cut = tested.model.delay_bound_ns is None and rng.chance(70)
        attack = {"kind": "twins", "nodes": {"ids": doubled}, "cut": cut, "end": time_text(heal_ms)}
        others = [each for each in everyone if each not in doubled]
        if rng.chance(60) or len(others) < 2:
            # New sides for each phase, each round, or each timeout.
            turns_ms = (tested.delay_ms, 3 * tested.delay_ms, tested.beat_ms, 2 * tested.beat_ms)
            return attack | {"turn": time_text(max(10, rng.pick(turns_ms)))}
        first = rng.some(others, 1, len(others) - 1)
        return attack | {"sides": [{"ids": first}, {"ids": [e for e in others if e not in first]}]}

    def run(
        self, kept: KeptProcesses | None = None, *, twice: bool = False
    ) -> ProgramFinding | None:
        """Run until something breaks, or until a commit follows the faults.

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
            lambda replicate: replicate.chain_rows.last_commit_ns > self._calm_ms * _MS,
            kept,
        )
        self.plain["faults"] = self.faults if found is None else list(map(_readable, self.faults))
        return found

    def _watch(self, replicate: Replicate) -> Callable[[ProgramCore, Json, list[Json]], None]:
        self._replicate = replicate
        self._rules = replicate.transport.paths.rules
        self._begin_episode(0)
        if self._rng.chance(30):  # The first leader is chosen under faults too.
            self._end_episode(_MS, self._rng.pick(range(self._size)))
        return self._listen

    def _begin_episode(self, now_ns: int) -> None:
        """Choose the label that ends an episode, and the time at which it ends without it."""
        rng = self._rng
        beat_ms = self._tested.beat_ms
        if self._mix.is_chase:
            # Most often, a validator is cut off when it alone knows of a decision or a proposal.
            known = list(self.labels)
            to_all = self._tested.labels_to_all or known
            self._awaited = rng.pick(rng.pick(([COMMIT], [COMMIT], to_all, to_all, to_all, known)))
            self._skipped = int(rng.chance(10))
            lasting_ms = rng.whole(4 * beat_ms, _LONGEST_EPISODE_BEATS * beat_ms)
        else:
            self._awaited = rng.pick(list(self.labels)) if rng.chance(70) else ""
            self._skipped = rng.pick((0, 0, 0, 1, 2, 5))
            lasting_ms = rng.whole(2 * beat_ms if self._awaited else beat_ms // 4 + 1, 3 * beat_ms)
        self._end_episode((now_ns // _MS + lasting_ms) * _MS)

    def _end_episode(self, at_ns: int, node: int | None = None, peer: int | None = None) -> None:
        if at_ns < self._heal_ns:
            end = _EpisodeEnd(self._episode, node, peer)
            self._replicate.env.at(at_ns, self._turn, end, URGENT)

    def _listen(self, core: ProgramCore, event: Json, effects: list[Json]) -> None:
        if event["event"] == "start":
            return
        is_ignored = self._mix.is_chase and self._cut is not None and core.me in self._cut.isolated
        for effect in effects:
            if (does := effect["do"]) == "timer":
                continue
            if does == "commit":
                if effect["height"] <= self._height:
                    continue
                self._height = effect["height"]
            if is_ignored:
                continue
            self._sent[core.me] += does in ("send", "broadcast")
            label = label_of(effect)
            self.labels.setdefault(label, 0)
            if label == self._awaited:
                self._skipped -= 1
                if self._skipped < 0:
                    self._strike(core.me, effect.get("to"))

    def _strike(self, node: int, peer: int | None) -> None:
        """End the episode shortly, because `node` has shown the label that it has waited for."""
        self.labels[self._awaited] += 1
        self._awaited = ""
        # Before the messages have left, before a late write is safe, or after the replies.
        lags_ns = [_US, WRITE_NS // 2, 3 * self._tested.delay_ms * _MS]
        if self._mix.is_chase:
            lags_ns = [*[_US] * 5, WRITE_NS // 2]
        lag_ns = self._rng.pick(lags_ns)
        if self._mix.is_chase and peer is not None and lag_ns > _US and self._rng.chance(70):
            node = peer  # The message is on its way, so its receiver is the one that acts next.
        self._end_episode(-(-self._replicate.env.now // _US) * _US + lag_ns, node, peer)

    def _turn(self, end: _EpisodeEnd) -> None:
        """End an episode, unless it has ended, and begin the next with faults around its cause."""
        if end.episode != self._episode:
            return
        self._episode += 1
        rng = self._rng
        now_ns = self._replicate.env.now
        everyone = range(self._size)
        # Whoever has sent the most is likely to lead.
        node = max(everyone, key=self._sent.__getitem__) if end.node is None else end.node
        self._sent = [0] * self._size
        if self._cut is None or self._mix.is_chase or rng.chance(85):
            self._replace_cut(now_ns, node, rng.pick(everyone) if end.peer is None else end.peer)
        self._apply_link_rules(now_ns)
        if rng.chance(self._mix.restart_percent):
            for rank, each in enumerate(self._restarting(node)):
                self._restart(each, now_ns + rank * rng.whole(0, self._tested.delay_ms) * _MS)
        self._begin_episode(now_ns)

    def _restarting(self, node: int) -> list[int]:
        """Draw the validators that restart after `node` has ended an episode."""
        everyone = list(range(self._size))
        some = self._rng.some(everyone, 1, self._size)
        if not self._mix.is_chase:
            return self._rng.pick(([node], [node], some, everyone))
        # The one that is cut off relies on promises, which the others may forget.
        others = [each for each in everyone if each != node]
        return self._rng.pick((others, others, others, [node], some))

    def _replace_cut(self, now_ns: int, node: int, peer: int) -> None:
        """End the current cut, and perhaps begin another."""
        if self._cut is not None:
            self._cut.fault["until"] = f"{now_ns} ns"
        self._cut = None
        if self._mix.is_chase:
            self._cut = self._cuts.partition(now_ns, [[node]])
        elif self._rng.chance(self._mix.cut_percent):
            self._cut = self._cuts.drawn(now_ns, node, peer)
        if self._cut is not None:
            self.faults.append(self._cut.fault)

    def _apply_link_rules(self, now_ns: int) -> None:
        # Twins have hundreds of rules. Only those that this episode can reach are prepared again.
        end_ns = now_ns + _LONGEST_EPISODE_BEATS * self._tested.beat_ms * _MS
        rules = [rule for rule in self._rules if rule.end_ns > now_ns and rule.start_ns <= end_ns]
        if self._cut is not None:
            rules += self._cut.rules
        self._replicate.transport.paths.replace_rules(rules)

    def _restart(self, node: int, at_ns: int) -> None:
        most_ms = self._rng.pick((1, self._tested.delay_ms, self._tested.beat_ms))
        # No two restarts fall on one instant, where their order would depend on the list of faults.
        until_ns = at_ns + self._rng.whole(1, most_ms) * _MS + (1 + node) * _US
        if self._up_ns[node] < at_ns and until_ns < self._heal_ns:
            self._up_ns[node] = until_ns
            self.faults.append({"kind": "crash", "nodes": {"ids": [node]}} | span(at_ns, until_ns))
            self._replicate.env.at(at_ns, self._crash, (node, True), URGENT)
            self._replicate.env.at(until_ns, self._crash, (node, False), URGENT)

    def _crash(self, due: tuple[int, bool]) -> None:
        self._replicate.faults.crash(due[0], on=due[1])


def _readable(fault: Settings) -> Settings:
    """Return a fault with its times in the usual units, which is too slow to do for every run."""
    keys = [key for key in ("amount", "within", "at", "until") if key in fault]
    return fault | {key: DURATION.format(DURATION.parse(fault[key])) for key in keys}
