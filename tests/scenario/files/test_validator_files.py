"""`validators.file`: what is read, what is refused, what is said about it, and what a run does."""

from __future__ import annotations

import json
import pickle
import tracemalloc
from decimal import Decimal
from pathlib import Path

import polars as pl
import pytest

import sim
from sim.engine.probe import Probe
from sim.scenario.files.stake_units import whole_units
from sim.scenario.hardware import hardware_of
from sim.scenario.notes.stake_notes import file_notes, over_a_third
from sim.scenario.notes.warnings import warnings_of

HOSTED = """\
name,stake,hoster,city,country,coords
a,40.5,"Big, Inc.",Oslo,NO,"59.91,10.75"
b,20,Small,Tokyo,JP,"35.68,139.69"
gone,0,Small,Tokyo,JP,"35.68,139.69"
c,19.25,"Big, Inc.",Oslo,NO,"59.91,10.75"
d,10.25,Third,Tokyo,JP,"35.68,139.69"
e,10,Small,Oslo,NO,"59.91,10.75"
"""
OSLO, TOKYO = "Oslo@59.91,10.75", "Tokyo@35.68,139.69"
BY_STAKE = {
    "ledger": {"min_stake": 1},
    "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"},
}


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def loaded(text=HOSTED, file="v.csv", keys=None, **sections):
    Path(file).write_text(text, encoding="utf-8")
    validators = {"file": file, **(keys or {})}
    return sim.load_scenario({"duration": "2 s", "validators": validators, **BY_STAKE, **sections})


def errors(*arguments, **keys):
    with pytest.raises(sim.ScenarioErrors) as caught:
        loaded(*arguments, **keys)
    return [str(error) for error in caught.value.errors]


def crash(**labels):
    return [{"kind": "crash", "nodes": {"label": labels}, "at": "0 s"}]


def test_each_stake_stays_in_the_place_of_its_row():
    validators = loaded().validators
    assert validators.count == 5
    assert validators.stake.amounts == (4050, 2000, 1925, 1025, 1000)
    assert validators.regions() == [OSLO, TOKYO, OSLO, TOKYO, OSLO]
    assert validators.labels["hoster"] == ("Big, Inc.", "Small", "Big, Inc.", "Third", "Small")
    assert list(validators.labels) == ["name", "city", "hoster", "country"]


@pytest.mark.parametrize(
    ("written", "units", "exponent"),
    [
        ("13827530980098949 1", [13827530980098949, 1], 0),
        ("1000 20", [1000, 20], 0),
        ("106.67999999999999 0.9", [10668, 90], 2),
        ("32e18 64e18 5", [32 * 10**16, 64 * 10**16, 1], -2),
        ("3e-12 1e-12 0", [3, 1, 0], 12),
    ],
)
def test_stakes_become_whole_units_in_the_same_proportion(written, units, exponent):
    assert whole_units([Decimal(each) for each in written.split()]) == (units, exponent)


def test_json_with_huge_stakes_nulls_and_coordinates_as_text():
    rows = [
        {"active_stake": 2**53 + n, "latitude": "50.121", "longitude": "8.747", "late": n == 1}
        for n in range(4)
    ]
    rows += [
        {"active_stake": 0, "late": False},
        {"active_stake": 7, "latitude": None, "longitude": None},
    ]
    scenario = loaded(json.dumps(rows), "v.json", faults=crash(late=True))
    assert scenario.validators.stake.amounts == (*range(2**53, 2**53 + 4), 7)
    assert scenario.validators.regions() == ["@50.121,8.747"] * 5
    assert file_notes(scenario)[1].endswith(
        "5 of 6 rows used; excluded: 1 row without stake (row 5)"
    )
    assert "has no location for 1 validator with less than 0.01 %" in warnings_of(scenario)[0]


def _created(name, amount):
    message = {
        "@type": "/cosmos.staking.v1beta1.MsgCreateValidator",
        "description": {"moniker": name},
        "validator_address": f"valoper{name}",
        "value": {"denom": "stake", "amount": str(amount)},
    }
    return {"body": {"messages": [message]}}


