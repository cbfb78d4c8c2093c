"""The resources that a capacity search varies, and the settings that remove each bottleneck.

A station is a queue with its servers, such as a CPU or a link. A lane is the share of a station for
one class of traffic. An upgrade doubles the setting that limits a station. A trial runs the
scenario with one amount of the resource that the search varies.

This module scales one resource of a scenario and adjusts its expectations to match. At k times the
load, `messages_delivered` at least 10,000 asks for k times as many messages. Otherwise more load
would make that expectation easier to meet, and the search would find no limit.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import reduce
from operator import attrgetter, getitem
from typing import Any, Literal, TypeAlias, get_args

from sim.analysis.formatting import number_text
from sim.answers.errors import Unworkable
from sim.answers.valid import valid_scenario
from sim.engine.judging import token_buckets
from sim.engine.judging.utilisation import CONGESTION_WINDOW, CUT, MEMPOOL, SEND_BUFFER
from sim.engine.stations.servers import LEADER, Servers
from sim.engine.stations.servers import WHOLE as ALL_LANES
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario import demand, sizing
from sim.scenario.hardware import lane_bits_per_s
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import (
    Check,
    CountCheck,
    Level,
    MetricCheck,
    first_second,
    subject,
)
from sim.scenario.sections.connections import Retransmission
from sim.scenario.sections.validators import HardwareFactors
from sim.search.capacity.resize import why_fixed, with_validator_count
from sim.settings.fields import to_plain, yaml_key
from sim.settings.quantities import BANDWIDTH, DURATION, RATE, SHARE, SIZE
from sim.world.cloud import tunnels
from sim.world.cloud.settings import Clouds, Tunnels

Resource: TypeAlias = Literal["load", "agents", "validators", "bandwidth"]
RESOURCES: tuple[Resource, ...] = get_args(Resource)
WHOLE = demand.WHOLE

TRAFFIC = (
    "messages_offered",
    "messages_delivered",
    "messages_stored",
    "messages_served",
    "transactions_offered",
    "transactions_served",
    "transactions_committed",
    "lookups_offered",
    "lookups_served",
    "registrations_offered",
    "registrations_served",
    "lookups",
)
"""Counts that grow in proportion to both the load and the simulated time."""
PACED = ("blocks_committed", "epochs", "consensus_messages")
"""Counts that grow in proportion to the simulated time alone."""
_DIMENSIONS = {"_bits_per_s": BANDWIDTH, "_bytes": SIZE, "_nhz": RATE}
_EXECUTION_WORKERS = "clients.costs.execution_workers"
_REGISTRATION_LIMITS = "agents.directory.registration_limits"
_LANES = {
    "consensus": "consensus",
    "batches": "transaction batches",
    "agents": "agents' messages",
    ALL_LANES: "all traffic",
}


@dataclass(frozen=True, slots=True)
class Expectations:
    """The expectations for one trial run. `set_aside` names those that it is too short to judge."""

    checks: tuple[Check, ...]
    set_aside: tuple[str, ...] = ()


def own_amount(scenario: Scenario, of: Resource) -> int:
    """Return the amount of a resource in the scenario. Raises Unworkable if it has none."""
    if of == "load" and scenario.clients is not None:
        return WHOLE
    if of in ("load", "agents") and scenario.agents is None:
        raise Unworkable(f"cannot vary the {of}: the scenario has no agents")
    if of == "load":
        return WHOLE
    if of == "agents":
        assert scenario.agents is not None
        return scenario.agents.count
    if of == "validators":
        if why := why_fixed(scenario):
            raise Unworkable(f"cannot vary the number of validators: {why}")
        return scenario.validators.count
    if scenario.validators.machine is not None or has_own_hardware(scenario):
        raise Unworkable(
            "cannot vary the bandwidth, because instance types or `validators.file` set it; "
            "use `creto-sim plan` to vary the instance type"
        )
    return scenario.network.bandwidth_bits_per_s


def has_own_hardware(scenario: Scenario) -> bool:
    """Return True if a file gives some validators their own machine, bandwidth or cores."""
    entries = scenario.validators.roster.entries if scenario.validators.roster else ()
    return any(entry.machine or entry.bandwidth_bits_per_s or entry.cores for entry in entries)


def grows(of: Resource) -> bool:
    """Return True if the largest amount is searched (load, agents), False if the smallest."""
    return of in ("load", "agents")


def amount_text(of: Resource, amount: int) -> str:
    """Write an amount for people: `1.5x`, `1,000,000 agents`, `7 validators`, `5 Gbit/s`."""
    if of == "load":
        return f"{number_text(amount / WHOLE, 3)}x"
    if of == "bandwidth":
        return BANDWIDTH.approximate(amount, 4)
    return f"{amount:,} {of}"


def without_late_events(scenario: Scenario, duration_ns: int) -> tuple[Scenario, tuple[str, ...]]:
    """Remove the events that a trial of this length would not reach; also name them.

    These are the items that `run --set duration=...` reports as not tested. A trial leaves them
    out, because a trial that is not tested could never hold. The scenario that is returned has the
    duration that it was written for, to which its expected counts refer.
    """
    written_ns = max(scenario.duration_ns, scenario.shortened_from_ns or 0)
    shortened_from_ns = written_ns if duration_ns < written_ns else None
    trial = replace(scenario, duration_ns=duration_ns, shortened_from_ns=shortened_from_ns)
    late = trial.late_items()
    whole = replace(scenario, duration_ns=written_ns, shortened_from_ns=None)
    if not late:
        return whole, ()
    plain = to_plain(whole)
    for *parents, last in sorted(late, reverse=True):
        del reduce(getitem, parents, plain)[last]
    why = f"the scenario is invalid at {DURATION.format(duration_ns)}"
    return valid_scenario(plain, why), tuple(late[path] for path in sorted(late))


def set_aside(scenario: Scenario, duration_ns: int) -> tuple[str, ...]:
    """Name the events and the expectations that a trial of this length skips."""
    scenario, late = without_late_events(scenario, duration_ns)
    return (*late, *expectations(scenario, 1.0, duration_ns).set_aside)


def has_passing_attack(scenario: Scenario) -> bool:
    """Return whether an attack ends or has a trigger, so that its effect may pass."""
    return any(each.end_ns is not None or each.when is not None for each in scenario.adversaries)


def trial_scenario(
    scenario: Scenario,
    of: Resource,
    amount: int,
    *,
    duration_ns: int,
    replicates: int,
    with_rules: bool = True,
) -> Scenario:
    """Return the scenario of a trial with this amount and length. Raises Unworkable."""
    scenario, _ = without_late_events(scenario, duration_ns)
    ratio = amount / own_amount(scenario, of) if grows(of) else 1.0
    held_to = expectations(scenario, ratio, duration_ns)
    made = replace(
        with_amount(scenario, of, amount),
        name=f"{of}-{amount}",
        duration_ns=duration_ns,
        replicates=replicates,
        expect=held_to.checks,
    )
    return require_valid(made, amount_text(of, amount)) if with_rules else made


def at_peaks(scenario: Scenario) -> list[Scenario]:
    """Return the scenario with its load held at each busiest time, that of the network first."""
    return [with_load_of(scenario, each.scenario) for each in demand.busiest_times(scenario)]


def peaks_text(peaks: tuple[str, ...]) -> str:
    """Name the busiest times that a search has tested a changing load at."""
    return "; ".join(peaks) or "not tested: only the start of the load was simulated"


def with_load_of(scenario: Scenario, held: Scenario) -> Scenario:
    """Return `held`, a scenario at another load, with the expected traffic in proportion."""
    if held is scenario:
        return scenario
    before = demand.rates(scenario)
    after = demand.rates(held)
    ratio = min((after[kind] / rate for kind, rate in before.items() if rate), default=1.0)
    return replace(held, expect=expectations(scenario, ratio, scenario.duration_ns).checks)


def require_valid(scenario: Scenario, what: str) -> Scenario:
    """Return the scenario if it is valid. Otherwise raise Unworkable with all its errors."""
    valid_scenario(to_plain(scenario), f"the scenario is invalid at {what}")
    return scenario


def with_amount(scenario: Scenario, of: Resource, amount: int) -> Scenario:
    """Return the scenario with another amount of one resource, without validating it."""
    if of == "bandwidth":
        return replace(scenario, network=replace(scenario.network, bandwidth_bits_per_s=amount))
    if of == "validators":
        return with_validator_count(scenario, amount)
    if of == "agents" and scenario.agents is not None:
        # A table states the load of all agents together, and not a rate per agent.
        ratio = amount * WHOLE / scenario.agents.count
        workload = demand.scale_rates(scenario.agents.workload, ratio, only_tables=True)
        return replace(scenario, agents=replace(scenario.agents, count=amount, workload=workload))
    return demand.at_load(scenario, amount)


def expectations(scenario: Scenario, ratio: float, duration_ns: int) -> Expectations:
    """Return the expectations for a trial of this length with `ratio` times the traffic."""
    time_ratio = duration_ns / scenario.duration_ns
    shorter = duration_ns < scenario.duration_ns
    kept: list[Check] = []
    aside: list[str] = []
    for check in scenario.expect:
        if isinstance(check, CountCheck) and check.at_least is not None:
            factor = None
            if check.metric in TRAFFIC:
                factor = ratio * time_ratio
            elif check.metric in PACED:
                factor = time_ratio
            if factor is not None:
                check = replace(check, at_least=int(check.at_least * factor))
            elif shorter:
                aside.append(f"{check.metric} at least {check.at_least:,}")
                continue
        elif first_second(check) * SECOND_NS >= duration_ns:
            assert isinstance(check, MetricCheck)
            aside.append(subject(check))
            continue
        elif isinstance(check, Level) and shorter:
            aside.append("quorum level changes")
            continue
        kept.append(check)
    return Expectations(tuple(kept), tuple(aside))


@dataclass(frozen=True, slots=True)
class Upgrade:
    """A scenario in which one `setting` was doubled, from `before` to `after`."""

    setting: str
    before: str
    after: str
    scenario: Scenario
    needs_cores: bool = False
    """Whether the machine's cores set these workers, so that raising the key would add none."""
    parts: tuple[Upgrade, ...] = ()
    """The single doublings, if several settings were doubled together."""

    @property
    def step(self) -> str:
        """The change in words."""
        if self.parts:
            return " together with ".join(part.step for part in self.parts)
        if self.needs_cores:
            workers = f"the number of CPU workers for {self.setting.rpartition('.')[2]}"
            change = f"from {self.before} to {self.after}"
            return f"raising {workers} {change} (on a machine with more cores)"
        return f"raising {self.setting} from {self.before} to {self.after}"


