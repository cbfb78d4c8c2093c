"""Generate random scenarios for any protocol, with user-defined attacks, faults and monitors.

Protocols written with `Rules` get small networks with frequent faults, because most of their bugs
depend on which validator has received which message when a view ends. Leaders take turns, so that
the time until a commit is bounded. The faults stay within the protocol's declared fault model.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import count
from typing import Any

from sim.protocol.rules import FaultModel
from sim.scenario.model import Scenario, validate
from sim.scenario.rules.protocol import ON_SIGNED_MESSAGES
from sim.scenario.sections.protocols import may_idle, rules_of
from sim.search.draws import Rng, Settings, time_text
from sim.search.fuzz import generate
from sim.search.fuzz.deployment import add_retransmission
from sim.search.fuzz.lasting_attacks import draw_lasting, is_lasting
from sim.search.fuzz.options import add_long_outage, draw_options
from sim.search.protocols import WITH_RULES
from sim.settings.quantities import DURATION
from sim.settings.reading import read_fields
from sim.world.chance import Chance

_TIMER_MS = 200
_OUTAGE_MS = 16_000
"""The extra time for a long outage. Small networks prune their blocks only about 100 at a time."""


def draw_around(parts: Mapping[str, Any] | None, seed: int, number: int) -> Settings:
    """Return scenario `number` of `seed`, with the protocol, rules and monitors of `parts`.

    The `adversaries` and `faults` of `parts` replace some of the random ones. Raises ValueError if
    no scenario is valid with them.
    """
    if parts is None:
        return (
            draw_lasting(seed, number) if is_lasting(seed, number) else generate.draw(seed, number)
        )
    protocol = read_fields(Scenario, parts)[0]["protocol"]
    custom = {key: parts[key] for key in WITH_RULES if key in parts}
    for attempt in count():
        rng = Rng(Chance(seed, number).stream(f"fuzz/around/{attempt}"))
        if not protocol.has_rules:
            drawn = generate.draw(seed, number, custom)
        else:
            heading = generate.heading(rng, seed, number)
            model = FaultModel.declared(*rules_of(protocol), _TIMER_MS * 1_000_000)
            if model.delay_bound_ns is None:
                drawn = _draw_run(rng, heading, model, seed, number)
            else:
                drawn = _synchronous(rng, heading, model, model.delay_bound_ns)
        if may_idle(protocol):
            # Without load no commit is due. At the lower rate, faults also strike an idle chain.
            drawn["clients"] = {"rate": rng.pick(("2 /s", "20 /s"))}
        if protocol.kind == "streamlet":
            del drawn["consensus"]["min_block_interval"]
        drawn |= {key: parts[key] for key in ("protocol", "monitors") if key in parts}
        for section in ("adversaries", "faults"):
            for index, item in enumerate(drawn.get(section, ())):
                when = {k: item[k] for k in ("nodes", "at", "until", "start", "end") if k in item}
                if parts.get(section) and len(when) == 3 and rng.flip(50):
                    drawn[section][index] = rng.pick(parts[section]) | when
        scenario, findings = validate(drawn)
        if scenario is not None:
            break
        if attempt == generate.ATTEMPTS:
            raise ValueError(f"cannot generate a valid random scenario: {findings[0][1]}")
    return drawn


def _size(rng: Rng, model: FaultModel) -> int:
    return max(4, model.resilience + 1) + rng.pick((0, 0, 0, 1, model.resilience))


def _synchronous(rng: Rng, drawn: Settings, model: FaultModel, bound_ns: int) -> Settings:
    """Draw a scenario in which honest validators lose nothing and hear one another in time."""
    size = _size(rng, model)
    bound_ms = max(1, bound_ns // 1_000_000)
    everyone = list(range(size))
    heal_ms = rng.time_ms(1_500, 6_000) + 10 * bound_ms
    if model.byzantine and rng.flip(80):
        bad = rng.some(everyone, 1, model.tolerated(size))
        kinds = rng.pick((ON_SIGNED_MESSAGES, ["any_message"], ["twins"]))
        attacks = generate.attacks(rng, bad, everyone, heal_ms, kinds)
        drawn["adversaries"] = [a | {"cut": False} if a["kind"] == "twins" else a for a in attacks]
    else:
        drawn["faults"] = [generate.absence(rng, list(everyone), heal_ms)]
    # A quarter of the bound is left for the time that it takes to sign, send and verify.
    quarter_ns = max(1_000, bound_ns // 4_000 * 1_000)
    late = {"amount": DURATION.format(2 * quarter_ns), "end": time_text(heal_ms)}
    rule = {"kind": "delay", "from": {"ids": everyone}, "probability": "50 %", **late}
    delays = {"kind": "constant", "delay": DURATION.format(quarter_ns)}
    timers = generate.TIMERS_MAX + generate.ABSENT_TIMERS
    within_ms = timers * 4 * max(_TIMER_MS, bound_ms) + generate.MOVE_MS
    live = {"commit_within": time_text(within_ms), "after": time_text(heal_ms)}
    pace = {"timer_base": time_text(_TIMER_MS), "leader": "round_robin"}
    return drawn | {
        "duration": time_text(heal_ms + within_ms + 100),
        "network": {**generate.LINKS, "loss": "0 %", "delays": delays, "rules": [rule]},
        "validators": {"count": size, "placement": list(generate.REGIONS[:1])},
        "consensus": pace,
        "expect": [{"safety": "held"}, {"liveness": live}],
    }


def _draw_run(rng: Rng, drawn: Settings, model: FaultModel, seed: int, number: int) -> Settings:
    """Draw the rest of scenario `number` of `seed`, in which the network may lose any message."""
    outage = "long_outage" in draw_options(seed, number)
    size = _size(rng, model)
    everyone = list(range(size))
    heal_ms = rng.time_ms(1_500, 6_000) + _OUTAGE_MS * outage
    faults = list[Settings]()
    rules = list[Settings]()
    timers = generate.TIMERS_MAX
    if rng.flip(20) and not outage:
        faults.append(generate.absence(rng, everyone, heal_ms))
        timers += generate.ABSENT_TIMERS
    elif rng.flip(60) and model.byzantine:
        bad = rng.some(everyone, 1, model.tolerated(size))
        kinds = rng.pick((ON_SIGNED_MESSAGES, ["any_message"], ["twins"]))
        drawn["adversaries"] = generate.attacks(rng, bad, everyone, heal_ms, kinds)
    if rng.flip(50):
        faults += [f for f in generate.faults(rng, everyone, heal_ms) if "disk" not in f["kind"]]
    elif rng.flip(50):
        again = {"kind": "exponential", "mean": time_text(rng.time_ms(200, 1_000))}
        short = {"kind": "exponential", "mean": "50 ms"}
        window = {"at": "0 s", "until": time_text(heal_ms), "every": again, "lasting": short}
        faults.append({"kind": "crash", "nodes": {"ids": everyone}, "strikes": "each", **window})
    network: Settings = {**generate.LINKS, "rules": rules}
    if rng.flip(50):
        # Messages are so slow that a partition can begin between the phases of one view.
        network["delays"] = {"kind": "normal", "mean": "30 ms", "deviation": "6 ms"}
        rules += _loss_bursts(rng, everyone, heal_ms)
    elif rng.flip(50):
        rules += generate.rules(rng, everyone, heal_ms)
    else:
        share = f"{rng.pick((10, 25, 40))} %"
        rules.append(
            {
                "kind": "drop",
                "from": {"ids": everyone},
                "probability": share,
                "end": time_text(heal_ms),
            }
        )
    if rng.flip(20):
        drawn["clients"] = {"rate": "20 /s"}
    longest_ms = 4 * _TIMER_MS
    within_ms = timers * longest_ms + generate.MOVE_MS
    live = {"commit_within": time_text(within_ms), "after": time_text(heal_ms)}
    pace = {
        "timer_base": time_text(_TIMER_MS),
        "min_block_interval": "50 ms" if outage else "100 ms",
    }
    drawn |= {
        "duration": time_text(heal_ms + within_ms + 100),
        "network": network,
        "validators": {"count": size, "placement": list(generate.REGIONS[: rng.whole(1, 2)])},
        "consensus": pace | {"leader": "round_robin"},
        "faults": faults,
        "expect": [{"safety": "held"}, {"liveness": live}],
    }
    if outage:
        add_long_outage(rng, drawn, heal_ms, model.tolerated(size) if model.byzantine else 0)
    add_retransmission(drawn, seed, number, heal_ms)
    return drawn


def _loss_bursts(rng: Rng, everyone: list[int], heal_ms: int) -> Iterator[Settings]:
    """Draw short bursts of loss, after each of which all messages from one validator are dropped.

    The others then have to continue without the certificates that only this validator has formed.
    """
    start_ms = 0
    while (end_ms := start_ms + 5 * _TIMER_MS) <= heal_ms:
        middle = time_text(start_ms + rng.whole(50, _TIMER_MS))
        unheard, deaf = ({"ids": [rng.pick(everyone)]} for _ in range(2))
        yield {"kind": "drop", "from": unheard, "start": middle, "end": time_text(end_ms)}
        lossy = {"to": deaf} if rng.flip(70) else {"to": {"ids": everyone}, "probability": "30 %"}
        yield {"kind": "drop", **lossy, "start": time_text(start_ms), "end": middle}
        start_ms = end_ms
