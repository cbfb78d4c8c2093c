"""A key is honoured or refused, never ignored: each field of a scenario is read by the engine.

Fields are watched while worlds are built and run that together use every kind of everything. What
the engine translates into other parameters is watched in turn: a parameter that nobody reads would
be a field that is ignored one step later.
"""

from __future__ import annotations

import sys
import typing
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import MISSING, fields, is_dataclass
from pathlib import Path
from types import MemberDescriptorType
from typing import Any

import pytest

import sim.protocol.ledger
from sim.engine.run import run
from sim.protocol.adaptive_quorum import QuorumParameters
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.reputation_tracker import ReputationParameters
from sim.protocol.stake_manager import StakeParameters
from sim.protocol.weighted_voting import WeightParameters
from sim.scenario.model import Scenario
from sim.world.agents import parameters as agent_parameters
from tests.attacks import agent_effects
from tests.attacks.effects import CASES, HOTSTUFF, one_of_each, one_of_the_others
from tests.engine.clouds.lost_regions import every_setting, fixed, lost, sections
from tests.engine.compliance.worlds import everything
from tests.engine.worlds import AGENTS, BUSY, EAST, WEST, scenario
from tests.faults.effects import one_of_each as one_of_each_fault
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

Field = tuple[type[Any], str]
HOSTED = ROOT / "scenarios/networks/hosted_validators.csv"

NOT_THE_ENGINE_S: dict[str, tuple[str, ...]] = {
    "Scenario": (
        *("schema_version", "defaulted", "question", "sweep", "until", "request_deadline_ns"),
        *("partial_synchrony", "service_level", "waive"),
    ),
    "GridDesign": ("grid", "names"),
    "Sobol": ("sobol", "base", "draw"),
    "Zip": ("zip", "names"),
    **dict.fromkeys(("CountRule", "DurationRule", "ShareRule", "Rule"), ("reason", "runbook")),
    "Until": ("metric", "relative_width_ppm", "confidence_ppm", "max_replicates"),
    "Clouds": ("networks", "ports", "keys", "audit", "replicas", "history"),
    "AgentTraffic": ("networks",),
    "OperatorTraffic": ("networks",),
    "MetricsTraffic": ("networks",),
    "Ports": ("validators", "agents", "metrics", "administration"),
    "Keys": ("rotation_ns",),
    "AuditTrail": ("retention_ns",),
    "DiskBackups": ("keep_ns", "per"),
    "ChainHistory": ("retention_ns", "archive_nodes", "object_storage", "regions"),
    "Recovery": ("survives", "lag"),
    "Validators": (
        *("file", "columns", "units", "where", "totals", "partial"),
        *("sheet", "decimal", "encoding", "unplaced", "keep_labels"),
    ),
    "Sybils": ("name",),
    "PartialSynchrony": ("delta_ns", "gst_ns", "held_ppb"),
    "Disk": ("size_bytes", "retention_ns", "payload"),
}
"""What a scenario says to readers, and what studies read: sweeps, whose points are scenarios of
their own, and when replicates are enough; and what rules that are exported tell, what deployment
plans and bills alone are made of, what says how to read a file when the scenario is loaded,
 and what a topology promises, which its own rules hold it to. The engine reads the deadline through
a property of the scenario, and `agents/test_honest.py` tests its effect. Loading turns
`partial_synchrony` into other settings."""


def reachable(kind: Any, found: dict[type[Any], None] | None = None) -> list[type[Any]]:
    """List the dataclasses that the annotations of a dataclass lead to, itself first."""
    found = {} if found is None else found
    if is_dataclass(kind) and isinstance(kind, type):
        if kind not in found:
            found[kind] = None
            for annotation in typing.get_type_hints(kind).values():
                reachable(annotation, found)
    else:
        for argument in typing.get_args(kind):
            reachable(argument, found)
    return list(found)


