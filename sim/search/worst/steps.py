"""The steps of a search in their order, and the attacks that they have found.

The known attacks come first, and may use the whole budget. No step discards a success, so the
later ones can only lower the price.

For the goal `deny`, the steps that run the validators alone look for a halt. Their best attack is
then run with the scenario's load, to measure the denial.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial

from sim.answers.errors import OutOfTime
from sim.answers.work import Work
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.search.worst.found import FoundAttack, under_load
from sim.search.worst.given import GivenAttack, GivenAttacks
from sim.search.worst.known import KnownAttacks
from sim.search.worst.networks import BaselineNetwork
from sim.search.worst.plans import space_of
from sim.search.worst.prices.bisection import KnownTrial
from sim.search.worst.request import RULE_GOALS, WorstRequest
from sim.search.worst.result import Attempt
from sim.search.worst.runs import AttackRuns
from sim.search.worst.schedule import SearchStep, carry_out
from sim.search.worst.screening import screen
from sim.search.worst.slowdowns.bench import WaitRuns
from sim.search.worst.slowdowns.networks import has_transactions
from sim.search.worst.slowdowns.search import RuleSearch
from sim.search.worst.strategy import Strategy, TestedAttack, epochs_followed
from sim.search.worst.unstaked import PowerSearch, UnstakedAttack

_HALF = 0.5
"""The share of the remaining time for a step that may be long, so that the later ones get some."""


class SearchSteps:
    """One search. Its attributes hold what has been found so far, should the time run out."""

    def __init__(
        self,
        scenario: Scenario,
        request: WorstRequest,
        networks: tuple[BaselineNetwork, BaselineNetwork],
        work: Work,
    ) -> None:
        self.scenario = scenario
        self.request = request
        self._work = work
        self.runs = AttackRuns(work, work.path.parent, "worst", scenario)
        unloaded = replace(request, goal="halt") if request.goal == "deny" else request
        space = space_of(scenario, unloaded, epochs_followed(networks[1]))
        self.strategy = Strategy(unloaded, space, networks, self.runs, self._say, work.status)
        self.known = KnownAttacks(self.strategy, self._say)
        self.given = GivenAttacks(scenario, request.goal, self.strategy)
        self.powers = PowerSearch(scenario, request, self.strategy, self._say)
        asked = {"trials": request.rules, "seed": request.seed, "seeds": request.seeds}
        waits = WaitRuns(work, work.path.parent, scenario)
        self.rules = RuleSearch(waits, request.goal, work.say, **asked)
        self.history: list[Attempt] = []
        self.loaded: list[FoundAttack] = []
        """For the goal `deny`, the halts that were run with the scenario's load."""
        self._halts: list[FoundAttack] = []
        """The same halts, as they ran without the load."""
        self._ended: list[Callable[[], None]] = []
        """The opening steps of the search for plans that need not be repeated."""
        self._screen = partial(screen, self.strategy)
        self.has_searched_plans = False

    @property
    def is_program(self) -> bool:
        return self.scenario.protocol.kind == "program"

    def run(self) -> bool:
        """Carry out the search, and return whether it ended in time."""
        request = self.request
        has_plans = request.trials > 0 and not self.is_program
        steps: list[tuple[bool, Callable[[float], bool], float]] = [
            (request.trials > 0, partial(self._step, self.known.run), 1.0),
            (True, partial(self._step, self.given.run), _HALF),
            (has_plans, partial(self._step, self.powers.search), 1.0),
            (has_plans, partial(self._step, self.powers.search_peers), _HALF),
            (request.trials > 0, partial(self._step, self.known.lower), _HALF),
            (request.rules > 0 and request.goal in RULE_GOALS, self._search_rules, _HALF),
            (has_plans, self._search_plans, 1.0),
        ]
        chosen = [SearchStep(run, share) for applies, run, share in steps if applies]
        return carry_out(chosen, self._work, lambda: self.needs_no_stake)

    @property
    def needs_no_stake(self) -> bool:
        """Whether an attack without stake has reached the goal, so that none can be cheaper."""
        answer = self.answer()
        return answer is not None and answer.attempt.reached and not answer.attempt.stake

    @property
    def has_done_all_damage(self) -> bool:
        """Whether a known attack with the given stake leaves no damage to be done."""
        best = self.known.best
        return self.request.stake_ppm is not None and best is not None and best.damage >= 1

    def _ends(self, run: Callable[[], None], deadline_s: float) -> bool:
        self.runs.deadline_s = deadline_s
        with suppress(OutOfTime):
            run()
            return True
        return False

    def _step(self, run: Callable[[], None], deadline_s: float) -> bool:
        """Carry out a step, and then run its halt with the load. Return whether both ended."""
        has_ended = self._ends(run, deadline_s)
        return self._ends(self._load_halts, self._work.deadline_s) and has_ended

    def _search_rules(self, deadline_s: float) -> bool:
        self.rules.search(self.scenario, self.request.stake_ppm, deadline_s)
        return self.rules.is_complete

    def _search_plans(self, deadline_s: float) -> bool:
        """Search the shipped attacks. The last 40 % of the time are kept for runs at full size."""
        strategy = self.strategy
        began_s = time.time()
        opening: list[tuple[Callable[[], None], float]] = [
            (strategy.start, 1.0),
            (strategy.flood, 0.7),
            (self._screen, 0.35),
        ]
        others: list[tuple[Callable[[], None], float]] = [
            (strategy.refine, 0.5),
            # An early answer at full size is worth more than further trials.
            (strategy.confirm, 1.0),
            (strategy.explore, 0.55),
            (strategy.refine, 0.6),
            *((run, 1.0) for run in (strategy.confirm, strategy.lower, strategy.finish)),
        ]
        is_complete = True
        for run, share in [] if self.has_done_all_damage else [*opening, *others]:
            is_pointless = strategy.is_below_small and run not in (strategy.flood, strategy.lower)
            if is_pointless or run in self._ended:
                continue
            if not self._step(run, began_s + share * (deadline_s - began_s)):
                is_complete = False
            elif (run, share) in opening:
                self._ended.append(run)
        self.has_searched_plans = is_complete
        return self._ends(self._draw_known_curve, deadline_s) and is_complete

    def _draw_known_curve(self) -> None:
        answer = self.answer()
        best = self.known.best
        if answer is not None and best is not None and answer.attempt == Attempt.of_known(best):
            self.known.draw_curve()

    def _load_halts(self) -> None:
        """Run each step's halt with the load, if it is cheaper than every denial so far."""
        if self.request.goal != "deny":
            return
        halts = (each for each in self._best_attacks() if each.attempt.aims_at_halt)
        for halt in sorted(halts, key=lambda each: each.attempt.stake):
            answer = self.answer()
            is_cheaper = answer is None or halt.attempt.stake < answer.attempt.stake
            if is_cheaper and halt.attempt.reached and halt not in self._halts:
                self._work.status("rerunning a halt under the scenario's load")
                self.loaded.append(under_load(halt, self.scenario, self.runs))
                self._halts.append(halt)
                if not (attempt := self.loaded[-1].attempt).has_failed:
                    self._report(attempt)

    def attempt(self, tried: TestedAttack | KnownTrial | GivenAttack | UnstakedAttack) -> Attempt:
        """Return what any step has tried, in the form that the answer has."""
        is_unloaded = True
        match tried:
            case TestedAttack():
                attempt = Attempt.of(tried, self.strategy)
            case KnownTrial():
                attempt = Attempt.of_known(tried)
            case GivenAttack():
                attempt = Attempt.of_given(tried)
                is_unloaded = tried.judged_as == "halt"
            case UnstakedAttack():
                attempt = Attempt.of_unstaked(tried)
                is_unloaded = tried.denial is None
        return replace(attempt, aims_at_halt=is_unloaded and self.request.goal == "deny")

    def _say(self, tried: TestedAttack | KnownTrial | UnstakedAttack) -> None:
        self._report(self.attempt(tried))

    def _report(self, attempt: Attempt) -> None:
        self.history.append(attempt)
        self._work.say(attempt.describe())

    def answer(self) -> FoundAttack | None:
        """Return the cheapest success, or with a given stake the most damage."""

        def rank(found: FoundAttack) -> tuple[bool, float]:
            attempt = found.attempt
            cost = attempt.stake if self.request.stake_ppm is None else -attempt.mean("damage")
            return not attempt.reached, cost

        counting = [each for each in self._best_attacks() if not each.attempt.aims_at_halt]
        return min([*counting, *self._denials()], key=rank, default=None)

    def _denials(self) -> Iterator[FoundAttack]:
        """Yield the halts that count as denials, with their load where that run shows it.

        A load changes the blocks and so the draw of leaders, on which a halt with just enough stake
        may depend. It still counts, since a halted chain serves no transaction.
        """
        for halt, loaded in zip(self._halts, self.loaded, strict=True):
            if loaded.attempt.reached:
                yield loaded
            elif has_transactions(self.scenario) and not loaded.attempt.has_failed:
                yield halt

    def _best_attacks(self) -> list[FoundAttack]:
        """Return the best attack of each step. Of equal ones, the first becomes the answer."""
        request = self.request
        found = [*self._without_stake(), *self._by_plans(), *self._by_known_attacks()]
        # Short of the goal, only the damage of `slow` is a loss that can be compared between runs.
        compares_losses = bool(found) and request.stake_ppm is not None and request.goal == "slow"
        for given in self.given.tried:
            is_affordable = given.stake_ppm <= (request.stake_ppm or PPM)
            if is_affordable and (given.outcome.reached or compares_losses):
                found.append(FoundAttack(self.attempt(given), (given.plain,)))
        if "seats" in request.powers:
            by_rules = (each for each in self.rules.found if each.reached)
            found += [FoundAttack(Attempt.by_rules(r, request.goal), (r.plain,)) for r in by_rules]
        return found

    def _without_stake(self) -> list[FoundAttack]:
        found = []
        seeds = self.strategy.seeds(self.strategy.full)
        for unstaked in filter(None, (self.powers.confirmed, self.powers.by_peers)):
            attempt = self.attempt(unstaked)
            alike = [each for each in self.unstaked_attempts() if each.moves == attempt.moves]
            alike.sort(key=lambda each: (each.agents, each.identities, each.spammers))
            plains = tuple(unstaked.attacked.plain | {"seed": seed} for seed in seeds)
            found.append(FoundAttack(attempt, plains, tuple(alike)))
        return found

    def unstaked_attempts(self) -> list[Attempt]:
        """Return the attacks of `powers`. A run that failed is reported as an error only."""
        return [each for each in map(self.attempt, self.powers.tried) if not each.has_failed]

    def _by_plans(self) -> list[FoundAttack]:
        strategy = self.strategy
        best = strategy.best
        if best is None or not best.outcomes:
            return []
        network = best.network
        seeds = strategy.seeds(network)
        attacked = (
            network.under_attack(strategy.space, best.plan, best.stake_ppm, s) for s in seeds
        )
        plains = tuple(each.plain for each in attacked if each is not None)
        curve = tuple(self.attempt(each) for each in strategy.curve if each.plan == best.plan)
        refuted = tuple(self.attempt(each) for each in strategy.refuted if each.plan == best.plan)
        return [FoundAttack(self.attempt(best), plains, curve, refuted)]

    def _by_known_attacks(self) -> list[FoundAttack]:
        if (best := self.known.best) is None:
            return []
        small = self.strategy.small
        full = self.strategy.full
        plains = tuple(each.plain for each in best.attacked)
        curve = tuple(map(self.attempt, self.known.like(best, small)))
        at_full_size = [] if small is full else self.known.like(best, full)
        refuted = tuple(self.attempt(each) for each in at_full_size if not each.reached)
        return [FoundAttack(self.attempt(best), plains, curve, refuted)]
