"""Run the attacks that need no search: the scenario's own, and a cut of its graph of peers.

The scenario's own attack runs as it is stated, so the search never answers with a higher price. If
it succeeds, it is run without the scenario's faults and other events, to find those that it needs.
"""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass, replace
from functools import reduce
from operator import getitem
from typing import Any

from sim.attacks.base import OwnAttack, ValidatorAttack
from sim.attacks.message_rules import MessageRules
from sim.engine.attacks.sybils import with_numbered_attackers
from sim.engine.faults.resolve import members_of
from sim.engine.genesis import census_of
from sim.protocol.units import PPM
from sim.scenario.geography import peers_of
from sim.scenario.model import Scenario, validate
from sim.scenario.notes.fault_model import fault_model_of
from sim.scenario.selections import load_tables
from sim.search.worst.halting import halting_gap_ns
from sim.search.worst.networks import omitted_parts, stated_values
from sim.search.worst.strategy import Strategy
from sim.search.worst.trial import AttackOutcome, Job
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION
from sim.settings.selection import RunningVersion
from sim.world.chance import Chance
from sim.world.load_tables import read_load

Conditions = dict[str, list[dict[str, Any]]]
"""What happens in a scenario besides the attacks by validators, by the key that lists it."""
_EVENTS = ("faults", "operations", "network.rules")
_NOT_OF_RUN = ("title", "question", "expect")


@dataclass(frozen=True, slots=True)
class GivenAttack:
    """An attack by named validators, and its outcome under the scenario's own seed."""

    how: str
    """What it is, in a sentence."""
    plain: dict[str, Any]
    """The YAML values of the scenario, without those of the outcome's proof."""
    stake_ppm: int
    identities: int
    is_seated: bool
    """Whether some attackers are validators from the start."""
    validators: int
    outcome: AttackOutcome
    judged_as: str
    """The goal of the search, or `halt`, which is also a slowdown and may be a denial."""
    conditions: Conditions


