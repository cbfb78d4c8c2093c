"""Generate random scenarios. Scenario k is a function of the seed and of k.

This is swarm testing: each scenario first enables a random subset of the features and then draws
their settings, because a feature that is always enabled hides the bugs that need it disabled
(Groce, Zhang, Eide, Chen, Regehr, "Swarm testing", ISSTA 2012). Ranges that depend on no other
setting are in `ranges.yaml`.

Every scenario has two phases. Until it heals, any faults and attacks may occur. After that there
are none, and the chain must commit.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal
from pathlib import Path
from typing import Any

from sim.protocol.pacemaker import LONGEST_TIMER
from sim.scenario.model import validate
from sim.scenario.sections.chain import Quorum
from sim.scenario.sections.script import SomeNumbers
from sim.search.draws import STEP_MS, Rng, Settings, milliseconds, time_text
from sim.search.fuzz.deployment import add_retransmission, add_users, backoff_ms
from sim.search.fuzz.options import (
    OUTAGE_MS,
    add_design_options,
    add_jail_limit,
    add_long_outage,
    add_published_rules,
    draw_options,
)
from sim.search.fuzz.rule_attacks import add_rule_attack
from sim.settings.document import read_document
from sim.settings.quantities import DURATION
from sim.world.chance import Chance

FEATURES = (
    "absence",
    "adversaries",
    "agents",
    "amnesia",
    "crypto",
    "dissemination",
    "epochs",
    "faults",
    "ledger",
    "levels",
    "operations",
    "regions",
    "rules",
    "stakes",
    "weights",
)
RARE = {"absence": 15, "agents": 20, "amnesia": 20, "crypto": 20}
"""The percentage of scenarios in which each of these features is enabled. For others it is 50."""
ALL_NEEDED = (
    "adversaries",
    "amnesia",
    "dissemination",
    "ledger",
    "levels",
    "operations",
    "stakes",
    "weights",
)
"""The features that are disabled if a validator stays down for good.

They could silence other validators, give the absent one more than a third of the weight, or make it
a relay.
"""
OVER_BUDGET_PERCENT = 15
"""The share of scenarios in which more weight may equivocate than two quorums have in common."""
PLANLESS_PERCENT = 15
"""The share of the scenarios with adversaries in which all of them use `any_message`."""
FLIGHT_PERCENT = 15
"""The share of otherwise honest scenarios in which an offender tries to withdraw its stake."""
REGIONS = ("aws:us-gov-west-1", "aws:us-gov-east-1", "aws:eu-central-1", "aws:ap-southeast-2")
SIZES = (4, 4, 4, 5, 6, 7, 7, 7, 8, 10, 10, 13)
STAKE = 1_000_000
LINKS: Settings = {"bandwidth": "1 Gbit/s", "connections": None}
"""The network of a random scenario. Its bounds on liveness assume that a link is usable as soon as
it heals, and that no congestion window delays a view. `add_retransmission` lifts that."""
TIMERS_MAX = 4
"""The number of maximal view timers within which commits must resume after the network heals.

One timer is running when the network heals, one is needed to agree on a view, and two are for
leaders that have not caught up yet.
"""
ABSENT_TIMERS = 6
"""Extra timers if a leader stays down: for its own view, and the view whose votes it collects."""
MOVE_MS = 3_000
"""Extra time for the first commit after healing, for block sync, three views and slow regions."""
ATTEMPTS = 200
"""The number of invalid draws after which a user's classes count as the cause."""

_FILE = Path(__file__).with_name("ranges.yaml")
_ranges = read_document(_FILE.read_text(encoding="utf-8"), _FILE.name, [])
assert _ranges is not None
RANGES: Settings = _ranges.plain()


def draw(seed: int, number: int, custom: Settings | None = None) -> Settings:
    """Return scenario `number` of `seed` as plain YAML values, with its expectations.

    A scenario within the protocol's fault tolerance expects safety, and a commit within a bound
    after it has healed. One beyond it expects a safety violation, which may or may not occur; all
    other invariants must still hold in it. `custom` has the sections with a user's rules, as from
    `custom_rules`. Raises ValueError if no scenario is valid with them.
    """
    options = draw_options(seed, number)
    for attempt in range(ATTEMPTS):
        rng = Rng(Chance(seed, number).stream(f"fuzz/scenario/{attempt}"))
        on = _features(rng, custom or {})
        drawn = _draw_scenario(rng, seed, number, on, options)
        add_users(drawn, seed, number)
        for section, keys in (custom or {}).items():
            drawn[section] = drawn[section] | keys if section == "consensus" else keys
        scenario, findings = validate(drawn)
        if scenario is not None:
            return drawn
    raise ValueError(f"cannot generate a valid random scenario: {findings[0][1]}")


