"""Derive the limits on messages and peers from a scenario."""

from __future__ import annotations

from functools import lru_cache

from sim.engine.availability.stated import certificate_costs, certificates_of
from sim.engine.network import ResolvedNetwork
from sim.engine.protocol_parameters import consensus_parameters
from sim.protocol.limits import PEER_SHARE_PPM, Limits
from sim.protocol.messages import Proposal, Sizes, VoteMessage
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.packets import Packet
from sim.protocol.stake_manager import holdings
from sim.protocol.words import phases_of
from sim.scenario.sections.protocols import ProgramSettings, rules_of
from sim.world.crypto import schemes

_UNLIMITED_PPM = 10**12


def limits_of(resolved: ResolvedNetwork) -> Limits:
    """Return the limits that all validators of a run apply."""
    scenario = resolved.scenario
    sizes, _, _ = schemes.sizes_and_costs(scenario.signatures, resolved.costs)
    if isinstance(scenario.protocol, ProgramSettings):
        return _program_limits(consensus_parameters(scenario), len(resolved.nodes), sizes)
    clients = scenario.clients
    fair = scenario.consensus.fair_queueing
    limits = Limits(
        consensus_parameters(scenario),
        len(resolved.nodes),
        sizes._replace(inline=clients is not None and clients.batches is None),
        transaction_bytes=0 if clients is None else clients.size_bytes,
        phases=() if resolved.ledger else phases_of(rules_of(scenario.protocol)[0]),
        chained=resolved.chained,
        share_ppm=scenario.consensus.peer_share_ppm or PEER_SHARE_PPM,
        stakeless_ppm=0 if fair is None else fair.stakeless_ppm,
        members_first=bool(fair and fair.members_first),
        shut_out_ns=scenario.consensus.shut_out_ns or 0,
    )
    if certificates_of(scenario) is not None:
        added = certificate_costs(scenario, resolved.costs)
        limits.by_kind[Proposal] += added.proposal_bytes(scenario.consensus.max_block_refs)
        limits.by_kind[VoteMessage] += added.per_vote_bytes
    return limits


def strangers_of(resolved: ResolvedNetwork) -> tuple[int, ...]:
    """Return the identities that `members_first` sends nothing, since they can never vote.

    They own less than the minimum stake at genesis, and no operation moves stake to another owner.
    """
    ledger = resolved.ledger
    if ledger is None or not limits_of(resolved).members_first:
        return ()
    owned = holdings(ledger.state(ledger.genesis_block.id).books.stake)
    least = ledger.parameters.stake.min_stake
    return tuple(who for who, amount in enumerate(owned) if amount < least)


@lru_cache(maxsize=16)
def _program_limits(parameters: ConsensusParameters, count: int, sizes: Sizes) -> Limits:
    """Return limits that never bind, since a program has limits of its own, or none."""
    return Limits(parameters, count, sizes, phases=(Packet,), share_ppm=_UNLIMITED_PPM)