class GivenAttacks:
    """The runs of those attacks. The attributes hold the finished ones, should the time run out."""

    def __init__(self, scenario: Scenario, goal: str, strategy: Strategy) -> None:
        self._scenario = scenario
        self._goal = goal
        self._strategy = strategy
        self.own: GivenAttack | None = None
        self._cut: GivenAttack | None = None

    @property
    def tried(self) -> list[GivenAttack]:
        return [each for each in (self.own, self._cut) if each is not None]

    def run(self) -> None:
        """Run the scenario's own attack, and then cut its graph of peers."""
        self._run_own_attack()
        self._cut_graph()

    @property
    def lacks_own(self) -> bool:
        """Whether the scenario has an attack by validators whose run was skipped or did not end."""
        has_own = any(isinstance(each, ValidatorAttack) for each in self._scenario.adversaries)
        return has_own and self.own is None

    def _run_own_attack(self) -> None:
        """Run the scenario's own validator attack, if it can be priced, and store it in `own`."""
        goal = self._goal
        scenario = self._scenario
        attacks = [each for each in scenario.adversaries if isinstance(each, ValidatorAttack)]
        # Validators that an attack corrupts or a rollout reaches have no price in stake.
        is_bought = not any(a.corrupts or isinstance(a.nodes, RunningVersion) for a in attacks)
        if not attacks or not is_bought or goal == "censor":
            return
        self._strategy.status("running the scenario's own attack")
        if goal != "deny" and not _may_need_agents(scenario):
            scenario = replace(scenario, agents=None)
        self.own = self._run_as_stated(scenario, goal)
        if goal in ("slow", "deny") and not self.own.outcome.reached:
            # A halt that comes late in the run spoils only a small part of it.
            halt = self._run_as_stated(scenario, "halt")
            self.own = halt if halt.outcome.reached else self.own
        if self.own.outcome.reached:
            self._strategy.own_until_ns = scenario.duration_ns
            self._drop_needless_conditions(self.own, _values_to_rerun(scenario))

    def _drop_needless_conditions(self, own: GivenAttack, plain: dict[str, Any]) -> None:
        """Leave out what the attack succeeds without: all conditions at once, or else each one."""
        entries = [(key, entry) for key, listed in own.conditions.items() for entry in listed]
        singles = [[each] for each in entries] if len(entries) > 1 else []
        for dropped in [entries, *singles]:
            if not own.conditions:
                return
            self._strategy.status("running the scenario's own attack without its faults")
            fewer = _without(plain, dropped)
            scenario, _ = validate(fewer)
            if scenario is None:
                continue
            found = self._run_as_stated(scenario, own.judged_as)
            if found.outcome.reached and found.stake_ppm <= own.stake_ppm:
                self.own = own = found
                plain = fewer

    def _run_as_stated(self, scenario: Scenario, goal: str) -> GivenAttack:
        """Run the scenario's attacks unchanged, and judge them against `goal`."""
        how = "This is the scenario's own attack."
        if sections := [key for key in omitted_parts(scenario) if key not in _EVENTS]:
            how += f" It runs with the scenario's {' and '.join(sections)}."
        job, plain = self._job(scenario, goal), _values_to_rerun(scenario)
        for path, table in load_tables(scenario.agents, scenario.clients):
            if not table.repeat and read_load(table).edges_ns[-1] < job.scenario.duration_ns:
                reduce(getitem, map(str, path), plain)["repeat"] = True
                how += f" While a halt is being confirmed, the load in {table.short_name} repeats."
        found = self._judge_attack(how, job, plain)
        return replace(found, conditions=_helping_conditions(scenario))

    def _job(self, scenario: Scenario, goal: str) -> Job:
        """Return the run that follows a scenario to its end, and a stall beyond that."""
        strategy = self._strategy
        until_ns = scenario.duration_ns
        length = strategy.full.epoch_blocks
        job = Job(
            scenario=scenario, goal=goal, blocks=1 << 62, epoch_blocks=length, until_ns=until_ns
        )
        if goal == "halt":
            halt_ns = halting_gap_ns(scenario)
            return replace(job, scenario=replace(scenario, duration_ns=until_ns + halt_ns))
        if goal == "slow":
            baseline = replace(job, scenario=replace(scenario, adversaries=()), goal="calm")
            blocks = strategy.runs.outcomes([baseline])[0].height
            return replace(job, blocks=min(blocks, max(1, blocks // 2)), baseline_ns=until_ns // 2)
        return job

    def _cut_graph(self) -> None:
        """Silence the fewest validators without which no part of the graph has a quorum."""
        strategy = self._strategy
        request = strategy.request
        full = strategy.full
        baseline = replace(full.baseline, seed=self._scenario.seed)
        graph = peers_of(baseline.consensus.dissemination, baseline.validators)
        if graph is None or "seats" not in request.powers or request.goal not in ("halt", "slow"):
            return
        from sim.analysis.cuts import smallest_cut  # It loads SciPy.

        strategy.status("searching for a cut of the peer graph")
        weights = census_of(baseline, Chance(baseline.seed, 0)).weights
        quorum = fault_model_of(baseline, baseline.quorum.initial_level).quorum(sum(weights))
        cut = smallest_cut(graph.to_undirected(), weights, quorum, of_nodes=True)
        attack = {"kind": "silent", "nodes": {"ids": [] if cut is None else list(cut.members)}}
        if cut is not None and cut.members and (attacked := full.under([attack], baseline.seed)):
            how = "The attackers go silent, so no component of the peer graph has a quorum."
            self._cut = self._judge_attack(how, strategy.job(full, attacked), attacked.plain)

    def _judge_attack(self, how: str, job: Job, plain: dict[str, Any]) -> GivenAttack:
        """Run an attack's job, and return its outcome with its cost in stake and identities."""
        (outcome,) = self._strategy.runs.outcomes([job])
        if outcome.proof and outcome.ended_ns < job.until_ns:
            # What the scenario has scheduled for later is no error in the shorter one.
            whole_ns = job.scenario.shortened_from_ns or job.until_ns
            plain = {**plain, "shortened_from": DURATION.format(whole_ns)}
        count = job.scenario.validators.count
        stake_ppm, members = _attackers(job.scenario)
        is_seated = members[0] < count
        cost = stake_ppm, len(members), is_seated, count
        return GivenAttack(how, plain, *cost, outcome, judged_as=job.goal, conditions={})


def _values_to_rerun(scenario: Scenario) -> dict[str, Any]:
    return {key: value for key, value in stated_values(scenario).items() if key not in _NOT_OF_RUN}


def _helping_conditions(scenario: Scenario) -> Conditions:
    """Return the scenario's faults, link rules, operations and non-validator attacks by key."""
    lists = {
        "faults": scenario.faults,
        "network.rules": scenario.network.rules,
        "operations": scenario.operations,
        "adversaries": [a for a in scenario.adversaries if not isinstance(a, ValidatorAttack)],
    }
    return {key: [to_plain(each) for each in listed] for key, listed in lists.items() if listed}


def _without(plain: dict[str, Any], dropped: list[tuple[str, dict[str, Any]]]) -> dict[str, Any]:
    """Return the YAML values of a scenario without some entries, each with the key of its list."""
    fewer = deepcopy(plain)
    for key, entry in dropped:
        section, _, name = key.rpartition(".")
        (fewer[section] if section else fewer)[name].remove(entry)
    return fewer


def _may_need_agents(scenario: Scenario) -> bool:
    """Return whether an attack may act through the agents, or another section depends on them."""
    others = scenario.faults or scenario.compliance or scenario.clouds
    return bool(others) or any(
        isinstance(each, OwnAttack | MessageRules) or not isinstance(each, ValidatorAttack)
        for each in scenario.adversaries
    )


def _attackers(scenario: Scenario) -> tuple[int, list[int]]:
    """Return the attackers' share of all stake with what they add to it, and their ids."""
    streams = Chance(scenario.seed, 0)
    scenario = with_numbered_attackers(scenario, streams)
    census = census_of(scenario, streams)
    attacks = enumerate(scenario.adversaries)
    places = [index for index, each in attacks if isinstance(each, ValidatorAttack)]
    members = sorted({who for index in places for who in members_of(scenario, census, index)})
    own = (each for each in scenario.operations if each.validator in members)
    added = sum(each.amount for each in own if each.kind in ("register", "top_up"))
    held = added + sum(census.stakes[who] for who in members if who < len(census.stakes))
    return -(-held * PPM // (added + sum(census.stakes))), members