POWERS = {"w": 40, "x": 30, "y": 20, "z": 10}
LISTED = [
    {"address": name * 4, "pub_key": {"type": "t", "value": name}, "power": str(n), "name": name}
    for name, n in POWERS.items()
]
CREATED = {"genutil": {"gen_txs": [_created(*each) for each in POWERS.items()]}}


@pytest.mark.parametrize(
    "genesis",
    [
        {"consensus_params": {"validator": {"pub_key_types": ["t"]}}, "validators": LISTED},
        {"consensus": {"validators": LISTED}, "app_state": {"genutil": {"gen_txs": []}}},
        {"result": {"genesis": {"validators": LISTED}}},
        {"validators": [], "app_state": {"staking": {"validators": []}, **CREATED}},
    ],
)
def test_a_genesis_file_gives_names_and_powers(genesis):
    keys = {"unplaced": ["aws:us-east-1", "az:eastus"]}
    validators = loaded(json.dumps({"chain_id": "c", **genesis}), "g.json", keys).validators
    assert dict(zip(validators.labels["name"], validators.stake.amounts, strict=True)) == POWERS
    assert validators.regions() == ["aws:us-east-1", "az:eastus"] * 2


def test_places_are_regions_cities_or_coordinates():
    text = (
        "stake,region,city,lat,lon\n1,us-east-1,,1,2\n1,Home,,,\n1,,Frankfurt,,\n"
        "1,Europe,Oslo,59.91,10.75\n"
    )
    own = {"regions": {"home": {"latitude": 1, "longitude": 1}}}
    regions = loaded(text, network=own).validators.regions()
    assert [regions[0], regions[1], regions[3]] == ["aws:us-east-1", "home", OSLO]
    assert regions[2].startswith("Frankfurt@50.")


def test_all_bad_cells_are_reported_at_once():
    text = (
        "stake,latitude,longitude,bandwidth (Gbit/s),cores\n"
        "-1,1,1,1,1\nmany,1,1,1,1\n1,91,1,1,1\n1,1,,1,1\n1,1,1,0,1\n1,1,1,1,2.5\n1,x,1,1,1\n"
    )
    places = [error.split(": ")[1] for error in errors(text)]
    assert places == [f"v.csv:{at}" for at in ("2:1", "3:1", "4:2", "5:3", "6:4", "7:5", "8:2")]


@pytest.mark.parametrize(
    ("text", "keys", "message"),
    [
        (HOSTED, {"count": 5}, "`file`, which sets the count"),
        (HOSTED, {"placement": ["az:eastus"]}, "use `unplaced`"),
        (HOSTED, {"stake": {"kind": "equal"}}, "the stakes come from column `stake` of `file`"),
        (HOSTED, {"unplaced": ["az:eastsu"]}, "did you mean `az:eastus`?"),
        ("name,coins\na,1\n", {}, "`columns: {stake: HEADER}`"),
        ("stake,city\n1,Atlantis\n1,Atlantis\n", {}, "v.csv, line 2: unknown place `Atlantis`"),
        ('stake,coords\n1,"37,5,12"\n', {}, "is not `latitude,longitude`"),
        ("name,stake\na,1\nb,1\n", {}, "2 validators cannot tolerate a fault"),
        ("name,stake\na,0\n", {}, "no validator has stake"),
    ],
)
def test_what_is_contradictory_or_unknown_is_refused(text, keys, message):
    (found,) = errors(text, keys=keys)
    assert message in found


def test_keys_of_a_file_need_a_file():
    with pytest.raises(sim.ScenarioErrors, match="sheet: has no effect without `file`"):
        sim.load_scenario({"validators": {"count": 4, "sheet": "a"}})


