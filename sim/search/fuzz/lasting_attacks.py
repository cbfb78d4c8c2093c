"""Draw scenarios in which attackers below a third never stop, to test the argument for liveness.

They have the defences of the recommended design, and meet the assumptions of
`sim/docs/model/liveness.md`: the network becomes stable, and the timer is just long enough for its
delays. The monitors `bounded_waits` and `chain_quality` then check the argument's claims.
"""

from __future__ import annotations

from sim.attacks import message_kinds as kinds
from sim.scenario.model import validate
from sim.scenario.sections.chain import Quorum
from sim.search.draws import Rng, Settings, time_text
from sim.search.fuzz import generate
from sim.search.fuzz.rule_attacks import draw_rule_attack
from sim.world.chance import Chance

LASTING_PERCENT = 10
"""The share of a campaign's scenarios that are of this kind."""
_NETWORKS = ((1, 200), (2, 600), (4, 2_600))
"""Numbers of regions, each with a `timer_base` in milliseconds that is 16 of their delays."""
_TIMERS = 16
"""The length of the stable period, in multiples of `timer_max`."""
_RECOVERY_TIMERS = 4
"""The time from the end of the faults until all have caught up, in multiples of `timer_max`."""


def is_lasting(seed: int, number: int) -> bool:
    """Return whether scenario `number` of a campaign is one whose attack never stops."""
    return Rng(Chance(seed, number).stream("fuzz/lasting")).flip(LASTING_PERCENT)


def draw_lasting(seed: int, number: int, *, of_rules: bool = False) -> Settings:
    """Return scenario `number` of `seed`. With `of_rules`, its attack is always `message_rules`."""
    attempt = 0
    while True:
        rng = Rng(Chance(seed, number).stream(f"fuzz/lasting/{attempt}"))
        drawn = _draw_scenario(rng, seed, number, of_rules=of_rules)
        if validate(drawn)[0] is not None:
            return drawn
        attempt += 1


def _draw_scenario(rng: Rng, seed: int, number: int, *, of_rules: bool) -> Settings:
    """Draw a scenario. It may be invalid, for example if two attacks conflict in one validator."""
    count = rng.pick(generate.SIZES)
    everyone = list(range(count))
    regions, base_ms = rng.pick(_NETWORKS)
    longest_ms = base_ms * rng.pick((1, 1, 2))
    drawn: Settings = generate.heading(rng, seed, number) | {
        "network": dict(generate.LINKS),
        "validators": {"count": count, "placement": list(generate.REGIONS[:regions])},
        "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"},
        "quorum": {"adaptive": False},
        "consensus": _consensus(rng, base_ms, longest_ms),
        "expect": [{"safety": "held"}],
    }
    carried: list[str] = []
    if rng.flip(15):
        # Clients' batches cost far less to simulate than agents, and follow the same rules.
        batches = {"certificates": {"signatures": {"kind": "bls"}}}
        drawn["clients"] = {"rate": f"{4_000 // base_ms} /s", "batches": batches}
        carried = [kinds.BATCH, kinds.ACKNOWLEDGEMENT, kinds.BATCH_CERTIFICATE]
    stable_ms = 0
    if rng.flip(25):
        heal_ms = max(1_000, 3 * base_ms)
        drawn["faults"] = generate.faults(rng, everyone, heal_ms)
        stable_ms = heal_ms + _RECOVERY_TIMERS * longest_ms + generate.MOVE_MS
    drawn["consensus"]["stable_from"] = time_text(stable_ms)
    drawn["duration"] = time_text(stable_ms + _TIMERS * longest_ms)
    most = Quorum().fault_model().tolerated(count)
    bad = rng.some(everyone, rng.pick((1, most, most)), most)
    # A delay in an attack may outlast two timers.
    span_ms = max(1_000, 6 * longest_ms)
    if of_rules or rng.flip(60):
        others = [who for who in everyone if who not in bad]
        drawn["adversaries"] = [draw_rule_attack(rng, bad, others, span_ms, carried)]
    else:
        drawn["adversaries"] = _shipped_attacks(rng, bad, everyone, span_ms)
    for attack in drawn["adversaries"]:
        del attack["end"]
    return drawn


def _consensus(rng: Rng, base_ms: int, longest_ms: int) -> Settings:
    """Sample a `consensus` section with the given timers and the liveness mitigations enabled."""
    consensus: Settings = {
        "timer_base": time_text(base_ms),
        "timer_max": time_text(longest_ms),
        "min_block_interval": time_text(longest_ms // 2),
        "epoch_blocks": rng.pick((6, 14, 1_000)),
        "leader_seed": "vrf",
        "fair_queueing": {"members_first": True},
        "shut_out": "10 s",
        "ask_to_return": True,
    }
    if rng.flip(50):
        consensus["leader_reputation"] = {"blocks": rng.pick((2, 5, 20))}
    if rng.flip(30):
        consensus["leader"] = "reshuffled"
    elif consensus["epoch_blocks"] == 6:
        consensus["leader_seed"] = "hash_chain"
    return consensus


def _shipped_attacks(rng: Rng, bad: list[int], everyone: list[int], span_ms: int) -> list[Settings]:
    # Twins cut the network, and a corruption takes over validators beyond the third.
    names = {*generate.ATTACKS, *generate.RANGES["attacks"]} - {"twins", "adaptive_corruption"}
    return generate.attacks(rng, bad, everyone, span_ms, rng.some(sorted(names), 1, 3))
