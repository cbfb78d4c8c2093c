"""Translate a scenario's settings into the parameters of the protocol."""

from __future__ import annotations

from dataclasses import fields
from typing import TypeVar

from sim.protocol.adaptive_quorum import QuorumParameters
from sim.protocol.ledger import LedgerParameters
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.reputation_tracker import ReputationParameters
from sim.protocol.stake_manager import StakeParameters
from sim.protocol.state_sync.messages import PARALLEL_CHUNKS, StateSyncParameters
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import WeightParameters
from sim.scenario.hardware import hardware_of
from sim.scenario.model import Scenario
from sim.scenario.sections.state_sync import StateSyncSettings, application_bytes
from sim.world.network.stations import serialisation_ns

P = TypeVar("P")


def ledger_parameters(scenario: Scenario) -> LedgerParameters:
    """Return the rules for stake, reputation, weights, quorum levels and epochs."""
    ledger, quorum = scenario.ledger, scenario.quorum
    reputation = scenario.consensus.leader_reputation
    return LedgerParameters(
        stake=_filled(StakeParameters, ledger, ledger.slash),
        epoch_blocks=scenario.consensus.epoch_blocks,
        late_blocks=scenario.consensus.late_vote_leaders,
        uptime_gain_ppm=ledger.uptime_gain_ppm,
        max_seats=ledger.max_seats,
        max_join_ppm=ledger.max_join_ppm,
        leader_window=0 if reputation is None else reputation.blocks,
        weights=_filled(WeightParameters, scenario.weights),
        quorum=_filled(QuorumParameters, quorum, timeouts_ppm=quorum.timeouts_per_block_ppm),
        reputation=_filled(ReputationParameters, ledger.reputation),
    )


def consensus_parameters(scenario: Scenario) -> ConsensusParameters:
    """Return the consensus parameters, which are the same for all validators."""
    consensus = scenario.consensus
    return _filled(
        ConsensusParameters,
        consensus,
        timer_max_ns=consensus.longest_timer_ns,
        state_sync=_state_sync_parameters(scenario),
    )


def _state_sync_parameters(scenario: Scenario) -> StateSyncParameters:
    """Return the parameters of state sync."""
    stated = scenario.consensus.state_sync or StateSyncSettings()
    network, size = scenario.network, application_bytes(stated, scenario.agents)
    hardware = hardware_of(network, scenario.validators)
    slowest = min(each.bandwidth_bits_per_s for each in hardware)
    # All awaited chunks share the downlink. Each is also sent at the rate of one flow at most.
    lane = slowest * network.consensus_share_ppm // PPM
    queue_ns = serialisation_ns(min(PARALLEL_CHUNKS, len(hardware) - 1) * stated.chunk_bytes, lane)
    queue_ns += serialisation_ns(stated.chunk_bytes, min(lane, network.flow_limit_bits_per_s))
    return _filled(StateSyncParameters, stated, application_bytes=size, queue_ns=queue_ns)


def _filled(kind: type[P], *sections: object, **stated: object) -> P:
    """Build `kind` from the `stated` values and from the sections' fields of the same names."""
    found = {
        item.name: getattr(section, item.name)
        for section in sections
        for item in fields(kind)  # type: ignore[arg-type]
        if getattr(section, item.name, None) is not None
    }
    return kind(**found | stated)