def _features(rng: Rng, custom: Settings) -> list[str]:
    """Draw the features of a scenario, which include those that its custom rules need."""
    on = [name for name in FEATURES if rng.flip(RARE.get(name, 50))]
    if custom.keys() & {"weights", "quorum"}:
        # These rules act when an epoch ends, and may leave no quorum if a validator stays down.
        on = [*(name for name in on if name != "absence"), "epochs"]
    return [*on, "stakes"] if "weights" in custom else on


def _draw_scenario(
    rng: Rng, seed: int, number: int, on: list[str], options: Sequence[str]
) -> Settings:
    """Draw a scenario. It may be invalid, for example if two attacks conflict in one validator."""
    over = rng.flip(OVER_BUDGET_PERCENT)
    count = rng.pick(SIZES)
    heal_ms = rng.time_ms(1_500, 6_000)
    everyone = list(range(count))
    absent = list[Settings]()
    if "absence" in on and not over:
        on = [name for name in on if name not in ALL_NEEDED]
        absent = [absence(rng, everyone, heal_ms)]
    consensus = _consensus(rng, on, count, over=over)
    outage = "long_outage" in options and not (over or absent)
    if outage:
        # Blocks must come quickly although a leader is down, or the outage would miss too few.
        consensus |= {"timer_base": "300 ms", "timer_max": "600 ms", "min_block_interval": "50 ms"}
        heal_ms += OUTAGE_MS
    if absent:
        consensus["leader"] = "reshuffled"
    if over and "epoch_blocks" in consensus:
        consensus["epoch_blocks"] = max(consensus["epoch_blocks"], _long_enough(consensus, heal_ms))
    timer_max_ms = milliseconds(consensus["timer_max"])
    within_ms = (TIMERS_MAX + ABSENT_TIMERS * len(absent)) * timer_max_ms + MOVE_MS
    drawn: Settings = heading(rng, seed, number) | {
        "duration": time_text(heal_ms + within_ms + 1_000),
        "network": dict(LINKS),
        "validators": _validators(rng, on, count),
        "consensus": consensus,
    }
    if "weights" in on:
        drawn["weights"] = _weights(rng)
    for feature, section in RANGES["sections"].items():
        if feature in on:
            drawn |= rng.fill(section)
    if "rules" in on:
        drawn["network"]["rules"] = rules(rng, everyone, heal_ms)
    _faults_and_attacks(rng, on, drawn, everyone, heal_ms, over=over)
    if absent:
        drawn["quorum"] = {"liveness_guard": True}
        drawn["faults"] = absent + drawn.get("faults", [])
        if rng.flip(50):
            rule, crash = _unheard(rng, everyone, heal_ms)
            drawn["network"].setdefault("rules", []).append(rule)
            drawn["faults"].append(crash)
    if "operations" in on:
        drawn["operations"] = _operations(rng, drawn["validators"], heal_ms + within_ms)
    if "agents" in on or (over and consensus.get("on_safety_violation") and rng.flip(70)):
        drawn["agents"] = _agents(rng, drawn["validators"]["placement"])
    if not (over or absent or {"adversaries", "amnesia"} & set(on)) and rng.flip(FLIGHT_PERCENT):
        _fleeing_offender(rng, drawn, everyone, heal_ms)
    live = {"commit_within": time_text(within_ms), "after": time_text(heal_ms)}
    drawn["expect"] = [{"safety": "violated"}] if over else [{"safety": "held"}, {"liveness": live}]
    if outage:
        drawn.setdefault("quorum", {"liveness_guard": True})
        add_long_outage(rng, drawn, heal_ms, Quorum().fault_model().tolerated(count))
    add_design_options(rng, drawn, options, members_fixed=bool(absent))
    if "published_rules" in options and not absent:
        add_published_rules(rng, drawn, RANGES["published_rules"])
    if "max_downtime_loss" in options:
        add_jail_limit(rng, drawn)
    add_rule_attack(drawn, seed, number)
    add_retransmission(drawn, seed, number, heal_ms)
    return drawn