class Watched:
    """Stand in for a slot of a dataclass and note who reads it."""

    def __init__(self, slot: Any, note: Callable[[str], None]) -> None:
        self.slot = slot
        self.note = note

    def __get__(self, instance: Any, owner: Any) -> Any:
        if instance is None:
            return self
        self.note(sys._getframe(1).f_globals.get("__name__", ""))
        return self.slot.__get__(instance, owner)

    def __set__(self, instance: Any, value: Any) -> None:
        self.slot.__set__(instance, value)


class Unslotted:
    """Read and write a field of a dataclass without slots."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __get__(self, instance: Any, owner: Any) -> Any:
        return vars(instance)[self.name]

    def __set__(self, instance: Any, value: Any) -> None:
        vars(instance)[self.name] = value


@contextmanager
def watching(
    kinds: Iterable[type[Any]], counts: Callable[[type[Any], str], bool]
) -> Iterator[dict[Field, None]]:
    """Collect the (class, field) pairs that are read by modules for which `counts` is true."""
    seen: dict[Field, None] = {}
    undo: list[tuple[type[Any], str, Any]] = []
    for kind in kinds:
        for field in fields(kind):
            # An inherited field's slot lies in the base, which is watched for each heir apart.
            held = (k.__dict__.get(field.name) for k in kind.__mro__)
            slots = (one for one in held if isinstance(one, MemberDescriptorType | Watched))
            slot = next(slots, Unslotted(field.name))

            def note(module: str, kind: type[Any] = kind, name: str = field.name) -> None:
                if (kind, name) not in seen and counts(kind, module):
                    seen[kind, name] = None

            undo.append((kind, field.name, kind.__dict__.get(field.name, MISSING)))
            setattr(kind, field.name, Watched(_bare(slot), note))
    try:
        yield seen
    finally:
        for kind, name, slot in reversed(undo):
            if slot is MISSING:
                delattr(kind, name)
            else:
                setattr(kind, name, slot)


def _bare(slot: Any) -> Any:
    return slot.slot if isinstance(slot, Watched) else slot


ALERTS = {
    "changes": [
        {"rule": "validators_down", "threshold": 1, "for": "1 s"},
        {"rule": "votes_missed", "threshold": "30 %"},
        {"rule": "commits_stalled", "threshold": "1 s"},
        {"rule": "reconciled", "off": True},
    ],
    "rules": [
        {"name": "a", "metric": "quorum_level", "over": "max", "window": "2 s", "threshold": 1},
        {"name": "b", "metric": "commit_age", "threshold": "1 ms"},
        {"name": "c", "metric": "weight_down", "threshold": "1 %"},
    ],
}


def everywhere() -> list[dict[str, Any]]:
    """Return sections of worlds that together hold every kind of every choice."""
    rules = [
        {"kind": kind, "from": {"ids": [0]}, "to": {"regions": [EAST]}, **more, "end": "500 ms"}
        for kind, more in (
            ("delay", {"amount": "1 ms", "probability": "50 %", "within_period": True}),
            ("drop", {"probability": "1 %"}),
            ("duplicate", {"probability": "1 %"}),
            ("corrupt", {"probability": "1 %", "start": "100 ms"}),
        )
    ]
    rules.append({"kind": "delay", "between": [{"ids": [1]}, {"ids": [2]}], "amount": "1 ms"})
    attacks = [
        {"kind": "silent", "nodes": {"ids": [0]}, "start": "1 s", "end": "2 s"},
        {"kind": "equivocate", "nodes": {"ids": [1]}, "when": {"probability": "50 %"}},
        {"kind": "delay_proposals", "nodes": {"ids": [2]}, "amount": "10 ms"},
        {"kind": "flood_blocks", "nodes": {"ids": [4]}, "blocks": 2},
    ]
    faults = [
        {"kind": "throttle", "nodes": {"by_weight": 1}, "at": "1 s", "bandwidth_left": "50 %"},
        {"kind": "slow_node", "nodes": {"region": EAST}, "at": "1 s", "factor": 2},
        {"kind": "amnesia_crash", "nodes": {"ids": [3]}, "at": "1 s", "until": "2 s"},
        *(
            {"kind": "slow_node", "nodes": nodes, "at": "3 s", "factor": 2}
            for nodes in ({"count": 1}, {"share": "25 %"}, {"stake": "25 %"}, {"weight": "25 %"})
        ),
    ]
    own = {"placement": {"lab": 4, WEST: 3}, "count": 7}
    return [
        BUSY,
        {
            "duration": "4 s",
            "network": {"rules": rules},
            "validators": {"count": 8, "placement": {WEST: 4, EAST: 4}},
            "consensus": {"dissemination": {"kind": "tree", "fanout": 2}},
            "adversaries": attacks,
            "faults": faults,
            "expect": [
                {"safety": "violated"},
                {"liveness": {"commit_within": "3 s"}},
                {"level": {"reached": 1, "returned": 0}},
                {"metric": "blocks_committed", "at_least": 1, "at_most": 10_000},
                {"metric": "block_latency_p50", "at_least": "1 ms", "at_most": "10 s"},
                {"metric": "consensus_bytes", "at_least": "1 B", "at_most": "1 GB"},
            ],
        },
        {
            "duration": "1 s",
            "record": {"window": {"from": "200 ms", "to": "300 ms"}},
            "alerts": ALERTS,
            "network": {"regions": {"lab": {"latitude": 47, "longitude": 8}}},
            "validators": own | {"stake": {"kind": "zipf", "largest": 10_000_000}},
            "crypto": {"signatures": "real"},
        },
        {
            "duration": "1 s",
            "validators": {"stake": {"kind": "listed", "amounts": [1_000_000] * 4}},
            "clouds": {
                "allow": [{"kind": "validators", "to": ["aws"]}],
                "audit": {"delivery": {"aws": {"kind": "fixed", "value": "1 s"}}},
                "custody": {"aws": {"kind": "service", "quota": "100 /s", "burst": 2}},
            },
        },
    ]


def with_options() -> list[dict[str, Any]]:
    """Return worlds with tunnels, machines, design options and a file of validators."""
    mesh = {"kind": "mesh", "graph": {"generator": "small_world", "degree": 2}}
    connections = {"retransmission": {}, "slow_start": {}, "congestion_control": "reno"}
    connections["reconnect"] = {"give_up_after": "300 ms"}
    cut = {"kind": "partition", "groups": [{"ids": [0]}], "at": "100 ms", "until": "900 ms"}
    return [
        {"duration": "1 s", "network": {"connections": connections}, "faults": [cut]},
        {"duration": "1 s", "consensus": {"dissemination": mesh}},
        {"duration": "100 ms", "consensus": {"dissemination": mesh | {"kind": "coded"}}},
        {
            "duration": "1 s",
            "consensus": {"fair_queueing": {"members_first": True}, "shut_out": "1 s"},
            "quorum": {"stability": {}},
            "ledger": {"reputation": {"penalties": {}}},
        },
        {
            "duration": "1 s",
            "validators": {"placement": [WEST, "az:usgovtexas"]},
            "clouds": {"tunnels": {}},
        },
        {
            "duration": "1 s",
            "validators": {
                "machine": "aws:m6i.4xlarge",
                "hardware_factors": {},
                "max_connections": 1_000,
                "disk": {"write_per_second": "1 GB"},
            },
            "network": None,
            "consensus": {"leader_reputation": {}, "state_sync": {}},
            "adversaries": [{"kind": "silent", "nodes": {"stake": "10 %", "identities": 2}}],
        },
        {
            "duration": "1 s",
            "validators": {"count": None, "placement": None, "file": str(HOSTED)},
            "faults": [{"kind": "crash", "nodes": {"label": {"hoster": "Flint"}}, "at": "0 s"}],
        },
    ]


def with_agents() -> list[dict[str, Any]]:
    """Return worlds with agents that together hold every kind of their choices."""
    poisson = {"kind": "poisson", "rate": "1 /s"}
    bursts = {
        "kind": "bursts",
        "rate": "1 /s",
        "burst_rate": "3 /s",
        "calm": "500 ms",
        "burst": "200 ms",
    }
    diurnal = {"kind": "diurnal", "rate": "1 /s", "period": "2 s"}
    community = {"kind": "community", "members": 10}
    lookups = {
        "by_id": {"arrivals": poisson, "destinations": {"kind": "zipf"}},
        "by_capability": {"arrivals": poisson},
    }
    full = {
        "messages": {"arrivals": bursts, "destinations": community},
        "transactions": {"arrivals": {"kind": "closed_loop", "think": "500 ms"}},
        "lookups": lookups,
        "registrations": {"arrivals": diurnal},
        "renewals": {"arrivals": poisson},
    }
    return [
        {
            "duration": "2 s",
            "record": {"detail": "messages", "sample": "10 %"},
            "agents": {
                **AGENTS,
                "workload": full,
                "gateways": {"ids": [0, 1]},
                "sessions": {"kind": "weibull", "on_scale": "10 s", "off_scale": "5 s"},
                "directory": {"shards": 1},
                "transaction_fanout": 2,
            },
        },
        {"duration": "1 s", "agents": {**AGENTS, "admission": {"transactions": {}}}},
        {
            "duration": "1 s",
            "record": {"batches": True},
            "validators": {"count": 4, "placement": {WEST: 2, EAST: 2}},
            "agents": {
                **AGENTS,
                "placement": {WEST: "50 %", EAST: "50 %"},
                "next_hop": {"kind": "entry_gateway"},
            },
        },
        {
            "duration": "2 s",
            "validators": {"count": 8, "placement": {WEST: 2, EAST: 6}},
            "agents": {**AGENTS, "failover": {"detection": "100 ms", "jitter": "0 s"}},
            "faults": [{"kind": "region_outage", "regions": [WEST], "at": "200 ms"}],
        },
        *with_directories(),
        *agent_effects.one_of_each(),
    ]


def with_directories() -> list[dict[str, Any]]:
    """Return worlds of agents that together hold every way to find and to keep them."""
    arrivals = {"arrivals": {"kind": "poisson", "rate": "1 /s"}}
    load = {**AGENTS["workload"], "registrations": arrivals}
    two = {"validators": {"count": 4, "placement": {WEST: 2, EAST: 2}}}
    limits = {"gateway_rate": "1 /s", "gateway_burst": 2, "rate": "2 /s", "burst": 3}
    limits["reserve"] = "50 %"
    copies = {
        "replicas": 2,
        "reads": "quorum",
        "replication_lag": "10 ms",
        "record_size": "1 KiB",
        "registration_limits": limits,
        "re_home": True,
    }
    iterative = {"style": "iterative", "alpha": 2, "nodes": {"kind": "agents"}}
    routings = (
        {"kind": "kademlia", "nodes": {"kind": "routers", "per_region": 3}},
        {"kind": "hierarchical", **iterative},
    )
    return [
        {
            "duration": "1 s",
            **two,
            "expect": [{"metric": "lookup_success", "at_least": "1 %", "at_most": "100 %"}],
            "agents": {**AGENTS, "workload": load, "directory": {**copies, "routing": routing}},
        }
        for routing in routings
    ]


def with_baselines() -> list[dict[str, Any]]:
    """Return worlds of every other protocol, and of every way to draw delays."""
    normal = {"kind": "normal", "mean": "10 ms", "deviation": "1 ms"}
    return [
        one_of_the_others(),
        {
            "duration": "500 ms",
            "consensus": {"dissemination": {"kind": "mesh", "fanout": 2}},
            "clients": {"rate": "100 /s", "batches": {"size": "1 kB", "tcp": {"nagle": True}}},
        },
        {
            "duration": "200 ms",
            "clients": {"rate": "100 /s", "batches": {"size": "1 kB", "certificates": {}}},
        },
        *(
            {**HOTSTUFF, "duration": "500 ms", "protocol": protocol, "network": {"delays": delays}}
            for protocol, delays in (
                ({"kind": "pbft", "checkpoint_interval": 3}, normal),
                ({"kind": "hotstuff", "reign": 2}, {"kind": "constant", "delay": "10 ms"}),
                ({"kind": "tendermint", "overrides": [{"nodes": "all"}]}, {"kind": "regional"}),
                ({"kind": "streamlet"}, normal),
                ({"kind": "mysticeti"}, normal),
                ({"kind": "bullshark"}, normal),
                ({"kind": "tusk"}, normal),
                ({"kind": "autobahn"}, normal),
                ({"kind": "alpenglow"}, normal),
            )
        ),
    ]


def with_own_classes() -> list[dict[str, Any]]:
    """Return worlds with classes of one's own, clients, a scheme, and a beginning in rounds."""
    file, who = ROOT / "scenarios/own/disorder.py", {"nodes": {"ids": [0]}}
    own = {
        "protocol": {"kind": "sim.protocol.baselines.simplex:Simplex"},
        "adversaries": [{"kind": f"{file}:LateFinalize", "settings": {"amount": "1 ms"}, **who}],
        "faults": [{"kind": f"{file}:Brownout", "at": "0 s", **who}],
        "monitors": [{"kind": f"{file}:FewViewsLost"}],
        "clients": {"rate": "100 /s", "costs": {"execute": "1 us"}, "mempool": 100},
        "signatures": {"kind": "bls"},
        "validators": {"count": 4, "process": {}, "workers": {"consensus": 1}},
    }
    rounds = {"round": "10 ms", "rounds": 3, "deeds": [{"round": 1, "node": 0, "does": "early"}]}
    lie = {
        "phase": "Commit",
        "view": 1,
        "height": {"to": 9},
        "from": [0],
        "round": 2,
        "value": "nil",
    }
    late = {"view": [0, 1], "from": [1], "to": [2], "does": "delay", "rounds": 1}
    script = {"byzantine": [0], "script": [{**lie, "does": "send"}, late], "rounds": 30}
    return [
        {**HOTSTUFF, "duration": "500 ms", **own},
        {"duration": "500 ms", "lockstep": rounds},
        {
            **HOTSTUFF,
            "protocol": {"kind": "pbft"},
            "duration": "500 ms",
            "lockstep": rounds | script | {"batches": [{"gateway": 0, "round": 1}]},
        },
    ]