def upgrade_of(scenario: Scenario, station: str, lane: str, node: int = 0) -> Upgrade | None:
    """Double one kind of resource at every validator; None if no setting can.

    The upgrade states the amounts of validator `node`. Links, workers and cores grow through
    `validators.hardware_factors`, so validators on different machines each get twice their own.
    Every other resource has one setting, which `fields` names.
    """
    if lane == CUT:
        return None
    lane = "consensus" if lane == LEADER else lane
    if station == "cpu":
        return _more_cores(scenario, lane, max(0, node))
    if station in ("uplink", "downlink", "relay_uplink", "relay_downlink"):
        return _wider_lane(scenario, lane, max(0, node))
    if station == SEND_BUFFER:
        return _larger_buffer(scenario)
    if station == token_buckets.BUDGET:
        return _larger_budget(scenario, max(0, node))
    if lane == tunnels.LANE and sizing.has_largest_vpn(scenario):
        scenario = _with_stated_tunnels(scenario, station)
    stage = {"shard": "directory", "relay": "next_hop"}.get(station, station)
    limits = {"batches": "max_block_refs", "payload_bytes": "max_block_size_bytes"}
    limit = limits.get(lane, "max_block_transactions")
    fields = {
        **dict.fromkeys(("ingress", "egress", "shard", "relay"), f"agents.{stage}.servers"),
        token_buckets.ADMISSION: "agents.admission.rate_nhz",
        token_buckets.QUOTA: "agents.admission.per_agent.rate_nhz",
        token_buckets.GATEWAY_REGISTRATIONS: f"{_REGISTRATION_LIMITS}.gateway_rate_nhz",
        token_buckets.ALL_REGISTRATIONS: f"{_REGISTRATION_LIMITS}.rate_nhz",
        CONGESTION_WINDOW: "network.connections.streams",
        "block": "clients.mempool" if lane == MEMPOOL else f"consensus.{limit}",
        "connections": "validators.max_connections",
        "disk": "validators.disk.write_per_second_bytes",
        "execution": "agents.execution.servers" if scenario.agents else _EXECUTION_WORKERS,
        "flow": "network.flow_limit_bits_per_s",
        "shared core": "validators.process.cores",
    }
    field = "clouds.tunnels.bandwidth_bits_per_s" if lane == tunnels.LANE else fields.get(station)
    if field is None or (doubled := _double_field(scenario, field.split("."))) is None:
        return None
    keys = [yaml_key(name) for name in field.split(".")]
    dimension = next((each for end, each in _DIMENSIONS.items() if field.endswith(end)), None)
    values = (attrgetter(field)(each) for each in (scenario, doubled))
    before, after = (dimension.approximate(v, 4) if dimension else f"{v:,}" for v in values)
    return Upgrade(".".join(keys), before, after, doubled)


