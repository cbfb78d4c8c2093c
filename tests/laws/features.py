"""The features whose pairs the scenarios must cover: how to recognise each, and how to add it.

Features of one `group` are values of one setting, so no scenario has two of them. They are added in
the order of this file, which lets a later one build on the load that an earlier one has chosen.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import sim.cli
from sim.search.draws import Rng, Settings, milliseconds, time_text
from sim.search.fuzz import generate as fuzz
from sim.search.fuzz.options import add_jail_limit, add_published_rules
from tests.laws.draft import RANGES, Draft

Add = Callable[[Rng, Draft], None]
Pair = tuple[str, str]

REGIONS = ["aws:us-gov-west-1", "az:usgovvirginia"]
"""The regions of the scenarios to which features are added. A tunnel can connect them."""
MACHINE_TYPES = [
    {"name": "tiny", "cores": 1, "memory": "64 GiB", "bandwidth": "8 Mbit/s"},
    {"name": "small", "cores": 3, "memory": "64 GiB", "bandwidth": "40 Mbit/s"},
    {"name": "large", "cores": 16, "memory": "64 GiB", "bandwidth": "1 Gbit/s"},
]
DAGS = ("mysticeti", "bullshark", "tusk")
_CHAINS = ("pbft", "hotstuff", "tendermint", "simplex")
_EXAMPLES = Path(sim.cli.__file__).with_name("programs")
_HEAVY = "32 kB"
"""The size of the requests that the link of the smallest machine cannot carry."""


class Feature(NamedTuple):
    """`has` says whether a draft has the feature, and `add` gives it to one."""

    has: Callable[[Draft], Any]
    add: Add
    group: str


FEATURES: dict[str, Feature] = {}


def feature(name: str, has: Callable[[Draft], Any], group: str = "") -> Callable[[Add], Add]:
    """Enter a function as the way to add a feature."""
    return lambda add: FEATURES.setdefault(name, Feature(has, add, group or name)).add


def pairs() -> list[Pair]:
    """Return all pairs of features that are not two values of one setting."""
    both = itertools.combinations(FEATURES, 2)
    return [(one, other) for one, other in both if FEATURES[one].group != FEATURES[other].group]


def features_of(draft: Draft) -> list[str]:
    """Return the names of the features that a draft has."""
    return [name for name, each in FEATURES.items() if each.has(draft)]


def _at(path: str, *values: Any) -> Callable[[Draft], Any]:
    """Return a test for whether a draft states a setting, or gives it one of some values."""
    if values:
        return lambda draft: draft.get(path, "unstated") in values
    return lambda draft: draft.get(path) is not None


def _lists(section: str, *kinds: str) -> Callable[[Draft], Any]:
    return lambda draft: any(item["kind"] in kinds for item in draft.get(section, ()))


def _put(draft: Draft, path: str, value: Any) -> None:
    *parents, last = path.split(".")
    section = draft.settings
    for key in parents:
        section = section.setdefault(key, {})
    section[last] = value


def _setting(name: str, path: str, ranges: Any, *values: Any, group: str = "") -> None:
    """Enter a feature that is one setting. One of a load brings that load with it."""

    @feature(name, _at(path, *values), group)
    def add(rng: Rng, draft: Draft) -> None:
        if load := {"clients": _clients, "agents": _agents}.get(path.partition(".")[0]):
            load(rng, draft)
        _put(draft, path, rng.fill(ranges))


# -- protocols ----------------------------------------------------------------------------------

feature("main protocol", lambda draft: "protocol" not in draft.settings, "protocol")(
    lambda rng, draft: _put(draft, "consensus.epoch_blocks", rng.pick((8, 14, 100)))
)
for _name, _kinds in {
    "chain baseline": _CHAINS,
    "DAG": DAGS,
    "Alpenglow": ("alpenglow",),
    "Autobahn": ("autobahn",),
}.items():
    _setting(_name, "protocol.kind", list(_kinds), *_kinds, group="protocol")


def _pbft_option(name: str, key: str, value: bool) -> None:
    """Enter an option of PBFT. It selects that protocol, so it excludes the others."""

    @feature(name, _at(f"protocol.{key}", value), "protocol")
    def add(rng: Rng, draft: Draft) -> None:
        draft.settings["protocol"] = rng.fill(RANGES["pbft_options"]) | {key: value}


_pbft_option("no empty blocks", "empty_blocks", False)
_pbft_option("one block at a time", "one_at_a_time", True)


@feature("program", _at("protocol.kind", "program"), "protocol")
def _program(rng: Rng, draft: Draft) -> None:
    files = {"node.py": "python.txt", "wire.py": "wire.py.txt"}
    draft.texts.update({to: (_EXAMPLES / name).read_text("utf-8") for to, name in files.items()})
    draft.settings["consensus"] = {}
    draft.settings["protocol"] = {
        "kind": "program",
        "command": ["python", "./node.py"],
        "files": list(files),
        "ordered": rng.flip(50),
        "run_twice": False,
    }


# -- dissemination ------------------------------------------------------------------------------

_HOW = "consensus.dissemination"


def _spreading(name: str, ranges: Any, kind: str, *, has_graph: bool = False) -> None:
    def has(draft: Draft) -> bool:
        how = draft.get(_HOW, {})
        return how.get("kind") == kind and ("graph" in how) == has_graph

    @feature(name, has, _HOW)
    def add(rng: Rng, draft: Draft) -> None:
        graph = {"graph": drawn_graph(rng, draft)} if has_graph else {}
        _put(draft, _HOW, rng.fill(ranges) | graph)


def drawn_graph(rng: Rng, draft: Draft) -> Settings:
    """Give a draft the file of a sparse graph with narrow edges, and return its setting."""
    everyone = draft.validators
    tree = {(rng.whole(0, node - 1), node) for node in everyone[1:]}
    shortcuts = {tuple(sorted(rng.some(everyone, 2, 2))) for _ in range(rng.whole(0, 2))}
    draft.files["peers.csv"] = [
        {"source": source, "target": target, "bandwidth": rng.fill(RANGES["edge_bandwidths"])}
        for source, target in sorted(tree | shortcuts)
    ]
    return {"file": "peers.csv"}


for _how in RANGES["dissemination"]:
    _spreading(_how["kind"], _how, _how["kind"])
_spreading("coded blocks", RANGES["overlays"][:2], "coded")
_spreading("graph", RANGES["over_a_graph"][:2], "mesh", has_graph=True)
_spreading("coded blocks in a graph", RANGES["overlays"][:2], "coded", has_graph=True)

# -- the network and the chain ------------------------------------------------------------------

_setting("sending in turn", "network.sending", "in_turn", "in_turn", group="sending")
_setting("sending by stake", "network.sending", "by_stake", "by_stake", group="sending")
_setting("isolated lanes", "network.lanes", "isolated", "isolated")
_setting("packet loss", "network.loss", "1 %", "1 %")
_setting("retransmission", "network.connections.retransmission", RANGES["retransmission"])
_setting("reconnecting", "network.connections.reconnect", RANGES["reconnect"])
_setting("slow start", "network.connections.slow_start", {"after_idle": [True, False]})
_setting("congestion control", "network.connections.congestion_control", ["bbr", "reno"])
_setting("parallel streams", "network.connections.streams", [2, 8])
_setting("tunnels", "clouds.tunnels", RANGES["tunnels"])
_setting("fair queueing", "consensus.fair_queueing", {"members_first": "maybe"})
_setting("leader reputation", "consensus.leader_reputation", {})


@feature("table of latencies", _at("network.delays.kind", "table"))
def latency_table(rng: Rng, draft: Draft) -> None:
    """Take the delays between a draft's regions from a table."""
    draft.settings["network"]["delays"] = {"kind": "table", "file": "latencies.csv"}
    draft.files["latencies.csv"] = [
        {"from": source, "to": target, "rtt (ms)": rng.whole(20, 120)}
        for source, target in itertools.permutations(draft.regions, 2)
    ]