def names(wanted: Iterable[Field]) -> str:
    return " ".join(sorted(f"{kind.__name__}.{name}" for kind, name in wanted))


def all_fields(kinds: Iterable[type[Any]]) -> list[Field]:
    return [(kind, field.name) for kind in kinds for field in fields(kind)]


def unread_fields(
    folder: Path,
    kinds: list[type[Any]],
    counts: Callable[[type[Any], str], bool],
    worlds: list[dict[str, Any]],
) -> list[Field]:
    asked = [scenario(folder / str(i), **sections) for i, sections in enumerate(worlds)]
    with watching(kinds, counts) as seen:
        for number, one in enumerate(asked):
            run(one, folder / str(number) / "results")
    return [field for field in all_fields(kinds) if field not in seen]


STAKES = ("EqualStake", "ListedStake", "LognormalStake", "ZipfStake")
PLACES = ("InRegion", "InZone", "OfProvider")


PROTOCOLS_WITH_SETTINGS = (
    "Pbft", "HotStuff", "Tendermint", "Mysticeti", "Bullshark", "Tusk", "OwnProtocol",
    "Autobahn", "Alpenglow", "TendermintTimers", "TendermintOverride",
)  # fmt: skip
DERIVED_FOR_THE_ENGINE = {
    **dict.fromkeys(("Agents", "ClientCosts"), "sim.scenario.demand"),
    **dict.fromkeys(("Clouds", "NetworkSettings"), "sim.scenario.sizing"),
}
"""The modules from which the engine gets the cost of execution and the links between clouds."""


