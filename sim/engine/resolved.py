"""Resolve a scenario for one replicate: regions, stakes, validators, attacks and rollouts.

`build.py` then connects these parts.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from sim.engine.agents.parameters import network_tables
from sim.engine.attacks.attach import TimedAttack
from sim.engine.attacks.on_agents import TimedAgentAttack, agent_attacks
from sim.engine.attacks.resolve import validator_attacks
from sim.engine.attacks.sybils import with_numbered_attackers
from sim.engine.events.loop import Loop
from sim.engine.faults.resolve import fault_injections
from sim.engine.faults.triggered import TriggeredFault, triggered_faults
from sim.engine.genesis import Census, leader_seed, ledger_of, stakes, validator_regions
from sim.engine.links.access import links_of
from sim.engine.network import ResolvedNetwork
from sim.engine.persistence import read_earlier_run
from sim.engine.programs.core import ProgramHost
from sim.engine.protocol_parameters import consensus_parameters
from sim.engine.rollouts import RolloutState, rollout_states
from sim.engine.transport.node import Node, StateMachine
from sim.engine.validators.lockstep import LockstepValidator
from sim.engine.variation import UNVARIED, Variation
from sim.faults.base import Injection
from sim.protocol.events import Started
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.replica import Replica
from sim.protocol.types import EpochParameters
from sim.protocol.validator import Validator
from sim.scenario.hardware import hardware_of
from sim.scenario.model import Scenario
from sim.scenario.notes.fault_model import fault_model_of
from sim.scenario.sections import protocols
from sim.settings.user_code.own import forget_used_files
from sim.world.chance import Chance, mix
from sim.world.crypto.costs import load_costs
from sim.world.network.stations import Cpu

_MOST_SCHEDULES = 200_000
"""The most leader schedules that are sampled to find one with the wanted first leader."""


@dataclass(frozen=True, slots=True)
class ResolvedScenario(ResolvedNetwork):
    """A resolved network with its faults, attacks and external program, ready for `build`."""

    rollouts: tuple[RolloutState, ...]
    triggered: tuple[TriggeredFault, ...]
    validator_attacks: dict[int, list[TimedAttack]]
    agent_attacks: tuple[TimedAgentAttack, ...]
    program: ProgramHost | None = None
    """What the validators share if they run an external program."""
    variation: Variation = UNVARIED

    def injections(self) -> list[Injection]:
        """Return the occurrences of the faults that take place, except those of rollouts."""
        scheduled = self.variation.injections(fault_injections(self.scenario, self.census))
        return [*scheduled, *(each for fault in self.triggered for each in fault.injections())]

    @property
    def owned(self) -> int:
        """Bitmap of the validators that an adversary controls, or may corrupt."""
        return sum(1 << node for node in self.validator_attacks)

    @property
    def honest(self) -> int:
        """Bitmap of the validators that are honest when the run begins."""
        attacks = self.validator_attacks
        lost = (node for node in attacks if not all(each.starts_honest for each in attacks[node]))
        return (1 << len(self.nodes)) - 1 & ~sum(1 << node for node in lost)


def resolve(
    scenario: Scenario, streams: Chance, variation: Variation = UNVARIED
) -> ResolvedScenario:
    """Return the components of one replicate of a scenario, before they are connected."""
    forget_used_files()
    unvaried = with_numbered_attackers(scenario, streams)
    scenario = variation.apply_to(unvaried)
    varied = variation.chance(streams)
    regions = validator_regions(scenario)
    tables = network_tables(scenario)
    genesis = stakes(scenario.validators, streams)
    past = read_earlier_run(scenario, streams.replicate)
    if past is not None:
        genesis = [account.stake for account in past.accounts][: len(genesis)]
    ledger = None
    chained = True
    program = None
    later = list[EpochParameters]()
    factory: Callable[[int], StateMachine]
    if isinstance(scenario.protocol, protocols.Creto):
        ledger = ledger_of(scenario, genesis, len(regions), past, varied)
        first = ledger.next_epoch(ledger.genesis_block).parameters
        factory = partial(Validator, parameters=consensus_parameters(scenario), ledger=ledger)
    elif isinstance(scenario.protocol, protocols.ProgramSettings):
        electorate = Electorate(genesis, leader_seed(varied), "weighted", fault_model_of(scenario))
        program = ProgramHost(scenario.protocol, electorate)
        factory = program.new_validator
        first = electorate.pinned
    else:
        by_stake = Census(regions, genesis, genesis, streams, scenario.validators.labels)
        factory = replica = _replica_factory(scenario, by_stake, varied)
        sample = replica(0)
        first = sample.electorate.pinned
        chained = sample.chained
        for number, each in enumerate(sample.electorate.later, 1):
            later.append(replace(each.pinned, epoch=number, root_height=each.height - 1))
    census = Census(regions, genesis, first.weights.weights, streams, scenario.validators.labels)
    env = Loop()
    nodes = _build_nodes(scenario, env, factory, [tables.index(region) for region in regions])
    for node in nodes:
        if tables.flow_bits_per_s is not None:
            rates = tables.flow_bits_per_s[node.region, [peer.region for peer in nodes]].tolist()
            node.links[0].limit_flows(rates, scenario.network.flow_limit_bits_per_s)
        if scenario.lockstep is not None:
            node.validator = LockstepValidator(node.validator, len(nodes), scenario.lockstep)
    rollouts = rollout_states(scenario, census)
    versions = {each.index: each.course for each in rollouts}
    begun = (e for e in rollouts if variation.begins("faults", e.index, e.settings.at_ns))
    return ResolvedScenario(
        scenario=scenario,
        streams=varied,
        env=env,
        regions=regions,
        tables=tables,
        costs=load_costs(scenario.crypto.costs, scenario.crypto.suite),
        ledger=ledger,
        chained=chained,
        first=first,
        later=tuple(later),
        census=census,
        new_state_machine=factory,
        nodes=nodes,
        rollouts=tuple(begun),
        triggered=tuple(triggered_faults(scenario, census, variation)),
        validator_attacks=validator_attacks(scenario, unvaried, census, streams, versions),
        agent_attacks=agent_attacks(scenario, tables, census, streams),
        past=past,
        program=program,
        variation=variation,
    )


def baseline_schedule(scenario: Scenario, streams: Chance) -> Callable[[int, int], int] | None:
    """Return the scheduled leader by height and view; None without a built-in chained baseline."""
    if scenario.protocol.has_epochs or protocols.is_foreign(scenario.protocol):
        return None
    scenario = with_numbered_attackers(scenario, streams)
    genesis = stakes(scenario.validators, streams)
    regions = validator_regions(scenario)
    census = Census(regions, genesis, genesis, streams, scenario.validators.labels)
    sample = _replica_factory(scenario, census, streams)(0)
    if not sample.chained:
        return None
    return lambda height, view: sample.electorate.leader(sample.rules.turn(view, height))


def _replica_factory(
    scenario: Scenario, census: Census, streams: Chance
) -> Callable[[int], Replica]:
    """Return a factory for the validators of a `Rules` protocol, with this replicate's leaders."""
    genesis = census.stakes
    rules, settings = protocols.rules_of(scenario.protocol)
    loaded = scenario.agents is not None or scenario.clients is not None
    loaded |= scenario.lockstep is not None and bool(scenario.lockstep.batches)
    beacon = leader_seed(streams)
    parameters = consensus_parameters(scenario)
    model = fault_model_of(scenario)
    later = scenario.validators.later_sets(genesis)

    def electorate_for(beacon: int) -> Electorate:
        return Electorate(genesis, beacon, parameters.leader, model, loaded=loaded, changes=later)

    electorate = electorate_for(beacon)
    if (wanted := scenario.consensus.first_leader) is not None:
        sample = Replica(0, parameters, electorate_for(beacon), rules, settings)
        sample.handle(Started(), 0)
        turn = sample.rules.turn(sample.view, sample.epoch)
        chosen = census.select(wanted, "first-leader")
        schedules = (electorate_for(mix(beacon, draw)) for draw in range(_MOST_SCHEDULES))
        found = next((each for each in schedules if each.leader(turn) in chosen), None)
        if found is None:
            raise ValueError(f"consensus.first_leader: {list(chosen)} have too little stake")
        electorate = found
    if scenario.lockstep is not None:
        electorate.order = scenario.lockstep.leaders or ()
        electorate.is_ever_busy = scenario.lockstep.is_ever_busy
    own: dict[int, dict[str, Any]] = {}
    for index, override in enumerate(protocols.overrides_of(scenario.protocol)):
        for who in census.select(override.nodes, f"protocol-override/{index}"):
            own[who] = own.get(who, settings) | protocols.stated_settings(override)
    return lambda me: Replica(me, parameters, electorate, rules, own.get(me, settings))


def _build_nodes(
    scenario: Scenario, env: Loop, factory: Callable[[int], StateMachine], regions: list[int]
) -> list[Node]:
    """Create each validator's node: its state machine from `factory`, its CPU and its links."""
    network = scenario.network
    return [
        Node(
            index,
            regions[index],
            factory(index),
            Cpu(own.consensus_workers),
            links_of(env.queue, own.bandwidth_bits_per_s, network),
        )
        for index, own in enumerate(hardware_of(network, scenario.validators))
    ]
