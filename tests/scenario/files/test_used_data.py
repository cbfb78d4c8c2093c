"""A result holds only the rows and columns that its scenario uses, and is repeated from them."""

import gzip
import json
import signal
from pathlib import Path

import networkx as nx
import polars as pl
import pytest
import xlsxwriter

import sim
from sim.inputs import extracts
from sim.scenario.loading import inputs
from sim.settings.errors import ScenarioErrors

pytestmark = pytest.mark.integration

SECRET = "hush"
VALIDATORS = """\
name,stake,region,chain,jailed,hoster,rack,ssh_host
a,20,aws:us-east-1,main,false,Anvil,r1,hush-a
hush-new,15,aws:us-east-1,hush,false,Anvil,r1,hush-n
b,20.5,aws:us-east-1,main,false,Beacon,r1,hush-b
hush-jailed,15,aws:us-east-1,main,true,Anvil,r1,hush-j
c,20,aws:us-west-2,main,false,Cloud,r2,hush-c
d,20,aws:us-west-2,main,false,Cloud,r3,hush-d
"""
LOAD = "time (s),rate (/s),tenant,note\n0,10.5,x,hush\n0,7,hush,hush\n1,30,x,hush\n1,9,hush,hush\n"
INCIDENTS = """\
from (s),until (s),where,network,ticket
0.3,0.5,r3,main,hush-1
0.3,0.6,hush-new,main,hush-2
0.4,0.7,b,hush,hush-3
"""
DELAYS = """\
from,to,rtt (ms),p99 (ms),loss (%),vpn,probe
us-east-1,us-west-2,61.37,70,0.01,no,hush-1
us-east-1,hush,5,6,0,yes,hush-2
"""
PLACES = "name,lat,lon,tier,address\nOslo,59.9,10.7,1,hush\nhush,1,1,2,hush\n"
TYPES = (
    "name,cores,bandwidth,offered,contract\naws:big,16,10 Gbit/s,yes,hush\nhush,2,1 Gbit/s,no,x\n"
)
EDGES = (
    "from,to,latency (ms),kind,circuit\na,b,1,p,hush\nb,c,2,p,hush\nc,d,3,p,hush\nd,a,4,p,hush\n"
)
SMALL = {
    "schema": "creto-sim/2",
    "name": "small",
    "duration": "1 s",
    "validators": {"file": "v.csv", "where": {"chain": "main"}},
    "ledger": {"min_stake": 1},
    "consensus": {"timer_base": "500 ms", "min_block_interval": "100 ms"},
}
TABLES = {
    "validators.machine_types": {"file": "types.csv", "where": {"offered": "yes"}},
    "validators.machine": "aws:big",
    "clients": {"arrivals": {"kind": "table", "file": "load.csv", "where": {"tenant": "x"}}},
    "faults": [
        {"kind": "incidents", "file": "i.csv", "where": {"network": "main"}, "unmatched": "skip"}
    ],
    "network.delays": {
        "kind": "table",
        "file": "rtt.csv",
        "where": {"vpn": "no"},
        "places": {"file": "places.csv", "where": {"tier": 1}},
    },
}


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in").mkdir()
    monkeypatch.chdir("in")
    texts = {"v": VALIDATORS, "load": LOAD, "i": INCIDENTS, "rtt": DELAYS, "places": PLACES}
    for name, text in (texts | {"types": TYPES, "edges": f"{EDGES}a,hush,1,q,x\n"}).items():
        Path(f"{name}.csv").write_text(text)


def leaks(folder):
    """Return the files below a folder that hold the secret, in whatever encoding."""

    def content(file):
        data = file.read_bytes()
        if file.suffix == ".parquet":
            return str(pl.read_parquet(file, glob=False).rows()).encode()
        assert not data.startswith(b"PK"), file
        return gzip.decompress(data) if data.startswith(b"\x1f\x8b") else data

    found = [file for file in Path(folder).rglob("*") if file.is_file()]
    assert found
    return [file.name for file in found if SECRET.encode() in content(file)]


