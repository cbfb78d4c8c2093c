"""Tables of latencies and the built-in editions give the right delays, and say where from."""

from __future__ import annotations

import json
import tracemalloc
from pathlib import Path
from typing import Any

import numpy as np
import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.engine.agents.parameters import network_tables
from sim.scenario.geography import region_named
from sim.scenario.notes.data_notes import data_notes, latency_warnings
from sim.scenario.sections.chain import NetworkSettings
from sim.world.latency_buckets import bucket_of
from sim.world.network import regions
from sim.world.network.jitter import shape_table
from sim.world.network.tables import build_tables

MATRIX = "rtt (ms),x,y,z\nx,0,10,40\ny,12,2,20\nz,40,20,\n"
MS = 1_000_000


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def scenario(table: Any, homes: Any = "xyz", more: Any = None, **keys: Any) -> sim.Scenario:
    if isinstance(table, str):
        Path("t.csv").write_text(table, encoding="utf-8")
    delays = {"kind": "table", "file": "t.csv" if isinstance(table, str) else table, **keys}
    validators = {"count": max(4, len(homes)), "placement": list(homes)}
    values = {"duration": "1 s", "network": {"delays": delays}, "validators": validators}
    return sim.load_scenario(values, more or {})


def one_way_ms(loaded: sim.Scenario) -> list[list[float]]:
    return (network_tables(loaded).median_ns / MS).tolist()


@pytest.mark.parametrize(
    ("table", "keys"),
    [
        (MATRIX, {}),
        ("One-way delays (us)\n;z;y;x\nx;20000;5000\ny;10000;1000;6000\nz;;10000;20000", {}),
        ("z,y,x,remark,RTT\n40,10,0,old,x\n20,2,12,,y\n,20,40,,z\n", {"unit": "ms"}),
        ("src,dst,rtt_ms\nx,y,10\ny,x,12\nX,Z,39\nx,z,41\ny,z,20\ny,y,2\nz,y,-1\n", {}),
        (
            json.dumps(
                {"data": {"x": {"y": 0.01, "z": 0.04}, "y": {"x": 0.012, "y": 0.002, "z": 0.02}}}
            ),
            {"unit": "s", "measures": "round_trip"},
        ),
    ],
    ids=["matrix", "one way", "names last", "pairs", "json"],
)
def test_each_shape_gives_the_same_delays(table: str, keys: dict[str, str]) -> None:
    assert one_way_ms(scenario(table, **keys)) == [[0.3, 5, 20], [6, 1, 10], [20, 10, 0.3]]


def test_neither_the_unit_nor_the_direction_is_guessed() -> None:
    with pytest.raises(sim.ScenarioErrors) as raised:
        scenario(",x,y,z\nx,0,1,2\ny,1,0,3\nz,2,3,0\n")
    first, second = map(str, raised.value.errors)
    assert "add `unit: ms`" in first
    assert "`measures: round_trip` or `measures: one_way`" in second


@pytest.mark.parametrize(
    ("table", "said"),
    [
        ("rtt (ms),x,y\nx,0,fast\ny,1,0\n", "t.csv:2:3: column `y`: `fast` is not a number"),
        ("rtt (ms),x,y\nx,0,1\nX,1,0\n", "t.csv:3:1: .*duplicate row"),
        ("rtt (ms),x,y\nx,0,1\n,1,0\n", "t.csv:3:1: .* is empty"),
        ("rtt (s),x,y\nx,0,700\n", "more than 10 min"),
        ("stake,city\n1,x\n2,y\n", "expected a matrix"),
        ("from,to,rtt_ms,p99\nx,y,10,9\n", "`9` is less than `rtt_ms`"),
        ("from,to,rtt_ms,loss\nx,y,10,0.1\n", "add `loss_unit: '%'`"),
        (
            "from,to,rtt_ms\nx,y,10\nz,w,10\n",
            "no delay is known between `x` and `z` .and 1 more pair",
        ),
        ("from,to,rtt_ms\nx,y,10\n", "unknown region `z`"),
    ],
)
def test_a_bad_table_gets_its_cause(table: str, said: str) -> None:
    with pytest.raises(sim.ScenarioErrors, match=said):
        scenario(table)