def scenario_field_counts(kind: type[Any], module: str) -> bool:
    """Count reads by who carries a scenario out, not by who loads or prints it.

    Expectations are judged by the monitors, with helpers that stand beside their definition;
    so are alert rules; stakes are dealt by the engine from amounts that the scenario's checks need
    too; so are places, distributions of faults and plans of rollouts. Nobody else asks for them
    once a scenario is loaded.
    """
    beside = "-"
    if module == DERIVED_FOR_THE_ENGINE.get(kind.__name__):
        return True
    if kind.__module__ == "sim.scenario.sections.checks":
        beside = "sim.scenario.sections.checks"
    elif kind.__module__ == "sim.scenario.sections.alerts":
        beside = "sim.scenario.sections.alerts"
    elif kind.__name__.removesuffix("Settings") in PROTOCOLS_WITH_SETTINGS:
        beside = "sim.scenario.sections.protocols"
    elif kind.__name__.startswith("Own"):
        beside = "sim.settings.user_code.own"
    elif kind.__name__ in (
        "NetworkSettings",
        "Coordinates",
        "Regional",
        "Constant",
        "Normal",
        "Mesh",
    ):
        beside = "sim.scenario.geography"
    elif kind.__name__ == "Coded":
        if module == "sim.scenario.geography":
            return True  # It makes the graph of peers for the engine, as for a mesh.
        beside = kind.__module__
    elif kind.__name__ in ("ConnectionSettings", "SlowStart", "Tcp"):
        beside = "sim.scenario.sections.connections"  # It makes the connections for the engine.
    elif kind.__name__ == "Numbers":
        beside = "sim.scenario.sections.script"
    elif kind.__name__ == "Clients":
        beside = "sim.scenario.sections.protocols"
    elif kind.__name__ in (
        "Validators",
        "Workers",
        "HardwareFactors",
        "Candidates",
        "Sybils",
        "StateSyncSettings",
        "WithLabel",
    ):
        named = ("hardware", "sybils", "validators", "state_sync", "roster", "stakes")
        if (
            module.startswith("sim.scenario.")
            and module.rpartition(".")[2] in named
            and ".rules." not in module
        ):
            return True
    elif kind.__name__ in STAKES + PLACES:
        beside = "sim.scenario.stakes"
    elif module == "sim.scenario.coalitions":
        return True  # It decides for the engine which attacks cooperate.
    elif kind.__module__.startswith(("sim.attacks", "sim.faults", "sim.settings.", "sim.world.")):
        beside = ".".join(kind.__module__.split(".")[:2])
    return module.startswith(("sim.engine", "sim.monitor", "sim.faults.places", beside)) or (
        module == "sim.scenario.hardware"  # It divides the links for the engine.
    )


