"""Checks of the tables of load and of incidents: they can be read, and they concern the run."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.faults.kinds import Incidents
from sim.inputs.cache import table_findings
from sim.scenario.files.incidents import IncidentSetting, read_incidents
from sim.scenario.rules.faults import MOST_OCCURRENCES
from sim.scenario.rules.rulebook import Finding, each, needs
from sim.scenario.sections.chain import NetworkSettings
from sim.scenario.sections.validators import Validators
from sim.scenario.selections import load_tables
from sim.settings.quantities import DURATION, plural
from sim.world.load_tables import read_load

_MOST_PER_AGENT_NHZ = 1000 * 10**9


@needs("clients!")
def _clients_have_one_load(clients: Any) -> Iterator[Finding]:
    """Refuse clients without exactly one of `rate` and `arrivals`, or with a bad load table."""
    if clients.arrivals is None and clients.rate_nhz is None:
        yield ("clients",), "`rate` is missing"
    elif clients.arrivals is not None and clients.rate_nhz is not None:
        yield ("clients", "rate"), "cannot be combined with `arrivals`; use `arrivals.peak`"
    elif clients.arrivals is not None:
        yield from table_findings(("clients", "arrivals"), read_load, clients.arrivals)


@needs("agents!")
def _agents_can_send_the_load(agents: Any) -> Iterator[Finding]:
    """Refuse a load table that is unreadable or exceeds the rate limit per agent."""
    for path, source in load_tables(agents, None):
        yield from (errors := list(table_findings(path, read_load, source)))
        most_nhz = 0 if errors else max(read_load(source).rates_nhz)
        if most_nhz > agents.count * _MOST_PER_AGENT_NHZ:
            each_sends = f"{most_nhz / 1e9 / agents.count:,.0f} /s"
            yield path, f"each agent would send up to {each_sends}; the limit is 1,000 /s"


@needs("simulated", "clients", maybe=("agents",))
def _load_lasts(duration: int, clients: Any, agents: Any) -> Iterator[Finding]:
    """Refuse a load table that ends before the run does, unless it is to be repeated."""
    for path, source in load_tables(agents, clients):
        if source.repeat or any(table_findings(path, read_load, source)):
            continue
        if (length_ns := read_load(source).edges_ns[-1]) < duration:
            yield (
                (*path, "file"),
                f"the load in {source.short_name} ends after {DURATION.format(length_ns)}, but the "
                f"run lasts {DURATION.format(duration)}; shorten `duration`, or add `repeat: true`",
            )


@needs("faults", "network", "validators", "duration")
def _incidents_happen(
    faults: Any, network: NetworkSettings, validators: Validators, duration: int
) -> Iterator[Finding]:
    """Refuse an incident table that is invalid, or has no or too many incidents in the run."""
    for path, source in each("faults", faults, Incidents):
        if source.names is not None and len(source.names) > len(validators.regions()):
            message = f"lists more names than the {plural(len(validators.regions()), 'validator')}"
            yield (*path, "names"), message
            continue
        setting = IncidentSetting(source, network, validators)
        yield from (errors := list(table_findings(path, read_incidents, setting)))
        if errors:
            continue
        found = read_incidents(setting)
        count = sum(each.at_ns < duration for each in found.injections)
        if count > MOST_OCCURRENCES:
            yield path, f"the run has {count:,} incidents; the limit is {MOST_OCCURRENCES:,}"
        elif not count and found.injections:
            first = DURATION.approximate(found.injections[0].at_ns, 3)
            advice = "change `start`, `speed` or the duration"
            yield (
                path,
                f"the run starts at {found.start} and ends before its first incident, at "
                f"{first}; {advice}",
            )
        elif not count:
            yield path, f"no incident affects a validator from {found.start} onwards"
