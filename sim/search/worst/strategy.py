"""Choose the attacks to try, and find the least stake with which each reaches the goal.

The search begins with the plans of `screening`. Then Optuna's TPE sampler proposes plans, and every
other plan is the best so far with one part drawn anew. Each is run on the small network with a
little less stake than the best needs. One that succeeds under all seeds is bisected down to its own
price. After either step, the best plan is refined one choice at a time, and the cheapest plans are
confirmed at full size. The price there is bisected last.

If a known attack has succeeded, plans have to beat its price from the start. Until one does, the
plan that did the most damage stands in for the best.
"""

from __future__ import annotations

import random
import time
from bisect import bisect_left
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from sim.answers.errors import OutOfTime
from sim.engine.protocol_parameters import quorum_parameters
from sim.extras import missing_library
from sim.protocol.units import PPM
from sim.search.worst.ladder import STAKES_PPM, lowest_success
from sim.search.worst.networks import AttackedNetwork, BaselineNetwork, least_stake_ppm
from sim.search.worst.plans import AttackSpace, Plan, simpler
from sim.search.worst.request import WorstRequest
from sim.search.worst.runs import AttackRuns
from sim.search.worst.trial import AttackOutcome, Job

_TOP = len(STAKES_PPM) - 1
_BETTER = 3
"""A plan must need this many steps less stake than the best to take its place. When the best is
refined, one step is enough."""
BATCH = 8
"""Plans that are proposed together. It is fixed, so that the answer is the same on any workers."""
_FINALISTS = 4
_HIGHER = 24
"""At full size, a plan is given up if it needs this many steps more stake, which is 60 %."""
_SECOND_CHANCES = (9, 35)
"""A bisection ends only if the plan also fails so many steps lower, with 16 and 50 % less stake."""
CURVE = (0.25, 0.5, 0.75, 1.0, 1.5)
"""The damage of the best attack is measured with these multiples of its stake."""
_SMALL_SEEDS = 1_000
"""The seeds of the small network begin this far from those that confirm."""


@dataclass(frozen=True, slots=True)
class TestedAttack:
    """A plan with one stake on one network, and its outcome under each seed that was run."""

    plan: Plan
    network: BaselineNetwork
    stake_ppm: int
    outcomes: tuple[AttackOutcome, ...]

    @property
    def reached(self) -> bool:
        return bool(self.outcomes) and all(each.reached for each in self.outcomes)

    @property
    def damage(self) -> float:
        return sum(each.damage for each in self.outcomes) / max(1, len(self.outcomes))


def _rung(stake_ppm: int) -> int:
    """Return the index of the first entry of `STAKES_PPM` that is not below a stake."""
    return bisect_left(STAKES_PPM, stake_ppm)


def epochs_followed(network: BaselineNetwork) -> int:
    """Return for how many epochs an attack is followed: long enough for the design to react."""
    baseline = network.baseline
    if not baseline.protocol.has_epochs:
        return 3
    epochs = 3 if baseline.weights.stake_ppm == PPM else 4
    if baseline.quorum.adaptive is not False:
        epochs = 4 + quorum_parameters(baseline).window_epochs
    if baseline.ledger.min_signed_ppm:
        epochs += (baseline.ledger.downtime_epochs or 1) - 1
    return epochs + network.epochs_to_join + network.epochs_to_lead


def optimiser(seed: int) -> Any:
    """Return an Optuna study that minimises. Raises ModuleNotFoundError without Optuna."""
    try:
        import optuna
    except ModuleNotFoundError:
        raise missing_library("the search", "optuna") from None
    verbosity = optuna.logging.get_verbosity()
    optuna.logging.set_verbosity(optuna.logging.WARNING)
    sampler = optuna.samplers.TPESampler(seed=seed, n_startup_trials=3 * BATCH, multivariate=False)
    study = optuna.create_study(sampler=sampler)
    optuna.logging.set_verbosity(verbosity)
    return study


