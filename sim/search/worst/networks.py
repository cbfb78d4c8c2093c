"""The two networks of a search: the scenario's validators alone, and a small copy of them.

The copy keeps what decides the price of an attack. Its mean stake and minimum stake are the
original's, so a share of the stake buys the same share of the identities. The limit on seats
shrinks with the number of validators, and the cap on weight grows with each validator's share.
On raw scores, each validator's reputation and uptime count for all those that it stands for.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import MISSING, dataclass, fields, replace
from itertools import pairwise
from typing import Any

from sim.answers.valid import valid_scenario
from sim.engine.genesis import stakes
from sim.protocol.units import PPM
from sim.scenario.demand import busiest_times
from sim.scenario.formats.defaults import DEFAULTS
from sim.scenario.geography import peer_source
from sim.scenario.model import Scenario, validate
from sim.scenario.notes.estimate import view_s
from sim.scenario.sections.chain import Weights
from sim.scenario.sections.protocols import LIGHT_CLIENTS, may_idle
from sim.scenario.selections import load_tables
from sim.scenario.stakes import genesis_stakes
from sim.scenario.sybils import evenly, groups_of, honest_stake, seats_taken, stakes_of
from sim.search.worst.plans import CORRUPTS, EVERYBODY, VICTIM, AttackSpace, Plan
from sim.settings.fields import is_settings, to_plain, yaml_key
from sim.settings.quantities import DURATION, SHARE
from sim.world.chance import Chance

EPOCH_BLOCKS = 14
"""The longest epoch of the small network, and what counts as an epoch in protocols without any."""
IDENTITIES_PER_VALIDATOR = 2
"""A plan registers at most this many identities for each validator, which bounds its cost."""
_KEPT = ("name", "network", "validators", "consensus", "protocol", "weights", "quorum", "ledger")
_LEFT_OUT = ("agents", "clients", "faults", "operations", "clouds", "compliance", "start_from")
_OF_ANY_NUMBER = (
    *("workers", "fsync", "parallel_verification", "process"),
    *("initial_reputation", "initial_uptime"),
)
"""The keys of `validators` that suit any number of them."""
_LONGEST = "365 d"
_NOTABLE_STAKE = 0.0005
"""A smaller difference between two shares of the stake does not show in a printed price."""


@dataclass(frozen=True, slots=True)
class BaselineNetwork:
    """Validators without load or attacks. `plain` has only what differs from defaults."""

    plain: dict[str, Any]
    baseline: Scenario

    @classmethod
    def of(cls, plain: dict[str, Any]) -> BaselineNetwork:
        why = "cannot simulate the validators alone"
        return cls(plain, valid_scenario({**plain, "duration": _LONGEST}, why))

    @property
    def count(self) -> int:
        return self.baseline.validators.count

    @property
    def epoch_blocks(self) -> int:
        baseline = self.baseline
        return baseline.consensus.epoch_blocks if baseline.protocol.has_epochs else EPOCH_BLOCKS

    @property
    def epoch_ns(self) -> int:
        """About how long a fault-free epoch takes, in whole milliseconds."""
        return max(1, round(1000 * self.epoch_blocks * view_s(self.baseline))) * 10**6

    @property
    def outage(self) -> str:
        """The region whose outage was granted, if any."""
        return str(self.plain["faults"][0]["regions"][0]) if self.baseline.faults else ""

    def with_outage(self, region: str) -> BaselineNetwork:
        """Return the network in which a region fails once new identities have registered."""
        at = DURATION.format(self.epoch_ns)
        outage = {"kind": "region_outage", "regions": [region], "at": at}
        return self.of(self.plain | {"faults": [outage]})

    def with_peers(self, count: int) -> BaselineNetwork:
        """Return the network with some identities that connect to it, but never register."""
        placement = dict(Counter(evenly(self.baseline.validators.regions(), count)))
        validators = self.plain["validators"] | {"candidates": {"placement": placement}}
        return replace(self, plain=self.plain | {"validators": validators}) if count else self

    @property
    def epochs_to_join(self) -> int:
        """The further epochs that `ledger.max_join` needs to let half of the weight in."""
        join_ppm = self.baseline.ledger.max_join_ppm
        return -(-PPM // 2 // join_ppm) if join_ppm else 0

    @property
    def epochs_to_lead(self) -> int:
        """The epochs in which a newcomer votes before it can be drawn as a leader."""
        return int(newcomers_lead_late(self.baseline))

    def identities(self, plan: Plan, stake_ppm: int) -> int:
        """Return how many identities a plan makes of a stake; 0 if it cannot pay for one."""
        genesis = genesis_stakes(self.baseline.validators)
        least_stake = self.baseline.least_stake

        def affordable(honest: int) -> int:
            return honest * stake_ppm // ((PPM - stake_ppm) * least_stake)

        most = min(affordable(sum(genesis)), IDENTITIES_PER_VALIDATOR * self.count)
        if plan["size/place"] == "seats":
            seats = range(min(most, self.count - 2), 0, -1)
            most = next((k for k in seats if affordable(honest_stake(genesis, k)) >= k), 0)
        # Fewer identities than this would lose weight to the cap, and a second move needs its own.
        is_capped = self.baseline.protocol.has_weight_formula
        fewest = stake_ppm // self.baseline.weights.cap_ppm + 1 if is_capped else 1
        if max_stake := self.baseline.ledger.max_stake:
            fewest = max(fewest, affordable(sum(genesis)) * least_stake // max_stake + 1)
        fewest += plan["second/by"] not in ("nobody", "all")
        return min(most, max(fewest, int(most * plan["size/split"])))

    def under_attack(
        self, space: AttackSpace, plan: Plan, stake_ppm: int, seed: int
    ) -> AttackedNetwork | None:
        """Return the network under a plan, or None if the plan is impossible with this stake."""
        genesis = stakes(self.baseline.validators, Chance(seed, 0))
        count = self.identities(plan, stake_ppm)
        taken = seats_taken(genesis, count) if plan["size/place"] == "seats" else []
        victim = max((i for i in range(self.count) if i not in taken), key=genesis.__getitem__)
        regions = list(dict.fromkeys(self.baseline.validators.regions()))
        aims = {VICTIM: {"ids": [victim]}, EVERYBODY: {"regions": regions}}
        attacks = space.adversaries(plan, stake_ppm, count, aims) if count else None
        if attacks is None:
            return None
        if plan.get(CORRUPTS) and space.corruption is not None:
            # A chain that stalls in the first epoch would never let the newcomers in.
            attacks.append({**space.corruption, "when": {"epochs": {"from": 2}}})
        return self.under(attacks, seed, victim)

    def under(
        self, attacks: list[dict[str, Any]], seed: int, victim: int = 0
    ) -> AttackedNetwork | None:
        """Return the network with some attacks, or None if a scenario may not state them.

        Identities without a seat count as impossible too, since their stake would be no price.
        """
        plain = {**self.plain, "seed": seed, "adversaries": attacks}
        scenario, _ = validate({"duration": _LONGEST, **plain})
        if scenario is None or (scenario.protocol.has_ledger and _lacks_seats(scenario)):
            return None
        return AttackedNetwork(plain, scenario, victim)


@dataclass(frozen=True, slots=True)
class AttackedNetwork:
    """A network under attack, as plain values and as a scenario, and the validator aimed at."""

    plain: dict[str, Any]
    scenario: Scenario
    victim: int

    def stake_held(self, stated: float) -> float:
        """Return a stated share of the stake, or the notably larger one that whole units make."""
        groups = groups_of(self.scenario.adversaries)
        genesis = stakes(self.scenario.validators, Chance(self.scenario.seed, 0))
        own = sum(map(sum, stakes_of(groups, genesis).values()))
        honest = honest_stake(genesis, sum(each.identities for each in groups if each.seated))
        held = own / (own + honest)
        return held if held > stated + _NOTABLE_STAKE else stated


def _lacks_seats(scenario: Scenario) -> bool:
    """Return whether an attacker's identity holds less than the minimum stake."""
    by_group = stakes_of(groups_of(scenario.adversaries), genesis_stakes(scenario.validators))
    return any(min(amounts) < scenario.ledger.min_stake for amounts in by_group.values())


