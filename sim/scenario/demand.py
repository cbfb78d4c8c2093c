"""A scenario's load as a profile over time: its mean, its busiest times, and who serves it.

A short run sees one moment of a daily cycle, of bursts or of a table. This module makes scenarios
whose load stays at the mean or at a peak, so that a run of seconds stands for a month, or for the
busiest hour. They are not validated. The module `spikes` does the same for the spikes on top of it.
"""

from __future__ import annotations

import cmath
import math
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, fields, is_dataclass, replace
from typing import Any, TypeAlias

from sim.inputs.load import LoadTable
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario import spikes
from sim.scenario.geography import network_tables
from sim.scenario.model import Scenario
from sim.scenario.notes.offered import longitude_udeg, mean_rate_per_s, online_share
from sim.settings.quantities import DURATION
from sim.world.agents.settings import (
    Agents,
    Bursts,
    ClosedLoop,
    Diurnal,
    ExecutionSettings,
    Lookups,
    Poisson,
)
from sim.world.load_tables import read_load

Varying: TypeAlias = Bursts | Diurnal | LoadTable
WHOLE = 1_000
"""The scenario's own load. Other loads are stated in thousandths of it."""
NEAR_PEAK = 0.98
"""A region whose load is at least this share of its highest needs no busiest time of its own."""
_DAY_NS = 86_400 * SECOND_NS
_SLOWEST_CYCLE_NS = 7 * _DAY_NS
"""The longest period that a scenario may state. In a minute, such a cycle turns by 0.04 degrees."""


@dataclass(frozen=True, slots=True)
class BusiestTime:
    """A scenario whose load stays as it is at the busiest time of some `places`."""

    scenario: Scenario
    places: str
    when: str
    """That time in the original scenario, or "" if its load is steady."""


def _flows(agents: Agents) -> dict[str, Any]:
    """Return the parts of a workload, by their kind in the table `traffic`."""
    load = agents.workload
    flows = {
        "message": load.messages,
        "transaction": load.transactions,
        "lookup_id": load.lookups.by_id,
        "lookup_capability": load.lookups.by_capability,
        "registration": load.registrations,
        "renewal": load.renewals,
    }
    return {kind: flow for kind, flow in flows.items() if flow is not None}


def _senders(agents: Agents, kind: str) -> int:
    """Return how many agents send a kind. If some start unregistered, only those register."""
    late = agents.count - agents.count * agents.directory.registered_ppm // PPM
    return late if late and kind == "registration" else agents.count


def varying(scenario: Scenario) -> dict[str, Varying]:
    """Return the arrivals whose rate changes with time, by kind of request."""
    if scenario.agents is None:
        table = scenario.clients and scenario.clients.arrivals
        return {"transaction": table} if table else {}
    arrivals = {kind: flow.arrivals for kind, flow in _flows(scenario.agents).items()}
    return {kind: each for kind, each in arrivals.items() if isinstance(each, Varying)}


def rates(scenario: Scenario) -> dict[str, float]:
    """Return the requests per second that a run expects, by kind. A closed loop sends fewer."""
    if (agents := scenario.agents) is None:
        load = scenario.clients and scenario.clients.profile()
        return {"transaction": load.mean_nhz(0, scenario.duration_ns) / 1e9} if load else {}
    return {
        kind: mean_rate_per_s(flow.arrivals, scenario)
        * (agents.count if isinstance(flow.arrivals, LoadTable) else _senders(agents, kind))
        * online_share(agents)
        * spikes.run_factor(scenario, kind)
        for kind, flow in _flows(agents).items()
    }


def execution_of(scenario: Scenario) -> ExecutionSettings:
    """Return how validators execute transactions. The service time is 0 if they take none."""
    if scenario.agents is not None:
        return scenario.agents.execution
    costs = scenario.clients.costs if scenario.clients else None
    if costs is None or scenario.protocol.kind == "program":
        return ExecutionSettings(service_ns=0)
    return ExecutionSettings(servers=costs.execution_workers, service_ns=costs.execute_ns)