def test_missing_pairs_are_filled_and_counted() -> None:
    table = "from,to,rtt_ms\nx,y,10\ny,us-east-1,20\nEU (Ireland) eu-west-1,y,90\n"
    places = ["x", "y", "aws:us-east-1", "aws:eu-west-1"]
    loaded = scenario(table, places)
    assert one_way_ms(loaded)[0] == [0.3, 5, 15, 50]
    assert one_way_ms(loaded)[2][3] == pytest.approx(69.68 / 2)
    assert data_notes(loaded) == [
        "latency: t.csv has round trips for 3 of the 12 directed pairs of its 4 places",
        "latency: t.csv: 3 of 3 rows used",
        "latency: columns of t.csv: `from`; `to`; `rtt_ms` as delay (10 ms to 90 ms)",
        "latency: 12 pairs in use, 9 missing, filled in: 3 from the opposite direction, 2 from "
        "built-in measurements, 4 by the shortest path through a third location",
    ]
    with pytest.raises(sim.ScenarioErrors, match=r"and 2 more pairs.*`missing: refuse`"):
        scenario(table, places, missing="refuse")


def test_points_take_the_delays_of_the_places_that_they_are_near() -> None:
    Path("places.csv").write_text("name,lat,lon\nx,10,10\ny,10,11\n")
    points = ["@10.1,10", "@10.1,10.01", "y@0,0", "@-60,10"]
    loaded = scenario(MATRIX, points, places={"file": "places.csv"})
    near, neighbour, by_label, far = one_way_ms(loaded)[0]
    assert (near, by_label) == (0.3, 5)
    assert 0.5 < neighbour < 0.6
    assert 60 < far < 80


def test_a_table_that_no_link_uses_gets_a_warning() -> None:
    points = ["@10.1,10", "@10,11"]
    (warning,) = latency_warnings(scenario(MATRIX, points))
    assert "t.csv has no effect" in warning
    Path("places.csv").write_text("name,lat,lon\nx,10,10\ny,10,11\n")
    assert latency_warnings(scenario(MATRIX, points, places={"file": "places.csv"})) == []
    assert latency_warnings(scenario(MATRIX, "x")) == []


@pytest.mark.parametrize(
    ("unit", "said"), [("s", "median round trip is 70 s"), ("us", "faster than light"), ("ms", "")]
)
def test_a_wrong_unit_gets_a_warning(unit: str, said: str) -> None:
    table = "from,to,rtt\nus-east-1,eu-west-1,70\n"
    found = latency_warnings(scenario(table, ["aws:us-east-1", "aws:eu-west-1"], unit=unit))
    assert [said in each for each in found] == [True] * bool(said)


def test_percentiles_and_deviations_set_the_jitter() -> None:
    shape = np.array(shape_table()) / 2**20
    Path("p90.csv").write_text("rtt,x,y\nx,0,120\n")
    by_column = scenario("from,to,rtt p50 (ms),p90\nx,y,100,120\n", "xy")
    by_file = scenario(
        "rtt,x,y\nx,0,100\n", "xy", unit="ms", tail={"file": "p90.csv", "percentile": 90}
    )
    for loaded in (by_column, by_file):
        spread_ns = network_tables(loaded).spread_ns[1, 0]
        assert np.quantile(spread_ns * shape, 0.9) == pytest.approx(10 * MS, rel=0.01)
    Path("x.dat").write_text("90/100/120/4:y\n")
    tables = network_tables(scenario(Path("x.dat"), "xy"))
    assert tables.median_ns[0, 1] == 50 * MS
    assert np.std(tables.spread_ns[0, 1] * shape) == pytest.approx(2 * MS, rel=0.01)


@pytest.mark.integration
def test_the_bandwidth_of_a_link_paces_its_messages() -> None:
    table = "from,to,rtt_ms,loss (%),bandwidth_mbps\nx,y,10,0.5,1\n"
    window = {"record": {"detail": "messages"}, "signatures": {"kind": "ed25519"}}
    loaded = scenario(table, "xy", window | {"validators.fsync": "0 s"})
    assert network_tables(loaded).loss_ppb.tolist() == [[10_000, 5 * MS], [5 * MS, 10_000]]
    sent = sim.run(loaded).table("messages").filter(outcome="delivered").collect()
    per_bit = (pl.col("departed_ns") - pl.col("sent_ns")) / (8 * pl.col("size_bytes"))
    is_across = pl.col("source") // 2 != pl.col("destination") // 2
    assert 1000 <= sent.filter(is_across).select(per_bit.min()).item() < 1200
    assert sent.filter(~is_across).select(per_bit.median()).item() < 200