@feature("unequal stakes", lambda draft: len(set(draft.stakes)) > 1)
def unequal_stakes(rng: Rng, draft: Draft) -> None:
    """Give each validator of a draft a stake of its own."""
    amounts = [rng.pick((1, 1, 2, 3, 8)) * fuzz.STAKE for _ in draft.validators]
    draft.settings["validators"]["stake"] = {"kind": "listed", "amounts": amounts}


@feature("published rules", _at("ledger.block_time"))
def published_rules(rng: Rng, draft: Draft) -> None:
    """Give a draft some of the rules of the design as it is coded."""
    add_published_rules(rng, draft.settings, fuzz.RANGES["published_rules"])


# -- the load -----------------------------------------------------------------------------------


@feature("clients", _at("clients"))
def _clients(rng: Rng, draft: Draft) -> None:
    draft.settings.setdefault("clients", rng.fill(RANGES["light_clients"]))


@feature("agents", _at("agents"))
def _agents(rng: Rng, draft: Draft) -> None:
    flows = rng.fill(RANGES["workload"])
    agents = {"count": rng.whole(12, 24), "placement": draft.regions, "workload": flows}
    draft.settings.setdefault("agents", agents)


for _key, _ranges in RANGES["clients"]["sometimes"].items():
    _setting(f"clients' {_key}", f"clients.{_key}", _ranges)