class Strategy:
    """One search. Its attributes hold what has been found so far, should the time run out."""

    def __init__(
        self,
        request: WorstRequest,
        space: AttackSpace,
        networks: tuple[BaselineNetwork, BaselineNetwork],
        runs: AttackRuns,
        say: Callable[[TestedAttack], None],
        status: Callable[[str], None],
    ) -> None:
        self.request = request
        self.space = space
        self.runs = runs
        self._say = say
        self.small, self.full = networks
        self.status = status
        self.random = random.Random(request.seed)
        self._study = optimiser(request.seed)
        self._better = _BETTER
        self._priced: set[str] = set()
        self._tried: dict[str, TestedAttack] = {}
        self.records: list[TestedAttack] = []
        """The plans that were the best of their time on the small network, the last one best."""
        self.confirmed: TestedAttack | None = None
        """The best result of the steps that confirm. Later steps start from it."""
        self._successes: list[TestedAttack] = []
        """What has reached the goal at full size under every seed, in whichever step."""
        self.refuted: list[TestedAttack] = []
        """Attempts at full size that did not reach the goal."""
        self.curve: list[TestedAttack] = []
        self.own_until_ns = 0
        """For how long the scenario's own attacks are followed, once that has let them succeed."""
        self.known_ppm: int | None = None
        """The price of the cheapest known attack on the small network."""

    @property
    def tried(self) -> list[TestedAttack]:
        """Each different plan, with the largest stake with which it was tried."""
        return list(self._tried.values())

    @property
    def best(self) -> TestedAttack | None:
        """The cheapest success at full size, or with a given stake the most damaging attempt."""
        # The confirmed attack has been simplified, so it wins ties.
        found = [self.confirmed, *self._successes] if self.confirmed else self._successes
        if self.request.stake_ppm is None:
            return min(found, key=lambda each: (not each.reached, each.stake_ppm), default=None)
        as_asked = (each for each in found if each.stake_ppm == self.request.stake_ppm)
        return max(as_asked, key=lambda each: (each.reached, each.damage), default=None)

    def _keep_tried(self, tested: TestedAttack) -> None:
        """Remember a plan's test if it ran with the highest stake so far for that plan."""
        known = self._tried.get(repr(tested.plan))
        if tested.outcomes and (known is None or known.stake_ppm < tested.stake_ppm):
            self._tried[repr(tested.plan)] = tested

    def seeds(self, network: BaselineNetwork) -> list[int]:
        first = self.full.baseline.seed + (0 if network is self.full else _SMALL_SEEDS)
        return [(first + number) % 2**63 for number in range(self.request.seeds)]

    def _job(self, network: BaselineNetwork, plan: Plan, stake_ppm: int, seed: int) -> Job | None:
        attacked = network.under_attack(self.space, plan, stake_ppm, seed)
        return None if attacked is None else self.job(network, attacked)

    def job(self, network: BaselineNetwork, attacked: AttackedNetwork) -> Job:
        return self.runs.job(network, attacked, self.request.goal, epochs_followed(network))

    def test(
        self, network: BaselineNetwork, plan: Plan, stake_ppm: int, *, every: bool = False
    ) -> TestedAttack:
        """Run a plan under each seed in turn: until one fails, or with `every` under all."""
        found: list[AttackOutcome] = []
        seeds = self.seeds(network)
        while len(found) < len(seeds) and (every or all(each.reached for each in found)):
            # Most attacks fail under the first seed, so it runs alone.
            some = seeds[len(found) :][: len(self.runs.slots()) if found or every else 1]
            jobs = [self._job(network, plan, stake_ppm, seed) for seed in some]
            if None in jobs:
                return TestedAttack(plan, network, stake_ppm, ())
            found += self.runs.outcomes([job for job in jobs if job is not None])
        failed = next((rank for rank, each in enumerate(found) if not each.reached), len(found))
        outcomes = found if every else found[: failed + 1]
        tested = TestedAttack(plan, network, stake_ppm, tuple(outcomes))
        if network is self.full and tested.reached:
            self._successes.append(tested)
        return tested

    # -- the small network ------------------------------------------------------------------------

    def explore(self) -> None:
        """Try as many different plans as the request asks for, or all that there are."""
        self._better = _BETTER
        for _ in range(self.request.trials):
            if len(self.tried) >= self.request.trials or self.target() is None:
                return
            self.status(f"tried {len(self.tried)} of {self.request.trials} attacks")
            before = len(self.tried)
            self._try([self._ask(self._variation() if rank % 2 else None) for rank in range(BATCH)])
            # A plan that the stake cannot pay for needs no run, which would notice the deadline.
            if len(self.tried) == before and time.time() > self.runs.deadline_s:
                raise OutOfTime

    def refine(self) -> None:
        """Try the plans that differ from the best in one choice, until none of them is better.

        The optimiser seldom draws one particular setting, such as the even split that a cheap fork
        needs. This step tries at most half as many plans as the request asks for. A plan that has
        succeeded gets at least one batch.
        """
        self._better = 1
        asked = set(self._tried)
        self.status("refining the best attack")
        batches = self.request.trials // (2 * BATCH)
        for _ in range(max(1, batches) if self.records else batches):
            best = self._best_plan()
            if best is None or self.target() is None:
                return
            plans = (self.fill_plan({**best, **change}) for change in self.space.neighbours(best))
            fresh = [plan for plan in plans if repr(plan) not in asked][:BATCH]
            asked.update(map(repr, fresh))
            self.try_plans(fresh)

    def try_plans(self, plans: Sequence[Plan], first_ppm: int = STAKES_PPM[_TOP]) -> list[float]:
        """Run given plans on the small network, and return their scores, of which less is better.

        `first_ppm` is their stake as long as no plan has reached the goal.
        """
        return self._try([self._ask(plan) for plan in plans], first_ppm)

    def _try(
        self, asked: Sequence[tuple[Any, Plan]], first_ppm: int = STAKES_PPM[_TOP]
    ) -> list[float]:
        """Run the plans of some trials of the optimiser, and tell it their scores."""
        stake_ppm = self.target(first_ppm) or 0
        seed = self.seeds(self.small)[0]
        jobs = [self._job(self.small, plan, stake_ppm, seed) for _, plan in asked]
        self.runs.outcomes([job for job in jobs if job is not None])
        scores = []
        for trial, plan in asked:
            tested = self.test(self.small, plan, stake_ppm)
            self._keep_tried(tested)
            scores.append(self._score(tested, first_ppm))
            self._study.tell(trial, scores[-1])
        return scores

    def target(self, first_ppm: int = STAKES_PPM[_TOP]) -> int | None:
        """Return the stake with which plans are tried, or None if no plan could be better."""
        if self.request.stake_ppm is not None:
            is_worst = bool(self.records) and self.records[-1].damage >= 1
            return None if is_worst else self.request.stake_ppm
        if self.records:
            return self._below(self.records[-1].stake_ppm)
        if self.known_ppm is None:
            return first_ppm
        below_ppm = self._below(self.known_ppm)
        return below_ppm and min(below_ppm, first_ppm)

    def _below(self, price_ppm: int) -> int | None:
        """Return the stake that beats a price, or None if that pays for no identity."""
        rung = _rung(price_ppm) - self._better
        design = self.small.baseline
        least_ppm = least_stake_ppm(design, 1) if design.protocol.has_ledger else 0
        return STAKES_PPM[rung] if rung >= 0 and STAKES_PPM[rung] >= least_ppm else None

    def _best_plan(self) -> Plan | None:
        """Return the best plan so far, or the one that came nearest to beating a known attack."""
        if self.records:
            return self.records[-1].plan
        if self.known_ppm is None or not self.tried:
            return None
        return max(self.tried, key=lambda each: each.damage).plan

    def _variation(self) -> Plan | None:
        """Return the best plan with one part drawn anew, or None if there is no best plan yet."""
        best = self._best_plan()
        if best is None:
            return None
        part = self.random.choice(("size", "main", "second", "second", "second"))
        return self.fill_plan({name: v for name, v in best.items() if not name.startswith(part)})

    def _ask(self, plan: Plan | None) -> tuple[Any, Plan]:
        """Return a trial of the optimiser with its plan: the given one, or else its own choice."""
        if plan is not None:
            self._study.enqueue_trial(dict(plan))
        trial = self._study.ask()
        return trial, self.space.draw(lambda name, all_: trial.suggest_categorical(name, [*all_]))

    def fill_plan(self, choices: Plan) -> dict[str, Any]:
        """Return the plan with some given choices, and random ones for the rest."""

        def choose(name: str, options: Sequence[Any]) -> Any:
            return choices[name] if name in choices else self.random.choice(options)

        return self.space.draw(choose)

    def _score(self, tested: TestedAttack, first_ppm: int) -> float:
        """Return what the optimiser minimises, and keep the plan if it is the best so far.

        For a plan that fails, this is a guess at its price: the stake divided by the damage.
        """
        if self.request.stake_ppm is not None:
            if tested.outcomes and (not self.records or tested.damage > self.records[-1].damage):
                tested = self.test(self.small, tested.plan, tested.stake_ppm, every=True)
                if not self.records or tested.damage > self.records[-1].damage:
                    self._record_new_best(tested)
            return -tested.damage
        if not tested.reached:
            damage = tested.outcomes[-1].damage if tested.outcomes else 0.0
            return tested.stake_ppm / max(0.01, damage)
        target = self.target(first_ppm)
        if target is not None and (again := self.test(self.small, tested.plan, target)).reached:
            self._record_new_best(self._cheapest(again, 2 * _BETTER, 1))
            return self.records[-1].stake_ppm
        return tested.stake_ppm

    def _record_new_best(self, tested: TestedAttack) -> None:
        self.records.append(tested)
        self._say(tested)

    def _cheapest(
        self, reached: TestedAttack, step: int, precision: int, lowest: int = -1
    ) -> TestedAttack:
        """Lower the stake of a plan that works in growing steps, and then bisect.

        `lowest` is a rung of `STAKES_PPM` at which the plan is known to fail. A failure may be an
        unlucky draw of leaders, so the search goes on if the plan succeeds further below.
        """
        reached = self._bisect_stake(reached, step, precision, lowest)
        high = _rung(reached.stake_ppm)
        for rung in (high - below for below in _SECOND_CHANCES if below <= high):
            tested = self.test(reached.network, reached.plan, STAKES_PPM[rung])
            if tested.reached:
                self._note(tested)
                return self._cheapest(tested, step, precision)
        return reached

    def _bisect_stake(
        self, reached: TestedAttack, step: int, precision: int, lowest: int
    ) -> TestedAttack:
        """Return the cheapest success of a plan, bisecting `STAKES_PPM` down to index `lowest`."""

        def attempt(rung: int) -> TestedAttack | None:
            tested = self.test(reached.network, reached.plan, STAKES_PPM[rung])
            self._note(tested)
            return tested if tested.reached else None

        high = _rung(reached.stake_ppm)
        return lowest_success(attempt, lowest, high, step=step, precision=precision) or reached

    # -- full size --------------------------------------------------------------------------------

    def _note(self, tested: TestedAttack) -> None:
        """Report a full-size test, and record it as refuted or as the cheapest confirmed attack."""
        if tested.network is not self.full or self.small is self.full or not tested.outcomes:
            return
        self._say(tested)
        if not tested.reached:
            self.refuted.append(tested)
        elif self.confirmed is None or tested.stake_ppm < self.confirmed.stake_ppm:
            self.confirmed = tested

    def confirm(self) -> None:
        """Run the best plans at full size, until no other could be better than the confirmed."""
        self.status(f"confirming on {self.full.count} validators")
        is_priced = self.request.stake_ppm is None
        for record in self.records[: -1 - (_FINALISTS if is_priced else 1) : -1]:
            best = self.confirmed
            if is_priced and best is not None and best.stake_ppm <= record.stake_ppm:
                return
            record = self._simplify_plan(record)
            if not self.curve:
                self._draw_curve(record)
            if is_priced and self.small is not self.full:
                self._price(record)
                continue
            tested = self.test(self.full, record.plan, record.stake_ppm, every=True)
            if best is None or is_priced or tested.damage > best.damage:
                self.confirmed = tested

    def _price(self, record: TestedAttack) -> None:
        """Raise the stake of a plan in growing steps, until it succeeds at full size."""
        if repr(record.plan) in self._priced:
            return
        first = _rung(record.stake_ppm)
        for rung in sorted({min(_TOP, first + more) for more in (0, 3, 6, 12, _HIGHER)}):
            if self.confirmed is not None and self.confirmed.stake_ppm <= STAKES_PPM[rung]:
                break
            self._note(self.test(self.full, record.plan, STAKES_PPM[rung]))
        self._priced.add(repr(record.plan))

    def lower(self) -> None:
        """Bisect the price of the confirmed plan at full size."""
        best = self.confirmed
        if best is None or self.request.stake_ppm is not None or self.small is self.full:
            return
        self.status(f"lowering the stake on {self.full.count} validators")
        failed = [each.stake_ppm for each in self.refuted if each.plan == best.plan]
        rungs = [_rung(each) for each in failed if each < best.stake_ppm]
        self._cheapest(best, _BETTER, _BETTER, max(rungs, default=-1))

    def _simplify_plan(self, record: TestedAttack) -> TestedAttack:
        """Return a record without the parts of its plan that it does as well without."""
        for change in simpler(record.plan):
            plan = self.fill_plan({**record.plan, **change})
            every = self.request.stake_ppm is not None
            tested = self.test(self.small, plan, record.stake_ppm, every=every)
            if tested.reached if not every else tested.outcomes and tested.damage >= record.damage:
                record = tested
        # What was left out may have held the attack back.
        return record if self.request.stake_ppm else self._cheapest(record, 1, 1)

    def _draw_curve(self, record: TestedAttack) -> None:
        """Measure the damage of a plan over a range of stakes, on the small network."""
        stakes_ppm = [min(900_000, round(record.stake_ppm * factor)) for factor in CURVE]
        tests = [self.test(self.small, record.plan, each, every=True) for each in stakes_ppm]
        self.curve = [each for each in tests if each.outcomes]

    def finish(self) -> None:
        """Measure the curve of the best plan, and try its cheaper successes at full size."""
        if (best := self.best) is None:
            return
        if not (self.curve and self.curve[0].plan == best.plan):
            self._draw_curve(best)
        if self.request.stake_ppm is not None:
            return
        for point in self.curve:
            if point.reached and point.stake_ppm < best.stake_ppm:
                tested = self.test(self.full, point.plan, point.stake_ppm)
                self._note(tested)
                if tested.reached:
                    return