def heading(rng: Rng, seed: int, number: int) -> Settings:
    """Return the header of a random scenario: its name, title, question and seed."""
    return {
        "name": f"fuzz_{seed}_{number}",
        "title": f"Scenario {number} of seed {seed}",
        "question": "Does an invariant break?",
        "seed": rng.whole(1, 10**6),
    }


def heals_in_time(plain: Mapping[str, Any]) -> bool:
    """Return True if a scenario leaves the network enough time after everything has healed.

    All faults and attacks must end, except that one validator may stay down. After that, and after
    the start of the liveness expectation, there must be time for the view timers and for block
    sync, and before that for any retransmissions. Only then is it fair to require commits and
    convictions.
    """
    faults = plain.get("faults", ())
    absent = [fault for fault in faults if _is_absence(fault)] if _can_spare_one(plain) else []
    ends = [item.get("until") for item in faults if item not in absent]
    ends += [item.get("end") for item in plain.get("adversaries", ())]
    ends += [item.get("end") for item in plain["network"].get("rules", ())]
    ends += _script_ends(plain["lockstep"]) if "lockstep" in plain else []
    if None in ends or len(absent) > 1:
        return False
    healed_ms = max(map(milliseconds, [*ends, *(fault["at"] for fault in absent)]), default=0)
    retransmits = plain["network"].get("connections") is not None
    usable_ms = healed_ms + backoff_ms(healed_ms) * retransmits
    timers = TIMERS_MAX + ABSENT_TIMERS * len(absent)
    consensus = plain["consensus"]
    longest_ms = milliseconds(consensus.get("timer_max", "0 s"))
    longest_ms = longest_ms or LONGEST_TIMER * milliseconds(consensus["timer_base"])
    needed_ms = timers * longest_ms + MOVE_MS
    live = next((c["liveness"] for c in plain["expect"] if "liveness" in c), None)
    if live is None:
        return milliseconds(plain["duration"]) >= usable_ms + needed_ms
    asked_ms, within_ms = (milliseconds(live.get(k, "0 s")) for k in ("after", "commit_within"))
    return healed_ms <= asked_ms and within_ms >= needed_ms + max(0, usable_ms - asked_ms)


def _script_ends(lockstep: Mapping[str, Any]) -> list[str | None]:
    """Return when each scripted rule that may hinder honest senders ends; None if it does not."""
    round_ns = DURATION.parse(lockstep["round"])
    ends = list[str | None]()
    for rule in lockstep.get("script", ()):
        if "from" not in rule or not set(rule["from"]) <= set(lockstep.get("byzantine", ())):
            honest_from = lockstep.get("honest_from", lockstep["rounds"] + 1)
            rounds = SomeNumbers().parse(rule.get("round", honest_from - 1))
            last = max(rounds.listed, default=rounds.highest)
            end = None if last is None else last + 1 + rule.get("rounds", 0)
            ends.append(None if end is None else DURATION.format(end * round_ns))
    return ends


def _can_spare_one(plain: Mapping[str, Any]) -> bool:
    """Return True if the remaining validators form a quorum whichever one is down."""
    consensus = plain["consensus"]
    guarded = plain.get("quorum") in ({"liveness_guard": True}, {"adaptive": False})
    guarded = guarded and "dissemination" not in consensus
    if plain.get("protocol", {}).get("kind", "creto") != "creto":
        guarded = consensus.get("leader") == "round_robin"
    equal = not {"adversaries", "ledger", "operations", "weights"} & set(plain)
    return guarded and equal and "stake" not in plain["validators"]


def _is_absence(fault: Mapping[str, Any]) -> bool:
    """Return True if a fault crashes one validator and never restarts it."""
    for_good = fault["kind"] == "crash" and "until" not in fault
    return for_good and "at" in fault and len(fault["nodes"].get("ids", ())) == 1


def _long_enough(consensus: Settings, heal_ms: int) -> int:
    """Return an epoch length with which a fork can complete at most one epoch before the healing.

    If the two sides are apart for longer, they exchange proofs of an epoch in which nobody has
    equivocated. The offence lies in an earlier epoch, which no validator examines. This is a known
    limit of the protocol, and `tests/fuzz/known` has an example.
    """
    return heal_ms * 2 // (3 * milliseconds(consensus["min_block_interval"])) + 1


