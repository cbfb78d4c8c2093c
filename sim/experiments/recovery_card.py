"""Describe the recovery of topologies: RTO and RPO, a ranking, and the simulated losses."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict
from functools import partial
from math import inf

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import time_text
from sim.analysis.stats.intervals import Interval
from sim.experiments.base import PlainAnswer
from sim.experiments.recovery import (
    BOTH_TARGETS,
    Ranking,
    Survivals,
    best_topologies,
    quantile,
    rankings,
    recoveries,
    summary,
)
from sim.plots.simple import bars
from sim.protocol.units import SECOND_NS
from sim.scenario.model import Scenario
from sim.scenario.names import place_text, place_texts
from sim.scenario.standby import slow_streams
from sim.settings.quantities import merged
from sim.study.survival.outcomes import (
    FALLS_BEHIND,
    GOES_ON,
    HALTS,
    MAY_HALT,
    STALLS,
    UNCONFIRMED,
    UNSETTLED,
    LossSurvival,
)
from sim.study.survival.stages import BY_ITSELF, BY_STANDBY

_MINUTE_NS = 60 * SECOND_NS
_MEANING = (
    "RTO: the time until service is restored. RPO: the age of the newest surviving data. "
    "`unaided`: the share of outages that the chain survives without intervention. Its RTO then "
    "counts only the view timeouts before the first commit, without normal block latency. Longer "
    "stalls can follow while failed validators keep their turns as leader; to measure them, run "
    "the outage and read `longest_commit_gap`. `in 30 min`, `in 15 min`: the share of outages "
    "that meet the target, as an exact 95 % confidence interval. `no replica`: the failed "
    "location's off-chain records are not replicated, which always misses the RPO target.",
    "Assumptions: the location is down rather than partitioned, and `may halt` counts as a halt. "
    "Outage durations follow AWS and Azure incidents in 2024, and failover delays come from the "
    "scenario. A standby site at a failed provider cannot take over. Without "
    "`clouds.recovery.sites`, standbys are at another provider if the network uses one.",
)
_NAMED = 4
"""The most places that a sentence names."""


def recovery_answer(
    scenarios: Mapping[str, Scenario],
    survivals: Mapping[str, Survivals],
    simulated: Sequence[tuple[str, str, int]],
    data: pl.DataFrame,
) -> PlainAnswer:
    """Return the answer for a frame of `measure_recovery`.

    `simulated` has the scenario's name, the lost region and the time to recover of each full run.
    """
    tables = list[TextTable]()
    for name, scenario in scenarios.items():
        tables += _tables(scenario, survivals[name], data.filter(scenario=name))
    tables.append(TextTable((), (), notes=_MEANING))
    ranked = rankings(data)
    frames = {"recovery": data, "survival": _survival_frame(survivals)}
    if len(scenarios) > 1:
        heads = ["topology", *(f"{each.scope} outage" for each in ranked)]
        rows = [[n, *(_share(dict(r.shares)[n]) for r in ranked)] for n, _ in ranked[0].shares]
        tables.append(TextTable(heads, rows, title="share of outages that meet both targets"))
    if simulated:
        frames["simulated"] = pl.DataFrame(simulated, ["scenario", "place", "rto_ns"], orient="row")
        rows = [_beside_model(scenarios[run[0]], survivals[run[0]], data, run) for run in simulated]
        heads = ["topology", "outage", "recovered after", "failover model (99 % interval)"]
        tables.append(TextTable(heads, rows, 2, title="simulated region outages"))
    first, *others = survivals.values()
    advice = _choice(ranked) + _doubts(survivals) if others else _headline(first)
    card = Card(title="Outage recovery", answer=advice, more_tables=tables)
    shares = {f"{n}, {r.scope}": 100 * share.estimate for r in ranked for n, share in r.shares}
    draw = partial(bars, "Outages that meet both targets", "share (%)", shares, "{:.1f}")
    return PlainAnswer("recovery", card, frames, draw, {"chosen": list(best_topologies(ranked))})


def _survival_frame(survivals: Mapping[str, Survivals]) -> pl.DataFrame:
    """Return a row for each scenario and lost place, with the outcome of its outage."""
    rows = [
        {"scenario": name, "scope": place.scope, "place": place.name, "chain": found.chain}
        | asdict(found)
        for name, of_places in survivals.items()
        for place, found in of_places.items()
    ]
    times = ("stopped_ns", "agents_back_ns", "served_again_ns", "cut_off_agents_back_ns")
    optional = dict.fromkeys((*times, "cut_off_agents"), pl.Int64)
    return pl.DataFrame(rows, schema_overrides=optional)


def _tables(scenario: Scenario, survivals: Survivals, data: pl.DataFrame) -> Iterator[TextTable]:
    """Yield the RTO and RPO by scope, and the parts of the RTO if the scenario has agents."""
    rows = []
    parts = []
    lucky = _if_served_again(scenario, survivals, data)
    for lost in data.partition_by("scope"):
        scope = lost["scope"][0]
        at_best = lucky.filter(scope=scope)
        found, best = summary(lost), summary(at_best)
        rto = [
            _span(best.rto_p50_ns, found.rto_p50_ns),
            _span(best.rto_p95_ns, found.rto_p95_ns),
            _share(found.meets_rto, best.meets_rto),
        ]
        rpo = "no replica" if found.rpo_p95_ns is None else _minutes(found.rpo_p95_ns)
        rows.append([scope, f"{found.unaided * 100:.0f} %", *rto, rpo, _share(found.meets_rpo)])
        chain = _quantile_cells(lost["rto_ns"], 0.5, 0.95)
        times_ns = [each["agents_rto_ns"].to_list() for each in (at_best, lost)]
        agents = [_span(*(quantile(each, level) for each in times_ns)) for level in (0.5, 0.95)]
        parts.append([scope, *chain, f"{max(lost['agents_cut_off']):,}", *agents])
    heads = ["outage", "unaided", "RTO p50", "p95", "in 30 min", "RPO p95", "in 15 min"]
    notes = [note for scope, *_ in rows for note in notes_on(survivals, scope)]
    notes += [f"a standby cannot keep up and is ignored: {e}" for e in slow_streams(scenario)[:1]]
    if scenario.clients is not None:
        notes.append(
            "the RTO covers only the chain: clients do not fail over, so they wait until their "
            "validator is back"
        )
    yield TextTable(heads, rows, 1, _sentences(notes), f"{data['scenario'][0]}: {scenario.title}")
    if scenario.agents is not None:
        heads = ["outage", "chain p50", "p95", "max agents cut off", "agents p50", "p95"]
        notes = [
            note for scope, *_ in rows for note in _of_the_agents(scenario, survivals, data, scope)
        ]
        title = "Recovery times of the chain and the agents (the RTO is the longer one)"
        yield TextTable(heads, parts, 1, _sentences(notes), title)


def _if_served_again(scenario: Scenario, survivals: Survivals, data: pl.DataFrame) -> pl.DataFrame:
    """Resample the outages in `data`, assuming that every undecided recovery succeeds."""
    if not any(each.is_recovery_open for each in survivals.values()):
        return data
    lucky = {place: found.if_served_again() for place, found in survivals.items()}
    return recoveries(scenario, data.height // data["scope"].n_unique(), lucky)


def _sentences(notes: Sequence[str]) -> list[str]:
    """Return the notes as sentences, with their indentation unchanged."""
    return [re.sub(r"\w", lambda first: first[0].upper(), note, count=1) + "." for note in notes]


def _in_scope(survivals: Survivals, scope: str) -> dict[str, LossSurvival]:
    """Return the answers by the name of the place, the worst first."""
    found = {place.name: each for place, each in survivals.items() if place.scope == scope}
    places = place_texts(found)
    return {
        places[name]: found[name]
        for name in sorted(found, key=lambda name: found[name].severity, reverse=True)
    }


def _verdict(survivals: Survivals, scope: str) -> str:
    """Return what the worst loss of one zone, region or provider does to the chain, and why."""
    found = _in_scope(survivals, scope)
    name, worst = next(iter(found.items()))
    why = f"without {name}, {worst.reason()}"
    if worst.chain != GOES_ON:
        return f"the chain {worst.verb} if one {scope} fails: {why}"
    text = f"the chain continues if any one {scope} fails: {why}"
    unrun = sum(not each.is_confirmed for each in found.values())
    is_partial = unrun and worst.is_confirmed
    return f"{text} ({UNCONFIRMED} for {unrun} of {len(found)})" if is_partial else text


def _headline(survivals: Survivals) -> str:
    """Return the answer for one topology, which is about the loss of a region."""
    found = _in_scope(survivals, "region")
    name, worst = next(iter(found.items()))
    if worst.chain == GOES_ON:
        text = "The chain continues if any one region fails"
        is_confirmed = all(each.is_confirmed for each in found.values())
    else:
        alike = [place for place, each in found.items() if each.chain == worst.chain]
        which = f"region {name}"
        if len(alike) == len(found) > 1:
            which = "any one region"
        elif alike[1:]:
            which = f"one of {len(alike)} regions, such as {name},"
        text = f"The chain {worst.verb} if {which} fails"
        is_confirmed = worst.is_confirmed
    text += "." if is_confirmed else f" ({UNCONFIRMED})."
    if any(each.load == FALLS_BEHIND for each in found.values()):
        place = next(name for name, each in found.items() if each.load == FALLS_BEHIND)
        text += f" Without {place}, the load is not sustained{_why(found[place])}."
    elif any(each.load == UNSETTLED for each in found.values()):
        text += " It is unclear whether the load is then sustained."
    elif late := _served_late(found):
        text += f" Without {late[0]}, {_missed_deadline_text(found[late[0]])}."
    if any(each.is_recovery_open for each in found.values()):
        text += " The agents' recovery time is inconclusive."
    if _with_unknown_load(found):
        text += " Some region outages were not simulated under load."
    if slowest := _slowest_agents(found):
        place, each = slowest
        text += f" Without {place}, {_failover_text(each)}."
    return text


def notes_on(survivals: Survivals, scope: str) -> Iterator[str]:
    """Yield the notes on what the loss of one place does to the chain and to its load."""
    yield _verdict(survivals, scope)
    found = _in_scope(survivals, scope)
    worst = next(iter(found.values())).chain
    spared = [name for name, each in found.items() if each.chain == GOES_ON]
    if spared and worst != GOES_ON:
        yield f"  the chain continues without {_or_list(spared)}"
    apart = [
        n
        for n, each in found.items()
        if each.cut_off in (HALTS, STALLS) and each.down != each.cut_off
    ]
    if apart:
        yield f"  if {_or_list(apart)} is only partitioned, the chain stalls until it reconnects"
    if behind := [name for name, each in found.items() if each.load == FALLS_BEHIND]:
        yield f"  without {_or_list(behind)}, the load is not sustained{_why(found[behind[0]])}"
    if unsettled := [name for name, each in found.items() if each.load == UNSETTLED]:
        why = found[unsettled[0]].load_reason
        yield f"  without {_or_list(unsettled)}, it is unclear whether the load is sustained: {why}"
    if late := _served_late(found):
        yield f"  without {_or_list(late)}, {_missed_deadline_text(found[late[0]])}"
    if open_ones := [name for name, each in found.items() if each.is_recovery_open]:
        yield f"  without {_or_list(open_ones)}, {_unclear_recovery_text(found[open_ones[0]])}"
    if unknown := _with_unknown_load(found):
        yield f"  an outage of {_or_list(unknown)} was not simulated under load"


def _why(found: LossSurvival) -> str:
    return f" ({found.load_reason})" if found.load_reason else ""


def _served_late(found: Mapping[str, LossSurvival]) -> list[str]:
    """Return the places without which the load is carried but served late, the worst first."""
    names = [name for name, each in found.items() if each.is_served_late]
    return sorted(names, key=lambda name: -found[name].unserved_ppm)


def _missed_deadline_text(found: LossSurvival) -> str:
    return (
        f"the load is sustained, but up to {found.unserved_ppm / 10_000:.0f} % of a region's "
        "requests keep missing `request_deadline`, so the agents do not count as recovered"
    )


def _unclear_recovery_text(found: LossSurvival) -> str:
    when = "intermittently" if found.is_intermittent else "at the end"
    return (
        f"requests still failed or missed their deadline {when}, so it is unclear whether the "
        "agents recover before the failed validators return; the RTO range covers both cases"
    )


def _with_unknown_load(found: Mapping[str, LossSurvival]) -> list[str]:
    """Return the places that the chain survives, and that got no run with load as others did."""
    if not any(each.load for each in found.values()):
        return []
    return [name for name, each in found.items() if each.chain == GOES_ON and not each.load]


def _of_the_agents(
    scenario: Scenario, survivals: Survivals, data: pl.DataFrame, scope: str
) -> Iterator[str]:
    """Yield the note on the slowest failover after the loss of one place, if any is needed."""
    agents = scenario.agents
    assert agents is not None
    in_scope = _in_scope(survivals, scope).values()
    keeps_a_gateway = any(each.is_served_late and not each.agents_cut_off for each in in_scope)
    if keeps_a_gateway and agents.failover is None:
        yield f"requests miss their deadline after a {scope} outage; see `agents.failover`"
    slowest = _slowest_agents(_in_scope(survivals, scope))
    if slowest is None:
        if data.filter(scope=scope)["agents_cut_off"].sum():
            yield f"the agents' recovery time after a {scope} outage is an estimate, {UNCONFIRMED}"
        return
    place, found = slowest
    text = f"without {place}, {_failover_text(found)}"
    if agents.failover is None:
        text += "; see `agents.failover`"
    elif agents.directory.registration_limits and (found.agents_back_ns or 0) > 2 * _MINUTE_NS:
        text += "; see `agents.directory.registration_limits`"
    yield text
    yield from _after_failover(found, agents.directory.cache_ttl_ns)
    for name, each in _in_scope(survivals, scope).items():
        if each.cut_off_agents:
            apart = _moving_agents_text(each.cut_off_agents, each.cut_off_agents_back_ns)
            yield f"if {name} is partitioned rather than down, {apart}"


def _after_failover(found: LossSurvival, cache_ttl_ns: int) -> Iterator[str]:
    """Yield why the agents' time is longer than their failover, if it clearly is."""
    if found.agents_back_ns is None or found.served_again_ns is None or found.is_extrapolated:
        return
    later_ns = found.served_again_ns - found.agents_back_ns
    if later_ns > SECOND_NS:
        text = f"recovery takes {_minutes(found.served_again_ns)}, as requests fail after failover"
        caches = "; caches can return the old gateways for `agents.directory.cache_ttl`"
        yield text + (caches if later_ns <= cache_ttl_ns else "")


