"""Search rules on a small network, tune the best at full size, and confirm them under new seeds.

An attack is confirmed if it does harm under every one of these seeds. That may still be luck if the
attackers lead only once or twice in a run. The runs are then made longer, and if that costs too
much, an attack counts only if it does harm before any attacker has led.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from math import ceil
from statistics import fmean
from typing import Any

from sim.analysis.formatting import clock, number_text, plural, time_text
from sim.answers.errors import OutOfTime, Unworkable
from sim.attacks.message_rules import MessageRules
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.model import Scenario
from sim.search.worst.halting import halting_gap_ns
from sim.search.worst.ladder import lowest_success
from sim.search.worst.slowdowns.bench import SlowdownBench, WaitRuns, run_pilot
from sim.search.worst.slowdowns.climb import HARMFUL, VISIBLE, Climb
from sim.search.worst.slowdowns.finding import Slowdown
from sim.search.worst.slowdowns.moves import Moves
from sim.search.worst.slowdowns.networks import (
    LoadedNetwork,
    Rules,
    attacked_networks,
    has_transactions,
    small_copy,
    with_attackers,
)
from sim.search.worst.slowdowns.trial import UserWaits
from sim.search.worst.slowdowns.words import rules_text
from sim.search.worst.trial import SERVED_PPM
from sim.settings.quantities import DURATION, SHARE

_SEARCH_SEEDS = 3
_CANDIDATE_SEEDS = 12
"""If the attackers seldom lead, the search chooses its seeds among so many."""
_SEEDS_APART = 1_000
"""The seeds with which a search runs begin this far from those that confirm, and from those of the
search with the next seed."""
_KINDS = 8
"""The most attacks that are confirmed for one group of attackers."""
_KINDS_IF_LARGE = 2
_LARGE = 20
"""With more validators, runs at full size are so costly that fewer attacks are confirmed."""
_CLIMBING = 0.6
"""The share of the time after which the search turns to confirming what it has."""
_FOR_OWN = 0.5
"""The share of the time that the scenario's own rules may use."""
_TURNS = 6
"""Runs that confirm are lengthened until the attackers can expect to lead so many times."""
_MOST_LENGTHENING = 3
_SURE_TURNS = 4
"""If they can expect fewer turns, more than one run in 55 gives them none."""
_LATEST_HALT = 8
"""An attack that waits for its chance may halt the chain after so many durations of a run."""
_HALT_MARGIN = 3
"""The scenario of a halt leaves it this multiple of the longest time that it needed to begin."""