for _key in ("sessions", "failover"):
    _setting(_key, f"agents.{_key}", RANGES["agents"][_key])
_setting("no failover", "agents.failover", None, None, group="failover")
_setting("agents' execution", "agents.execution", RANGES["execution"])
_setting("budget for transactions", "agents.admission.transactions", RANGES["transaction_budget"])
_setting("DHT", "agents.directory.routing", RANGES["routing"])
_setting("replicas", "agents.directory.replicas", 2, 2)
_setting("entry gateways", "agents.next_hop", {"kind": "entry_gateway"})
_setting("relays", "agents.transaction_relays", RANGES["batch_paths"][0]["transaction_relays"])


def _flow(rng: Rng, draft: Draft) -> Settings:
    """Return the settings of a draft's clients or agents' messages. Add either if it has none."""
    if "clients" not in draft.settings and "agents" not in draft.settings:
        rng.pick((_clients, _agents))(rng, draft)
    return draft.get("clients") or draft.get("agents.workload.messages")


def _is_heavy(draft: Draft) -> bool:
    return _HEAVY in (draft.get("clients.size"), draft.get("agents.workload.messages.size"))


@feature("whole-machine queueing", _is_heavy)
def _heavy_load(rng: Rng, draft: Draft) -> None:
    """Ask for more than the link of a machine can carry for its own users."""
    flow = _flow(rng, draft)
    flow["size"] = _HEAVY
    if "arrivals" in flow:
        flow["arrivals"] = {"kind": "poisson", "rate": "10 /s"}
        flow["destinations"] = {"kind": "uniform", "locality": "95 %"}
    draft.files["machines.csv"] = MACHINE_TYPES
    draft.settings["validators"] |= {"machine": "tiny", "machine_types": {"file": "machines.csv"}}


