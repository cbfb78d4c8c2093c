"""The networks on which rules are searched: validators with a load, and the attackers among them.

The attackers are the smallest validators. The small copy keeps their share of the voting weight, so
they lead as seldom and count as little as at full size.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Any

from sim.answers.errors import Unworkable
from sim.answers.valid import valid_scenario
from sim.attacks.message_rules import MessageRules
from sim.attacks.rule_settings import MessageRule
from sim.attacks.sybils import Sybils
from sim.engine.faults.resolve import members_of
from sim.engine.genesis import census_of
from sim.faults.kinds import Crash
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.geography import peer_source
from sim.scenario.model import Scenario
from sim.scenario.notes.fault_model import fault_model_of
from sim.scenario.sections.validators import DEALT_STAKES
from sim.search.worst.networks import full_network, shrink_validators, with_load_of
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION, RATE, SHARE
from sim.settings.selection import RunningVersion
from sim.world.chance import Chance

Rules = tuple[MessageRule, ...]
NO_RULES: Rules = (MessageRule(action="pass"),)
FEW = 3
"""The search begins with at most so many attackers. Three can serve a third of the peers each."""
_SMALL = 7
"""The validators of the small copy. Attackers with little weight come on top of as many."""
_LITTLE_PPM = 150_000
_AGENTS_EACH = 100
_AGENTS_LOAD = {"transactions": {"arrivals": {"kind": "poisson", "rate": "0.3 /s"}}}
_OF_POPULATION = ("gateways", "sessions", "access", "directory", "failover")
_TRANSACTIONS_PER_TIMER = 100
"""The load of the clients that a scenario without transactions gets."""
PROBING = {"spacing": "even", "costs": None}
"""Clients that only measure the wait: they add neither noise nor work to what an attack causes."""
_OF_RUN = ("seed", "adversaries")
BY_STAKE_ALONE = {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"}


@dataclass(frozen=True, slots=True)
class LoadedNetwork:
    """Validators with a load. Some of them carry out `message_rules`, so far without any rule."""

    plain: dict[str, Any]
    baseline: Scenario
    attackers: int
    stake_ppm: int
    weight_ppm: int
    is_cut: bool = False
    """Whether the only attacker has less stake than the scenario gives it."""

    @classmethod
    def of(cls, plain: dict[str, Any], attackers: Sequence[int]) -> LoadedNetwork:
        """Return the network in which some validators attack. They must be the lightest ones."""
        alone = valid_scenario(plain)
        census = census_of(alone, Chance(alone.seed, 0))
        stake_ppm = _share_ppm(census.stakes, attackers)
        weight_ppm = _share_ppm(census.weights, attackers)
        nodes: dict[str, Any] = {"ids": sorted(attackers)}
        if isinstance(alone.validators.stake, DEALT_STAKES):
            nodes = {"lightest": SHARE.format(weight_ppm)}
        attack = {"kind": "message_rules", "nodes": nodes, "rules": to_plain(NO_RULES)}
        plain = {**plain, "adversaries": [attack]}
        return cls(plain, valid_scenario(plain), len(attackers), stake_ppm, weight_ppm)

    @classmethod
    def as_stated(cls, scenario: Scenario, index: int) -> LoadedNetwork:
        """Return the network with the attackers and settings of one of a scenario's own attacks."""
        own = scenario.adversaries[index]
        assert isinstance(own, MessageRules)
        census = census_of(scenario, Chance(scenario.seed, 0))
        is_later = isinstance(own.nodes, Sybils | RunningVersion)
        attackers = () if is_later else members_of(scenario, census, index)
        if not attackers or max(attackers) >= scenario.validators.count:
            raise Unworkable("the attackers are not genesis validators")
        attack = to_plain(replace(own, rules=NO_RULES))
        if not isinstance(scenario.validators.stake, DEALT_STAKES):
            # A random selection would draw other validators for the crash.
            attack["nodes"] = {"ids": sorted(attackers)}
        plain = {**with_load(scenario), "adversaries": [attack]}
        stake_ppm = _share_ppm(census.stakes, attackers)
        weight_ppm = _share_ppm(census.weights, attackers)
        baseline = valid_scenario({**plain, "duration": DURATION.format(scenario.duration_ns)})
        return cls(plain, baseline, len(attackers), stake_ppm, weight_ppm)

    @property
    def count(self) -> int:
        return self.baseline.validators.count

    @property
    def timer_ns(self) -> int:
        return self.baseline.consensus.timer_base_ns

    @property
    def is_led_by_attackers(self) -> bool:
        """Whether the attackers are named as the first leader."""
        first = self.plain.get("consensus", {}).get("first_leader")
        return bool(first == self.plain["adversaries"][0]["nodes"])

    def led_by_attackers(self) -> LoadedNetwork:
        """Return the network in which an attacker is the first leader."""
        first = {"first_leader": self.plain["adversaries"][0]["nodes"]}
        plain = {**self.plain, "consensus": self.plain.get("consensus", {}) | first}
        return replace(self, plain=plain, baseline=valid_scenario(plain))

    def under(self, rules: Rules | None, seed: int, duration_ns: int) -> Scenario:
        """Return the scenario in which the attackers follow some rules, or crash for None."""
        attack = self.baseline.adversaries[0]
        assert isinstance(attack, MessageRules)
        scenario = replace(self.baseline, seed=seed, duration_ns=duration_ns)
        if rules is None:
            nodes: Any = attack.nodes
            return replace(scenario, faults=(Crash(kind="crash", nodes=nodes, at_ns=0),))
        return replace(scenario, adversaries=(replace(attack, rules=rules),))

    def plain_under(self, rules: Rules, seed: int, duration_ns: int) -> dict[str, Any]:
        """Return the YAML values of the scenario that `under` gives."""
        attack = {**self.plain["adversaries"][0], "rules": to_plain(rules)}
        values = {key: value for key, value in self.plain.items() if key not in _OF_RUN}
        run = {"seed": seed, "duration": DURATION.format(duration_ns)}
        return {**run, **values, "adversaries": [attack]}


