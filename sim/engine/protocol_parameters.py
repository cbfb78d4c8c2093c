"""Translate a scenario's settings into the parameters of the protocol."""

from __future__ import annotations

from dataclasses import fields
from typing import TypeVar

from sim.faults.places import in_place
from sim.protocol.adaptive_quorum import QuorumParameters, StabilityParameters
from sim.protocol.ledger import LedgerParameters
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.reputation_tracker import ReputationParameters
from sim.protocol.stake_manager import OFFENCES, StakeParameters
from sim.protocol.state_sync.messages import PARALLEL_CHUNKS, StateSyncParameters
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import WeightParameters
from sim.scenario.custom_rules import fork_rule, quorum_rule, weight_rule
from sim.scenario.hardware import hardware_of
from sim.scenario.model import Scenario
from sim.scenario.sections.state_sync import StateSyncSettings, application_bytes
from sim.scenario.sizing import served_blocks
from sim.world.network.stations import serialisation_ns

P = TypeVar("P")
_DECAY_STEPS = 100
"""A half-life that is stated as a time has at least this many steps of decay, and fewer than twice
as many. A step in each of a million epochs would be smaller than the 1 ppm in which scores move."""


def ledger_parameters(scenario: Scenario) -> LedgerParameters:
    """Return the rules for stake, reputation, weights, quorum levels and epochs."""
    ledger = scenario.ledger
    reputation = scenario.consensus.leader_reputation
    away = None if reputation is None else reputation.suspended
    unbonding = _epochs(scenario, ledger.unbonding_ns) or ledger.unbonding_epochs
    return LedgerParameters(
        stake=_build(StakeParameters, ledger, ledger.slash, unbonding_epochs=unbonding),
        epoch_blocks=scenario.consensus.epoch_blocks,
        late_blocks=scenario.consensus.late_vote_leaders,
        uptime_gain_ppm=ledger.uptime_gain_ppm,
        max_seats=ledger.max_seats,
        max_join_ppm=ledger.max_join_ppm,
        leader=scenario.consensus.leader,
        leader_window=0 if reputation is None else reputation.blocks,
        suspended=tuple(in_place(away, scenario.validators.regions())) if away else (),
        seed_by_vrf=scenario.consensus.leader_seed == "vrf",
        secret_leaders=scenario.consensus.leader_seed == "hash_chain",
        weights=_build(WeightParameters, scenario.weights, rule=weight_rule(scenario.weights.rule)),
        quorum=quorum_parameters(scenario),
        reputation=_reputation_parameters(scenario),
    )


def quorum_parameters(scenario: Scenario) -> QuorumParameters:
    """Return the rules by which the quorum level changes."""
    quorum = scenario.quorum
    return _build(
        QuorumParameters,
        quorum,
        rule=quorum_rule(quorum.rule),
        timeouts_ppm=quorum.timeouts_per_block_ppm,
        window_epochs=_epochs(scenario, quorum.window_ns) or quorum.window_epochs,
        cooldown_epochs=_epochs(scenario, quorum.cooldown_ns) or quorum.cooldown_epochs,
        stability=quorum.stability and _build(StabilityParameters, quorum.stability),
    )


def level_by_stability(scenario: Scenario, absent_ppm: int) -> int:
    """Return the highest quorum level that the stability score demands with `absent_ppm` away."""
    stability = quorum_parameters(scenario).stability
    if stability is None or scenario.quorum.adaptive is False:
        return 0
    # Absent validators count in the mean uptime up to and including the epoch that takes them
    # below the limit for a vote.
    lowest_ppm = (scenario.weights.min_uptime_ppm or 0) * (PPM - scenario.ledger.uptime_gain_ppm)
    level = stability.level(PPM - absent_ppm + absent_ppm * lowest_ppm // PPM**2)
    return min(level, scenario.quorum.top_level)


def _reputation_parameters(scenario: Scenario) -> ReputationParameters:
    """Return the ledger's reputation parameters, with the half-life converted to epochs."""
    rules = scenario.ledger.reputation
    half_life = _epochs(scenario, rules.half_life_ns)
    every = max(1, half_life // _DECAY_STEPS)
    offences = OFFENCES if rules.penalties else ()
    return _build(
        ReputationParameters,
        rules,
        half_life_epochs=half_life // every or rules.half_life_epochs,
        decay_every_epochs=every,
        penalties_ppm=tuple((kind, getattr(rules.penalties, f"{kind}_ppm")) for kind in offences),
    )


def _epochs(scenario: Scenario, period_ns: int | None) -> int:
    """Return the number of epochs that cover a period, or 0 if the period is not stated."""
    block_ns = scenario.ledger.block_time_ns
    if period_ns is None or block_ns is None:
        return 0
    return -(-period_ns // (block_ns * scenario.consensus.epoch_blocks))


def consensus_parameters(scenario: Scenario) -> ConsensusParameters:
    """Return the consensus parameters, which are the same for all validators."""
    consensus = scenario.consensus
    return _build(
        ConsensusParameters,
        consensus,
        timer_max_ns=consensus.longest_timer_ns,
        store_blocks=served_blocks(scenario),
        leader_window=consensus.leader_reputation.blocks if consensus.leader_reputation else 0,
        fork_rule=fork_rule(consensus.fork_choice),
        sync_by_weight=consensus.fair_queueing is not None,
        state_sync=_state_sync_parameters(scenario),
    )


def _state_sync_parameters(scenario: Scenario) -> StateSyncParameters:
    """Return the parameters of state sync."""
    stated = scenario.consensus.state_sync or StateSyncSettings()
    network = scenario.network
    size = application_bytes(stated, scenario.agents)
    hardware = hardware_of(network, scenario.validators)
    slowest = min(each.bandwidth_bits_per_s for each in hardware)
    # All awaited chunks share the downlink. Each is also sent at the rate of one flow at most.
    lane = slowest * network.consensus_share_ppm // PPM
    queue_ns = serialisation_ns(min(PARALLEL_CHUNKS, len(hardware) - 1) * stated.chunk_bytes, lane)
    queue_ns += serialisation_ns(stated.chunk_bytes, min(lane, network.flow_limit_bits_per_s))
    return _build(StateSyncParameters, stated, application_bytes=size, queue_ns=queue_ns)


def _build(kind: type[P], *sections: object, **stated: object) -> P:
    """Build `kind` from the `stated` values and from the sections' fields of the same names."""
    found = {
        item.name: getattr(section, item.name)
        for section in sections
        for item in fields(kind)  # type: ignore[arg-type]
        if getattr(section, item.name, None) is not None
    }
    return kind(**found | stated)
