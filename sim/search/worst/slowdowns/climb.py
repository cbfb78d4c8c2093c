"""Look for harmful rules on the small network, and keep the best attack of each kind.

Every kind of traffic is first tried under simple rules. The best attacks are then changed one part
at a time, get rules that hinder the recovery, and are mutated at random until that stops helping.

Each attack first runs under one seed. Only if it beats the known attacks under that seed, and so
with the same leaders, does it run under further ones.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import zip_longest
from typing import NamedTuple

from sim.answers.errors import OutOfTime
from sim.attacks.message_kinds import CARRIED, TRANSACTIONS
from sim.attacks.rule_settings import LeadingPeers
from sim.search.worst.slowdowns.bench import BATCH, SlowdownBench
from sim.search.worst.slowdowns.moves import Moves, simpler
from sim.search.worst.slowdowns.networks import Rules

HARMFUL = 1.1
"""An attack counts if honest users wait at least so many times as long."""
VISIBLE = 0.05
"""A run ends early if the wait has grown by less than this share."""
_AGREE = 0.8
"""Two seeds agree on an attack if one shows this share of the other's slowdown."""
_SINGLES = 0.5
"""The share of the trials up to which single rules are tried, unless their number is smaller."""
_REFINED = 0.7
_FOLLOWED = 0.85
_MOST_IDLE_BATCHES = 3
"""The search ends after so many batches of mutations in a row have found nothing better."""
_SAME = 0.93
"""An attack is as good as another if it does this share of the other's harm."""
_CLEARLY = 1.02
_STALLED = 0.8
"""A chain that stands still for this share of a run cannot be slowed any further."""


class Kind(NamedTuple):
    """What makes two attacks different in kind. All attacks with several rules are of one kind."""

    action: str
    reach: str = ""
    """Whether it concerns `all` peers, `some`, a `leader`, or a share by `chance`."""
    is_quiet: bool = False
    """Whether a delay causes no pause as long as the view timer."""
    message: str | None = None
    is_sent: bool = True


_SEVERAL = Kind("several")


@dataclass(frozen=True, slots=True)
class ScoredAttack:
    """An attack with its slowdown, which is 0 unless it was new or better when it was tried."""

    rules: Rules
    slowdown: float
    kind: Kind
    is_stalled: bool
    first_slowdown: float = 0.0
    """Its slowdown under the first seed."""


