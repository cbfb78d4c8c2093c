"""Measure how much longer honest users wait under some rules than in a calm run of one network."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from statistics import fmean

from sim.answers.errors import Unworkable
from sim.answers.journal import JobJournal
from sim.answers.work import Work, digest_of
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.search.text import flow
from sim.search.worst.runs import runs_file
from sim.search.worst.slowdowns.networks import NO_RULES, LoadedNetwork, Rules
from sim.search.worst.slowdowns.trial import LOOKS, UserWaits, WaitJob, measure_waits
from sim.search.worst.trial import DEADLINES
from sim.settings.fields import to_plain

BATCH = 8
"""Attacks that are proposed together. It is fixed, so the answer is the same on any workers."""
_ROUNDS = 100
"""A run lasts as long as a calm chain needs for so many blocks, within the limits below."""
_FEWEST_TIMERS = 6
_MOST_TIMERS = 40
_SEARCH_EVENTS = 6
"""While searching, a run ends after so many times the events of a calm run."""
_CONFIRM_EVENTS = 30
_EARLY = 6
"""A run that has done no harm lasts at least one in so many parts of its duration."""


class WaitRuns(JobJournal[WaitJob, UserWaits]):
    """The runs of the search for rules on a scenario, in a file that all its searches share."""

    def __init__(self, work: Work, folder: Path, scenario: Scenario) -> None:
        super().__init__(
            work,
            runs_file(folder, "rules", scenario),
            measure_waits,
            UserWaits,
            on_error=lambda _, reason: UserWaits(error=reason),
            slots=partial(work.slots, BATCH),
        )
        self.errors: dict[str, str] = {}
        """For each error, the rules of the first run that had it."""
        self.cpu_s = 0.0
        """The CPU time of the runs that this search has used."""

    def waits(self, jobs: Sequence[WaitJob]) -> list[UserWaits]:
        """Return the result of each job. Raises OutOfTime if the deadline passes first."""
        keys = [
            digest_of(
                j.scenario.digest,
                j.rounds,
                j.events,
                j.harmless_look,
                j.harmless_service_ns,
                j.gap_ns,
                j.has_tables,
            )
            for j in jobs
        ]
        timed = (replace(job, deadline_s=self.deadline_s) for job in jobs)
        before_s = self.work.cpu_s
        try:
            self.ask(dict(zip(keys, timed, strict=True)))
            self.finish()
        finally:
            self.cpu_s += self.work.cpu_s - before_s
        for key, job in zip(keys, jobs, strict=True):
            if error := self.results[key].error:
                self.errors.setdefault(error, flow(to_plain(job.scenario.adversaries)))
        return [self.results[key] for key in keys]


def run_pilot(
    network: LoadedNetwork, runs: WaitRuns, seed: int, goal: str
) -> tuple[LoadedNetwork, int]:
    """Return a network and the duration of its runs, as a calm run suggests them.

    Where one validator proposes nearly all blocks, the worst case is that an attacker does.
    """
    timer_ns = network.timer_ns
    baseline = network.under(NO_RULES, seed, _MOST_TIMERS * timer_ns)
    (pilot,) = runs.waits([WaitJob(scenario=baseline, rounds=_ROUNDS)])
    if pilot.error or not pilot.blocks or not pilot.mean_ns:
        why = pilot.error or "no honest validator's transaction was committed"
        raise Unworkable(f"the fault-free run failed: {why}")
    timers = max(_FEWEST_TIMERS, -(-pilot.ended_ns // timer_ns))
    least_ns = DEADLINES * network.baseline.deadline_ns if goal == "deny" else 0
    if pilot.has_primary and network.baseline.protocol.has_settable_leaders:
        network = network.led_by_attackers()
    return network, max(least_ns, timers * timer_ns)


class SlowdownBench:
    """One network under some seeds. With `is_quick`, a run ends once its mean wait is known."""

    def __init__(
        self,
        network: LoadedNetwork,
        duration_ns: int,
        seeds: Sequence[int],
        runs: WaitRuns,
        *,
        is_quick: bool,
    ) -> None:
        self.network = network
        self.duration_ns = duration_ns
        self.seeds = list(seeds)
        self._runs = runs
        self._is_quick = is_quick
        self.sent: dict[str, None] = {}
        """The kinds of traffic that the attackers have sent in any run, in the order seen."""
        self.received: dict[str, None] = {}
        self.baseline = dict(
            zip(seeds, self._run_jobs([self._job(NO_RULES, s) for s in seeds]), strict=True)
        )
        self.usually_sent = list(self.sent)
        """The kinds that calm runs have. A single rule about any other would never apply."""
        self.usually_received = list(self.received)

    def _job(self, rules: Rules | None, seed: int) -> WaitJob:
        """Return the job that measures users' latency under `rules` with one seed."""
        scenario = self.network.under(rules, seed, self.duration_ns)
        if self._is_quick:
            return WaitJob(scenario=scenario, rounds=2 * _ROUNDS)
        return WaitJob(scenario=scenario, has_tables=True)

    def _event_limited_job(self, rules: Rules | None, seed: int) -> WaitJob:
        times = _SEARCH_EVENTS if self._is_quick else _CONFIRM_EVENTS
        return replace(self._job(rules, seed), events=times * self.baseline[seed].events)

    def _run_jobs(self, jobs: Sequence[WaitJob]) -> list[UserWaits]:
        """Run the jobs, and record which message kinds the attackers sent and received."""
        found = self._runs.waits(jobs)
        for each in found:
            self.sent |= dict.fromkeys(each.sent)
            self.received |= dict.fromkeys(each.received)
        return found

    def under_all(self, rules: Rules | None) -> list[UserWaits]:
        """Return the runs of some rules, or of a crash for None, under each seed."""
        return self._run_jobs([self._event_limited_job(rules, seed) for seed in self.seeds])

    def slowdown(self, rules: Rules | None) -> float:
        """Return the mean wait under all seeds, as a multiple of that in the calm runs."""
        waits_ns = [each.mean_ns for each in self.under_all(rules)]
        return fmean(waits_ns) / max(1, fmean(each.mean_ns for each in self.baseline.values()))

    def under_one(self, attacks: Sequence[Rules], seed: int, least: float) -> list[UserWaits]:
        """Return a run of each attack under one seed.

        A run ends early if the wait has grown by less than the share `least`, although the
        attackers have had their turns to lead.
        """
        baseline = self.baseline[seed]
        jobs = [self._event_limited_job(rules, seed) for rules in attacks]
        # An attack on a leader's duties shows only within a view timer of the attacker's turn.
        led_ns = max(baseline.led_ns[:2], default=0) + self.network.timer_ns
        look = max(LOOKS // _EARLY, LOOKS * led_ns // self.duration_ns)
        if look < len(baseline.committed) and baseline.committed[look]:
            service_ns = _service_ns(baseline, look, least)
            jobs = [
                replace(job, harmless_look=look, harmless_service_ns=service_ns) for job in jobs
            ]
        return self._run_jobs(jobs)

    @property
    def has_faulty_primary(self) -> bool:
        """Whether an attacker leads from the start, and stays the leader until it is replaced."""
        has_primary = any(run.has_primary for run in self.baseline.values())
        return has_primary and self.network.is_led_by_attackers

    def turns_of_attackers(self) -> float:
        """Return how often the attackers lead in a calm run, by their weight or as measured."""
        baseline = self.baseline.values()
        by_weight = fmean(run.turns for run in baseline) * self.network.weight_ppm / PPM
        return max(by_weight, fmean(len(run.led_ns) for run in baseline))

    def harms_without_leading(self, rules: Rules, least: float) -> bool:
        """Return whether the wait grows by the share `least` before any attacker has led.

        The seed decides under which they lead last, or never.
        """

        def look_before_leading(seed: int) -> int:
            led_ns = self.baseline[seed].led_ns
            # A turn begins some views before its block is committed.
            return LOOKS * led_ns[0] // (2 * self.duration_ns) if led_ns else LOOKS - 1

        seed = max(self.seeds, key=look_before_leading)
        baseline = self.baseline[seed]
        (run,) = self._run_jobs([self._event_limited_job(rules, seed)])
        look = min(look_before_leading(seed), len(baseline.committed) - 1, len(run.committed) - 1)
        return run.service_ns[look] < _service_ns(baseline, look, least)

    def put_first_where_attackers_lead(self) -> None:
        """Begin with the seed under which a crash of the attackers does the most harm."""
        crashed = zip(self.seeds, self.under_all(None), strict=True)
        harm = {seed: run.mean_ns / max(1, self.baseline[seed].mean_ns) for seed, run in crashed}
        self.seeds.sort(key=lambda seed: -harm[seed])

    def until_halted(self, rules: Rules, seed: int, gap_ns: int, latest_ns: int) -> UserWaits:
        """Return a run that goes on until a stall of `gap_ns`, which may begin by `latest_ns`."""
        scenario = self.network.under(rules, seed, latest_ns + gap_ns)
        return self._run_jobs([WaitJob(scenario=scenario, gap_ns=gap_ns)])[0]


def _service_ns(baseline: UserWaits, look: int, growth: float) -> int:
    """Return the `service_ns` at sample `look` if latency exceeded the baseline's by `growth`."""
    return baseline.service_ns[look] - round(growth * baseline.mean_ns * baseline.committed[look])
