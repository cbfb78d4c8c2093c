"""The steps of a search in their order, and the attacks that they have found.

The textbook attacks come first, and may use the whole budget. No step discards a success, so the
later ones can only lower the price.

For the goal `deny`, the steps that run the validators alone look for a halt, since a halted
chain serves no transaction. They are skipped if the load has none.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial

from sim.answers.errors import OutOfTime
from sim.answers.work import Work
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.search.worst.dht import DhtSearch
from sim.search.worst.given import GivenAttack, GivenAttacks
from sim.search.worst.known import KnownAttacks
from sim.search.worst.networks import BaselineNetwork
from sim.search.worst.plans import space_of
from sim.search.worst.prices.bisection import KnownTrial
from sim.search.worst.replays import Replays
from sim.search.worst.request import RULE_GOALS, WorstRequest
from sim.search.worst.result import Attempt, FoundAttack
from sim.search.worst.runs import AttackRuns
from sim.search.worst.schedule import SearchStep, carry_out
from sim.search.worst.screening import screen
from sim.search.worst.slowdowns.bench import WaitRuns
from sim.search.worst.slowdowns.networks import has_transactions
from sim.search.worst.slowdowns.search import RuleSearch
from sim.search.worst.strategy import Strategy, TestedAttack, epochs_followed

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
        self.replays = Replays(scenario, request, self.strategy, self._report, self._price)
        self.dht = DhtSearch(scenario, self.strategy, self._report)
        asked = {"trials": request.rules, "seed": request.seed, "seeds": request.seeds}
        waits = WaitRuns(work, work.path.parent, scenario)
        self.rules = RuleSearch(waits, request.goal, work.say, **asked)
        self.history: list[Attempt] = []
        self._has_screened = False
        self.has_searched_plans = False

    @property
    def is_program(self) -> bool:
        return self.scenario.protocol.kind == "program"

    @property
    def counts_halts(self) -> bool:
        """Whether attacks on the validators alone matter. A halt need not stop messages."""
        return self.request.goal != "deny" or has_transactions(self.scenario)

    def run(self) -> bool:
        """Carry out the search, and return whether it ended in time."""
        request = self.request
        if request.quick:
            return self._ends(self.replays.run, self._work.deadline_s)
        has_plans = request.trials > 0 and not self.is_program
        is_denial = request.goal == "deny"
        is_unloaded = request.trials > 0 and self.counts_halts
        has_rules = request.rules > 0 and request.goal in RULE_GOALS
        steps: list[tuple[bool, Callable[[float], bool], float]] = [
            (is_unloaded, partial(self._ends, self.known.run), 1.0),
            (True, partial(self._ends, self.given.run), _HALF),
            (has_plans and "dht" in request.powers, partial(self._ends, self.dht.search), 1.0),
            (has_plans, partial(self._ends, self.replays.run), 1.0 if is_denial else _HALF),
            (has_plans and is_denial, partial(self._ends, self.replays.push), _HALF),
            (is_unloaded, partial(self._ends, self.known.lower), _HALF),
            (has_rules, self._search_rules, _HALF),
            (has_plans and is_unloaded, self._search_plans, 1.0),
        ]
        chosen = [SearchStep(run, share) for applies, run, share in steps if applies]
        return carry_out(chosen, self._work, lambda: self.needs_no_stake)

    @property
    def needs_no_stake(self) -> bool:
        """Whether an attack without stake has reached the goal, so that none can be cheaper."""
        return self._price() == 0

    def _price(self) -> float | None:
        """Return the stake of the answer so far, if that has reached the goal."""
        answer = self.answer()
        return answer.attempt.stake if answer and answer.attempt.reached else None

    @property
    def has_done_all_damage(self) -> bool:
        """Whether a known attack with the given stake leaves no damage to be done."""
        best = self.known.best
        return self.request.stake_ppm is not None and best is not None and best.damage >= 1

    def _ends(self, run: Callable[[], None], deadline_s: float) -> bool:
        """Run a step of the search, and return whether it ended before the deadline."""
        self.runs.deadline_s = deadline_s
        with suppress(OutOfTime):
            run()
            return True
        return False

    def _search_rules(self, deadline_s: float) -> bool:
        self.rules.search(self.scenario, self.request.stake_ppm, deadline_s)
        return self.rules.is_complete

    def _search_plans(self, deadline_s: float) -> bool:
        """Search the shipped attacks. The last 40 % of the time are kept for runs at full size."""
        strategy = self.strategy
        began_s = time.time()
        if (replayed := self.replays.best()) and self.request.stake_ppm is None:
            strategy.known_ppm = min(round(replayed.attempt.stake * PPM), strategy.known_ppm or PPM)
        parts: list[tuple[Callable[[], None], float]] = [
            (self._screen_once, 0.35),
            (strategy.refine, 0.5),
            # An early answer at full size is worth more than further trials.
            (strategy.confirm, 1.0),
            (strategy.explore, 0.55),
            (strategy.refine, 0.6),
            *((run, 1.0) for run in (strategy.confirm, strategy.lower, strategy.finish)),
        ]
        is_complete = True
        for run, share in [] if self.has_done_all_damage else parts:
            is_complete &= self._ends(run, began_s + share * (deadline_s - began_s))
        self.has_searched_plans = is_complete
        return self._ends(self._draw_known_curve, deadline_s) and is_complete

    def _screen_once(self) -> None:
        """Run the screening step unless it has already run."""
        if not self._has_screened:
            screen(self.strategy)
            self._has_screened = True

    def _draw_known_curve(self) -> None:
        """Run the best known attack's curve over stakes, if that attack is the current answer."""
        answer = self.answer()
        best = self.known.best
        if answer is not None and best is not None and answer.attempt == self.attempt(best):
            self.known.draw_curve()

    def attempt(self, tried: TestedAttack | KnownTrial | GivenAttack) -> Attempt:
        """Return what any step has tried, in the form that the answer has."""
        match tried:
            case TestedAttack():
                attempt = Attempt.of(tried, self.strategy)
            case KnownTrial():
                attempt = Attempt.of_known(tried)
            case GivenAttack():
                attempt = Attempt.of_given(tried)
        if tried is not self.given.own:
            attempt = replace(attempt, outage=self.strategy.full.outage)
        is_halt = not isinstance(tried, GivenAttack) or tried.judged_as == "halt"
        return replace(attempt, aims_at_halt=is_halt and self.request.goal == "deny")

    def _say(self, tried: TestedAttack | KnownTrial) -> None:
        self._report(self.attempt(tried))

    def _report(self, attempt: Attempt) -> None:
        self.history.append(attempt)
        self._work.say(attempt.describe())

    def answer(self) -> FoundAttack | None:
        """Return the cheapest success, or with a given stake the most damage."""
        best = self._best_attacks()
        found = [e for e in best if not e.attempt.aims_at_halt]
        found += [e for e in best if e.attempt.reached and self.counts_halts]
        return min(found, key=lambda each: each.attempt.rank(self.request), default=None)

    def _best_attacks(self) -> list[FoundAttack]:
        """Return the best attack of each step. Of equal ones, the first becomes the answer."""
        request = self.request
        found = [*self._found_by_plans(), *self._found_by_known_attacks()]
        found += filter(None, (self.dht.best(), self.replays.best()))
        # Short of the goal, only the damage of `slow` is a loss that can be compared between runs.
        compares_losses = bool(found) and request.stake_ppm is not None and request.goal == "slow"
        for given in self.given.tried:
            is_affordable = given.stake_ppm <= (request.stake_ppm or PPM)
            if is_affordable and (given.outcome.reached or compares_losses):
                found.append(FoundAttack(self.attempt(given), given.plain))
        if "seats" in request.powers:
            by_rules = (each for each in self.rules.found if each.reached)
            found += [FoundAttack(Attempt.by_rules(r, request.goal), r.plain) for r in by_rules]
        return found

    def _found_by_plans(self) -> list[FoundAttack]:
        """Return the best attack from the search over plans in a list, or [] if there is none."""
        strategy = self.strategy
        best = strategy.best
        if best is None or not best.outcomes:
            return []
        seed = strategy.seeds(best.network)[0]
        attacked = best.network.under_attack(strategy.space, best.plan, best.stake_ppm, seed)
        assert attacked is not None
        curve = tuple(self.attempt(each) for each in strategy.curve if each.plan == best.plan)
        refuted = tuple(self.attempt(each) for each in strategy.refuted if each.plan == best.plan)
        return [FoundAttack(self.attempt(best), attacked.plain, curve, refuted)]

    def _found_by_known_attacks(self) -> list[FoundAttack]:
        """Return the best known attack in a list, or [] if there is none."""
        if (best := self.known.best) is None:
            return []
        small = self.strategy.small
        full = self.strategy.full
        curve = tuple(map(self.attempt, self.known.like(best, small)))
        at_full_size = [] if small is full else self.known.like(best, full)
        refuted = tuple(self.attempt(each) for each in at_full_size if not each.reached)
        return [FoundAttack(self.attempt(best), best.attacked.plain, curve, refuted)]