def _share_ppm(amounts: Sequence[int], validators: Sequence[int]) -> int:
    return -(-sum(amounts[who] for who in validators) * PPM // sum(amounts))


def has_transactions(scenario: Scenario) -> bool:
    """Return whether a scenario's clients or agents submit transactions."""
    agents = scenario.agents
    return scenario.clients is not None or bool(agents and agents.workload.transactions)


def with_load(scenario: Scenario) -> dict[str, Any]:
    """Return the YAML values of a scenario's validators and load. A light load replaces none."""
    plain = {"seed": scenario.seed, **deepcopy(full_network(scenario).plain)}
    if has_transactions(scenario):
        return with_load_of(scenario, plain)
    rate_nhz = _TRANSACTIONS_PER_TIMER * SECOND_NS**2 // scenario.consensus.timer_base_ns
    return plain | {"clients": {"rate": _rate_text(rate_nhz), **PROBING}}


def _rate_text(rate_nhz: int) -> str:
    return RATE.format(max(1, rate_nhz // 10**6) * 10**6)


def tolerated_ppm(scenario: Scenario) -> int:
    """Return the largest share of the weight that a scenario's protocol claims to tolerate."""
    # Exactly at the limit, the rounding of weights can leave the others without a quorum.
    return fault_model_of(scenario).tolerated(PPM) - 1


def _lightest_first(weights: Sequence[int]) -> list[int]:
    members = [who for who, weight in enumerate(weights) if weight]
    return sorted(members, key=weights.__getitem__)


def with_attackers(scenario: Scenario, count: int) -> LoadedNetwork:
    """Return a scenario's network in which so many of the smallest validators attack."""
    plain = with_load(scenario)
    census = census_of(valid_scenario(plain), Chance(scenario.seed, 0))
    return LoadedNetwork.of(plain, _lightest_first(census.weights)[:count])


def attacked_networks(scenario: Scenario, stake_ppm: int | None) -> list[LoadedNetwork]:
    """Return a scenario's network under each group of attackers that is tried, the smallest first.

    With a stake, they are the smallest validators that fit into it. Without one, they are a few,
    and then as many as the protocol tolerates.
    """
    plain = with_load(scenario)
    census = census_of(valid_scenario(plain), Chance(scenario.seed, 0))
    order = _lightest_first(census.weights)

    def fitting(amounts: Sequence[int], share_ppm: int) -> int:
        counts = range(1, len(order))
        return sum(_share_ppm(amounts, order[:count]) <= share_ppm for count in counts)

    if stake_ppm is None:
        most = fitting(census.weights, tolerated_ppm(scenario))
        counts = [count for count in sorted({min(FEW, most), most}) if count]
        return [LoadedNetwork.of(plain, order[:count]) for count in counts]
    if count := fitting(census.stakes, stake_ppm):
        return [LoadedNetwork.of(plain, order[:count])]
    # No validator is so small, so the smallest one gives up the rest of its stake.
    amounts = list(census.stakes)
    amounts[order[0]] = (sum(amounts) - amounts[order[0]]) * stake_ppm // (PPM - stake_ppm)
    if scenario.validators.file is not None or amounts[order[0]] < scenario.least_stake:
        return []
    plain["validators"]["stake"] = {"kind": "listed", "amounts": amounts}
    return [replace(LoadedNetwork.of(plain, order[:1]), is_cut=True)]


def small_copy(full: LoadedNetwork) -> LoadedNetwork:
    """Return a copy with few validators and agents, or `full` if it has few or a graph of peers."""
    baseline = full.baseline
    is_little = full.weight_ppm < _LITTLE_PPM
    attackers = min(full.attackers, FEW if is_little else 2)
    count = _SMALL + attackers * is_little
    plain = deepcopy({key: v for key, v in full.plain.items() if key != "adversaries"})
    has_graph = peer_source(baseline.consensus.dissemination) is not None
    if full.count <= _SMALL + FEW or has_graph or full.weight_ppm > PPM // 2:
        if not _thin_agents(plain, baseline, full.count):
            return full
        plain["adversaries"] = full.plain["adversaries"]
        return replace(full, plain=plain, baseline=valid_scenario(plain))
    honest = (PPM - full.weight_ppm) // (count - attackers)
    amounts = [max(1, full.weight_ppm // attackers)] * attackers + [honest] * (count - attackers)
    shrink_validators(plain, baseline, [100 * amount for amount in amounts])
    if baseline.protocol.has_weight_formula:
        # The stakes of the copy are its voting weights.
        plain["weights"] = BY_STAKE_ALONE
        limits = ("max_stake", "max_seats")
        ledger = {key: v for key, v in plain.get("ledger", {}).items() if key not in limits}
        plain["ledger"] = ledger | {"min_stake": 1}
    _thin_agents(plain, baseline, count)
    if baseline.clients is not None and baseline.clients.rate_nhz:
        plain["clients"]["rate"] = _rate_text(baseline.clients.rate_nhz * count // full.count)
    try:
        return LoadedNetwork.of(plain, range(attackers))
    except Unworkable:
        return full  # Some setting needs the validators that the copy lacks.


def _thin_agents(plain: dict[str, Any], baseline: Scenario, validators: int) -> bool:
    """Replace many agents by a few that only send transactions. Return whether there were many."""
    if baseline.agents is None or baseline.agents.count <= _AGENTS_EACH * validators:
        return False
    agents = {key: value for key, value in plain["agents"].items() if key not in _OF_POPULATION}
    agents["placement"] = list(baseline.agents.placement.regions)
    plain["agents"] = agents | {"count": _AGENTS_EACH * validators, "workload": _AGENTS_LOAD}
    return True