@pytest.mark.slow
def test_a_run_keeps_its_data_frame_and_agents_use_it() -> None:
    frame = pl.DataFrame({"from": ["x"], "to": ["y"], "one_way_ms": [150.0]})
    messages = {"arrivals": {"kind": "poisson", "rate": "5 /s"}}
    agents = {"agents": {"count": 10, "workload": {"messages": messages}}, "duration": "2 s"}
    run = sim.run(scenario(frame, "xy", agents))
    (copy,) = run.path.glob("*/inputs/*frame-*.csv")
    assert copy.read_text() == frame.write_csv()
    stored = sim.load_scenario(run.path / "scenario.yaml")
    assert one_way_ms(stored)[1][0] == 150
    latency = run.table("latency").collect().filter(pl.col("kind") == "message")
    is_across = pl.col("source_region") != pl.col("destination_region")
    assert latency.filter(is_across)["bucket"].min() >= bucket_of(140 * MS)
    assert latency.filter(~is_across)["bucket"].min() < bucket_of(140 * MS)
    assert CliRunner().invoke(app, ["verify", str(run.path)]).exit_code == 0


@pytest.mark.integration
def test_memory_grows_with_the_cells_of_a_matrix() -> None:
    def peak(count: int) -> int:
        names = [f"p{i}" for i in range(count)]
        table = "\n".join([",".join(["rtt (ms)", *names]), *(n + ",12.5" * count for n in names)])
        tracemalloc.start()
        assert one_way_ms(scenario(table, names))[-1][0] == 6.25
        most = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        return most

    peak(4)
    assert peak(200) < 5 * peak(100)


