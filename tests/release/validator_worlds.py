"""Worlds of validators: epochs and quorum levels, attacks, faults, other protocols, signatures."""

from __future__ import annotations

from typing import Any

from tests.release.world import EAST, VIRGINIA, WEST, World, during

ALONE = "faults/rolling_upgrade"
"""Twelve validators in three regions, no agents."""
QUIET: dict[str, Any] = {"duration": "3 s", "faults": [], "quorum": {"liveness_guard": True}}
VIOLATED = [{"safety": "violated"}]


def owned(kind: str, *nodes: int, **settings: Any) -> dict[str, Any]:
    """Write an attack by some validators."""
    return {"kind": kind, "nodes": {"ids": list(nodes)}, **settings}


def one_attack_each() -> list[dict[str, Any]]:
    """Return every attack by validators on the main protocol, in one scenario of 32 of them."""
    some = {"ids": [30, 31]}
    whens: list[dict[str, Any]] = [
        {"probability": "50 %"},
        {"heights": {"from": 2, "to": 6}},
        {"views": {"from": 2}},
        {"epochs": {"to": 3}},
        {"phase": "view_change"},
        {"level": {"at_least": 0, "at_most": 1}},
        {"reputation": "10 %"},
    ]
    attacks = [
        *(owned("silent", 10 + i, when=when) for i, when in enumerate(whens)),
        owned("withhold", 0, what=["proposals", "timeouts"], victims=some, end="980 ms"),
        owned("selective_send", 1, reach="50 %"),
        owned("equivocate", 2, twin_share="10 %"),
        owned("double_vote", 3),
        owned("twins", 4, sides=[{"ids": [29]}, {"ids": [28]}], cut=False, end="500 ms"),
        owned("twins", 5, turn="300 ms", start="600 ms", end="900 ms"),
        owned("delay_proposals", 6, amount="10 ms"),
        owned("lazy_vote", 7, amount="10 ms", blind=True),
        owned("censor", 8, validators=some, refuse_votes=True),
        owned("invalid_signature_flood", 9, every="100 ms", signatures=2, victims=some),
        owned("timeout_spam", 17, repeats=2, ahead=1),
        owned("attendance_theft", 18, victims=some),
        owned("evidence_suppression", 19, protected=some),
        owned("sleeper", 20, then="equivocate", until_reputation="90 %", until_height=5),
        owned("level_then_silence", 21, 22, provokers=1, level=1),
        owned("adaptive_corruption", 23, 24, budget=1, delay="10 ms", mobile=False),
        owned("stake_grinding", 25, tries=2),
        owned("long_range", 26, victims=some, start="500 ms"),
        owned("hide_certificate", 27),
        owned("invented_history", 28, start="500 ms"),
    ]
    # As one coalition they would spare each other, and leave too few victims.
    return [attack | {"coalition": f"group{place}"} for place, attack in enumerate(attacks)]


def one_fault_each() -> list[dict[str, Any]]:
    """Return every fault of validators, links and places, in one scenario of 24 validators."""
    short = {"since": "300 ms", "until": "1200 ms"}
    soon = {"kind": "exponential", "mean": "200 ms"}
    rare = {"kind": "weibull", "scale": "300 ms", "shape": 0.6}
    west, east, rest = {"regions": [WEST]}, {"zones": [f"{EAST}/1"]}, {"providers": ["az"]}

    def some(kind: str, *nodes: int, **more: Any) -> dict[str, Any]:
        return during(kind, **short, nodes={"ids": list(nodes)}, **more)

    return [
        {
            "kind": "crash",
            "nodes": {"ids": [0, 5]},
            "at": "0 s",
            "every": rare,
            "lasting": soon,
            "strikes": "each",
        },
        some("amnesia_crash", 10),
        during("slow_node", **short, nodes={"zone": f"{WEST}/1"}, factor=2),
        during("throttle", **short, nodes={"provider": "az"}, bandwidth_left="50 %"),
        during("partition", **short, groups=[east], one_way=True, flap="90 ms"),
        during("link_loss", **short, **{"from": west, "to": east}, probability="5 %"),
        during("link_delay", **short, between=[west, rest], amount="5 ms"),
        during("link_duplication", **short, **{"from": {"ids": [1]}}, probability="30 %"),
        during("link_reordering", **short, to={"ids": [2]}, within="10 ms"),
        during("link_corruption", **short, **{"from": {"ids": [3]}}, probability="30 %"),
        during("zone_outage", "1200 ms", "1600 ms", zones=[f"{EAST}/2"], cut_off=True),
        during("region_outage", "1700 ms", "2 s", regions=[EAST]),
        during("provider_outage", "2100 ms", "2300 ms", providers=["az"]),
        some("clock_skew", 12, ahead="1 s", rate=1.1),
        some("clock_skew", 13, behind="1 s"),
        some("slow_disk", 14, write="5 ms"),
        some("failing_disk", 15, share="50 %"),
        some("full_disk", 16),
        some("kms_outage", 17),
        some("kms_throttle", 18, 19, quota="20 /s", burst=2, per="region", delay="1 ms"),
    ]