def _slowest_agents(found: Mapping[str, LossSurvival]) -> tuple[str, LossSurvival] | None:
    """Return the place whose agents took longest to fail over in a run, if any had to."""
    followed = [(name, each) for name, each in found.items() if each.agents_cut_off]
    return max(followed, key=lambda pair: pair[1].agents_back_ns or inf, default=None)


def _failover_text(found: LossSurvival) -> str:
    how = " (extrapolated from a shorter run)" if found.is_extrapolated else ""
    return _moving_agents_text(found.agents_cut_off, found.agents_back_ns) + how


def _moving_agents_text(agents: int, back_ns: int | None) -> str:
    """Describe the agents' failover time, where None means not within the run."""
    if back_ns is None:
        return f"{agents:,} agents lost their gateways and had not failed over when the run ended"
    return f"{agents:,} agents need {_minutes(back_ns)} to fail over"


def _or_list(places: Sequence[str]) -> str:
    *first, last = [*places[:_NAMED], f"{len(places) - _NAMED} more"][: len(places)]
    return f"{', '.join(first)} or {last}" if first else last


def _doubts(survivals: Mapping[str, Survivals]) -> str:
    """Name the topologies whose rank rests on a halt or on a wait that is not certain."""
    text = ""
    answers = {name: found.values() for name, found in survivals.items()}
    if names := [n for n, found in answers.items() if any(e.chain == MAY_HALT for e in found)]:
        text += f" An outage may halt {' or '.join(names)}; the ranking assumes that it does."
    if names := [n for n, found in answers.items() if any(e.is_recovery_open for e in found)]:
        text += f" Agent recovery is inconclusive for {' and '.join(names)};"
        text += " the ranking uses the longer time."
    return text