def remove_originals():
    for file in Path().glob("*.*"):
        file.unlink()


def labels_of(run, point=0):
    return set(json.loads(run.frame("roster", point=point)["labels"][0]))


def simulated(run):
    """Return the digests of all tables but the roster."""
    return {key: each for key, each in run.digests().items() if key[2] != "roster"}


def whole_run(scenario, monkeypatch):
    """Return a run that was simulated from the whole files, and keeps only those, as 0.7 did."""
    with monkeypatch.context() as patch:
        patch.setattr("sim.engine.run.reduced", lambda point: point)
        patch.setattr(inputs, "extracts", lambda _: {})
        patch.setattr("sim.engine.run.result_files", inputs.input_files)
        return sim.run(scenario, "whole")


@pytest.mark.parametrize("plain_bytes", [1 << 20, 0])
def test_no_kind_of_table_leaks_and_the_run_is_the_same(plain_bytes, monkeypatch):
    monkeypatch.setattr(extracts, "_LARGEST_PLAIN_BYTES", plain_bytes)
    scenario = sim.load_scenario(SMALL, TABLES)
    whole = whole_run(scenario, monkeypatch)
    run = sim.run(scenario)
    sim.export_plans(scenario, "plans", run=run)
    remove_originals()
    run = sim.open_run(run.path)
    run.view()
    run.report()
    assert run.replay("0.3 s", "0.31 s", detail="blocks").exit_code == 0
    assert leaks("results") == leaks("plans") == []
    assert simulated(run) == simulated(whole)
    assert labels_of(run) == {"region", "chain", "jailed", "rack"}
    assert run.frame("roster")["row"].to_list() == [1, 3, 5, 6]
    assert sim.run(run.scenario).digest == run.digest
    deployed = sim.load_scenario("plans/helm/chart/files/scenario.yaml")
    assert list(deployed.validators.labels) == ["name", "region", "chain", "jailed"]


def test_a_checkpoint_does_not_leak_and_is_resumed_without_the_originals():
    def stop(progress):
        if progress.simulated_ns == 500_000_000:
            signal.raise_signal(signal.SIGINT)

    scenario = sim.load_scenario(SMALL, TABLES)
    expected = sim.run(scenario).digest
    with pytest.raises(sim.Interrupted) as stopped:
        sim.run(scenario, progress=stop)
    remove_originals()
    path = stopped.value.result.path
    assert (path / "checkpoints/0-0/world").exists()
    assert leaks(path) == []
    assert sim.resume(path, workers=0).digest == expected
    assert sim.verify(path).exit_code == 0


@pytest.mark.parametrize("form", ["edges", "graphml"])
def test_a_graph_does_not_leak(form, monkeypatch):
    graph = {"file": "edges.csv", "where": {"kind": "p"}}
    if form == "graphml":
        ring = nx.cycle_graph("abcd")
        nx.set_node_attributes(ring, SECRET, "owner")
        graph = {"file": ring}
    scenario = sim.load_scenario(
        SMALL, {"consensus.dissemination": {"kind": "mesh", "graph": graph}}
    )
    whole = whole_run(scenario, monkeypatch)
    run = sim.run(scenario)
    remove_originals()
    assert leaks(run.path) == []
    assert simulated(sim.run(run.scenario)) == simulated(whole)


def test_other_sheets_of_a_workbook_do_not_leak():
    with xlsxwriter.Workbook("v.xlsx") as book:
        sheet = book.add_worksheet("Stakes")
        for at, row in enumerate([("name", "stake"), *((name, 20) for name in "abcd")]):
            sheet.write_row(at, 0, row)
        book.add_worksheet("Keys").write_column(0, 0, ["key", SECRET])
    run = sim.run(SMALL | {"validators": {"file": "v.xlsx", "sheet": "Stakes"}})
    assert leaks(run.path) == []
    assert sim.run(run.scenario).digest == run.digest


