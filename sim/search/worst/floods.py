"""The plans in which a few identities with the minimum stake, or none, flood validators.

A flood gains from the signatures of a large network, so it is tried at full size only. The
identities flood the coming leaders, or for `isolate` the largest validator. They first send votes,
which are forged unless `consensus.shut_out` is set, and each asks for half of its victims' CPU
time. If that fails, they request blocks. If a flood costs less than one identity of the small
network, no other attack can be cheaper there, and the search ends.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.scenario.notes.exposure import genesis_stakes
from sim.settings.quantities import DURATION, SHARE
from sim.world.crypto import schemes
from sim.world.crypto.costs import load_costs

FLOODERS = (3, 6)
"""The numbers of identities that are tried. Each may take half of a victim's CPU time or uplink, so
three are the fewest that ask for more than there is."""
_IDLE_PER_VALIDATOR = 4
"""So many identities that only listen are tried for each validator."""
_REQUEST_NS = 20 * 10**6
"""The time between requests. The 14 blocks of 150 validators take 13 ms of a 6 Gbit/s uplink."""
_FASTEST_NS = 5 * 10**6
"""Volleys are at least this far apart, because every message has to be simulated."""


def flood_plans(baseline: Scenario, goal: str) -> list[dict[str, Any]]:
    """Return the floods that may reach a goal: against the CPU, and against the uplink."""
    if baseline.protocol.kind != "creto" or goal not in ("halt", "slow", "isolate"):
        return []
    votes = "forged_votes" if baseline.consensus.shut_out_ns is None else "valid_votes"
    return [{"flood": what, "aimed": goal == "isolate"} for what in (votes, "requests")]


def flood_stake_ppm(baseline: Scenario, identities: int) -> int:
    """Return the share of all stake that some new identities need, rounded up to 0.001 %."""
    own = identities * baseline.ledger.min_stake
    return -(-own * PPM // (10 * (own + sum(genesis_stakes(baseline.validators))))) * 10


def flood(baseline: Scenario, plan: Mapping[str, Any], stake_ppm: int, victim: int) -> list[Any]:
    """Return the attack by as many identities as a stake pays for, or none if it pays for none."""
    count = sum(flood_stake_ppm(baseline, k + 1) <= stake_ppm for k in range(FLOODERS[-1]))
    crypto = baseline.crypto
    costs = schemes.sizes_and_costs(baseline.signatures, load_costs(crypto.costs, crypto.suite))[1]
    work_ns = baseline.validators.count * costs.verify_ns // baseline.validators.workers.consensus
    every_ns = _REQUEST_NS if plan["flood"] == "requests" else max(_FASTEST_NS, 2 * work_ns)
    attack = {
        "kind": "peer_flood",
        "nodes": {"stake": SHARE.format(flood_stake_ppm(baseline, count)), "identities": count},
        "what": plan["flood"],
        "every": DURATION.format(every_ns // 10**6 * 10**6),
        **({"victims": {"ids": [victim]}} if plan["aimed"] else {}),
    }
    return [attack] if count else []


def stakeless_attacks(baseline: Scenario, goal: str) -> list[tuple[int, dict[str, Any]]]:
    """Return the attacks that need no stake, without `nodes`, each after its identities."""
    few = FLOODERS[0]
    stake_ppm = flood_stake_ppm(baseline, few)
    found = [(few, flood(baseline, plan, stake_ppm, 0)[0]) for plan in flood_plans(baseline, goal)]
    if found and goal != "halt":
        # Every broadcast goes to them too. They have no vote to withhold, but all are victims.
        idle = {"kind": "withhold", "what": ["votes"]}
        found.append((_IDLE_PER_VALIDATOR * baseline.validators.count, idle))
    return found