@pytest.mark.parametrize(
    ("labels", "message"),
    [
        ({"hostr": "Small"}, "unknown label `hostr`; did you mean `hoster`?"),
        (
            {"hoster": "Big"},
            "no validator has the hoster `Big`; did you mean `Big, Inc.`?",
        ),
        ({"hoster": "Third", "city": "Oslo"}, "no validator has all of these labels"),
        ({"hoster": []}, "expected a value or a list of values"),
    ],
)
def test_a_selection_of_nobody_is_refused(labels, message):
    (found,) = errors(faults=crash(**labels))
    assert found.endswith(message)


@pytest.mark.integration
def test_labels_select_for_faults_attacks_and_partitions():
    Path("v.csv").write_text(HOSTED)
    Path("s.yaml").write_text("""
duration: 1 s
validators: {file: v.csv}
ledger: {min_stake: 1}
faults:
  - {kind: crash, nodes: {label: {Hoster: [small., THIRD], country: NO}}, at: 0 s}
  - {kind: partition, groups: [{label: {city: Tokyo}}], at: 500 ms, until: 900 ms}
adversaries: [{kind: silent, nodes: {label: {name: c}}}]
""")
    probe = Probe(sim.load_scenario("s.yaml")).run()
    begun = probe.tables("faults").filter(pl.col("node") >= 0).select("kind", "node").collect()
    assert set(begun.rows()) == {("crash", 4), ("silent", 2), ("partition", 1), ("partition", 3)}


def test_overlapping_groups_of_a_partition_are_refused():
    groups = [{"label": {"city": "Oslo"}}, {"label": {"hoster": "Small"}}]
    (found,) = errors(faults=[{"kind": "partition", "groups": groups, "at": "1 s", "until": "2 s"}])
    assert "`4` is in two groups" in found


@pytest.mark.integration
def test_the_chain_halts_exactly_when_the_label_holds_too_much_stake():
    def blocks(hoster):
        scenario = loaded(faults=crash(hoster=hoster), consensus={"timer_base": "400 ms"})
        return Probe(scenario.set(duration="6 s")).run().metrics["blocks_committed"]

    assert blocks("Third") > 0 == blocks("Big, Inc.")


@pytest.mark.integration
def test_each_validator_has_its_own_bandwidth_and_cores():
    text = "stake,bandwidth,cores\n1,100 Mbit/s,16\n1,,3\n1,,1\n1,,\n"
    workers = {"workers": {"consensus": 1, "agents": 3}}
    scenario = loaded(text, keys=workers, network={"lanes": "isolated"})
    found = hardware_of(scenario.network, scenario.validators)
    assert [(own.consensus_workers, own.agent_workers) for own in found] == [
        *((4, 12), (1, 2), (1, 1), (1, 3))
    ]
    probe = Probe(scenario).run()
    assert [node.cpu.workers for node in probe.world.nodes] == [4, 1, 1, 1]
    links = [node.uplink for node in probe.world.nodes]
    ns_per_byte = [
        link.busy_until(probe.world.now_ns) / link.passed_bytes(probe.world.now_ns)
        for link in links
    ]
    assert ns_per_byte == pytest.approx([160, 1.6, 1.6, 1.6], rel=0.01)


def test_the_defaults_of_the_design_are_named_where_they_change_the_stakes():
    text = "stake,region\n" + "".join(f"{n},az:eastus\n" for n in (*[10**6] * 9, 11 * 10**6, 5))
    assert warnings_of(loaded(text)) == []
    documented = {"ledger": {"min_stake": 100_000}, "weights": {"cap": "100 %"}}
    small, flat = warnings_of(loaded(text, **documented))
    assert "1 validator with less than 0.01 % of the stake cannot vote" in small
    # 40 % of 11/20, and 60 % of 1/10.
    assert "has 55 % of the stake and 28 % of the weight" in flat
    (cap,) = warnings_of(loaded(text).set({"weights.cap": None}))
    assert "has 55 % of the stake and 15 % of the weight" in cap


def test_exactly_a_third_is_not_over_a_third():
    assert (over_a_third([1, 1, 1]), over_a_third([1, 2, 1, 1])) == (2, 1)