VALIDATOR_WORLDS: dict[str, World] = {
    "epochs_and_levels": World(
        "million_agents",
        {
            "duration": "4 s",
            "validators": {
                "count": 14,
                "placement": {WEST: 5, EAST: 5, VIRGINIA: 4},
                "stake": {"kind": "lognormal", "median": 1_000_000, "sigma": 0.5},
                "candidates": {"placement": {WEST: 1}},
            },
            "consensus": {"timer_base": "1 s", "epoch_blocks": 6},
            "quorum": {"window_epochs": 1, "cooldown_epochs": 1, "byzantine": ["1 %", "90 %"]},
            "operations": [
                {"kind": "register", "validator": 14, "amount": 1_000_000, "at": "500 ms"},
                {"kind": "top_up", "validator": 2, "amount": 500_000, "at": "700 ms"},
                {"kind": "unbond", "validator": 3, "amount": 100_000, "at": "900 ms"},
            ],
            "agents.count": 400,
            "adversaries": [owned("double_vote", 5, start="400 ms")],
        },
        (
            "operations_committed",
            "offenders_punished",
            "stake_slashed",
            "level_ups",
            "level_downs",
            "messages_delivered",
        ),
    ),
    "levels_swept": World(
        ALONE,
        {
            **QUIET,
            "duration": "2 s",
            "replicates": 2,
            "consensus.dissemination": {"kind": "tree", "fanout": 3},
            "weights": {"combine": "stake_multiplied", "cap": "12 %"},
            "validators.stake": {"kind": "zipf", "largest": 10_000_000, "exponent": 0.5},
            "adversaries": [{"kind": "silent", "nodes": {"lightest": "22 %"}, "start": "500 ms"}],
            "sweep": {"grid": {"quorum.initial_level": [0, 1, 2]}},
        },
        ("blocks_committed", "epochs", "level_max", "timeouts"),
    ),
    "attacks_by_validators": World(
        ALONE,
        {
            **QUIET,
            "duration": "1500 ms",
            "expect": VIOLATED,
            "validators": {"count": 32, "placement": {WEST: 16, EAST: 16}},
            "consensus.timer_base": "400 ms",
            "adversaries": one_attack_each(),
        },
        ("forks", "offenders_accused", "timeouts", "rejections reason=invalid_signature"),
    ),
    "history_split": World(
        "drills/one_history_gives_way",
        {
            "duration": "11 s",
            "expect": VIOLATED,
        },
        ("violations monitor=agreement", "forks event=reconciled", "evidence event=accused"),
    ),
    "faults_of_validators": World(
        ALONE,
        {
            **QUIET,
            "validators": {"count": 24, "placement": {WEST: 10, EAST: 10, VIRGINIA: 4}},
            "consensus.dissemination": {"kind": "gossip", "fanout": 6},
            "consensus.timer_base": "300 ms",
            "network.rules": [
                {"kind": "delay", "from": {"ids": [4]}, "amount": "3 ms", "probability": "50 %"},
                {"kind": "drop", "to": {"ids": [4]}, "probability": "5 %", "end": "1 s"},
            ],
            "faults": one_fault_each(),
        },
        (
            "blocks_committed",
            "timeouts",
            "traffic reason=link_rule",
            "rejections reason=invalid_signature",
            "rejections reason=not_persisted",
            "rejections reason=disk_full",
            "rejections reason=not_signed",
        ),
    ),
    "rollouts": World(
        "clouds/canary_with_safety_bug",
        {
            "seed": 2,
            "duration": "10 s",
            "sweep": {
                "grid": {
                    "faults.0.strategy": [
                        {"kind": "canary", "share": "25 %", "bake": "7 s", "wave": 3},
                        {"kind": "blue_green"},
                        {"kind": "rolling", "wave": 2, "pause": "1 s"},
                    ]
                }
            },
        },
        ("rollouts_aborted", "validators_reached", "violations monitor=agreement"),
    ),
    "protocols": World(
        "baselines/side_by_side",
        {
            "duration": "2 s",
            "network.delays": {"kind": "normal", "mean": "20 ms", "deviation": "3 ms"},
            "faults": [during("crash", "800 ms", "1200 ms", nodes={"ids": [1]})],
        },
        ("blocks_committed", "consensus_bytes"),
    ),
    "hotstuff_forked": World(
        "baselines/hotstuff_silence", {"duration": "3 s"}, ("blocks_committed",)
    ),
    "signatures_real": World(
        "smoke",
        {
            "duration": "1 s",
            "agents.count": 40,
            "crypto.signatures": "real",
            "adversaries": [
                owned(
                    "invalid_signature_flood",
                    3,
                    every="100 ms",
                    signatures=2,
                    victims={"ids": [0, 1]},
                )
            ],
        },
        ("blocks_committed", "rejections reason=invalid_signature"),
    ),
    "recorded_window": World(
        "thousand_agents",
        {
            "duration": "2 s",
            "operations": [],
            "faults": [],
            "adversaries": [],
            "agents.count": 200,
            "record": {
                "detail": "rounds",
                "sample": "50 %",
                "window": {"from": "700 ms", "to": "1100 ms"},
            },
        },
        ("messages outcome=delivered", "samples kind=message"),
    ),
}