def execution_text(scenario: Scenario) -> str:
    """Return the cost of execution that a capacity assumes, or "" if there are no transactions."""
    if "transaction" not in rates(scenario):
        return ""
    execution = execution_of(scenario)
    if not execution.service_ns:
        return "transactions take no time to execute"
    key = "clients.costs.execute" if scenario.agents is None else "agents.execution"
    workers = f"{execution.servers} worker{'s' * (execution.servers > 1)}"
    return (
        f"a transaction takes {DURATION.approximate(execution.service_ns, 3)} to execute, which "
        f"limits {workers} to {execution.servers * SECOND_NS / execution.service_ns:,.0f} "
        f"transactions/s (`{key}`)"
    )


def closed_loop_kinds(scenario: Scenario) -> list[str]:
    """Return the kinds of request whose senders wait for an answer before they send again."""
    flows = _flows(scenario.agents) if scenario.agents else {}
    return [kind for kind, flow in flows.items() if isinstance(flow.arrivals, ClosedLoop)]


def request_sizes(scenario: Scenario) -> dict[str, tuple[int, int]]:
    """Return the least and the largest size of each kind of request that the agents send."""
    flows = _flows(scenario.agents) if scenario.agents else {}
    return {
        kind: (flow.size_bytes, flow.size_bytes + getattr(flow, "size_spread_bytes", 0))
        for kind, flow in flows.items()
    }


def mean_flows(scenario: Scenario) -> dict[str, tuple[float, float]]:
    """Return the mean rate and size of the agents' messages and transactions, if they send any."""
    flows = _flows(scenario.agents) if scenario.agents else {}
    means = rates(at_mean(scenario))
    sent = {kind: flows[kind] for kind in ("message", "transaction") if kind in flows}
    return {
        kind: (means[kind], flow.size_bytes + flow.size_spread_bytes / 2)
        for kind, flow in sent.items()
        if means[kind]
    }


def at_load(scenario: Scenario, permille: float) -> Scenario:
    """Return the scenario with the rates of all its agents or clients times permille / 1,000."""
    if scenario.agents is None:
        return replace(scenario, clients=scale_rates(scenario.clients, permille))
    workload = scale_rates(scenario.agents.workload, permille)
    return replace(scenario, agents=replace(scenario.agents, workload=workload))


