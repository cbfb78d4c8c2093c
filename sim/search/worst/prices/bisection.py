"""Find the least stake with which one of the known attacks reaches a goal on one network."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.search.worst.ladder import STAKES_PPM, lowest_success
from sim.search.worst.networks import AttackedNetwork, BaselineNetwork
from sim.search.worst.plans import VICTIM
from sim.search.worst.prices.arithmetic import Market
from sim.search.worst.prices.attacks import Goal, KnownAttack
from sim.search.worst.runs import AttackRuns
from sim.search.worst.strategy import epochs_followed
from sim.search.worst.trial import AttackOutcome, Job

_GUESSED_WEIGHT = {"slow": 0.12, "isolate": 0.45}
"""Where the bisection starts for goals that the quorum does not decide."""
_RAISING = {"halt": 1.3, "censor": 1.6}
"""Raising the quorum costs weight, so the bisection starts this many times above the limit."""
_FEWEST_EPOCHS = {"slow": 6, "isolate": 6}
"""These goals depend on the draw of leaders, so every design gives them the same time."""
_PRECISION = 2
"""A bracket is narrowed to this many steps of `STAKES_PPM`, which is 4 % of the price."""
_LOW_STAKES_PPM = tuple(round(STAKES_PPM[0] / 1.04**rung) for rung in range(59, 0, -1))
"""The same steps down to 0.01 %, for designs whose identities cost next to nothing."""


@dataclass(frozen=True, slots=True)
class StakeOffer:
    """A stake, and the `nodes` that the attacker makes of it."""

    stake: float
    identities: int
    ids: tuple[int, ...] = ()
    """The validators that it buys, if it cannot register any."""
    is_seated: bool = False
    """Whether its identities replace validators, because the protocol has no registration."""

    def nodes(self, first: int, count: int) -> dict[str, Any]:
        """Return the selection of `count` of the identities, from the one numbered `first`."""
        if self.ids:
            return {"ids": list(self.ids[first : first + count])}
        # Round up to three digits or more, or an identity could fall short of the minimum stake.
        step = 10 if self.stake * PPM >= STAKES_PPM[0] else 1
        ppm = -(-round(self.stake * PPM) * count // (step * self.identities)) * step
        nodes: dict[str, Any] = {"stake": f"{ppm / 10_000:g} %", "identities": count}
        if first:
            nodes["name"] = "rest"  # Two groups of equal size would otherwise be the same one.
        if self.is_seated:
            nodes["seated"] = True
        return nodes


@dataclass(frozen=True, slots=True)
class KnownTrial:
    """A known attack with one stake on one network, and its run under each seed that was tried."""

    attack: KnownAttack
    offer: StakeOffer
    bisection: Bisection
    attacked: AttackedNetwork
    """The network under the first seed."""
    outcomes: tuple[AttackOutcome, ...]

    @property
    def reached(self) -> bool:
        return all(map(self.bisection.goal.is_reached, self.outcomes))

    @property
    def stake(self) -> float:
        """The share of the stake that the attacker has held."""
        return self.attacked.stake_held(self.offer.stake)

    @property
    def damage(self) -> float:
        return sum(each.damage for each in self.outcomes) / len(self.outcomes)


class AttackRunFailed(RuntimeError):
    """The run of a known attack broke, or its goal is reached without any attack."""


def _later(attack: dict[str, Any], epochs: int) -> dict[str, Any]:
    """Return an attack that starts some epochs later, unless the quorum triggers it."""
    when = attack.get("when", {})
    first = when.get("epochs", {"from": 2})["from"] + epochs
    return attack if "level" in when else {**attack, "when": {"epochs": {"from": first}}}


@dataclass(frozen=True)
class Bisection:
    """Prices one goal on one network. An attack counts only if it succeeds under every seed."""

    network: BaselineNetwork
    goal: Goal
    runs: AttackRuns
    seeds: int
    is_open: bool = True
    """Whether the attacker brings its own identities. Otherwise it buys the smallest validators."""
    tried: Callable[[KnownTrial], None] = lambda _: None
    """Is told of each trial, so that a search keeps it if the time runs out."""

    @cached_property
    def _weight(self) -> float:
        """The share of the weight that the goal needs, or a guess at it."""
        baseline = self.network.baseline
        weight = self.goal.weight(baseline, is_open=self.is_open)
        weight = _GUESSED_WEIGHT[self.goal.judged_as] if weight is None else weight
        if baseline.quorum_adapts and baseline.quorum.stability is None:
            weight *= _RAISING.get(self.goal.judged_as, 1)
        return weight

    @cached_property
    def _per_member(self) -> int:
        return Market(self.network.baseline, self.is_open).per_member_needed(self._weight)

    def _market(self, scenario: Scenario) -> Market:
        return Market(scenario, per_member=self._per_member)

    def offers(self) -> list[StakeOffer]:
        """Return the stakes that are tried, in ascending order."""
        market = self._market(self.network.baseline)
        own_ppm = (*_LOW_STAKES_PPM, *STAKES_PPM[::-_PRECISION][::-1])
        offers = (
            self._offer(market, ppm / PPM) for ppm in (own_ppm if self.is_open else STAKES_PPM)
        )
        return list(dict.fromkeys(each for each in offers if each.identities))

    def offer(self, stake: float) -> StakeOffer:
        """Return the identities that a stake share pays for, which are none if it is too small."""
        return self._offer(self._market(self.network.baseline), stake)

    def _offer(self, market: Market, stake: float) -> StakeOffer:
        """Return how the attacker deploys a stake share: as bought members or as new identities."""
        if not self.is_open:
            ids, share = market.buy_members(stake)
            return StakeOffer(share, len(ids), tuple(ids))
        if market.scenario.protocol.has_registration:
            return StakeOffer(stake, market.identities(stake))
        seats = market.seats(stake, splits_evenly=self.goal.judged_as == "fork")
        return StakeOffer(stake, seats, is_seated=True)

    def _under_attack(self, attack: KnownAttack, offer: StakeOffer, seed: int) -> AttackedNetwork:
        """Return the network under an attack. Its victim is the largest validator."""
        network = self.network
        length = self.network.epoch_blocks
        baseline = replace(network.baseline, seed=seed)
        market = Market(baseline)
        victim = market.largest()
        count = offer.identities
        if offer.ids:
            # The seed decides which validators have the smallest stakes.
            offer = replace(offer, ids=tuple(market.buy_members(offer.stake)[0]))
        others = max(1, round(count / 4)) if attack.provokes and count > 1 else 0
        adversaries = [{"kind": "double_vote", "nodes": offer.nodes(0, others)}] if others else []
        for move in attack.moves:
            aimed = {key: {"ids": [victim]} if v == VICTIM else v for key, v in move.items()}
            adversaries.append({**aimed, "nodes": offer.nodes(others, count - others)})
        if attack.offends_once:
            # The identities are members from the second epoch on.
            once = {"from": length + 3, "to": length + 3}
            after = {"from": 2 * length + 1}
            adversaries = [{**each, "when": {"heights": after}} for each in adversaries]
            twice = {"kind": "double_vote", "when": {"heights": once}}
            adversaries.append({**twice, "nodes": offer.nodes(0, count)})
        elif network.epochs_to_join and not offer.ids:
            # The attacker waits until its weight is in. Slowing needs too little weight for that.
            wait = 0 if self.goal.judged_as == "slow" else network.epochs_to_join
            adversaries = [_later(each, wait) for each in adversaries]
        attacked = BaselineNetwork.of({**network.plain, "seed": seed, "adversaries": adversaries})
        return AttackedNetwork(attacked.plain, attacked.baseline, victim)

    def _job(self, attack: KnownAttack, attacked: AttackedNetwork) -> Job:
        """Return the job that runs an attack for enough epochs to judge this goal."""
        goal = self.goal.judged_as
        fewest = _FEWEST_EPOCHS.get(goal, 0) + self.network.epochs_to_lead
        epochs = max(fewest, epochs_followed(self.network) + attack.more_epochs)
        return self.runs.job(self.network, attacked, goal, epochs)

    def test(
        self, attack: KnownAttack, offer: StakeOffer, *, every: bool = False
    ) -> KnownTrial | None:
        """Run an attack under each seed until one fails, or with `every` under all.

        Returns None if the stake pays for no identity. Raises AttackRunFailed.
        """
        baseline = self.network.baseline
        if attack.offends_once and not offer.ids:
            ledger = baseline.ledger
            least = -(-ledger.min_stake * PPM // (PPM - ledger.slash.double_vote_ppm))
            market = self._market(replace(baseline, ledger=replace(ledger, min_stake=least)))
            offer = replace(offer, identities=market.identities(offer.stake))
        if attack.splits_fully and not offer.ids:
            offer = replace(offer, identities=self._market(baseline).most_identities(offer.stake))
        if not offer.identities:
            return None
        networks = []
        outcomes = []
        for number in range(self.seeds):
            networks.append(self._under_attack(attack, offer, (baseline.seed + number) % 2**63))
            outcomes += self.runs.outcomes([self._job(attack, networks[-1])])
            if outcomes[-1].error:
                raise AttackRunFailed(f"the attack `{attack.name}` failed: {outcomes[-1].error}")
            if not every and not self.goal.is_reached(outcomes[-1]):
                break
        trial = KnownTrial(attack, offer, self, networks[0], tuple(outcomes))
        self.tried(trial)
        return trial

    def cheapest(self, below: float | None = None) -> KnownTrial | None:
        """Return the cheapest success, or None if all attacks fail with half of the stake.

        With `below`, only smaller stakes are tried, beginning with the largest of them.
        """
        baseline = self.network.baseline
        offers = self.offers()
        best = None
        guess = Market(baseline, self.is_open).price(self._weight)
        start = bisect_left([each.stake for each in offers], guess)
        if self.goal.judged_as == "fork" and not (baseline.weights.rule or baseline.quorum.rule):
            # Two quorums cannot overlap in less weight, and runs that fail to fork are the longest.
            # A custom rule may lower the quorum or move the weights after genesis.
            offers = offers[start:]
            start = 0
        if below is not None:
            offers = [each for each in offers if each.stake < below]
            start = len(offers)
        for attack in self.goal.attacks_on(baseline):
            if offers:
                best = self.bisect(attack, offers, start) or best
            if best is not None:
                # A further attack matters only if it is cheaper.
                offers = [each for each in offers if each.stake < best.offer.stake]
                start = len(offers)
        return best

    def bisect(
        self, attack: KnownAttack, offers: list[StakeOffer], start: int
    ) -> KnownTrial | None:
        """Return the cheapest success among some offers, beginning with the one at `start`."""

        def attempt(rank: int) -> KnownTrial | None:
            found = self.test(attack, offers[rank])
            return found if found and found.reached else None

        return lowest_success(attempt, -1, len(offers), start=start)