def _with_stated_tunnels(scenario: Scenario, station: str) -> Scenario:
    """Replace the providers' VPN, which no setting enlarges, by links as fast as one station."""
    links = sizing.cloud_links(scenario)
    rate = min(each.bits_per_s for each in [e for e in links if e.station == station] or links)
    clouds = replace(scenario.clouds or Clouds(), tunnels=Tunnels(bandwidth_bits_per_s=rate))
    return replace(scenario, clouds=clouds)


def _double_field(value: Any, path: list[str]) -> Any:
    """Return settings with the number at a path of fields doubled; None if it is absent."""
    if value is None or not path:
        return value and 2 * value
    inner = _double_field(getattr(value, path[0], None), path[1:])
    return inner and replace(value, **{path[0]: inner})


def _with_factors(scenario: Scenario, **factors: float) -> Scenario:
    """Return a scenario with some of its `hardware_factors` multiplied."""
    old = scenario.validators.hardware_factors or HardwareFactors()
    new = replace(old, **{name: round(getattr(old, name) * by) for name, by in factors.items()})
    return replace(scenario, validators=replace(scenario.validators, hardware_factors=new))


def _more_cores(scenario: Scenario, lane: str, node: int) -> Upgrade:
    """Double the cores of every machine, and its workers for one lane, if a lane is named."""
    workers = {"consensus": {"consensus_workers": 2}, "agents": {"agent_workers": 2}}.get(lane, {})
    servers = Servers(scenario)
    count = servers.at("cpu", lane, node)
    needs_cores = bool(workers) and servers.hardware[node].cores is not None
    setting = f"validators.workers.{lane}" if workers else "the number of cores"
    doubled = _with_factors(scenario, cores=2, **workers)
    return Upgrade(setting, str(count), str(2 * count), doubled, needs_cores)