def _choice(ranked: Sequence[Ranking]) -> str:
    """Return which topology to choose."""
    best = best_topologies(ranked)
    if not best:
        first = ", ".join(f"{' or '.join(each.best)} for a {each.scope} outage" for each in ranked)
        return f"No topology is best for every outage. Choose {first}."
    text = f"Choose {' or '.join(best)}."
    if len(best) > 1:
        if any(name in each.unresolved for each in ranked for name in best):
            return f"{text} To distinguish them, increase --draws."
        return f"{text} They meet the targets about equally often, so compare their RTO and RPO."
    text += " No other topology meets both targets more often in any kind of outage."
    if tied := [each for each in ranked if each.decided_by != BOTH_TARGETS]:
        text += f" It ties for {tied[0].scope} outages, but meets {tied[0].decided_by} more often."
    return text


def _beside_model(
    scenario: Scenario, survivals: Survivals, data: pl.DataFrame, run: tuple[str, str, int]
) -> list[str]:
    """Return a table row with a simulated recovery time and the 99 % range of sampled ones."""
    name, region, waited_ns = run
    found = next(e for at, e in survivals.items() if (at.scope, at.name) == ("region", region))
    has_site = scenario.clouds is not None and region in scenario.clouds.recovery.sites
    how = BY_STANDBY if has_site and found.chain != GOES_ON else BY_ITSELF
    drawn = data.filter(scenario=name, scope="region", how=how, place=region)["rto_ns"]
    ends = dict.fromkeys(_quantile_cells(drawn, 0.005, 0.995)) if len(drawn) else ["no recovery"]
    waited = "not recovered" if waited_ns < 0 else _minutes(waited_ns)
    if waited_ns >= 0 and found.has_risen:
        waited += ", then may halt" if found.chain == MAY_HALT else ", then halts"
    return [name, place_text(region), waited, " to ".join(ends)]


def _quantile_cells(times_ns: pl.Series, *levels: float) -> list[str]:
    return [_minutes(quantile(times_ns.to_list(), level)) for level in levels]


def _minutes(time_ns: int) -> str:
    """Format a duration. Two minutes or more are given in minutes, like the recovery targets."""
    if time_ns >= 2 * _MINUTE_NS:
        return f"{time_ns / _MINUTE_NS:,.0f} min"
    return time_text(time_ns) if time_ns else "0 s"


def _span(least_ns: int, most_ns: int) -> str:
    """Format a duration, or the range in which it lies."""
    ends = merged(tuple(sorted((least_ns, most_ns))))
    return " to ".join(dict.fromkeys(map(_minutes, ends)))


def _share(interval: Interval, at_best: Interval | None = None) -> str:
    upper = max(interval.upper, (at_best or interval).upper)
    return "-".join(dict.fromkeys(f"{100 * end:.1f}" for end in (interval.lower, upper))) + " %"