def arrivals_table(rng: Rng, draft: Draft, most: int) -> Settings:
    """Give a draft a table of up to `most` requests per second, and return its setting."""
    draft.files["load.csv"] = [
        {"time": f"2025-03-03 08:00:0{second}", "value": most * rng.whole(1, 10) // 10}
        for second in range(4)
    ]
    return {"kind": "table", "file": "load.csv", "unit": "/s", "repeat": True}


@feature("table of load", lambda draft: "load.csv" in draft.files)
def _load_table(rng: Rng, draft: Draft) -> None:
    flow = _flow(rng, draft)
    flow.pop("rate", None)
    flow["arrivals"] = arrivals_table(rng, draft, 200)


@feature("limit on the size of blocks", _at("consensus.max_block_size"))
def block_size(rng: Rng, draft: Draft) -> None:
    """Limit blocks to a few transactions or batches."""
    _flow(rng, draft)
    if "agents" in draft.settings:
        _put(draft, "agents.transaction_batch.size", "8 kB")
    is_small = "agents" not in draft.settings and not _is_heavy(draft)
    _put(draft, "consensus.max_block_size", rng.pick(("9 kB", "40 kB")) if is_small else "40 kB")


# -- faults and attacks -------------------------------------------------------------------------


def _window(rng: Rng, draft: Draft) -> Settings:
    return {"at": f"{rng.whole(0, 1)} s", "until": rng.pick(("2 s", draft.get("duration")))}


def _some(rng: Rng, draft: Draft) -> Settings:
    return {"ids": rng.some(draft.validators, 1, 1)}


def _fault(name: str, kinds: list[str], drawn: Callable[[Rng, Settings], Settings]) -> None:
    """Enter a kind of fault. `drawn` returns its settings for the validator that it strikes."""

    @feature(name, _lists("faults", *kinds))
    def add(rng: Rng, draft: Draft) -> None:
        fault = drawn(rng, _some(rng, draft)) | _window(rng, draft)
        draft.settings.setdefault("faults", []).append(fault)


def _throttle(rng: Rng, nodes: Settings) -> Settings:
    return rng.fill(RANGES["throttle"]) | {"nodes": nodes}


def _disk_fault(rng: Rng, nodes: Settings) -> Settings:
    return rng.fill(RANGES["disk_faults"]) | {"nodes": nodes}


def _link_fault(rng: Rng, nodes: Settings) -> Settings:
    return rng.fill(RANGES["link_faults"]) | {"to": nodes}


_fault("crash", ["crash"], lambda rng, nodes: {"kind": "crash", "nodes": nodes})
_fault("freeze", ["freeze"], lambda rng, nodes: {"kind": "freeze", "nodes": nodes})
_fault("disk fault", [each["kind"] for each in RANGES["disk_faults"]], _disk_fault)
_fault("partition", ["partition"], lambda rng, nodes: {"kind": "partition", "groups": [nodes]})
_fault("throttle", ["throttle"], _throttle)
_fault("link fault", [each["kind"] for each in RANGES["link_faults"]], _link_fault)


@feature("lost data", _lists("faults", "amnesia_crash"))
def _lost_data(rng: Rng, draft: Draft) -> None:
    fault = rng.fill(RANGES["lost_data"]) | {"nodes": _some(rng, draft)}
    draft.settings.setdefault("faults", []).append(fault)


@feature("link rules", lambda draft: draft.get("network.rules"))
def _link_rules(rng: Rng, draft: Draft) -> None:
    end_ms = milliseconds(draft.get("duration"))
    draft.settings["network"]["rules"] = fuzz.rules(rng, draft.validators, end_ms)


def _attackers(draft: Draft, key: str) -> bool:
    return any(key in attack.get("nodes", {}) for attack in draft.get("adversaries", ()))


@feature("attack by validators", lambda draft: _attackers(draft, "ids"))
def _attack(rng: Rng, draft: Draft) -> None:
    is_opaque = draft.get("protocol.kind") == "program"
    kind = "silent" if is_opaque else rng.pick(("silent", "equivocate", "double_vote"))
    attack = {"kind": kind, "nodes": _some(rng, draft), "start": f"{rng.whole(0, 1)} s"}
    draft.settings.setdefault("adversaries", []).append(attack)


@feature("newcomers", lambda draft: _attackers(draft, "identities"))
def _newcomers(rng: Rng, draft: Draft) -> None:
    draft.settings.setdefault("adversaries", []).append(rng.fill(RANGES["newcomers"]))
    _short_epochs(draft)  # They are members from the second epoch on.


@feature("attack by agents", _lists("adversaries", *(e["kind"] for e in RANGES["agent_attacks"])))
def _agent_attack(rng: Rng, draft: Draft) -> None:
    _agents(rng, draft)
    attack = rng.fill(RANGES["agent_attacks"][:2])
    draft.settings.setdefault("adversaries", []).append(attack)


# -- operating a network ------------------------------------------------------------------------


def _short_epochs(draft: Draft) -> None:
    """Let epochs end within the run, if the protocol has any."""
    if "protocol" not in draft.settings:
        _put(draft, "consensus.epoch_blocks", 8)


@feature("seed from a VRF", _at("consensus.leader_seed"))
def _shared_seed(rng: Rng, draft: Draft) -> None:
    _put(draft, "consensus.leader_seed", "vrf")
    _short_epochs(draft)


@feature("limit on the losses from downtime", _at("ledger.max_downtime_loss"))
def _jail_limit(rng: Rng, draft: Draft) -> None:
    _put(draft, "ledger.min_signed", "50 %")
    add_jail_limit(rng, draft.settings)
    _short_epochs(draft)


@feature("standby sites", _at("clouds.recovery.sites"))
def _standby_sites(rng: Rng, draft: Draft) -> None:
    """Give each region a standby site in the next one, and lose a region for good or for a time."""
    regions = draft.regions
    recovery = rng.fill(RANGES["recovery"])
    recovery["sites"] = dict(zip(regions, [*regions[1:], regions[0]], strict=True))
    if rng.flip(50):
        recovery["records"] = [rng.fill(RANGES["records"])]
    outage = {"kind": "region_outage", "regions": [regions[0]], "cut_off": False, "at": "400 ms"}
    if rng.flip(50):
        outage["until"] = "2 s"
        recovery["fail_back"] = rng.fill(RANGES["fail_back"])
    draft.settings["duration"] = "4 s"
    draft.settings.setdefault("faults", []).append(outage)
    _put(draft, "clouds.recovery", recovery)


@feature("compliance", _at("compliance"))
def _compliance(rng: Rng, draft: Draft) -> None:
    """Add an audit log, personal data in every region, their users, and sometimes an insider."""
    compliance = draft.settings["compliance"] = rng.fill(RANGES["compliance"])
    compliance["data"] |= {"purposes": ["billing"], "regions": list(draft.regions)}
    compliance["people"] = [
        {"name": "ada", "roles": ["operator"], "rate": "4 /s", "mistakes": "20 %"},
        {"name": "dora", "roles": ["data_officer"]},
        {"name": "uma", "roles": ["auditor"]},
    ]
    region = rng.pick(draft.regions)
    compliance["services"] = [
        {"name": "bills", "purpose": "billing", "region": region, "rate": "20 /s"}
    ]
    if rng.flip(30):
        compliance["insiders"] = [rng.fill(RANGES["insiders"])]
    _short_epochs(draft)  # The head of the log is signed when an epoch starts.


@feature("rollout", _lists("faults", "rollout"))
def _rollout(rng: Rng, draft: Draft) -> None:
    rollout = rng.fill(RANGES["rollout"]) | {"nodes": {"ids": rng.some(draft.validators, 2, 4)}}
    if rng.flip(40):
        rollout |= rng.fill(RANGES["bad_versions"])
    draft.settings.setdefault("faults", []).append(rollout)


@feature("stake operations", _at("operations"))
def _stake_operations(rng: Rng, draft: Draft) -> None:
    """Change some stakes, and sometimes register a candidate."""
    operations = draft.settings["operations"] = [
        rng.fill(RANGES["operations"]) | {"validator": node, "at": time_text(rng.time_ms(0, 800))}
        for node in rng.some(draft.validators, 1, 3)
    ]
    # A graph of peers and a file of validators were drawn without the candidate.
    has_room = not (draft.get(f"{_HOW}.graph") or draft.get("validators.file"))
    if has_room and rng.flip(40):
        _put(draft, "validators.candidates", {"placement": {rng.pick(draft.regions): 1}})
        joining = {"kind": "register", "validator": len(draft.validators), "amount": fuzz.STAKE}
        operations.append(joining | {"at": "100 ms"})
    _short_epochs(draft)


# -- machines -----------------------------------------------------------------------------------


@feature(
    "limits of a machine", lambda draft: {"disk", "max_connections"} & {*draft.get("validators")}
)
def machine_limits(rng: Rng, draft: Draft) -> None:
    """Limit the disks or the connections of a draft's validators."""
    draft.settings["validators"] |= rng.fill(RANGES["machine_limits"])


@feature("file of validators", _at("validators.file"))
def validator_file(rng: Rng, draft: Draft) -> None:
    """Move the validators of a draft into a file, and give some their own hardware."""
    regions = draft.regions
    rows = [
        {
            "name": f"node-{node}",
            "stake": stake,
            "region": regions[node % len(regions)],
            "bandwidth": rng.pick(("", "", "5 Mbit/s", "100 Mbit/s")),
            "cores": rng.pick(("", "", 2, 8)),
        }
        for node, stake in enumerate(draft.stakes)
    ]
    draft.files["validators.csv"] = rows
    validators = draft.settings["validators"]
    for key in ("count", "placement", "stake"):
        validators.pop(key, None)
    validators["file"] = "validators.csv"
