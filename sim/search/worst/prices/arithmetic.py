"""Compute what a share of the voting weight costs, from the rule for weights alone.

All members are taken to have the same reputation and uptime. An attacker with the share s of the
members' stake, and k of the m members, then has the weight c s + (1 - c) k / m, where c is the part
of the weight that follows stake. On raw scores c falls as m grows; with one vote each it is 0.
Where the cap holds honest members down, their excess goes to all others, and the price is bisected
with the protocol's own rule for the cap. A custom weight rule is asked instead, for identities of
equal stake with the reputation and uptime of genesis.

In the other protocols, weight equals stake, and an attacker's identities replace validators.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cache, cached_property
from itertools import accumulate

from sim.engine import genesis
from sim.engine.attacks.twins_sides import split_by_weight
from sim.protocol.policies import Member
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import Phase7Weights, capped_table
from sim.scenario.model import Scenario
from sim.scenario.stakes import formula_of, voting_weights
from sim.scenario.sybils import honest_stake, seats_taken
from sim.search.worst.networks import IDENTITIES_PER_VALIDATOR
from sim.settings.selection import MAX_VALIDATORS
from sim.world.chance import Chance

_MOST_PER_MEMBER = 10
"""Prices allow this many identities for each member, which is 91 % of the seats."""
_PLAIN_SPLIT = 4
"""Where splitting gains nothing, the attacker takes this many identities to divide its roles."""
_HALVINGS = 24
_SPLITS_COMPARED = 6
"""A custom rule is asked about this many numbers of identities, and then around the best one."""
_FEW_VALIDATORS = 30
"""Among more validators, one seat hardly changes how evenly the honest ones can be split."""


@dataclass(frozen=True)
class Market:
    """The ways in which an attacker can turn stake into weight. Shares are fractions of 1."""

    scenario: Scenario
    is_open: bool = True
    """Whether the attacker brings its own identities. Otherwise it buys the smallest validators."""
    per_member: int = IDENTITIES_PER_VALIDATOR
    """The most identities that the attacker registers for each honest member."""

    @cached_property
    def _stakes(self) -> list[int]:
        return list(genesis.stakes(self.scenario.validators, Chance(self.scenario.seed, 0)))

    @property
    def _members(self) -> list[int]:
        """The stakes of the honest members, in ascending order."""
        return sorted(each for each in self._stakes if each >= self.scenario.least_stake)

    def _by_stake(self, members: int) -> float:
        """Return the part of the weight that follows stake, among some number of members.

        It follows from what the protocol's formula gives one of them for a second unit of stake.
        """
        if not self.scenario.protocol.has_weight_formula:
            return 1.0
        validators = self.scenario.validators
        scores = validators.initial_reputation_ppm, validators.initial_uptime_ppm
        others = max(0, members - 2)
        # Only the totals of the other members count, so one stands for all of them.
        rest = Member(2, others, *(others * score for score in scores))
        rich, poor, _ = self._formula.weigh([Member(0, 2, *scores), Member(1, 1, *scores), rest])
        return (rich - poor) * (others + 3) / max(1, rich + (others + 1) * poor)

    @cached_property
    def _formula(self) -> Phase7Weights:
        return Phase7Weights(formula_of(self.scenario.weights))

    def _cap(self, identities: int) -> float:
        """Return the most weight that some identities may hold."""
        cap = self.scenario.weights.cap_ppm / PPM
        return identities * max(cap, 1 / (self.scenario.validators.count + identities))

    @cached_property
    def _entries(self) -> list[tuple[int, int, int, float, float]]:
        """Return each number of identities with its least stake, the honest stake that keeps a
        seat beside it, the weight that it gets whatever its stake, and the part that follows
        stake."""
        members = self._members
        ledger = self.scenario.ledger
        found = []
        for count in range(1, self.per_member * len(members) + 1):
            ousted = max(0, len(members) + count - (ledger.max_seats or 10**9))
            if ousted < len(members):
                each = members[ousted - 1] + 1 if ousted else ledger.min_stake
                by_stake = self._by_stake(seats := len(members) - ousted + count)
                free = (1 - by_stake) * count / seats
                found.append((count, count * each, sum(members[ousted:]), free, by_stake))
        return found

    def _weight(self, own: list[float], honest: list[int]) -> float:
        """Return the weight of identities with the stakes `own` among honest members."""
        stakes = [*own, *honest]
        by_stake = self._by_stake(len(own) + len(honest))
        total = sum(stakes)
        even = (1 - by_stake) / len(stakes)
        raw = [round(PPM**2 * (by_stake * each / total + even)) for each in stakes]
        table = capped_table(raw, self.scenario.weights.cap_ppm)
        return sum(table.weights[: len(own)]) / table.total

    def _price_under_cap(self, weight: float) -> float:
        """Return the least stake share that gains the share `weight` under the weight cap."""
        total = sum(self._stakes)
        members = self._members
        best = 1.0
        if not self.is_open:
            counts = range(1, len(members))
            enough = (k for k in counts if self._weight([*members[:k]], members[k:]) >= weight)
            count = next(enough, len(members))
            return sum(members[:count]) / total
        seats = self.scenario.ledger.max_seats or 10**9
        for count, least, *_ in self._entries:
            honest = members[max(0, len(members) + count - seats) :]
            low = least / (least + total)
            for halving in range(_HALVINGS if low < best else 0):
                # Begin just below the best price, which most numbers of identities cannot beat.
                share = (low + best) / 2 if halving else max(low, best - 1 / PPM)
                if self._weight([total * share / (1 - share) / count] * count, honest) >= weight:
                    best = share
                elif not halving:
                    break
                else:
                    low = share
        return best

    def _best_split_by_rule(self, stake: float) -> tuple[float, int]:
        """Return the most weight that a custom rule gives to a stake, and for how many identities.

        The search is exact if the weight has one peak over the number of identities.
        """
        stakes = self._stakes
        amount = int(sum(stakes) * stake / (1 - stake))

        @cache
        def merit(count: int) -> tuple[float, int]:
            weights = voting_weights(self.scenario, [*stakes, *[amount // count] * count])
            # Rounding keeps the last digits of the weights from deciding between equal splits.
            share = round(sum(weights[len(stakes) :]) / sum(weights), 5)
            return share, -abs(count - _PLAIN_SPLIT)

        fewest = -(-amount // (self.scenario.ledger.max_stake or amount or 1))
        counts = range(max(1, fewest), self.most_identities(stake) + 1)
        while counts:
            step = -(-len(counts) // _SPLITS_COMPARED)
            best = max([*counts[::step], counts[-1]], key=merit)
            if step == 1:
                return merit(best)[0], best
            counts = range(max(counts[0], best - step + 1), min(counts.stop, best + step))
        return 0.0, 0

    def _price_by_rule(self, weight: float) -> float:
        """Return the least stake share that gains the share `weight` under the weight rule."""
        if not self.is_open:
            weights = voting_weights(self.scenario, self._stakes)
            order, _ = self.buy_members(1.0)
            held = accumulate(weights[who] for who in order)
            count = 1 + sum(each < weight * sum(weights) for each in held)
            return sum(self._members[:count]) / sum(self._stakes)
        low, high = 0.0, 1.0
        for _ in range(_HALVINGS):
            middle = (low + high) / 2
            is_enough = self._best_split_by_rule(middle)[0] >= weight
            low, high = (low, middle) if is_enough else (middle, high)
        return high

    def largest(self) -> int:
        """Return the validator with the most stake."""
        stakes = self._stakes
        return stakes.index(max(stakes))

    def identities(self, stake: float) -> int:
        """Return the number of identities that gets the most weight for a stake, or 0."""
        if self.scenario.weights.rule is not None:
            return self._best_split_by_rule(stake)[1]
        amount = sum(self._stakes) * stake / (1 - stake)
        weights = {
            count: min(by_stake * amount / (amount + honest) + free, self._cap(count))
            for count, least, honest, free, by_stake in self._entries
            if least <= amount <= count * (self.scenario.ledger.max_stake or amount)
        }
        return max(weights, key=lambda k: (weights[k], -abs(k - _PLAIN_SPLIT)), default=0)

    def most_identities(self, stake: float) -> int:
        """Return the largest number of identities that a stake can seat, or 0."""
        amount = sum(self._stakes) * stake / (1 - stake)
        return max((count for count, least, *_ in self._entries if least <= amount), default=0)

    def seats(self, stake: float, *, splits_evenly: bool) -> int:
        """Return how many validators an attacker with a stake replaces, or 0 if it has too little.

        They are its share of all seats. With `splits_evenly` it takes one more or one fewer, if
        the other validators then form two sides of more equal weight.
        """
        total = len(self._stakes)
        most = total - 2
        count = min(most, max(1, round(stake * total)))
        if splits_evenly and total <= _FEW_VALIDATORS:
            near = (each for each in (count, count - 1, count + 1) if 1 <= each <= most)
            count = min(near, key=self._imbalance)
        amount = honest_stake(self._stakes, count) * stake / (1 - stake)
        return count if amount >= count * self.scenario.least_stake else 0

    def _imbalance(self, seats: int) -> float:
        """Return the heavier side's share of the honest stake, if the attacker has some seats."""
        stakes = self._stakes
        taken = seats_taken(stakes, seats)
        honest = [who for who in range(len(stakes)) if who not in taken]
        sides = [sum(stakes[who] for who in side) for side in split_by_weight(honest, stakes)]
        return max(sides) / sum(sides)

    def buy_members(self, stake: float) -> tuple[list[int], float]:
        """Return the smallest members that a stake buys, and the share that they really hold."""
        stakes = self._stakes
        least = self.scenario.least_stake
        order = sorted((i for i, s in enumerate(stakes) if s >= least), key=stakes.__getitem__)
        sums = [each / sum(stakes) for each in accumulate(stakes[i] for i in order)]
        count = sum(each <= stake for each in sums)
        return order[:count], sums[count - 1] if count else 0.0

    def price(self, weight: float) -> float:
        """Return the least share of all stake that gets a share of the weight."""
        return self._widest._price(weight)

    def per_member_needed(self, weight: float) -> int:
        """Return the `per_member` that lets a simulated attacker get a weight at its price."""
        price = self.price(weight)
        if not (self.is_open and self.scenario.protocol.has_registration) or price >= 1:
            return self.per_member
        members = len(self._members)
        needed = -(-self._widest.identities(price) // members)
        return max(self.per_member, min(needed, MAX_VALIDATORS // len(self._stakes) - 1))

    @cached_property
    def _widest(self) -> Market:
        return replace(self, per_member=_MOST_PER_MEMBER)

    def _price(self, weight: float) -> float:
        if self.is_open and not self.scenario.protocol.has_registration:
            return weight
        if self.scenario.weights.rule is not None:
            return self._price_by_rule(weight)
        if genesis.held_by_cap(self.scenario, self._stakes):
            return self._price_under_cap(weight)
        total = sum(self._stakes)
        members = self._members
        if not self.is_open:
            by_stake = self._by_stake(len(members))
            enough = (
                held / total
                for count, held in enumerate(accumulate(members), 1)
                if by_stake * held / sum(members) + (1 - by_stake) * count / len(members) >= weight
            )
            return next(enough, 1.0)
        amounts = {
            count: max(least, honest * needed / (by_stake - needed) if needed > 0 else 0)
            for count, least, honest, free, by_stake in self._entries
            if ((needed := weight - free) < by_stake or needed <= 0) and self._cap(count) >= weight
        }
        most = self.scenario.ledger.max_stake
        allowed = (each for count, each in amounts.items() if each <= count * (most or each))
        return min((amount / (amount + total) for amount in allowed), default=1.0)