def test_the_edition_of_2024_has_every_built_in_pair_as_released() -> None:
    names = list(regions.known_regions())
    medians = [[regions.round_trip(a, b).rtt_p50_ns // 2 for b in names] for a in names]
    assert build_tables(names, edition=2024).median_ns.tolist() == medians


@pytest.mark.parametrize(
    ("ends", "edition", "rtt_ms", "kind"),
    [
        (("af-south-1", "sa-east-1"), 2024, 118, "fitted"),
        (("af-south-1", "sa-east-1"), None, 338, "measured"),
        (("af-south-1", "gcp:southamerica-east1"), 2025, 338, "proxy"),
        (("East US", "West Europe"), 2025, 84, "measured"),
        (("aws:us-gov-east-1", "aws:us-gov-west-1"), 2025, 52, "proxy"),
        (("gcp:asia-northeast1", "Tokyo"), 2025, 1, "fitted"),
        (("@50.11,8.68", "@50.1,8.68"), None, 1, "fitted"),
    ],
)
def test_built_in_round_trips(ends: Any, edition: int | None, rtt_ms: int, kind: str) -> None:
    first = sim.regions(*ends, edition=edition).row(0, named=True)
    assert (round(first["rtt_p50_ms"]), first["kind"]) == (rtt_ms, kind)


@pytest.mark.parametrize(("edition", "rtt_ms"), [("mixed", 1.05), (2024, 18.31579), (2025, 1.02)])
def test_two_places_in_one_town_are_close(edition: int | str, rtt_ms: float) -> None:
    north, south = ({"latitude": degrees, "longitude": 8.68} for degrees in (50.11, 50.1))
    network = {"regions": {"north": north, "south": south}, "delays": {"kind": "regional"}}
    validators = {"count": 4, "placement": ["north", "south"]}
    edited = {"network.delays.edition": edition}
    loaded = sim.load_scenario({"network": network, "validators": validators}, edited)
    assert one_way_ms(loaded)[0][1] == rtt_ms / 2
    # Four of the six links are between the two places.
    assert "66.7 % of inter-validator links are estimated" in data_notes(loaded)[0]


def test_places_are_found_in_any_spelling() -> None:
    spelled = ["us-east1", "US-EAST-1", "São Paulo", "Frankfurt", "Ashburn", "us-east-1 rack 2"]
    assert [region_named(NetworkSettings(), text) for text in spelled] == [
        *("gcp:us-east1", "aws:us-east-1", "aws:sa-east-1", "aws:eu-central-1", "aws:us-east-1"),
        None,
    ]


@pytest.mark.integration
def test_the_command_lists_regions_and_pairs() -> None:
    listed = CliRunner().invoke(app, ["regions", "--edition", "2025", "--csv"]).stdout
    assert pl.read_csv(listed.encode()).filter(region="aws:af-south-1")["measured"].item() == 22
    assert "fitted" in CliRunner().invoke(app, ["regions", "af-south-1"]).stdout
    assert CliRunner().invoke(app, ["regions", "atlantis"]).exit_code == 2


def test_the_command_states_how_far_the_fits_are_from_the_measured_pairs() -> None:
    rows = list(regions.data_rows("region_rtt_2025.csv"))
    known = regions.known_regions()
    ends = [(known[row["a"]], known[row["b"]]) for row in rows]
    measured_ns = np.array([row["rtt_p50_us"] for row in rows]) * 1000
    curve = list(regions.data_rows("distance_rtt_2025.csv"))
    fit_of_2024_ns = np.array([regions.fitted_round_trip(a, b).rtt_p50_ns for a, b in ends])
    fit_of_2025_ns = 1000 * np.interp(
        [regions.distance_km(a, b) for a, b in ends],
        [row["distance_km"] for row in curve],
        [row["rtt_p50_us"] for row in curve],
    )
    said = " ".join(CliRunner().invoke(app, ["regions", "af-south-1"]).stdout.split())
    for fitted_ns in (fit_of_2024_ns, fit_of_2025_ns):
        percent = 100 * np.median(abs(fitted_ns / measured_ns - 1))
        assert f"median error of {percent:.0f} %" in said
    far_off = 100 * np.mean(abs(fit_of_2025_ns / measured_ns - 1) > 0.25)
    assert f"{far_off:.0f} % of the pairs are off by more" in regions.sources()["distance-curve"]


def test_a_city_stands_for_the_point_at_which_the_scenario_has_its_validators() -> None:
    """The place of the table has no coordinates, so its paths are not those that a run takes."""
    pings = pl.DataFrame({"from": ["Oslo", "Lima"], "to": ["Lima", "Rome"], "rtt_ms": [200, 210]})
    points = ["Oslo@59.91,10.75", "Lima@-12.05,-77.04", "Rome@41.9,12.5"]
    scenario = {
        "network": {"delays": {"kind": "table", "file": pings}},
        "validators": {"count": 6, "placement": points},
    }
    found = sim.regions("oslo", scenario=scenario)
    assert found["to"].to_list() == points[1:]
    assert found.equals(sim.regions(points[0], scenario=scenario))


def test_agents_are_refused_in_too_many_regions() -> None:
    workload = {"messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}
    validators = {"count": 257, "placement": [f"@0,{east - 128}" for east in range(257)]}
    with pytest.raises(sim.ScenarioErrors, match="257 regions, but the agent model"):
        sim.load_scenario({"validators": validators, "agents": {"count": 9, "workload": workload}})


@pytest.mark.integration
@pytest.mark.parametrize("name", ["measured", "bad_morning"])
def test_the_shipped_examples_meet_what_they_expect(name: str) -> None:
    assert sim.run(f"networks/{name}").verdict == "met"


@pytest.mark.parametrize(
    ("keys", "column", "expected_ms"),
    [
        ({"kind": "graph", "directed": True}, "latency_ms", [25, 25]),
        ({"kind": "table"}, "one_way_ms", [25, 25]),
        ({"kind": "table"}, "rtt_ms", [5, 20]),
    ],
)
def test_a_round_trip_takes_both_directions(keys: Any, column: str, expected_ms: Any) -> None:
    Path("t.csv").write_text(f"source,target,{column}\na,b,5\nb,a,20\n")
    delays = {"file": "t.csv", "columns": {"delay": column}, **keys}
    scenario = {"network": {"delays": delays}, "validators": {"count": 4, "placement": ["a", "b"]}}
    assert sim.regions("a", "b", scenario=scenario)["rtt_p50_ms"].to_list() == expected_ms


def test_a_place_of_the_table_may_be_named_in_any_letter_case() -> None:
    def written(name: str, placement: Any) -> sim.Scenario:
        outage = {"kind": "region_outage", "regions": [name], "at": "0 s", "until": "1 s"}
        more = {"validators.placement": placement, "faults": [outage]}
        return scenario("from,to,rtt_ms\nTokyo,Lima,200\n", more=more)

    assert written("tokyo", ["TOKYO", "lima"]) == written("Tokyo", ["Tokyo", "Lima"])
    counted = written("TOKYO", {"TOKYO": 1, "LIMA": 3})
    assert counted.digest == written("Tokyo", {"Tokyo": 1, "Lima": 3}).digest
    with pytest.raises(sim.ScenarioErrors, match="`TOKYO`"):
        written("Tokyo", {"TOKYO": 1, "Tokyo": 1, "Lima": 2})
