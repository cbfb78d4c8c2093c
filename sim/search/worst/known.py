"""The first step of a search: the attacks of `sim.price_attacks`, at the stakes that it tries.

They are priced on the small network, by the same runs as there. The cheapest one is then run at
full size, with more stake if it needs that. A halt is also a slowdown, so the known halts are tried
for that goal too.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from sim.answers.errors import Unworkable
from sim.protocol.units import PPM
from sim.search.worst.ladder import STAKES_PPM
from sim.search.worst.networks import BaselineNetwork
from sim.search.worst.prices.attacks import GOALS, Goal
from sim.search.worst.prices.bisection import AttackRunFailed, Bisection, KnownTrial
from sim.search.worst.strategy import CURVE, Strategy

_MOST_STAKE = 0.9


def goals_of(strategy: Strategy) -> list[Goal]:
    """Return the priced goals whose attacks reach the goal of a search with its powers."""
    request = strategy.request
    if request.goal == "fork" and "partition" not in request.powers:
        return []
    names = [request.goal]
    if request.goal == "slow":
        names.append("halt")
    if request.goal == "isolate" and strategy.full.baseline.ledger.min_signed_ppm:
        names.append("frame")
    return [GOALS[name] for name in names]


class KnownAttacks:
    """The trials of the known attacks. The attributes hold them, should the time run out."""

    def __init__(self, strategy: Strategy, say: Callable[[KnownTrial], None]) -> None:
        self._strategy = strategy
        self._say = say
        self._most_damaging: KnownTrial | None = None
        self.trials: list[KnownTrial] = []
        self.obstacles: dict[str, None] = {}
        """Why some attacks could not be stated as a scenario."""

    @property
    def best(self) -> KnownTrial | None:
        """The cheapest success at full size, or with a given stake the most damaging trial."""
        if self._strategy.request.stake_ppm is not None:
            return self._most_damaging
        return self.cheapest_on(self._strategy.full)

    def on(self, network: BaselineNetwork) -> list[KnownTrial]:
        """Return the trials on one of the two networks."""
        return [each for each in self.trials if each.bisection.network is network]

    def cheapest_on(self, network: BaselineNetwork) -> KnownTrial | None:
        successes = (each for each in self.on(network) if each.reached)
        return min(successes, key=lambda each: each.offer.stake, default=None)

    def like(self, trial: KnownTrial, network: BaselineNetwork) -> list[KnownTrial]:
        """Return the trials of the same attack on a network, one for each stake, by stake."""
        same = (each for each in self.on(network) if _kind(each) == _kind(trial))
        by_stake = {each.offer.stake: each for each in same}
        return [by_stake[stake] for stake in sorted(by_stake)]

    @property
    def tried(self) -> list[KnownTrial]:
        """Each different attack, with the largest stake with which it was tried."""
        by_stake = sorted(self.trials, key=lambda each: each.offer.stake)
        largest = {_kind(each): each for each in by_stake}
        return [largest[kind] for kind in dict.fromkeys(map(_kind, self.trials))]

    def run(self) -> None:
        """Find the best known attack on the small network, and confirm it at full size."""
        strategy = self._strategy
        strategy.status("trying the known attacks")
        if strategy.request.stake_ppm is not None:
            self._try_with(strategy.request.stake_ppm / PPM)
            return
        self._find_cheapest_on(strategy.small)
        if strategy.small is not strategy.full:
            self._confirm()
        self._set_price_to_beat()

    def lower(self) -> None:
        """Bisect the known attacks at full size, and try the best with 2 % less stake."""
        strategy = self._strategy
        if strategy.request.stake_ppm is not None or self.cheapest_on(strategy.small) is None:
            return
        strategy.status(f"bisecting the known attacks on {strategy.full.count} validators")
        if strategy.small is not strategy.full:
            self._find_cheapest_on(strategy.full)
        if (best := self.best) is not None:
            lower_ppm = [ppm for ppm in STAKES_PPM if ppm / PPM < best.offer.stake]
            if lower_ppm and best.bisection.is_open:
                with self._noting_obstacles():
                    best.bisection.test(best.attack, best.bisection.offer(lower_ppm[-1] / PPM))
        self._set_price_to_beat()

    def draw_curve(self) -> None:
        """Measure the damage of the best attack over a range of stakes, on the small network."""
        if (best := self.best) is None:
            return
        bisection = replace(best.bisection, network=self._strategy.small)
        for factor in CURVE:
            with self._noting_obstacles():
                offer = bisection.offer(min(_MOST_STAKE, best.offer.stake * factor))
                bisection.test(best.attack, offer)

    def _bisections(self, network: BaselineNetwork) -> Iterator[Bisection]:
        """Yield one for each goal and way in: with new identities, and by buying validators."""
        strategy = self._strategy
        request = strategy.request
        for goal in goals_of(strategy):
            for is_open in (True, False) if "seats" in request.powers else (True,):
                yield Bisection(network, goal, strategy.runs, request.seeds, is_open, self._keep)

    def _find_cheapest_on(self, network: BaselineNetwork) -> None:
        """Bisect each known attack's stake on a network, looking only below the best so far."""
        for bisection in self._bisections(network):
            best = self.cheapest_on(network)
            with self._noting_obstacles():
                bisection.cheapest(below=best.offer.stake if best else None)

    def _confirm(self) -> None:
        """Raise the stake of the cheapest attack, until it succeeds at full size."""
        strategy = self._strategy
        if (best := self.cheapest_on(strategy.small)) is None:
            return
        strategy.status(f"confirming on {strategy.full.count} validators")
        bisection = replace(best.bisection, network=strategy.full)
        offers = [each for each in bisection.offers() if each.stake >= best.offer.stake]
        with self._noting_obstacles():
            bisection.bisect(best.attack, offers, 0)

    def _set_price_to_beat(self) -> None:
        """Set the stake that later steps must beat on the small network."""
        strategy = self._strategy
        on_small = self.cheapest_on(strategy.small)
        if on_small is not None and self.best is not None:
            strategy.known_ppm = round(max(on_small.offer.stake, self.best.offer.stake) * PPM)

    def _try_with(self, stake: float) -> None:
        """Try the attacks with one stake, and run the most damaging one at full size."""
        strategy = self._strategy
        for bisection in self._bisections(strategy.small):
            offer = bisection.offer(stake)
            for attack in bisection.goal.attacks_on(strategy.small.baseline):
                if not self.cheapest_on(strategy.small):
                    with self._noting_obstacles():
                        bisection.test(attack, offer)
        if trials := self.on(strategy.small):
            best = max(trials, key=lambda each: (each.reached, each.damage))
            bisection = replace(best.bisection, network=strategy.full)
            with self._noting_obstacles():
                trial = bisection.test(best.attack, bisection.offer(stake), every=True)
                self._most_damaging = trial if trial in self.trials else None

    def _keep(self, trial: KnownTrial) -> None:
        """Remember and report a trial, if it is new and matters for the goal."""
        is_for_another_goal = trial.bisection.goal.judged_as != self._strategy.request.goal
        # The damage of a halt that failed says nothing about a slowdown.
        if trial in self.trials or (is_for_another_goal and not trial.reached):
            return
        self.trials.append(trial)
        if trial is self.cheapest_on(trial.bisection.network):
            self._say(trial)

    @contextmanager
    def _noting_obstacles(self) -> Iterator[None]:
        """Go on with the search if an attack is impossible, or if its run fails."""
        try:
            yield
        except AttackRunFailed:
            pass  # The answer lists the errors of all runs.
        except Unworkable as error:
            self.obstacles[str(error)] = None


def _kind(trial: KnownTrial) -> tuple[str, str, bool]:
    """Return a key that identifies a trial's attack, whatever its stake and network."""
    return trial.attack.name, trial.bisection.goal.judged_as, trial.bisection.is_open
