"""Halts and stalls without any fault, whose cause is a property of the network itself."""

from __future__ import annotations

import pytest
import yaml

import sim
from sim.analysis.diagnosis import diagnose
from sim.analysis.diagnosis.causes import (
    CONGESTION_CONTROL,
    DOWNLINK,
    FLOW_LIMIT,
    GRAPH,
    PATH_LIMITS,
    SLOW_START,
    TUNNELS,
    UPLINK,
)
from sim.record.folder.runs import open_run
from sim.scenario.notes.warnings import warnings_of

TRIANGLES = "a b\nb c\nc a\nd e\ne f\nf d\n"
CONSENSUS = {"timer_base": "200 ms", "leader": "reshuffled"}
LARGE_BLOCKS = {
    "duration": "12 s",
    "protocol": {"kind": "tendermint", "commit_wait": "200 ms"},
    "signatures": {"kind": "ed25519"},
    "validators": {"count": 4, "placement": ["aws:us-east-1"]},
    "consensus": CONSENSUS,
    "clients": {"rate": "1 /s", "size": "250 kB"},
}
"""At 1 Mbit/s a block takes 2 s, and the view timer ends at 0.8 s."""


def over(file, **keys):
    return {
        "consensus": CONSENSUS
        | {"dissemination": {"kind": "mesh", "graph": {"file": file, **keys}}}
    }


def scenario_of(folder, sections, files):
    for name, text in files.items():
        (folder / name).write_text(text)
    (folder / "s.yaml").write_text(yaml.safe_dump(sections))
    return sim.load_scenario(folder / "s.yaml")


def stop_of(scenario, folder, **options):
    return diagnose(open_run(sim.run(scenario, folder).path), **options).stop


def two_parts(folder, edges=TRIANGLES, **keys):
    sections = {"duration": "1 s", "validators": {"count": 6}} | over("peers.txt", **keys)
    return scenario_of(folder, sections, {"peers.txt": edges})


@pytest.mark.integration
@pytest.mark.parametrize(
    ("edges", "keys", "between"),
    [
        (TRIANGLES, {}, "no path between them"),
        (TRIANGLES + "a d\n", {"directed": True}, "at most one-way paths between them"),
    ],
)
def test_a_graph_in_two_parts_is_named_before_and_after_the_run(edges, keys, between, tmp_path):
    scenario = two_parts(tmp_path, edges, **keys)
    clause = f"the peer graph has 2 components with {between}"
    (warning,) = [each for each in warnings_of(scenario) if clause in each]
    assert warning.endswith("the smallest contains `d`, `e`, `f`")
    stop = stop_of(scenario, tmp_path)
    assert (stop.kind, stop.causes, stop.is_explained) == ("halt", (GRAPH,), True)
    assert stop.reason == f"{clause} (`consensus.dissemination.graph`)"


def test_a_connected_graph_gets_no_warning(tmp_path):
    assert not [e for e in warnings_of(two_parts(tmp_path, TRIANGLES + "a d\n")) if "graph" in e]


@pytest.mark.integration
def test_an_untested_halt_has_the_graph_as_its_suspect(tmp_path):
    stop = stop_of(two_parts(tmp_path), tmp_path, test=False)
    assert (stop.causes, stop.suspects) == ((), (GRAPH,))
    assert stop.reason.startswith(
        "the suspected cause is the setting `consensus.dissemination.graph`"
    )


def ring(column, value):
    return {
        "p.csv": f"source,target,{column}\n"
        + "".join(f"{n},{(n + 1) % 4},{value}\n" for n in range(4))
    }