def _larger_budget(scenario: Scenario, node: int) -> Upgrade:
    """Double the budget for transactions: by its share of a lane if that fits, else by the lane."""
    field = "agents.admission.transactions.link_share_ppm"
    share_ppm = attrgetter(field)(scenario)
    if 2 * share_ppm > PPM:
        return _wider_lane(scenario, "batches", node)
    doubled = _double_field(scenario, field.split("."))
    setting = field.removesuffix("_ppm")
    return Upgrade(setting, SHARE.format(share_ppm), SHARE.format(2 * share_ppm), doubled)


def _larger_buffer(scenario: Scenario) -> Upgrade:
    """Double the send buffer of every connection. `reconnect` alone implies the default one."""
    stated = scenario.network.connections
    assert stated is not None
    old = stated.retransmission or Retransmission()
    new = replace(old, buffer_bytes=2 * old.buffer_bytes)
    network = replace(scenario.network, connections=replace(stated, retransmission=new))
    before, after = (SIZE.format(each.buffer_bytes) for each in (old, new))
    setting = "network.connections.retransmission.buffer"
    return Upgrade(setting, before, after, replace(scenario, network=network))


def _wider_lane(scenario: Scenario, lane: str, node: int) -> Upgrade:
    """Double the bandwidth of one traffic class (lane) on every link, and keep that of the others.

    Doubling the whole link would help all three classes, and not show which is the bottleneck.
    """
    network = scenario.network
    servers = Servers(scenario)
    link = servers.hardware[node].bandwidth_bits_per_s
    rates = lane_bits_per_s(network, scenario.agents, link)
    rates["agents"] += rates.pop("relay")
    before = link if lane == ALL_LANES else rates[lane]
    rates = {name: 2 * rate if lane in (name, ALL_LANES) else rate for name, rate in rates.items()}
    whole = sum(rates.values())
    wider = replace(network, consensus_share_ppm=round(PPM * rates["consensus"] / whole))
    if scenario.agents is not None:
        share_ppm = round(PPM * rates["batches"] / (whole - rates["consensus"]))
        wider = replace(wider, dissemination_share_ppm=share_ppm)
    old, new = (BANDWIDTH.approximate(rate, 4) for rate in (before, 2 * before))
    made = _with_factors(replace(scenario, network=wider), bandwidth_micro=whole / link)
    return Upgrade(f"bandwidth for {_LANES[lane]}", old, new, made)