def excused(kind: type[Any], name: str) -> bool:
    if kind.__name__.endswith(("Table", "TableFile", "Incidents", "GraphFile", "Underlay")):
        return True  # Tables are read when the scenario is loaded; see the tests of their readers.
    if (kind.__name__, name) in (("OwnRule", "settings"), ("Quorum", "levels")):
        return True  # The scenario resolves them; see tests/scenario/test_custom_rules.py.
    if kind.__name__ == "ServiceLevels":
        return True  # The scenario looks them up; see tests/engine/judging/test_terms.py.
    if kind.__name__ in ("ProgramSettings", "ProgramTwin", "StakeChange"):
        return True  # See tests/engine/programs and tests/search/explore/test_validator_changes.py.
    return name == "kind" or name in NOT_THE_ENGINE_S.get(kind.__name__, ())


def test_every_field_of_a_scenario_is_read(tmp_path: Path) -> None:
    kinds = reachable(Scenario)
    assert len(kinds) > 60
    worlds = [*everywhere(), *with_agents(), one_of_each(), one_of_each_fault(), *with_baselines()]
    worlds += [*everything(), *with_options(), every_setting(), *with_own_classes()]
    # A standby reads most of its settings only once a region is lost, and back.
    recovered = sections(standby="backup", state="10 MB", fail_back=fixed("1 s"))
    worlds.append({**recovered, "duration": "30 s", "faults": [lost(at="2 s", until="16 s")]})
    # The settings of lock-outs are read only after failed log-ons.
    clumsy = {"name": "ada", "roles": ["operator"], "rate": "100 /s", "mistakes": "100 %"}
    auditor = {"name": "uma", "roles": ["auditor"]}
    worlds.append({"duration": "1 s", "compliance": {"people": [clumsy, auditor]}})
    # These attacks read their settings only when a member leads with something in its block,
    # or is asked for a snapshot.
    leading = CASES["equivocate"], CASES["stake_grinding"], CASES["false_snapshot"]
    worlds += [case.sections(case.attacks) for case in leading]
    unread = unread_fields(tmp_path, kinds, scenario_field_counts, worlds)
    ignored = names(field for field in unread if not excused(*field))
    assert not ignored, ignored