def _consensus(rng: Rng, on: list[str], count: int, *, over: bool) -> Settings:
    """Sample a `consensus` section that uses the features named in `on`."""
    base_ms = rng.pick((300, 400, 600, 1_000))
    consensus: Settings = {
        "timer_base": time_text(base_ms),
        "timer_max": time_text(base_ms * rng.pick((1, 2, 4))),
        "min_block_interval": time_text(rng.pick((50, 100, 100, 150, 200))),
    }
    if rng.flip(40):
        consensus["timer_backoff"] = rng.pick((1, Decimal("1.2"), 2))
    if rng.flip(40):
        consensus["leader"] = "reshuffled"
    late = rng.whole(0, 3)
    if "epochs" in on:
        consensus |= {"epoch_blocks": rng.whole(late + 3, 20), "late_vote_leaders": late}
    if "dissemination" in on and count > 4:
        way = rng.pick(("tree", "gossip"))
        least = 2 if way == "tree" else 3
        fanout = rng.whole(least, count - 1)
        consensus["dissemination"] = {"kind": way, "fanout": fanout}
        if way == "tree" and fanout >= count - 2:  # Such a tree would be all but a star.
            consensus["dissemination"] = {"kind": "coded", "chunks": 2 * count}
    if rng.flip(10):
        consensus |= {"sync_blocks": rng.whole(1, 4)}
    if over and rng.flip(70):
        consensus["on_safety_violation"] = "reconcile"
    return consensus


def _validators(rng: Rng, on: list[str], count: int) -> Settings:
    """Sample a `validators` section of `count` validators that uses the features in `on`."""
    regions = rng.some(REGIONS, 2, 3) if "regions" in on else [rng.pick(REGIONS[:2])]
    validators: Settings = {"count": count, "placement": regions}
    if "stakes" in on:
        validators["stake"] = rng.pick(
            (
                {"kind": "zipf", "largest": 4 * STAKE, "exponent": Decimal("0.5")},
                {"kind": "lognormal", "median": STAKE, "sigma": Decimal("0.4")},
                {"kind": "listed", "amounts": [rng.whole(1, 8) * STAKE for _ in range(count)]},
            )
        )
    if "operations" in on and rng.flip(60):
        validators["candidates"] = {"placement": {regions[0]: rng.whole(1, 3)}}
    return validators


def _weights(rng: Rng) -> Settings:
    """Sample the voting weight rule: its stake, reputation and uptime shares, cap and formula."""
    stake = rng.pick((20, 40, 60, 80))
    reputation = rng.pick((0, 10, 20))
    return {
        "stake": f"{stake} %",
        "reputation": f"{reputation} %",
        "uptime": f"{100 - stake - reputation} %",
        "cap": f"{rng.pick((15, 20, 34, 100))} %",
        "combine": rng.pick(("additive", "stake_multiplied")),
    }