def test_each_point_of_a_sweep_keeps_its_own_rows_and_labels():
    crashes = [[], [{"kind": "crash", "nodes": {"label": {"hoster": "Anvil"}}, "at": "0.5 s"}]]
    rows = [{"chain": "main"}, {"chain": "main", "jailed": False}]
    axes = {"faults": crashes, "validators.where": rows}
    run = sim.run(sim.load_scenario(SMALL).with_sweep(axes, design="zip"))
    remove_originals()
    assert leaks(run.path) == []
    assert labels_of(run, 1) - labels_of(run, 0) == {"hoster"}
    assert sim.run(run.scenario).digest == run.digest


def test_a_file_that_is_used_whole_is_kept_as_it_is():
    Path("v.csv").write_text(text := "name,stake\na,20\nb,20\nc,20\nd,20\n")
    run = sim.run(SMALL | {"validators": {"file": "v.csv"}})
    assert [file.read_text() for file in run.path.glob("own/inputs/*")] == [text]


def test_keep_labels_keeps_a_label_and_the_digest_of_the_whole_file(monkeypatch):
    kept = sim.load_scenario(SMALL, {"validators.keep_labels": ["hoster", "rack", "SSH host"]})
    assert sim.run(kept).digest == whole_run(sim.load_scenario(SMALL), monkeypatch).digest
    with pytest.raises(ScenarioErrors, match="unknown label `rak`; did you mean `rack`"):
        sim.load_scenario(SMALL, {"validators.keep_labels": ["rak"]})


def test_a_run_with_whole_copies_is_repeated_exactly_and_shows_no_unused_label(monkeypatch):
    whole = whole_run(sim.load_scenario(SMALL, TABLES), monkeypatch)
    remove_originals()
    again = sim.run(whole.scenario)
    assert again.digest == sim.run(again.scenario).digest == whole.digest
    assert SECRET not in whole.view().path.read_text()
    sim.export_plans(whole.scenario, "plans", run=whole)
    assert leaks("plans") == []


def test_an_extract_can_be_scaled_but_not_read_with_other_keys():
    stored = sim.run(sim.load_scenario(SMALL, TABLES)).scenario
    assert stored.set({"clients.arrivals.scale": 2, "faults.0.speed": 2})
    with pytest.raises(ScenarioErrors, match="holds only the data that its run used"):
        stored.set({"validators.where": None})


def test_runs_that_use_other_parts_of_one_file_have_the_same_input():
    first = sim.run(SMALL)
    second = sim.run(sim.load_scenario(SMALL, {"validators.keep_labels": ["rack"]}))
    assert "different contents" not in str(first.compare(second))
    assert "differs in B" not in first.cost(second).changes
    Path("v.csv").write_text(VALIDATORS.replace("20.5", "21"))
    assert "different contents" in " ".join(str(first.compare(sim.run(SMALL))).split())


def test_searches_do_not_leak_and_are_resumed_without_the_originals():
    Path("points.csv").write_text("rate,latency (ms),paper,lab\n10,300,x,hush\n20,310,hush,y\n")
    Path("prices.csv").write_text("item,type,usd,deal\nmachine,m6i.large,0.1,hush\n")
    loaded = sim.load_scenario(SMALL, {"clients": {"rate": "10 /s"}, "duration": "2 s"})
    soon = {"budget": "1 us", "workers": 0, "progress": False}
    curve = sim.curve(loaded, beside="points.csv", where={"paper": "x"}, points=3, **soon)
    regions = {"count": 4, "placement": ["aws:us-east-1"]}
    plan = sim.plan(
        SMALL | {"validators": regions, "agents": {"count": 100}}, prices="prices.csv", **soon
    )
    outages = sim.resilience(loaded, by="hoster", largest=1, **soon)
    remove_originals()
    for search in (curve, plan):
        assert sim.resume(search, **soon).exit_code == 3
    assert sim.resume(outages, **soon | {"budget": "1 h"}).fewest("hoster") == ["Cloud"]
    assert leaks("results") == []