def read_elsewhere(kind: type[Any], module: str) -> bool:
    """Count reads of a parameter by anybody but the dataclass's own checks."""
    return module.startswith("sim.") and module != "sim.engine.protocol_parameters"


PROTOCOL = (
    ConsensusParameters,
    QuorumParameters,
    ReputationParameters,
    StakeParameters,
    WeightParameters,
    sim.protocol.ledger.LedgerParameters,
)


@pytest.mark.slow
@pytest.mark.interpreted
def test_every_parameter_of_the_protocol_is_read(tmp_path: Path) -> None:
    kinds: list[type[Any]] = list(PROTOCOL)
    falling = {"initial_level": 1, "cooldown_epochs": 1, "stability": {"latency": "50 ms"}}
    worlds = [BUSY, {"duration": "4 s", "ledger": {"min_signed": "50 %"}, "quorum": falling}]
    worlds.append({"duration": "4 s"})
    # `max_downtime_loss` is read only when downtime is punished.
    absent = {"kind": "crash", "nodes": {"ids": [0]}, "at": "0 s"}
    quick = {"duration": "2 s", "consensus": {"epoch_blocks": 6, "timer_base": "100 ms"}}
    worlds.append(quick | {"ledger": {"min_signed": "50 %"}, "faults": [absent]})
    # `sync_by_weight` is read only while a snapshot is fetched.
    worlds.append(CASES["false_snapshot"].sections(CASES["false_snapshot"].attacks))
    rules = {"protocol": {"kind": "tendermint"}, "quorum": None, "duration": "1 s"}
    worlds.append(rules | {"consensus": {"leader_reputation": {}, "epoch_blocks": None}})
    assert names(unread_fields(tmp_path, kinds, read_elsewhere, worlds)) == ""


@pytest.mark.slow
def test_every_parameter_of_the_agent_model_is_read(tmp_path: Path) -> None:
    kinds = reachable(agent_parameters.AgentParameters)
    assert len(kinds) > 10
    unread = unread_fields(tmp_path, kinds, read_elsewhere, with_agents())
    assert names(field for field in unread if not excused(*field)) == ""


def test_the_watch_sees_what_is_ignored(tmp_path: Path) -> None:
    """Nobody reads the title while a run is simulated and judged: a watch must say so."""
    asked = scenario(tmp_path, duration="1 s")
    with watching([Scenario], lambda kind, module: module == "sim.engine.assembly") as seen:
        run(asked, tmp_path / "results")
    assert (Scenario, "crypto") in seen
    assert (Scenario, "title") not in seen
    assert asked.title == "A test"


@pytest.fixture(autouse=True)
def slots_are_given_back() -> Iterator[None]:
    """A watch that stayed would slow down and confuse every later test."""
    yield
    for kind in (*reachable(Scenario), *PROTOCOL):
        for field in fields(kind):
            held = next(
                (k.__dict__[field.name] for k in kind.__mro__ if field.name in k.__dict__), None
            )
            assert not isinstance(held, Watched)