def _faults_and_attacks(
    rng: Rng, on: list[str], drawn: Settings, everyone: list[int], heal_ms: int, *, over: bool
) -> None:
    """Draw faults and attacks. At most a third of the validators attack, unless `over` is set."""
    count = len(everyone)
    broken = faults(rng, everyone, heal_ms) if "faults" in on else []
    most = Quorum().fault_model().tolerated(count)
    if over:
        # With 40 % or more, both sides of a partition can commit at the lowest quorum level, where
        # 2q - 1 is 34 %.
        bad = rng.some(everyone, -(-2 * count // 5), count - 2)
        if rng.flip(75):
            drawn["adversaries"] = split(rng, bad, everyone, heal_ms)
        else:
            drawn["adversaries"] = attacks(rng, bad, everyone, heal_ms, SIGN_TWICE)
    elif "adversaries" in on:
        bad = rng.some(everyone, 1, most)
        planless = rng.flip(PLANLESS_PERCENT)
        kinds = [*ATTACKS, *RANGES["attacks"]]
        kinds = ["any_message"] if planless else rng.some(sorted(kinds), 1, 5)
        drawn["adversaries"] = attacks(rng, bad, everyone, heal_ms, kinds)
    else:
        bad = rng.some(everyone, 1, most)
    if "amnesia" in on:
        broken.append(amnesia(rng, bad[: rng.whole(1, len(bad))], heal_ms))
    if broken:
        drawn["faults"] = broken


def _operations(rng: Rng, validators: Settings, end_ms: int) -> list[Settings]:
    """Draw up to four staking operations, some of which the ledger will refuse."""
    count = validators["count"]
    found = list[Settings]()
    later = sum(validators.get("candidates", {"placement": {}})["placement"].values())
    for _ in range(rng.whole(1, 4)):
        kind = rng.pick(("unbond", "top_up", "unjail", "register"))
        who = rng.whole(0, count - 1)
        if kind == "register":
            if not later:
                continue
            who = rng.whole(count, count + later - 1)
        asked: Settings = {"kind": kind, "validator": who, "at": time_text(rng.time_ms(0, end_ms))}
        if kind != "unjail":
            asked["amount"] = rng.pick((STAKE // 10, STAKE // 2, STAKE))
        found.append(asked)
    return found


def _fleeing_offender(rng: Rng, drawn: Settings, everyone: list[int], heal_ms: int) -> None:
    """Draw a validator that unbonds and votes twice, in epochs so short that evidence is late."""
    who = rng.pick(everyone)
    start_ms = rng.time_ms(200, heal_ms // 2)
    window = {"start": time_text(start_ms), "end": time_text(heal_ms)}
    drawn["consensus"] |= {"epoch_blocks": rng.whole(3, 5), "late_vote_leaders": 0}
    drawn["adversaries"] = [{"kind": "double_vote", "nodes": {"ids": [who]}, **window}]
    at = time_text(start_ms - rng.time_ms(0, 200))
    unbond = {"kind": "unbond", "validator": who, "at": at, "amount": STAKE // 2}
    drawn.setdefault("operations", []).append(unbond)


def _agents(rng: Rng, regions: list[str]) -> Settings:
    """Draw a few dozen agents of one region that submit transactions."""
    rate = rng.pick(("1 /s", "5 /s"))
    return {
        "count": rng.whole(10, 60),
        "placement": {regions[0]: "100 %"},
        "workload": {"transactions": {"arrivals": {"kind": "poisson", "rate": rate}}},
    }


# -- faults and link rules, all of which have ended when a scenario heals --------------------------

MOST_FAULTS = 4
MOST_RULES = 3


def _during(at_ms: int, until_ms: int) -> Settings:
    return {"at": time_text(at_ms), "until": time_text(until_ms)}


def _fault(rng: Rng, kind: str, who: Sequence[int], heal_ms: int) -> Settings:
    """Draw a fault of up to half of the validators `who`."""
    own = rng.fill(RANGES["faults"].get(kind, {}))
    window = _during(*rng.window_ms(heal_ms))
    nodes = {"ids": rng.some(who, 1, max(1, len(who) // 2))}
    return {"kind": kind, "nodes": nodes, **window, **own}


def _crash(rng: Rng, everyone: Sequence[int], heal_ms: int) -> Settings:
    """Draw a crash of up to half of the validators, or a quick restart of any number of them."""
    if rng.flip(50):
        return _fault(rng, "crash", everyone, heal_ms)
    at_ms = rng.time_ms(0, heal_ms - STEP_MS)
    until_ms = min(heal_ms, at_ms + rng.time_ms(STEP_MS, 400))
    nodes = {"ids": rng.some(everyone, 1, len(everyone))}
    return {"kind": "crash", "nodes": nodes, **_during(at_ms, until_ms)}


def absence(rng: Rng, everyone: list[int], heal_ms: int) -> Settings:
    """Sample a permanent crash of one validator, and remove that validator from `everyone`."""
    who = everyone.pop(rng.whole(0, len(everyone) - 1))
    return {"kind": "crash", "nodes": {"ids": [who]}, "at": time_text(rng.time_ms(0, heal_ms))}


def _unheard(rng: Rng, everyone: Sequence[int], heal_ms: int) -> tuple[Settings, Settings]:
    """Draw a validator whose outgoing messages are lost, and which crashes during that time.

    A certificate that only this validator has formed is then lost unless it was persisted.
    """
    who = {"ids": [rng.pick(everyone)]}
    start_ms, end_ms = rng.window_ms(heal_ms)
    at_ms = rng.time_ms(start_ms, end_ms - STEP_MS)
    until_ms = rng.time_ms(end_ms, min(heal_ms, end_ms + 400))
    window = {"start": time_text(start_ms), "end": time_text(end_ms)}
    crash = {"kind": "crash", "nodes": who, **_during(at_ms, until_ms)}
    return {"kind": "drop", "from": who, **window}, crash


def _partition(rng: Rng, everyone: Sequence[int], heal_ms: int) -> Settings:
    """Draw a partition into two or three groups, which is sometimes one-way or flapping."""
    window = _during(*rng.window_ms(heal_ms))
    first = rng.some(everyone, 1, len(everyone) - 1)
    groups = [{"ids": first}]
    rest = [i for i in everyone if i not in first]
    if len(rest) > 1 and rng.flip(30):
        groups.append({"ids": rng.some(rest, 1, len(rest) - 1)})
    fault: Settings = {"kind": "partition", "groups": groups, **window}
    if rng.flip(25):
        fault["one_way"] = True
    if rng.flip(20):
        fault["flap"] = time_text(rng.time_ms(STEP_MS, 1_000))
    return fault


def _link_reordering(rng: Rng, everyone: Sequence[int], heal_ms: int) -> Settings:
    """Draw senders whose messages overtake one another."""
    window = _during(*rng.window_ms(heal_ms))
    senders = {"ids": rng.some(everyone, 1, len(everyone))}
    within = time_text(rng.time_ms(STEP_MS, 1_000))
    return {"kind": "link_reordering", "from": senders, "within": within, **window}


def _slow_node(rng: Rng, everyone: Sequence[int], heal_ms: int) -> Settings:
    """Draw slow validators. The factor is at most 10, or their queues would outlast the healing."""
    return _fault(rng, "slow_node", everyone, heal_ms) | {"factor": rng.pick((2, 5, 10))}


FAULTS: dict[str, Callable[[Rng, Sequence[int], int], Settings]] = {
    "crash": _crash,
    "slow_node": _slow_node,
    "partition": _partition,
    "link_reordering": _link_reordering,
}
"""The generators of faults that need more than ranges.

Each takes the random generator, the validators, and the time of healing.
"""


def faults(rng: Rng, everyone: Sequence[int], heal_ms: int) -> list[Settings]:
    """Draw some kinds of faults, and then up to `MOST_FAULTS` faults of these kinds."""
    kinds = rng.some(sorted({*FAULTS, *RANGES["faults"]}), 1, MOST_FAULTS)
    wanted = rng.whole(1, MOST_FAULTS)
    found: list[Settings] = []
    for _ in range(wanted):
        kind = rng.pick(kinds)
        if kind in FAULTS:
            fault = FAULTS[kind](rng, everyone, heal_ms)
        else:
            fault = _fault(rng, kind, everyone, heal_ms)
        if not any(_crashes_overlap(fault, other) for other in found):
            found.append(fault)
    return found


def _crashes_overlap(fault: Settings, other: Settings) -> bool:
    """Return True if two faults crash the same validator at the same time, which is invalid."""
    if fault["kind"] != "crash" or other["kind"] != "crash":
        return False
    (at, until), (other_at, other_until) = (
        (DURATION.parse(each["at"]), DURATION.parse(each["until"])) for each in (fault, other)
    )
    return (
        at < other_until
        and other_at < until
        and any(i in other["nodes"]["ids"] for i in fault["nodes"]["ids"])
    )


def amnesia(rng: Rng, forgetful: Sequence[int], heal_ms: int) -> Settings:
    """Draw a crash that loses the persisted state, after which a validator may vote twice."""
    window = _during(*rng.window_ms(heal_ms))
    return {"kind": "amnesia_crash", "nodes": {"ids": list(forgetful)}, **window}


def rules(rng: Rng, everyone: Sequence[int], heal_ms: int) -> list[Settings]:
    """Draw link rules that delay, drop, duplicate or corrupt messages between some validators."""
    found = []
    for _ in range(rng.whole(1, MOST_RULES)):
        kind = rng.pick(("delay", "drop", "duplicate", "corrupt"))
        start_ms, end_ms = rng.window_ms(heal_ms)
        rule: Settings = {"kind": kind}
        first = rng.some(everyone, 1, len(everyone) - 1)
        if rng.flip(50):
            other = rng.some([i for i in everyone if i not in first], 1, len(everyone))
            rule["between"] = [{"ids": first}, {"ids": other}]
        else:
            rule[rng.pick(("from", "to"))] = {"ids": first}
        if kind == "delay":
            rule["amount"] = time_text(rng.time_ms(STEP_MS, 2_000))
        if kind != "delay" or rng.flip(30):
            rule["probability"] = f"{rng.pick((5, 20, 50, 100))} %"
        found.append(rule | {"start": time_text(start_ms), "end": time_text(end_ms)})
    return found


# -- adversaries, all of which have ended when a scenario heals ------------------------------------


def _delay_proposals(rng: Rng, members: list[int], others: list[int]) -> Settings:
    return {"amount": time_text(rng.time_ms(STEP_MS, 1_000))} if rng.flip(50) else {}


def _censor(rng: Rng, members: list[int], others: list[int]) -> Settings:
    victims = {"ids": rng.some(others, 1, 3)}
    return {"validators": victims, "gateways": victims, "refuse_votes": rng.flip(50)}


def _twins(rng: Rng, members: list[int], others: list[int]) -> Settings:
    """Sample the options of a Twins attack, such as how it partitions `others`."""
    asked: Settings = {}
    if rng.flip(40):
        first = rng.some(others, 1, len(others) - 1)
        asked["sides"] = [{"ids": first}, {"ids": [i for i in others if i not in first]}]
    elif rng.flip(60):
        asked["turn"] = time_text(rng.time_ms(250, 2_000))
    if rng.flip(25):
        asked["cut"] = False
    return asked


def _corruption(rng: Rng, members: list[int], others: list[int]) -> Settings:
    return {"budget": rng.whole(1, len(members)), "mobile": rng.flip(50)}


ATTACKS: dict[str, Callable[[Rng, list[int], list[int]], Settings]] = {
    "twins": _twins,
    "delay_proposals": _delay_proposals,
    "censor": _censor,
    "adaptive_corruption": _corruption,
}
"""The generators of attack settings that need more than ranges.

Each takes the random generator, the attackers, and the other validators.
"""

SIGN_TWICE = ("twins", "double_vote", "equivocate")
"""The attacks that sign conflicting messages. With enough weight, they can break safety."""


LIKELY = ("hide_certificate", "double_vote", "invented_history")
"""The attacks that are drawn twice as often as the others, because they rarely succeed."""


def attacks(
    rng: Rng, bad: Sequence[int], everyone: Sequence[int], heal_ms: int, kinds: Sequence[str]
) -> list[Settings]:
    """Divide the validators `bad` into groups, and draw an attack from `kinds` for each."""
    left = list(bad)
    found = list[Settings]()
    while left:
        members = left[: rng.whole(1, len(left))]
        left = left[len(members) :]
        kind = rng.pick([*kinds, *(each for each in LIKELY if each in kinds)])
        start_ms, end_ms = rng.window_ms(heal_ms)
        attack: Settings = {"kind": kind, "nodes": {"ids": members}}
        others = [i for i in everyone if i not in members]
        if kind in ATTACKS:
            attack |= ATTACKS[kind](rng, members, others)
        else:
            attack |= rng.fill(RANGES["attacks"][kind], {"members": members, "others": others})
        if rng.flip(60):
            start_ms = 0
        attack |= {"start": time_text(start_ms), "end": time_text(end_ms)}
        if kind not in ("twins", "long_range") and rng.flip(25):
            attack["when"] = rng.fill(RANGES["triggers"])
        found.append(attack)
    return found


def split(rng: Rng, bad: Sequence[int], everyone: Sequence[int], heal_ms: int) -> list[Settings]:
    """Draw the strongest attack on safety: Twins of all Byzantine validators, with a partition."""
    others = [i for i in everyone if i not in bad]
    middle = (len(others) + 1) // 2
    sides = [{"ids": others[:middle]}, {"ids": others[middle:]}]
    attack: Settings = {"kind": "twins", "nodes": {"ids": list(bad)}}
    if rng.flip(50):
        attack["sides"] = sides
    return [attack | {"end": time_text(heal_ms)}]
