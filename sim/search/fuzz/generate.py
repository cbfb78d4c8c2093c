"""Random scenarios: the k-th is a function of (seed, k).

Owns which features there are and how their settings are drawn; ranges that depend on nothing else
are in `ranges.yaml`. Swarm testing:
each scenario first switches a random subset of features on, then draws settings for those, because
a feature that is always on hides what needs it off (Groce, Zhang, Eide, Chen, Regehr, "Swarm
testing", ISSTA 2012). Every scenario has two phases: until it heals anything may go wrong, after
that nothing does, and the chain has to move. Must not know how a scenario is run.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal
from pathlib import Path
from typing import Any, TypeAlias, TypeVar

import numpy as np

from sim.protocol.pacemaker import LONGEST_TIMER
from sim.scenario.model import validate
from sim.settings.document import read_document
from sim.settings.quantities import DURATION
from sim.world.chance import Chance

T = TypeVar("T")
Settings: TypeAlias = dict[str, Any]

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
"""Features that are on in so many of a hundred scenarios; the others in half of them."""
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
"""Features that are off where a validator stays down for good: they can take the vote of others,
give it more than a third of the weight, or make it a relay."""
OVER_BUDGET_PERCENT = 15
"""Scenarios in which more weight may sign twice than two quorums have in common."""
PLANLESS_PERCENT = 15
"""Scenarios with adversaries in which all of them send any message."""
FLIGHT_PERCENT = 15
"""Scenarios without other offenders in which one tries to save its stake."""
REGIONS = ("aws:us-gov-west-1", "aws:us-gov-east-1", "aws:eu-central-1", "aws:ap-southeast-2")
SIZES = (4, 4, 4, 5, 6, 7, 7, 7, 8, 10, 10, 13)
STAKE = 1_000_000
TIMERS_MAX = 4
"""Longest view timers within which commits must come back after the healing: one that runs as the
network heals, one to agree on a view, and two for leaders who have not caught up yet."""
ABSENT_TIMERS = 6
"""Further timers where a leader is down for good: its turn, and the one whose votes it collects."""
MOVE_MS = 3_000
"""Further time for the first commit after the healing: syncing, three views, slow regions."""

_FILE = Path(__file__).with_name("ranges.yaml")
_ranges = read_document(_FILE.read_text(encoding="utf-8"), _FILE.name, [])
assert _ranges is not None
RANGES: Settings = _ranges.plain()


def draw(seed: int, number: int) -> Settings:
    """Return the scenario `number` of `seed` as plain YAML values, with what it expects.

    A scenario below the limits expects safety, and commits within a bound once it has healed; one
    above them expects safety to be violated, which it may be or not: what it must never violate is
    everything else.
    """
    attempt = 0
    while True:
        die = Die(Chance(seed, number).stream(f"fuzz/scenario/{attempt}"))
        drawn = _drawn(die, seed, number)
        if validate(drawn)[0] is not None:
            return drawn
        attempt += 1


def _drawn(die: Die, seed: int, number: int) -> Settings:
    """Draw a scenario, which the rules may still refuse: two minds may meet in one validator."""
    on = [name for name in FEATURES if die.chance(RARE.get(name, 50))]
    over = die.chance(OVER_BUDGET_PERCENT)
    count, heal_ms = die.pick(SIZES), die.time_ms(1_500, 6_000)
    everyone, absent = list(range(count)), list[Settings]()
    if "absence" in on and not over:
        on = [name for name in on if name not in ALL_NEEDED]
        absent = [absence(die, everyone, heal_ms)]
    consensus = _consensus(die, on, count, over=over)
    if absent:
        consensus["leader"] = "round_robin"
    if over and "epoch_blocks" in consensus:
        consensus["epoch_blocks"] = max(consensus["epoch_blocks"], _long_enough(consensus, heal_ms))
    timer_max_ms = _milliseconds(consensus["timer_max"])
    within_ms = (TIMERS_MAX + ABSENT_TIMERS * len(absent)) * timer_max_ms + MOVE_MS
    drawn: Settings = heading(die, seed, number) | {
        "duration": time_text(heal_ms + within_ms + 1_000),
        "network": {"bandwidth": "1 Gbit/s"},
        "validators": _validators(die, on, count),
        "consensus": consensus,
    }
    if "weights" in on:
        drawn["weights"] = _weights(die)
    for feature, section in RANGES["sections"].items():
        if feature in on:
            drawn |= die.fill(section)
    if "rules" in on:
        drawn["network"]["rules"] = rules(die, everyone, heal_ms)
    _trouble(die, on, drawn, everyone, heal_ms, over=over)
    if absent:
        drawn["quorum"] = {"liveness_guard": True}
        drawn["faults"] = absent + drawn.get("faults", [])
        if die.chance(50):
            rule, crash = _unheard(die, everyone, heal_ms)
            drawn["network"].setdefault("rules", []).append(rule)
            drawn["faults"].append(crash)
    if "operations" in on:
        drawn["operations"] = _operations(die, drawn["validators"], heal_ms + within_ms)
    if "agents" in on or (over and consensus.get("on_safety_violation") and die.chance(70)):
        drawn["agents"] = _agents(die, drawn["validators"]["placement"])
    if not (over or absent or {"adversaries", "amnesia"} & set(on)) and die.chance(FLIGHT_PERCENT):
        _flight(die, drawn, everyone, heal_ms)
    live = {"commit_within": time_text(within_ms), "after": time_text(heal_ms)}
    drawn["expect"] = [{"safety": "violated"}] if over else [{"safety": "held"}, {"liveness": live}]
    return drawn


def heading(die: Die, seed: int, number: int) -> Settings:
    """Return the first keys of a random scenario."""
    return {
        "schema": "creto-sim/1",
        "name": f"fuzz_{seed}_{number}",
        "title": f"Scenario {number} of seed {seed}",
        "question": "Does an invariant break?",
        "seed": die.whole(1, 10**6),
    }


def heals_in_time(plain: Mapping[str, Any]) -> bool:
    """Return True if a scenario leaves the network enough time once all has healed.

    Whatever breaks ends, but for one validator that may stay down; from then on, and from when
    commits are asked for, there is time for the timers and the syncing. Only then may commits, and
    convictions, be asked for.
    """
    faults = plain.get("faults", ())
    absent = [fault for fault in faults if _is_absence(fault)] if _can_spare_one(plain) else []
    ends = [item.get("until") for item in faults if item not in absent]
    ends += [item.get("end") for item in plain.get("adversaries", ())]
    ends += [item.get("end") for item in plain["network"].get("rules", ())]
    if None in ends or len(absent) > 1:
        return False
    healed_ms = max(map(_milliseconds, [*ends, *(fault["at"] for fault in absent)]), default=0)
    timers = TIMERS_MAX + ABSENT_TIMERS * len(absent)
    consensus = plain["consensus"]
    longest_ms = _milliseconds(consensus.get("timer_max", "0 s"))
    longest_ms = longest_ms or LONGEST_TIMER * _milliseconds(consensus["timer_base"])
    needed_ms = timers * longest_ms + MOVE_MS
    live = next((c["liveness"] for c in plain["expect"] if "liveness" in c), None)
    if live is None:
        return _milliseconds(plain["duration"]) >= healed_ms + needed_ms
    asked_ms, within_ms = (_milliseconds(live.get(k, "0 s")) for k in ("after", "commit_within"))
    return healed_ms <= asked_ms and within_ms >= needed_ms


def _can_spare_one(plain: Mapping[str, Any]) -> bool:
    """Return True if the others make a quorum whichever validator is down."""
    consensus = plain["consensus"]
    guarded = plain.get("quorum") == {"liveness_guard": True} and "dissemination" not in consensus
    if plain.get("protocol", {}).get("kind", "creto") != "creto":
        guarded = consensus.get("leader") == "round_robin"
    equal = not {"adversaries", "ledger", "operations", "weights"} & set(plain)
    return guarded and equal and "stake" not in plain["validators"]


def _is_absence(fault: Mapping[str, Any]) -> bool:
    """Return True for one validator that crashes and never comes back."""
    for_good = fault["kind"] == "crash" and "until" not in fault
    return for_good and "at" in fault and len(fault["nodes"].get("ids", ())) == 1


def _milliseconds(text: str) -> int:
    return DURATION.parse(text) // 1_000_000


def _long_enough(consensus: Settings, heal_ms: int) -> int:
    """Return blocks an epoch of which a fork can close one before the healing, and no second.

    Sides that part for longer show each other proofs of an epoch in which neither has offended;
    the offence lies in one before, which nobody digs up. That is a limit of the protocol, known:
    `tests/fuzz/known` holds it.
    """
    return heal_ms * 2 // (3 * _milliseconds(consensus["min_block_interval"])) + 1


def _consensus(die: Die, on: list[str], count: int, *, over: bool) -> Settings:
    base_ms = die.pick((300, 400, 600, 1_000))
    consensus: Settings = {
        "timer_base": time_text(base_ms),
        "timer_max": time_text(base_ms * die.pick((1, 2, 4))),
        "min_block_interval": time_text(die.pick((50, 100, 100, 150, 200))),
    }
    if die.chance(40):
        consensus["timer_backoff"] = die.pick((1, Decimal("1.2"), 2))
    if die.chance(40):
        consensus["leader"] = "round_robin"
    late = die.whole(0, 3)
    if "epochs" in on:
        consensus |= {"epoch_blocks": die.whole(late + 3, 20), "late_vote_leaders": late}
    if "dissemination" in on and count > 4:
        way = die.pick(("tree", "gossip"))
        least = 2 if way == "tree" else 3
        consensus["dissemination"] = {"kind": way, "fanout": die.whole(least, count - 1)}
    if die.chance(10):
        consensus |= {"sync_blocks": die.whole(1, 4)}
    if over and die.chance(70):
        consensus["on_safety_violation"] = "reconcile"
    return consensus


def _validators(die: Die, on: list[str], count: int) -> Settings:
    regions = die.some(REGIONS, 2, 3) if "regions" in on else [die.pick(REGIONS[:2])]
    validators: Settings = {"count": count, "placement": regions}
    if "stakes" in on:
        validators["stake"] = die.pick(
            (
                {"kind": "zipf", "largest": 4 * STAKE, "exponent": Decimal("0.5")},
                {"kind": "lognormal", "median": STAKE, "sigma": Decimal("0.4")},
                {"kind": "listed", "amounts": [die.whole(1, 8) * STAKE for _ in range(count)]},
            )
        )
    if "operations" in on and die.chance(60):
        validators["candidates"] = {"placement": {regions[0]: die.whole(1, 3)}}
    return validators


def _weights(die: Die) -> Settings:
    stake, reputation = die.pick((20, 40, 60, 80)), die.pick((0, 10, 20))
    return {
        "stake": f"{stake} %",
        "reputation": f"{reputation} %",
        "uptime": f"{100 - stake - reputation} %",
        "cap": f"{die.pick((15, 20, 34, 100))} %",
        "combine": die.pick(("additive", "stake_multiplied")),
    }


def _trouble(
    die: Die, on: list[str], drawn: Settings, everyone: list[int], heal_ms: int, *, over: bool
) -> None:
    """Draw faults and adversaries: at most a third of the validators, unless `over` the limits."""
    count = len(everyone)
    broken = faults(die, everyone, heal_ms) if "faults" in on else []
    most = (count - 1) // 3
    if over:
        # From 40 % on two sides of a cut can both decide at the lowest level (2q - 1 is 34 %).
        bad = die.some(everyone, -(-2 * count // 5), count - 2)
        if die.chance(75):
            drawn["adversaries"] = split(die, bad, everyone, heal_ms)
        else:
            drawn["adversaries"] = attacks(die, bad, everyone, heal_ms, SIGN_TWICE)
    elif "adversaries" in on:
        bad = die.some(everyone, 1, most)
        planless = die.chance(PLANLESS_PERCENT)
        kinds = [*ATTACKS, *RANGES["attacks"]]
        kinds = ["any_message"] if planless else die.some(sorted(kinds), 1, 5)
        drawn["adversaries"] = attacks(die, bad, everyone, heal_ms, kinds)
    else:
        bad = die.some(everyone, 1, most)
    if "amnesia" in on:
        broken.append(amnesia(die, bad[: die.whole(1, len(bad))], heal_ms))
    if broken:
        drawn["faults"] = broken


def _operations(die: Die, validators: Settings, end_ms: int) -> list[Settings]:
    """Draw operations of up to four operators; some of them the ledger will refuse."""
    count, found = validators["count"], list[Settings]()
    later = sum(validators.get("candidates", {"placement": {}})["placement"].values())
    for _ in range(die.whole(1, 4)):
        kind = die.pick(("unbond", "top_up", "unjail", "register"))
        who = die.whole(0, count - 1)
        if kind == "register":
            if not later:
                continue
            who = die.whole(count, count + later - 1)
        asked: Settings = {"kind": kind, "validator": who, "at": time_text(die.time_ms(0, end_ms))}
        if kind != "unjail":
            asked["amount"] = die.pick((STAKE // 10, STAKE // 2, STAKE))
        found.append(asked)
    return found


def _flight(die: Die, drawn: Settings, everyone: list[int], heal_ms: int) -> None:
    """Draw who votes twice and unbonds at once, in epochs so short that the proof may come late."""
    who, start_ms = die.pick(everyone), die.time_ms(200, heal_ms // 2)
    window = {"start": time_text(start_ms), "end": time_text(heal_ms)}
    drawn["consensus"] |= {"epoch_blocks": die.whole(3, 5), "late_vote_leaders": 0}
    drawn["adversaries"] = [{"kind": "double_vote", "nodes": {"ids": [who]}, **window}]
    at = time_text(start_ms - die.time_ms(0, 200))
    unbond = {"kind": "unbond", "validator": who, "at": at, "amount": STAKE // 2}
    drawn.setdefault("operations", []).append(unbond)


def _agents(die: Die, regions: list[str]) -> Settings:
    """Draw a few dozen agents of one region that submit transactions."""
    rate = die.pick(("1 /s", "5 /s"))
    return {
        "count": die.whole(10, 60),
        "placement": {regions[0]: "100 %"},
        "workload": {"transactions": {"arrivals": {"kind": "poisson", "rate": rate}}},
    }


# -- the die -----------------------------------------------------------------------------------

STEP_MS = 50
"""Drawn times are multiples of this."""


class Die:
    """One stream of draws. The order of calls is part of what a seed means."""

    def __init__(self, stream: np.random.Generator) -> None:
        self._stream = stream

    def whole(self, low: int, high: int) -> int:
        """Draw an integer between `low` and `high`, both included."""
        return int(self._stream.integers(low, high + 1))

    def chance(self, percent: int) -> bool:
        """Return True in so many of a hundred cases."""
        return self.whole(0, 99) < percent

    def pick(self, options: Sequence[T]) -> T:
        """Draw one of `options`."""
        return options[self.whole(0, len(options) - 1)]

    def some(self, options: Sequence[T], least: int, most: int) -> list[T]:
        """Draw `least` to `most` different ones of `options`, in their order."""
        count = min(len(options), self.whole(least, max(least, most)))
        left = list(range(len(options)))
        chosen = [left.pop(self.whole(0, len(left) - 1)) for _ in range(count)]
        return [options[index] for index in sorted(chosen)]

    def time_ms(self, low_ms: int, high_ms: int) -> int:
        """Draw a time in milliseconds on the grid of `STEP_MS`."""
        low, high = -(-low_ms // STEP_MS), high_ms // STEP_MS
        return STEP_MS * self.whole(low, max(low, high))

    def window_ms(self, end_ms: int) -> tuple[int, int]:
        """Draw when something begins and ends: it lasts at least one step, to `end_ms` at most."""
        first = self.time_ms(0, end_ms - STEP_MS)
        return first, self.time_ms(first + STEP_MS, end_ms)

    def fill(self, ranges: Any, groups: Mapping[str, Sequence[int]] | None = None) -> Any:
        """Draw settings from ranges as `ranges.yaml` writes them; `groups`: validators by name."""
        match ranges:
            case {"at_least": least, "of": options}:
                return self.some(options, least, len(options))
            case dict():
                return {key: self.fill(item, groups) for key, item in ranges.items()}
            case list():
                return self.pick([self.fill(item, groups) for item in ranges])
            case "maybe":
                return self.chance(50)
            case "members" | "others" if groups is not None:
                return {"ids": self.some(groups[ranges], 1, len(groups[ranges]))}
            case str() if " to " in ranges:
                low, high = ranges.split(" to ")
                if low.isdigit():
                    return self.whole(int(low), int(high))
                return time_text(self.time_ms(_milliseconds(low), _milliseconds(high)))
        return ranges


def time_text(time_ms: int) -> str:
    """Return a time as a scenario writes it: seconds where they are whole."""
    return f"{time_ms // 1000} s" if time_ms % 1000 == 0 else f"{time_ms} ms"


# -- faults and link rules, all of which have ended when a scenario heals --------------------------

MOST_FAULTS = 4
MOST_RULES = 3


def _during(at_ms: int, until_ms: int) -> Settings:
    return {"at": time_text(at_ms), "until": time_text(until_ms)}


def _fault(die: Die, kind: str, who: Sequence[int], heal_ms: int) -> Settings:
    """Draw a fault of up to half of the validators `who`."""
    own = die.fill(RANGES["faults"].get(kind, {}))
    window = _during(*die.window_ms(heal_ms))
    nodes = {"ids": die.some(who, 1, max(1, len(who) // 2))}
    return {"kind": kind, "nodes": nodes, **window, **own}


def _crash(die: Die, everyone: Sequence[int], heal_ms: int) -> Settings:
    """Draw a crash of up to half of all, or a reboot of any number: what is on disk must do."""
    if die.chance(50):
        return _fault(die, "crash", everyone, heal_ms)
    at_ms = die.time_ms(0, heal_ms - STEP_MS)
    until_ms = min(heal_ms, at_ms + die.time_ms(STEP_MS, 400))
    nodes = {"ids": die.some(everyone, 1, len(everyone))}
    return {"kind": "crash", "nodes": nodes, **_during(at_ms, until_ms)}


def absence(die: Die, everyone: list[int], heal_ms: int) -> Settings:
    """Draw who goes down for good, and take it out of `everyone`."""
    who = everyone.pop(die.whole(0, len(everyone) - 1))
    return {"kind": "crash", "nodes": {"ids": [who]}, "at": time_text(die.time_ms(0, heal_ms))}


def _unheard(die: Die, everyone: Sequence[int], heal_ms: int) -> tuple[Settings, Settings]:
    """Draw who hears the others unheard, and reboots before that ends: what it alone has concluded
    is gone if it is not on its disk."""
    who = {"ids": [die.pick(everyone)]}
    start_ms, end_ms = die.window_ms(heal_ms)
    at_ms = die.time_ms(start_ms, end_ms - STEP_MS)
    until_ms = die.time_ms(end_ms, min(heal_ms, end_ms + 400))
    window = {"start": time_text(start_ms), "end": time_text(end_ms)}
    crash = {"kind": "crash", "nodes": who, **_during(at_ms, until_ms)}
    return {"kind": "drop", "from": who, **window}, crash


def _partition(die: Die, everyone: Sequence[int], heal_ms: int) -> Settings:
    """Draw a partition: of one or two groups and the rest, one-way or flapping now and then."""
    window = _during(*die.window_ms(heal_ms))
    first = die.some(everyone, 1, len(everyone) - 1)
    groups = [{"ids": first}]
    rest = [i for i in everyone if i not in first]
    if len(rest) > 1 and die.chance(30):
        groups.append({"ids": die.some(rest, 1, len(rest) - 1)})
    fault: Settings = {"kind": "partition", "groups": groups, **window}
    if die.chance(25):
        fault["one_way"] = True
    if die.chance(20):
        fault["flap"] = time_text(die.time_ms(STEP_MS, 1_000))
    return fault


def _link_reordering(die: Die, everyone: Sequence[int], heal_ms: int) -> Settings:
    """Draw senders whose messages overtake one another."""
    window = _during(*die.window_ms(heal_ms))
    senders = {"ids": die.some(everyone, 1, len(everyone))}
    within = time_text(die.time_ms(STEP_MS, 1_000))
    return {"kind": "link_reordering", "from": senders, "within": within, **window}


def _slow_node(die: Die, everyone: Sequence[int], heal_ms: int) -> Settings:
    """Draw slow computers: ten times at most, as queues would outlast the healing."""
    return _fault(die, "slow_node", everyone, heal_ms) | {"factor": die.pick((2, 5, 10))}


FAULTS: dict[str, Callable[[Die, Sequence[int], int], Settings]] = {
    "crash": _crash,
    "slow_node": _slow_node,
    "partition": _partition,
    "link_reordering": _link_reordering,
}
"""Those that ranges alone do not tell: how one is drawn of (die, validators, when it is over)."""


def faults(die: Die, everyone: Sequence[int], heal_ms: int) -> list[Settings]:
    """Draw which kinds of faults there are, and up to `MOST_FAULTS` of those."""
    kinds = die.some(sorted({*FAULTS, *RANGES["faults"]}), 1, MOST_FAULTS)
    wanted = die.whole(1, MOST_FAULTS)
    found: list[Settings] = []
    for _ in range(wanted):
        kind = die.pick(kinds)
        if kind in FAULTS:
            fault = FAULTS[kind](die, everyone, heal_ms)
        else:
            fault = _fault(die, kind, everyone, heal_ms)
        if not any(_twice(fault, other) for other in found):
            found.append(fault)
    return found


def _twice(fault: Settings, other: Settings) -> bool:
    """Return True if both crash one validator at one time, which no scenario may ask for."""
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


def amnesia(die: Die, forgetful: Sequence[int], heal_ms: int) -> Settings:
    """Draw a crash that loses what was persisted: who forgets may vote twice."""
    window = _during(*die.window_ms(heal_ms))
    return {"kind": "amnesia_crash", "nodes": {"ids": list(forgetful)}, **window}


def rules(die: Die, everyone: Sequence[int], heal_ms: int) -> list[Settings]:
    """Draw link rules: who is delayed, dropped, doubled or garbled on the way to whom."""
    found = []
    for _ in range(die.whole(1, MOST_RULES)):
        kind = die.pick(("delay", "drop", "duplicate", "corrupt"))
        start_ms, end_ms = die.window_ms(heal_ms)
        rule: Settings = {"kind": kind}
        first = die.some(everyone, 1, len(everyone) - 1)
        if die.chance(50):
            other = die.some([i for i in everyone if i not in first], 1, len(everyone))
            rule["between"] = [{"ids": first}, {"ids": other}]
        else:
            rule[die.pick(("from", "to"))] = {"ids": first}
        if kind == "delay":
            rule["amount"] = time_text(die.time_ms(STEP_MS, 2_000))
        if kind != "delay" or die.chance(30):
            rule["probability"] = f"{die.pick((5, 20, 50, 100))} %"
        found.append(rule | {"start": time_text(start_ms), "end": time_text(end_ms)})
    return found


# -- adversaries, all of which have given up when a scenario heals ---------------------------------


def _delay_proposals(die: Die, members: list[int], others: list[int]) -> Settings:
    return {"amount": time_text(die.time_ms(STEP_MS, 1_000))} if die.chance(50) else {}


def _censor(die: Die, members: list[int], others: list[int]) -> Settings:
    victims = {"ids": die.some(others, 1, 3)}
    return {"validators": victims, "gateways": victims, "refuse_votes": die.chance(50)}


def _twins(die: Die, members: list[int], others: list[int]) -> Settings:
    asked: Settings = {}
    if die.chance(40):
        first = die.some(others, 1, len(others) - 1)
        asked["sides"] = [{"ids": first}, {"ids": [i for i in others if i not in first]}]
    elif die.chance(60):
        asked["turn"] = time_text(die.time_ms(250, 2_000))
    if die.chance(25):
        asked["cut"] = False
    return asked


def _corruption(die: Die, members: list[int], others: list[int]) -> Settings:
    return {"budget": die.whole(1, len(members)), "mobile": die.chance(50)}


ATTACKS: dict[str, Callable[[Die, list[int], list[int]], Settings]] = {
    "twins": _twins,
    "delay_proposals": _delay_proposals,
    "censor": _censor,
    "adaptive_corruption": _corruption,
}
"""Those that ranges alone do not tell: how their own is drawn of (die, members, all others)."""

SIGN_TWICE = ("twins", "double_vote", "equivocate")
"""Kinds whose members sign conflicting statements: with enough weight they can break safety."""


LIKELY = ("hide_certificate", "double_vote", "invented_history")
"""Kinds that are drawn twice as often: what they try rarely comes to pass."""


def attacks(
    die: Die, bad: Sequence[int], everyone: Sequence[int], heal_ms: int, kinds: Sequence[str]
) -> list[Settings]:
    """Draw the adversaries that share out the validators `bad` among them, of some of `kinds`."""
    left, found = list(bad), list[Settings]()
    while left:
        members = left[: die.whole(1, len(left))]
        left = left[len(members) :]
        kind = die.pick([*kinds, *(each for each in LIKELY if each in kinds)])
        start_ms, end_ms = die.window_ms(heal_ms)
        attack: Settings = {"kind": kind, "nodes": {"ids": members}}
        others = [i for i in everyone if i not in members]
        if kind in ATTACKS:
            attack |= ATTACKS[kind](die, members, others)
        else:
            attack |= die.fill(RANGES["attacks"][kind], {"members": members, "others": others})
        if die.chance(60):
            start_ms = 0
        attack |= {"start": time_text(start_ms), "end": time_text(end_ms)}
        if kind not in ("twins", "long_range") and die.chance(25):
            attack["when"] = die.fill(RANGES["triggers"])
        found.append(attack)
    return found


def split(die: Die, bad: Sequence[int], everyone: Sequence[int], heal_ms: int) -> list[Settings]:
    """Draw the strategy that breaks safety if any does: twins of all who are bad, under a cut."""
    others = [i for i in everyone if i not in bad]
    middle = (len(others) + 1) // 2
    sides = [{"ids": others[:middle]}, {"ids": others[middle:]}]
    attack: Settings = {"kind": "twins", "nodes": {"ids": list(bad)}}
    if die.chance(50):
        attack["sides"] = sides
    return [attack | {"end": time_text(heal_ms)}]