def newcomers_lead_late(design: Scenario) -> bool:
    """Return whether leaders are drawn by the weights of the previous epoch."""
    return design.consensus.leader_seed in ("vrf", "hash_chain")


def full_network(scenario: Scenario, *, is_forked: bool = False) -> BaselineNetwork:
    """Return the validators of a scenario, with its links, protocol and ledger.

    Protocols without a ledger get light clients if they would idle, or if the network
    `is_forked`. Without transactions, both copies of a leader may propose the same block.
    """
    given = stated_values(scenario)
    plain = {key: given[key] for key in (*_KEPT, "crypto", "signatures") if key in given}
    for section, key in (
        ("network", "rules"),
        ("validators", "candidates"),
        ("crypto", "signatures"),
    ):
        plain.get(section, {}).pop(key, None)
    if may_idle(scenario.protocol) or (is_forked and not scenario.protocol.has_ledger):
        plain["clients"] = to_plain(LIGHT_CLIENTS)
    return BaselineNetwork.of({key: value for key, value in plain.items() if value != {}})


def with_load_of(scenario: Scenario, plain: dict[str, Any]) -> dict[str, Any]:
    """Return YAML values with a scenario's agents or clients in place of any light clients.

    The search chooses how long its runs last, so a load table that ends is held at its peak.
    """
    if not all(table.repeat for _, table in load_tables(scenario.agents, scenario.clients)):
        scenario = busiest_times(scenario)[0].scenario
    given = stated_values(scenario)
    load = {key: given[key] for key in ("agents", "clients", "request_deadline") if key in given}
    return {key: value for key, value in plain.items() if key != "clients"} | load


def omitted_parts(scenario: Scenario) -> list[str]:
    """Return the parts of a scenario that the search does not simulate."""
    found = [key for key in _LEFT_OUT if getattr(scenario, key)]
    return found + (["network.rules"] if scenario.network.rules else [])