def scale_rates(value: Any, permille: float, *, only_tables: bool = False) -> Any:
    """Return a part of the workload with all its rates times permille / 1,000, rounded."""
    if isinstance(value, ClosedLoop) and not only_tables:
        # An agent that waits for its last commit sends more if its think time is shorter.
        return replace(value, think_ns=max(1, int(value.think_ns * WHOLE // permille)))
    if isinstance(value, LoadTable) and permille != WHOLE:
        scale_micro = int((value.scale_micro or 10**6) * permille // WHOLE)
        return replace(value, scale_micro=max(1, scale_micro))
    if not is_dataclass(value) or isinstance(value, type):
        return value
    changed = {}
    for item in fields(value):
        old = getattr(value, item.name)
        if item.name.endswith("_nhz") and old is not None and not only_tables:
            changed[item.name] = round(old * permille / WHOLE)
        else:
            changed[item.name] = scale_rates(old, permille, only_tables=only_tables)
    return replace(value, **changed)


def peak_factor(busy: Scenario, usual: Scenario) -> float:
    """Return by how much a region's traffic at the peak of `busy` exceeds the mean of `usual`."""
    peak = spikes.at_peak(_hold_arrivals(busy, _highest_nhz))
    mean = at_mean(usual)
    factors = []
    for region in usual.agents.placement.regions if usual.agents else ("",):
        highest = rates_as_in(peak, region)
        means = rates_as_in(mean, region)
        factors += [highest[k] / means[k] for k in ("message", "transaction") if means.get(k)]
    return max(factors, default=1.0)


def rates_as_in(scenario: Scenario, region: str) -> dict[str, float]:
    """Return the `rates` that all agents would have with the spikes of one region."""
    usual = rates(replace(scenario, faults=()))
    return {kind: rate * spikes.run_factor(scenario, kind, region) for kind, rate in usual.items()}


def _highest_nhz(arrivals: Varying) -> float:
    """Return the peak rate of a load table, of bursts or of a diurnal cycle."""
    if isinstance(arrivals, LoadTable):
        return max(read_load(arrivals).rates_nhz)
    if isinstance(arrivals, Bursts):
        return arrivals.burst_rate_nhz
    return arrivals.rate_nhz * (PPM + arrivals.amplitude_ppm) // PPM


def _hold_arrivals(scenario: Scenario, hold: Callable[[Varying], float | Diurnal]) -> Scenario:
    """Replace each varying rate by `hold(arrivals)`: nanohertz, of all senders for a table."""
    if not (changing := varying(scenario)):
        return scenario
    if (agents := scenario.agents) is None:
        assert scenario.clients is not None
        total = hold(changing["transaction"])
        assert not isinstance(total, Diurnal)
        clients = replace(scenario.clients, arrivals=None, rate_nhz=round(total))
        return replace(scenario, clients=clients)
    flows = _flows(agents)
    for kind, arrivals in changing.items():
        held = hold(arrivals)
        senders = _senders(agents, kind) if isinstance(arrivals, LoadTable) else 1
        steady = held if isinstance(held, Diurnal) else _poisson(held / senders)
        flows[kind] = replace(flows[kind], arrivals=steady)
    workload = replace(
        agents.workload,
        messages=flows.get("message"),
        transactions=flows.get("transaction"),
        lookups=Lookups(by_id=flows.get("lookup_id"), by_capability=flows.get("lookup_capability")),
        registrations=flows.get("registration"),
        renewals=flows.get("renewal"),
    )
    return replace(scenario, agents=replace(agents, workload=workload))


def _poisson(rate_nhz: float) -> Poisson:
    return Poisson(kind="poisson", rate_nhz=round(rate_nhz))


def at_mean(scenario: Scenario) -> Scenario:
    """Return the scenario with every rate at its mean over a month. A table repeats."""

    def mean(arrivals: Varying) -> float:
        if isinstance(arrivals, LoadTable):
            profile = read_load(arrivals)
            return profile.mean_nhz(0, profile.edges_ns[-1])
        if isinstance(arrivals, Bursts):
            return mean_rate_per_s(arrivals, scenario) * 1e9
        return arrivals.rate_nhz

    return spikes.at_mean(_hold_arrivals(scenario, mean))


def at_fullest(scenario: Scenario, span_ns: int) -> Scenario:
    """Return the scenario with every rate at its highest mean over any period of this length.

    Bursts are random, so the period has one burst of the mean length more than on average. Spikes
    stay as they are.
    """

    def mean(arrivals: Varying) -> float:
        if isinstance(arrivals, LoadTable):
            return read_load(arrivals).highest_mean_nhz(span_ns)
        if isinstance(arrivals, Bursts):
            usual = mean_rate_per_s(arrivals, scenario) * 1e9
            share = arrivals.burst_ns / span_ns
            return usual + (arrivals.burst_rate_nhz - usual) * min(1, share)
        angle = math.pi * span_ns / arrivals.period_ns
        return arrivals.rate_nhz * (1 + arrivals.amplitude_ppm / PPM * abs(math.sin(angle)) / angle)

    return _hold_arrivals(scenario, mean)


def busiest_times(scenario: Scenario) -> list[BusiestTime]:
    """Return the busiest time of the whole network, and then those of regions that peak later.

    All kinds of request are at their peaks at once, even if the scenario has them at other hours.
    Spikes stay as they are.
    """
    changing = list(varying(scenario).values())
    local = [each.amplitude_ppm for each in changing if isinstance(each, Diurnal) and each.clock]
    places: dict[float, list[str]] = {0.0: ["the network"]}
    if local and scenario.agents is not None:
        places = _peak_angles(scenario, scenario.agents, max(local) / PPM)
    return [
        BusiestTime(
            _at_peak(scenario, angle),
            ", ".join(names),
            " and ".join(dict.fromkeys(_when(each, angle) for each in changing)),
        )
        for angle, names in places.items()
    ]


def is_held(arrivals: Diurnal) -> bool:
    """Return whether a cycle on local time is one that `busiest_times` holds at a peak."""
    return arrivals.clock is not None and arrivals.period_ns == _SLOWEST_CYCLE_NS


def without_faults(scenario: Scenario) -> Scenario:
    """Return a scenario without its faults and attacks, and so without its spikes."""
    return replace(scenario, faults=(), adversaries=())


def _peak_angles(scenario: Scenario, agents: Agents, amplitude: float) -> dict[float, list[str]]:
    """Return the longitudes, in radians, at which the sun's peak is held, with who is busy then.

    The sum of the regions' cosines is highest at the direction of the sum of their vectors.
    """
    counts = zip(agents.placement.regions, agents.placement.counts(PPM), strict=True)
    east = {(at, n): math.radians(longitude_udeg(scenario, at) / 1e6) for at, n in counts if n}
    whole = cmath.phase(sum(cmath.rect(n, angle) for (_, n), angle in east.items()))
    places = defaultdict[float, list[str]](list, {whole: ["the network"]})
    for (region, _), angle in sorted(east.items(), key=lambda item: -item[0][1]):
        nearest = max(places, key=lambda held: math.cos(angle - held))
        share = (1 + amplitude * math.cos(angle - nearest)) / (1 + amplitude)
        places[nearest if share >= NEAR_PEAK else angle].append(region)
    return places


def _at_peak(scenario: Scenario, angle: float) -> Scenario:
    """Return the scenario with its rates held at their peak; local time at longitude `angle`."""

    def peak(arrivals: Varying) -> float | Diurnal:
        if not isinstance(arrivals, Diurnal) or arrivals.clock is None:
            return _highest_nhz(arrivals)
        # Regions differ in their rates, which only a cycle on local time can state.
        peak_ns = round(angle / math.tau * _SLOWEST_CYCLE_NS / SECOND_NS) * SECOND_NS
        return replace(arrivals, period_ns=_SLOWEST_CYCLE_NS, peak_ns=peak_ns % _SLOWEST_CYCLE_NS)

    return _hold_arrivals(scenario, peak)


def _when(arrivals: Varying, angle: float) -> str:
    """Return a phrase for when the arrivals peak, such as `at 14:00 UTC`."""
    if isinstance(arrivals, Bursts):
        return "during a burst"
    if isinstance(arrivals, LoadTable):
        load = read_load(arrivals)
        at_ns = load.edges_ns[load.rates_nhz.index(max(load.rates_nhz))]
        at_ns = at_ns * (arrivals.speed_micro or PPM) // PPM
        return f"{_elapsed_text(at_ns)} into the window of {arrivals.short_name}"
    ahead_ns = round(angle / math.tau * arrivals.period_ns) if arrivals.clock else 0
    at_ns = (arrivals.peak_ns - ahead_ns) % arrivals.period_ns
    if arrivals.period_ns != _DAY_NS:
        return f"{_elapsed_text(at_ns)} into each cycle"
    hours, minutes = divmod(at_ns // (60 * SECOND_NS), 60)
    return f"at {hours:02}:{minutes:02}{' UTC' if arrivals.clock else ''}"


def _elapsed_text(time_ns: int) -> str:
    hours = time_ns / SECOND_NS / 3600
    return f"{round(hours, 1):g} h" if hours >= 1 else DURATION.approximate(time_ns, 3)


def peak_texts(scenario: Scenario) -> Iterator[str]:
    """Yield each busiest time in words, or nothing if the load is steady."""
    return (f"{each.places} {each.when}" for each in busiest_times(scenario) if each.when)


def serving(scenario: Scenario) -> dict[str, str]:
    """Return, for each region of agents, the nearest one with gateways, which serves them."""
    validators = scenario.validators
    own = list(dict.fromkeys(validators.placement.each(validators.count)))
    homes = scenario.agents.placement.regions if scenario.agents else ()
    names = list(dict.fromkeys((*own, *homes)))
    if names == own:
        return {name: name for name in own}
    delays = network_tables(scenario.network, names).median_ns[:, : len(own)]
    nearest = zip(names, delays.argmin(axis=1), strict=True)
    return {name: name if name in own else own[index] for name, index in nearest}