def test_a_list_of_stakes_says_which_region_gets_the_first():
    stake = {"kind": "listed", "amounts": [n * 10**6 for n in (4, 3, 2, 1)]}
    validators = {"count": 4, "placement": ["az:eastus", "aws:us-east-1"], "stake": stake}
    scenario = sim.load_scenario({"validators": validators, **BY_STAKE})
    (warning,) = warnings_of(scenario)
    assert "az:eastus gets the first 2, or 70 % of the total stake" in warning


def test_a_file_replaces_the_validators_of_a_parent_or_under_an_override():
    Path("v.csv").write_text(HOSTED)
    child = sim.load_scenario({"extends": "smoke", "validators": {"file": "v.csv"}, **BY_STAKE})
    changed = sim.load_scenario("smoke", ["validators.file=v.csv", "ledger.min_stake=1"])
    assert child.validators.count == changed.validators.count == 5


@pytest.mark.integration
def test_a_scenario_with_a_file_survives_saving_pickling_and_sweeps():
    scenario = loaded(faults=crash(hoster="Third"))
    assert "count" not in scenario.to_dict()["validators"]
    assert sim.load_scenario(scenario.save("saved.yaml")) == scenario
    assert pickle.loads(pickle.dumps(scenario)).validators.regions()[:2] == [OSLO, TOKYO]
    swept = scenario.with_sweep({"network.bandwidth": ["1 Gbit/s"], "quorum.initial_level": [0, 1]})
    assert [point.scenario.validators for point in swept.points()] == [scenario.validators] * 2
    Path("more.yaml").write_text("extends: saved.yaml\nsweep: {grid: {validators.file: [w.csv]}}")
    Path("w.csv").write_text(HOSTED + 'f,1,Third,Oslo,NO,"59.91,10.75"\n')
    assert sim.load_scenario("more.yaml").points()[0].scenario.validators.count == 6


def test_agents_live_where_the_validators_are():
    agents = {
        "count": 10,
        "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}},
    }
    assert loaded(agents=agents).agents.placement.regions == (OSLO, TOKYO)
    scattered = "stake,lat,lon\n" + "".join(f"1,{n % 50 + 1},{n // 50}\n" for n in range(1_001))
    (found,) = errors(scattered, agents=agents)
    assert "in 1,001 regions, but the agent model supports at most 255" in found


@pytest.mark.integration
@pytest.mark.parametrize("protocol", ["creto", "tendermint"])
def test_a_stored_run_leads_back_to_the_rows_without_the_file(protocol):
    frame = pl.DataFrame({"name": list("vwxyz"), "stake": [2 * 10**17 + 1, 0, *[10**17 + 3] * 3]})
    values = {"validators": {"file": frame.with_columns(client=pl.lit("k"))}, "duration": "1 s"}
    values["validators"]["keep_labels"] = ["client"]
    run = sim.open_run(sim.run({**values, "protocol": {"kind": protocol}}).path)
    assert run.verdict == "met"
    roster = run.frame("roster").sort("validator")
    assert roster.select("row", "name").rows() == [(1, "v"), (3, "x"), (4, "y"), (5, "z")]
    assert json.loads(roster["labels"][0]) == {"client": "k"}
    assert run.scenario.validators.stake.amounts[0] == 2 * 10**17 + 1


@pytest.mark.slow
def test_reading_takes_memory_in_proportion_to_the_file():
    def peak_bytes(count):
        rows = (f"v{n},{n + 1}.5,h{n % 50},{n % 80}.{n},{n % 170}.5\n" for n in range(count))
        text = "name,stake,hoster,lat,lon\n" + "".join(rows)
        tracemalloc.start()
        assert loaded(text, faults=crash(hoster="h7")).validators.count == count
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        return peak

    peak_bytes(10)
    assert peak_bytes(10_000) < 15 * peak_bytes(1_000)
    assert "10,001 validators have stake" in errors("name,stake\n" + "a,1\n" * 10_001)[0]