def least_stake_ppm(design: Scenario, identities: int) -> int:
    """Return the share of all stake that some new identities need, rounded up to 0.001 %."""
    own = identities * design.ledger.min_stake
    return -(-own * PPM // (10 * (own + sum(genesis_stakes(design.validators))))) * 10


def largest_region(scenario: Scenario) -> str:
    """Return the region with the most stake."""
    held = Counter[str]()
    dealt = stakes(scenario.validators, Chance(scenario.seed, 0))
    for region, stake in zip(scenario.validators.regions(), dealt, strict=False):
        held[region] += stake
    return held.most_common(1)[0][0]


def loses_graph(full: BaselineNetwork, small: BaselineNetwork) -> bool:
    """Return whether the small network lacks the graph of peers that the full one has."""
    has_graph = peer_source(full.baseline.consensus.dissemination) is not None
    return has_graph and peer_source(small.baseline.consensus.dissemination) is None


def small_network(full: BaselineNetwork, count: int) -> BaselineNetwork:
    """Return a copy with at most `count` validators and short epochs, or `full` if it is such."""
    baseline = full.baseline
    plain = {key: dict(v) if isinstance(v, dict) else v for key, v in full.plain.items()}
    consensus = plain.setdefault("consensus", {})
    shortest = max(EPOCH_BLOCKS, baseline.consensus.late_vote_leaders + 3)
    if full.epoch_blocks > shortest:
        consensus["epoch_blocks"] = shortest
    members = sorted(s for s in genesis_stakes(baseline.validators) if s >= baseline.least_stake)
    if len(members) <= count:
        return BaselineNetwork.of(plain) if full.epoch_blocks > shortest else full
    consensus.pop("dissemination", None)
    plain.get("protocol", {}).pop("overrides", None)
    bounds = [rank * len(members) // count for rank in range(count + 1)]
    means = [sum(members[a:b]) // (b - a) for a, b in pairwise(bounds)]
    # Neighbours share a region, so large and small stakes alternate.
    amounts = [means[-1 - rank // 2] if rank % 2 else means[rank // 2] for rank in range(count)]
    shrink_validators(plain, baseline, amounts)
    if baseline.protocol.has_weight_formula:
        cap_ppm = min(PPM, baseline.weights.cap_ppm * len(members) // count)
        plain.setdefault("weights", {})["cap"] = SHARE.format(cap_ppm)
    if baseline.weights.combine == "raw_scores":
        plain["weights"] |= _scaled_scores(baseline.weights, len(members) / count)
    if baseline.ledger.max_seats is not None:
        plain["ledger"]["max_seats"] = max(
            4, round(baseline.ledger.max_seats * count / len(members))
        )
    return BaselineNetwork.of(plain)


def shrink_validators(plain: dict[str, Any], baseline: Scenario, amounts: list[int]) -> None:
    """Replace the validators in a network's YAML values by a few with the given stakes."""
    validators = {key: v for key, v in plain["validators"].items() if key in _OF_ANY_NUMBER}
    validators |= {"count": len(amounts), "stake": {"kind": "listed", "amounts": amounts}}
    if baseline.validators.file is None:
        validators["placement"] = dict(Counter(evenly(baseline.validators.regions(), len(amounts))))
    else:
        plain.get("network", {}).pop("delays", None)
    plain["validators"] = validators
    plain.get("consensus", {}).pop("first_leader", None)


def _scaled_scores(weights: Weights, factor: float) -> dict[str, str]:
    """Return the three shares of the weight if reputation and uptime count `factor` times."""
    whole = weights.stake_ppm + factor * (PPM - weights.stake_ppm)
    stake = round(weights.stake_ppm * PPM / whole)
    uptime = min(PPM - stake, round(factor * weights.uptime_ppm * PPM / whole))
    shares = {"stake": stake, "reputation": PPM - stake - uptime, "uptime": uptime}
    return {key: SHARE.format(ppm) for key, ppm in shares.items()}


def stated_values(settings: Any) -> dict[str, Any]:
    """Return the plain values of settings, without those that loading would fill in again."""
    chosen = []
    if isinstance(settings, Scenario):
        chosen = [each.steps for each in DEFAULTS if each.key not in (settings.defaulted or ())]
        settings = replace(settings, defaulted=None)
    plain = to_plain(settings)
    found = {}
    for item in fields(settings):
        key = yaml_key(item.name)
        value = getattr(settings, item.name)
        default = item.default if item.default_factory is MISSING else item.default_factory()
        if key in plain and (value != default or key == "kind"):
            # Only the sections are completed from their own class's defaults when they are read.
            is_section = isinstance(settings, Scenario) and is_settings(type(value))
            found[key] = stated_values(value) if is_section else plain[key]
    for section, *inner in chosen:
        # If it were left out, such a value might get another default than that of its class.
        if not inner:
            found.setdefault(section, plain[section])
        elif inner[0] in plain.get(section, ()):
            found.setdefault(section, {})[inner[0]] = plain[section][inner[0]]
    return found