class RuleSearch:
    """The search for rules. Its attributes hold what has been found, should the time run out."""

    def __init__(
        self,
        runs: WaitRuns,
        goal: str,
        say: Callable[[str], None],
        *,
        trials: int,
        seed: int,
        seeds: int,
        kinds: int = _KINDS,
    ) -> None:
        self.runs = runs
        self._goal = goal
        self._trials = trials
        self._seed = seed
        self._seeds = seeds
        self._say = say
        self._kinds = kinds
        self.found: list[Slowdown] = []
        self.tried = 0
        self.is_complete = True
        self._notes: list[str] = []
        self._successes: list[tuple[Slowdown, Rules]] = []
        """The attacks that have reached the goal, with their rules."""

    def search(self, scenario: Scenario, stake_ppm: int | None, deadline_s: float) -> None:
        """Measure the scenario's own rules, and search until a group of attackers succeeds.

        Another call begins again from the stored runs, and keeps the attacks that were found.
        """
        self.tried = 0
        self.is_complete = True
        self._notes = []
        self.runs.deadline_s = time.time() + _FOR_OWN * (deadline_s - time.time())
        self._measure_own(scenario, stake_ppm)
        try:
            networks = attacked_networks(scenario, stake_ppm)
            if not networks:
                raise Unworkable("every validator has more stake than the limit")
            for rank, network in enumerate(networks):
                share_s = (deadline_s - time.time()) / (len(networks) - rank)
                trials = -(-self._trials // len(networks))
                try:
                    self.search_on(network, trials, share_s, deadline_s)
                except OutOfTime:
                    self.is_complete = False
                stake = network.stake_ppm / PPM
                if any(each.reached and each.stake <= stake for each in self.found):
                    break
            if stake_ppm is None and self._successes:
                self._try_fewer(scenario, deadline_s)
        except Unworkable as error:
            self._notes.append(f"Message rules were skipped, because {error}.")
        if self.tried and not has_transactions(scenario):
            self._notes.append("The scenario has no transactions, so a light load was added.")

    def _try_fewer(self, scenario: Scenario, deadline_s: float) -> None:
        """Bisect the number of attackers with which the cheapest success still reaches the goal."""
        best, rules = min(self._successes, key=lambda each: (each[0].stake, -each[0].slowdown))
        self.runs.deadline_s = deadline_s
        too_few = 0

        def attempt(count: int) -> Slowdown | None:
            nonlocal too_few
            self.runs.work.status(f"trying the best rules with {plural(count, 'attacker')}")
            network = with_attackers(scenario, count)
            network, run_ns = run_pilot(network, self.runs, self._first(network), self._goal)
            bench = self.confirming(network, self._lengthened_ns(network, run_ns))
            found = self._measure_attack(rules, bench, best.deeds)
            if found is None or not found.reached:
                too_few = count
                return None
            self._keep_finding(found, rules)
            return found

        try:
            best = lowest_success(attempt, 0, best.attackers) or best
        except OutOfTime:
            self.is_complete = False
        if too_few:
            faulty = plural(too_few, "faulty validator")
            self._notes.append(f"With only {faulty}, the best attack does not reach the goal.")
        elif best.attackers == 1:
            self._notes.append("To try less than the smallest validator's stake, use `--stake`.")

    def _measure_own(self, scenario: Scenario, stake_ppm: int | None) -> None:
        """Confirm each of the scenario's own lists of rules alone, or tell why it is left out."""
        attacks = enumerate(scenario.adversaries)
        own = {index: each for index, each in attacks if isinstance(each, MessageRules)}
        for index, attack in own.items():
            name = "own rules" if len(own) == 1 else f"rules under `adversaries.{index}`"
            self.runs.work.status(f"measuring the scenario's {name}")
            try:
                network = LoadedNetwork.as_stated(scenario, index)
                if stake_ppm is not None and network.stake_ppm > stake_ppm:
                    raise Unworkable("the attackers have more stake than the limit")
                duration_ns = scenario.duration_ns
                if not attack.start_ns and attack.end_ns is None and attack.when is None:
                    # A stall grows with the run, so it is as long as those of the search.
                    _, duration_ns = run_pilot(network, self.runs, self._first(network), self._goal)
                bench = self.confirming(network, duration_ns)
                if not self._confirm(attack.rules, bench, f"follow the scenario's {name}"):
                    raise Unworkable("they did not reliably raise honest users' latency by 10 %")
            except OutOfTime:
                self.is_complete = False
                self._notes.append(f"The budget ran out before measuring the scenario's {name}.")
            except Unworkable as error:
                self._notes.append(f"The scenario's {name} are not listed, because {error}.")

    def _first(self, network: LoadedNetwork) -> int:
        """Return the first of the seeds with which the search runs."""
        return (network.baseline.seed + _SEEDS_APART * (1 + self._seed)) % 2**62

    def search_on(
        self, full: LoadedNetwork, trials: int, share_s: float, deadline_s: float
    ) -> tuple[LoadedNetwork, int]:
        """Search with one group of attackers for about `share_s`. Raises OutOfTime.

        Return the network on which attacks are confirmed, and the duration of its runs.
        """
        runs = self.runs
        first = self._first(full)
        runs.deadline_s = time.time() + _CLIMBING * share_s
        copy = small_copy(full)
        small, duration_ns = run_pilot(copy, runs, first, self._goal)
        bench = self._searching(small, duration_ns, first)
        climb = Climb(bench, trials, self._seed, runs.work.status)
        try:
            climb.search()
        except OutOfTime:
            self.is_complete = False
        runs.deadline_s = deadline_s
        self.tried += len(climb.tried)
        self._tell(full, small, len(climb.tried), duration_ns)
        most = self._kinds if full.count <= _LARGE else min(self._kinds, _KINDS_IF_LARGE)
        attacks = [each.rules for each in climb.leaders()[: 2 * most]]
        if copy is full:
            full = small
        elif attacks:
            full, duration_ns = run_pilot(full, runs, first, self._goal)
        confirming_ns = self._lengthened_ns(full, duration_ns) if attacks else duration_ns
        enough = len(self.found) + most
        known: list[Rules] = []
        for rules in attacks:
            runs.work.status(f"confirming message-rule attacks on {full.count} validators")
            if len(self.found) == enough:
                break
            confirming = self.confirming(full, confirming_ns)
            rules = self._plainest(rules, climb, confirming)
            if rules in known:
                continue
            known.append(rules)
            if full is not small:
                tuning = SlowdownBench(full, duration_ns, [first], runs, is_quick=True)
                rules = _tune_amounts(rules, tuning, climb.moves)
            self._confirm(rules, confirming, rules_text(rules))
        return full, confirming_ns

    def _searching(self, network: LoadedNetwork, duration_ns: int, first: int) -> SlowdownBench:
        """Return a bench with the seeds that best show the attacks which can be confirmed."""

        def under(seeds: Sequence[int]) -> SlowdownBench:
            return SlowdownBench(network, duration_ns, seeds, self.runs, is_quick=True)

        bench = under(range(first, first + _SEARCH_SEEDS))
        if bench.has_faulty_primary or _can_lead_enough(bench):
            bench.put_first_where_attackers_lead()
            return bench
        # Attacks that need a rare turn cannot be confirmed, and would crowd out those that can.
        baseline = under(range(first, first + _CANDIDATE_SEEDS)).baseline
        by_turns = sorted(baseline, key=lambda seed: len(baseline[seed].led_ns))
        return under(by_turns[:_SEARCH_SEEDS])

    def _plainest(self, rules: Rules, climb: Climb, bench: SlowdownBench) -> Rules:
        """Return an attack without the parts that it does not need for the goal.

        The climb judges by the wait in short runs, which does not show what makes a halt last.
        """
        shrunk = climb.shrink_rules(rules)
        if self._goal == "halt" and shrunk != rules:
            for each in (shrunk, rules):
                found = self._measure_attack(each, bench, rules_text(each))
                if found is not None and found.reached:
                    return each
        return shrunk

    def _lengthened_ns(self, network: LoadedNetwork, duration_ns: int) -> int:
        """Return a duration in which the attackers lead often enough, if that is affordable."""
        if network.count > _LARGE or network.is_led_by_attackers:
            return duration_ns
        bench = self.confirming(network, duration_ns)
        turns = bench.turns_of_attackers()
        if turns >= _TURNS or not _can_lead_enough(bench):
            return duration_ns
        return ceil(duration_ns * _TURNS / turns / network.timer_ns) * network.timer_ns

    def _tell(self, full: LoadedNetwork, small: LoadedNetwork, tried: int, run_ns: int) -> None:
        """Add notes on the attackers' stake and on how many attacks were tried."""
        who = f"{plural(full.attackers, 'validator')} with {number_text(full.stake_ppm / 1e4, 3)} %"
        if full.is_cut:
            self._notes.append("The smallest validator's stake was reduced to fit the limit.")
        self._notes.append(
            f"For {who} of the stake, the search tried {plural(tried, 'attack')} "
            f"on {small.count} validators, for up to {time_text(run_ns)} each."
        )

    def scope(self) -> list[tuple[str, str]]:
        """Return what was tried and at what cost, as a labelled line if anything was."""
        runs = plural(len(self.runs.asked), "run")
        cost = [f"That took {runs} and {clock(self.runs.cpu_s)} of CPU time."] * bool(self.tried)
        nothing = ["No attack reliably raised honest users' latency by 10 %."] * (not self.found)
        lines = [*self._notes, *cost, *(nothing if self.tried else [])]
        return [("rules", " ".join(lines))] if lines else []

    def confirming(self, network: LoadedNetwork, duration_ns: int) -> SlowdownBench:
        """Return a bench with the scenario's own seeds, which the search has not used."""
        seeds = [(network.baseline.seed + number) % 2**63 for number in range(self._seeds)]
        return SlowdownBench(network, duration_ns, seeds, self.runs, is_quick=False)

    def _confirm(self, rules: Rules, bench: SlowdownBench, label: str) -> bool:
        """Return whether an attack does harm under every seed, and if so record and announce it."""
        if (found := self._measure_attack(rules, bench, label)) is not None:
            self._keep_finding(found, rules)
        return found is not None

    def _keep_finding(self, found: Slowdown, rules: Rules) -> None:
        """Record and announce a new slowdown, keeping the findings sorted by stake and severity."""
        if found in self.found:
            return
        self.found.append(found)
        self.found.sort(key=lambda each: (each.stake, -each.slowdown))
        if found.reached:
            self._successes.append((found, rules))
        self._say(found.sentences())

    def _measure_attack(self, rules: Rules, bench: SlowdownBench, label: str) -> Slowdown | None:
        """Return what an attack costs honest users, or None unless it harms under every seed."""
        network = bench.network
        duration_ns = bench.duration_ns
        seeds = bench.seeds
        baseline = list(bench.baseline.values())
        attacked = bench.under_all(rules)
        usual_ns = max(each.mean_ns for each in baseline)
        least_ns = min(each.mean_ns for each in attacked)
        is_whole = all(each.ended_ns == duration_ns and not each.error for each in attacked)
        if not is_whole or not usual_ns or least_ns < HARMFUL * usual_ns:
            return None
        is_primary = bench.has_faulty_primary
        leads_seldom = not is_primary and bench.turns_of_attackers() < _SURE_TURNS
        if leads_seldom and not bench.harms_without_leading(rules, VISIBLE):
            return None
        # Other seeds draw other leaders, so the scenario expects only a part of the harm.
        expected_ns = int(float(f"{usual_ns + (least_ns - usual_ns) / 4:.3g}"))
        plain = network.plain_under(rules, seeds[0], duration_ns)
        plain["expect"] = [{"metric": "mean_honest_wait", "at_least": DURATION.format(expected_ns)}]
        return Slowdown(
            stake=network.stake_ppm / PPM,
            weight=network.weight_ppm / PPM,
            attackers=network.attackers,
            validators=network.count,
            deeds=label,
            is_primary=is_primary,
            wait_ns=_mean(attacked, "mean_ns"),
            calm_wait_ns=_mean(baseline, "mean_ns"),
            crash_wait_ns=_mean(bench.under_all(None), "mean_ns"),
            blocks=_mean(attacked, "blocks"),
            calm_blocks=_mean(baseline, "blocks"),
            served=_mean(attacked, "served_ppm") / PPM,
            bits_per_s=_mean(attacked, "bits_per_s"),
            seeds=len(seeds),
            proof=self._proof(rules, bench, attacked, plain),
            plain=plain,
            is_cut=network.is_cut,
        )

    def _proof(
        self, rules: Rules, bench: SlowdownBench, attacked: list[UserWaits], plain: dict[str, Any]
    ) -> dict[str, Any] | None:
        """Return the keys with which `plain` checks the goal, or None if the attack misses it."""
        baseline = list(bench.baseline.values())
        pairs = list(zip(attacked, baseline, strict=True))
        is_slow = all(2 * run.blocks <= usual.blocks for run, usual in pairs)
        if self._goal == "slow" and is_slow:
            return {"expect": [{"metric": "blocks_committed", "at_most": baseline[0].blocks // 2}]}
        is_denied = all(run.served_ppm <= SERVED_PPM < usual.served_ppm for run, usual in pairs)
        if self._goal == "deny" and is_denied:
            most = SHARE.format(SERVED_PPM)
            return {"expect": [{"metric": "transactions_served_in_time", "at_most": most}]}
        # A halt reaches each of the three goals.
        return {"expect": plain["expect"]} if self._halts(rules, bench, attacked, plain) else None

    def _halts(
        self, rules: Rules, bench: SlowdownBench, attacked: list[UserWaits], plain: dict[str, Any]
    ) -> bool:
        """Return whether an attack halts the chain, and if so lengthen its scenario `plain`."""
        has_stalled = any(2 * run.last_gap_ns >= bench.duration_ns for run in attacked)
        # An attack in phases may have to wait for the right leaders.
        has_phases = any(rule.phase for rule in rules)
        may_wait = self._goal == "halt" and has_phases and bench.network.count <= _LARGE
        if not (has_stalled or may_wait):
            return False
        halt_ns = halting_gap_ns(bench.network.baseline)
        latest_ns = _LATEST_HALT * bench.duration_ns
        begun_ns = bench.duration_ns
        for seed in bench.seeds:
            run = bench.until_halted(rules, seed, halt_ns, latest_ns)
            if run.error or run.last_gap_ns < halt_ns:
                return False
            begun_ns = max(begun_ns, _HALT_MARGIN * (run.ended_ns - run.last_gap_ns))
        plain["duration"] = DURATION.format(-(-(begun_ns + halt_ns) // SECOND_NS) * SECOND_NS)
        gap = {"metric": "longest_commit_gap", "at_least": DURATION.format(halt_ns)}
        plain["expect"].append(gap)
        return True


def _can_lead_enough(bench: SlowdownBench) -> bool:
    """Return whether the attackers lead often enough in the longest runs that may confirm."""
    return bench.turns_of_attackers() * _MOST_LENGTHENING >= _TURNS


def _mean(runs: Sequence[UserWaits], name: str) -> int:
    return round(fmean(getattr(run, name) for run in runs))


def _tune_amounts(rules: Rules, bench: SlowdownBench, moves: Moves) -> Rules:
    """Return an attack with the amounts, near its own, that do the most harm at full size."""
    with suppress(OutOfTime):
        for at in range(len(rules)):
            tuned = [(*rules[:at], each, *rules[at + 1 :]) for each in moves.tunings(rules[at])]
            if tuned:
                attacks = [rules, *tuned]
                runs = bench.under_one(attacks, bench.seeds[0], VISIBLE)
                waits_ns = [run.mean_ns for run in runs]
                rules = attacks[waits_ns.index(max(waits_ns))]
    return rules