class Climb:
    """One search on one network. `tried` holds what it has found, should the time run out."""

    def __init__(
        self, bench: SlowdownBench, trials: int, seed: int, status: Callable[[str], None]
    ) -> None:
        self._bench = bench
        self._trials = trials
        self._status = status
        self._rng = random.Random(seed)
        self.moves = Moves(bench)
        self.tried: dict[Rules, ScoredAttack] = {}

    def search(self) -> None:
        """Try attacks until the trials are used up, or no better one is in sight."""
        self._try(self.moves.singles(), _SINGLES)
        # The troubled runs have shown further kinds of traffic, such as timeouts.
        for _ in range(2):
            leaders = [each.rules for each in self.leaders()[:BATCH]]
            self._try(_in_turn(self.moves.neighbours(rules)[:4] for rules in leaders), _REFINED)
        best = [each.rules for each in self._ranking()[:2]]
        self._try(_in_turn(map(self.moves.neighbours, best)), _REFINED)
        self._try(self._splits(), _FOLLOWED)
        leaders = [each.rules for each in self.leaders()[:3]]
        self._try(_in_turn(map(self.moves.follow_ups, leaders)), _FOLLOWED)
        self._try(self.moves.singles(), _FOLLOWED)
        self._mutate_best_rules()

    def _splits(self) -> list[Rules]:
        """Return the attacks in phases that begin with the kind whose loss does the most harm."""
        for each in self._ranking():
            kind = each.kind
            is_withheld = kind.action == "drop" and kind.is_sent and kind.reach == "all"
            if is_withheld and kind.message not in (None, TRANSACTIONS, *CARRIED):
                return self.moves.splits(kind.message)
        return []

    def _mutate_best_rules(self) -> None:
        """Hill-climb by mutating the best rules until a stall, a plateau or the trial limit."""
        idle = 0
        while idle < _MOST_IDLE_BATCHES and len(self.tried) < self._trials:
            before = self._best_slowdown()
            parents = [each.rules for each in self._ranking()[:BATCH]]
            if parents and self._ranking()[0].is_stalled:
                return
            batch = []
            for _ in range(BATCH):
                if parents:
                    rank = min(int(self._rng.expovariate(0.5)), len(parents) - 1)
                    batch.append(self.moves.mutate_rules(parents[rank], parents, self._rng))
                else:
                    batch.append((self.moves.draw_rule(self._rng), self.moves.draw_rule(self._rng)))
            self._try(batch, 1.0, least=min(1.0, max(VISIBLE, (before - 1) / 4)))
            idle = 0 if _SAME * self._best_slowdown() > before else idle + 1

    def _best_slowdown(self) -> float:
        return max([1.0, *(each.slowdown for each in self.tried.values())])

    def _try(self, attacks: Iterable[Rules], share: float, least: float = VISIBLE) -> None:
        """Run the new ones among some attacks, until a share of the trials is used."""
        room = max(0, round(share * self._trials) - len(self.tried))
        fresh = [rules for rules in dict.fromkeys(attacks) if rules not in self.tried][:room]
        for first in range(0, len(fresh), BATCH):
            self._status(f"tried {len(self.tried)} of {self._trials} message-rule attacks")
            found = self._score_attacks(fresh[first : first + BATCH], self._bench.seeds[0], least)
            checked = self._cross_check(self._promising(found))
            self.tried |= {each.rules: replace(each, slowdown=0.0) for each in found}
            self.tried |= {each.rules: each for each in checked}

    def _promising(self, found: list[ScoredAttack]) -> list[ScoredAttack]:
        """Return the attacks that beat the known ones and each other, under the first seed."""
        records = {each.kind: each.first_slowdown for each in self._ranking()}
        better: dict[Kind, ScoredAttack] = {}
        for each in found:
            if each.slowdown >= max(HARMFUL, _CLEARLY * records.get(each.kind, 0.0)):
                records[each.kind] = each.slowdown
                better[each.kind] = each
        return [each for each in better.values() if _is_new(each.kind, records)]

    def _score_attacks(
        self, attacks: list[Rules], seed: int, least: float = VISIBLE
    ) -> list[ScoredAttack]:
        """Run attacks under one seed, and score each by its mean latency over the baseline's."""
        bench = self._bench
        baseline = bench.baseline[seed]
        quiet_ns = max(bench.network.timer_ns, 3 * baseline.longest_gap_ns // 2)
        found = []
        for rules, run in zip(attacks, bench.under_one(attacks, seed, least), strict=True):
            kind = _kind_of(rules, max(run.longest_gap_ns, run.last_gap_ns) < quiet_ns)
            is_stalled = run.last_gap_ns > _STALLED * bench.duration_ns
            slowdown = 0.0 if run.error else run.mean_ns / max(1, baseline.mean_ns)
            found.append(ScoredAttack(rules, slowdown, kind, is_stalled))
        return found

    def _cross_check(self, found: list[ScoredAttack]) -> list[ScoredAttack]:
        """Return the lower result of two seeds that agree, or else the middle one of three.

        An attack that owes its harm to a lucky draw of leaders would hide better ones of its kind.
        """
        _, second, third = self._bench.seeds
        again = self._score_attacks([each.rules for each in found], second)
        results = [sorted(pair, key=_slowdown) for pair in zip(found, again, strict=True)]
        doubtful = [pair for pair in results if pair[0].slowdown < _AGREE * pair[1].slowdown]
        deciding = self._score_attacks([pair[0].rules for pair in doubtful], third)
        for pair, last in zip(doubtful, deciding, strict=True):
            pair.append(last)
        return [
            replace(sorted(runs, key=_slowdown)[-2], first_slowdown=first.slowdown)
            for first, runs in zip(found, results, strict=True)
        ]

    def _ranking(self) -> list[ScoredAttack]:
        """Return the best harmful attack of each kind, the worst first. Simpler ones win ties."""
        harmful = [each for each in self.tried.values() if each.slowdown >= HARMFUL]
        best: dict[Kind, ScoredAttack] = {}
        for each in sorted(harmful, key=lambda each: -each.slowdown * _CLEARLY ** -len(each.rules)):
            best.setdefault(each.kind, each)
        return list(best.values())

    def leaders(self) -> list[ScoredAttack]:
        """Return the best attack of each kind that is new, with the most different ones first."""
        ranked = self._ranking()
        slowdowns = {each.kind: each.slowdown for each in ranked}
        families: dict[object, list[ScoredAttack]] = {}
        for each in (each for each in ranked if _is_new(each.kind, slowdowns)):
            families.setdefault((*each.kind[:3], each.kind.is_sent), []).append(each)
        return [each for turn in zip_longest(*families.values()) for each in turn if each]

    def shrink_rules(self, rules: Rules) -> Rules:
        """Return an attack without the rules and conditions that it does as well without."""
        with suppress(OutOfTime):
            for plainer in simpler(rules):
                harm = self._bench.slowdown(rules) - 1
                if self._bench.slowdown(plainer) - 1 >= _SAME * harm:
                    return self.shrink_rules(plainer)
        return rules


def _slowdown(scored: ScoredAttack) -> float:
    return scored.slowdown


def _is_new(kind: Kind, slowdowns: dict[Kind, float]) -> bool:
    """Return whether a kind of attack is more than a stand-in for a plainer one.

    A delay may stand for a loss, a rule about some peers for that about all, and several rules for
    a single one. `slowdowns` has the best attack of each kind.
    """
    own = _SAME * slowdowns[kind]
    if kind == _SEVERAL:
        return all(own > slowdown for other, slowdown in slowdowns.items() if other != kind)
    rivals = []
    if kind.action == "delay" and not kind.is_quiet:
        plainer = kind._replace(action="drop"), kind._replace(is_quiet=True, reach="all")
        rivals = [slowdowns.get(other, 0.0) for other in plainer]
    if kind.reach in ("leader", "some"):
        whole = slowdowns.get(kind._replace(reach="all"), 0.0)
        # Some peers may cost the honest ones work that silence does not, such as pulls.
        is_alike = kind.reach == "leader" or _SAME * whole < slowdowns[kind]
        rivals += [whole] if is_alike or kind.message is None else []
    return own > max(rivals, default=0.0)


def _kind_of(rules: Rules, is_quiet: bool) -> Kind:
    """Classify an attack by its rule's action, targets and message, or as having several rules."""
    if len(rules) > 1:
        return _SEVERAL
    (rule,) = rules
    reach = "all" if rule.target is None else "some"
    reach = "leader" if isinstance(rule.target, LeadingPeers) else reach
    reach = reach if rule.probability_ppm is None else "chance"
    is_quiet &= rule.action == "delay"
    return Kind(rule.action, reach, is_quiet, rule.message, rule.source is None)


def _in_turn(lists: Iterable[list[Rules]]) -> list[Rules]:
    """Return the first of each list, then the second of each, and so on."""
    return [rules for turn in zip_longest(*lists) for rules in turn if rules is not None]