SLOW_FLOW = {"network": {"flow_limit": "1 Mbit/s"}}
HARMLESS = {"kind": "slow_node", "nodes": {"ids": [1]}, "factor": 1.05, "at": "400 ms"}
MAIN = {"protocol": {"kind": "creto"}, "consensus": CONSENSUS | {"min_block_interval": "100 ms"}}
TWO_CLOUDS = {"validators": {"count": 4, "placement": ["aws:us-east-1", "az:eastus"]}}
TABLE = {
    "network": {"delays": {"kind": "table", "file": "t.csv"}},
    "validators": {"count": 4, "placement": ["west", "east"]},
}
PATHS = {"t.csv": "from,to,rtt (ms),bandwidth\nwest,east,20,1 Mbit/s\neast,west,20,1 Mbit/s\n"}
ONE_LEADER = {
    "protocol": {"kind": "pbft"},
    "validators": {"file": "v.csv", "stake": {"kind": "equal"}},
    "consensus": CONSENSUS
    | {"timer_base": "400 ms", "min_block_interval": "100 ms", "first_leader": {"ids": [0]}},
}
MACHINES = {
    "v.csv": "name,region,bandwidth\n"
    + "".join(f"v{n},aws:us-east-1,{rate} Mbit/s\n" for n, rate in enumerate((1000, 1000, 2, 2)))
}
FAR = {"delays": {"kind": "constant", "delay": "100 ms"}, "loss": "0 %"}
SLOW = {
    "slow start": (
        {"network": FAR | {"connections": {"slow_start": {"initial_window": 1}}}},
        {},
        {SLOW_START},
        "on a connection in slow start",
    ),
    "loss": (
        {"network": FAR | {"loss": "2 %", "connections": {"slow_start": None}}},
        {},
        {CONGESTION_CONTROL},
        "on a connection whose rate is limited by loss",
    ),
    "flow": (SLOW_FLOW, {}, {FLOW_LIMIT}, "on a flow of 1 Mbit/s"),
    "flow beside a fault": (SLOW_FLOW | {"faults": [HARMLESS]}, {}, {FLOW_LIMIT}, "on a flow"),
    "links": ({"network": {"bandwidth": "12 Mbit/s"}}, {}, {UPLINK}, "uplink"),
    "downlinks": (ONE_LEADER, MACHINES, {DOWNLINK}, "downlink"),
    "narrow edges": (over("p.csv"), ring("bandwidth", "1 Mbit/s"), {GRAPH}, "cross the peer graph"),
    "long edges": (over("p.csv"), ring("latency", "2 s"), {GRAPH}, "cross the peer graph"),
    "table": (TABLE, PATHS, {PATH_LIMITS}, "on a path of 1 Mbit/s"),
    "tunnel": (
        MAIN | TWO_CLOUDS | {"clouds": {"tunnels": {"bandwidth": "1 Mbit/s"}}},
        {},
        {TUNNELS},
        "behind a tunnel of 1 Mbit/s",
    ),
    "flow and links": (
        {"network": {"flow_limit": "1 Mbit/s", "bandwidth": "12 Mbit/s"}},
        {},
        {FLOW_LIMIT, UPLINK},
        "on a flow",
    ),
}


@pytest.mark.integration
@pytest.mark.parametrize("name", SLOW)
def test_a_stall_on_a_slow_path_has_that_cause(name, tmp_path):
    sections, files, causes, words = SLOW[name]
    stop = stop_of(scenario_of(tmp_path, LARGE_BLOCKS | sections, files), tmp_path)
    assert (set(stop.causes), stop.is_explained) == (causes, True)
    assert words in stop.reason


@pytest.mark.integration
def test_slow_start_is_not_blamed_for_the_large_blocks_of_an_overloaded_cpu(tmp_path):
    """Four workers check 500 of the 1,000 transactions that are offered per second."""
    regions = ["aws:us-east-1", "aws:us-west-2", "aws:eu-central-1"]
    sections = {
        "duration": "10 s",
        "validators": {"count": 7, "placement": regions},
        "consensus": {"timer_base": "1 s"},
        "clients": {"rate": "1000 /s", "costs": {"verify": "8 ms"}},
    }
    run = sim.run(sections, tmp_path)
    suspects = run.diagnosis(test=False).incidents[0].suspects
    assert suspects[0].kind == "CPU for checking transactions"
    assert SLOW_START not in suspects
    assert run.diagnosis().incidents[0].causes == suspects[:1]


@pytest.mark.integration
def test_slow_start_is_no_suspect_beside_a_slower_limit(tmp_path):
    sections = LARGE_BLOCKS | {"network": FAR | SLOW_FLOW["network"]}
    suspects = stop_of(scenario_of(tmp_path, sections, {}), tmp_path, test=False).suspects
    assert suspects[0] == FLOW_LIMIT
    assert SLOW_START not in suspects


@pytest.mark.integration
@pytest.mark.parametrize("backs_off", [True, False])
def test_a_stall_that_outlasts_its_partition_names_the_backoff(backs_off, tmp_path):
    halves = {"kind": "partition", "groups": [{"ids": [0, 1]}], "at": "1 s", "until": "5 s"}
    network = {} if backs_off else {"connections": None}
    sections = LARGE_BLOCKS | {"clients": {"rate": "1 /s"}, "network": network, "faults": [halves]}
    run = open_run(sim.run(scenario_of(tmp_path, sections, {}), tmp_path).path)
    (pause,) = diagnose(run).between(2 * 10**9, 4 * 10**9)
    assert ("The links healed at 5 s" in " ".join(pause.sentences)) == backs_off
