"""Tables of load give agents and clients the right rates at the right times."""

from __future__ import annotations

import json
from datetime import datetime
from pathlib import Path
from typing import Any

import polars as pl
import pytest

import sim
from sim.inputs.load import NS_NHZ, LoadProfile, LoadTable
from sim.scenario.demand import rates as mean_rates
from sim.scenario.notes.data_notes import data_notes
from sim.scenario.notes.offered import offered_requests
from sim.scenario.notes.warnings import warnings_of
from sim.search.capacity.resources import with_amount
from sim.search.worst.slowdowns.networks import with_load
from sim.settings.input_files import InputPath
from sim.world.load_tables import load_reading, read_load

S = 10**9
STEPS = "time (s),tps\n0,100\n1,0\n2,8000\n3,100\n"
pytestmark = pytest.mark.usefixtures("in_empty_folder")


@pytest.fixture
def in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def scenario(table: str, more: Any = None, **keys: Any) -> sim.Scenario:
    Path("load.csv").write_text(table, encoding="utf-8")
    values = {
        "duration": "4 s",
        "network": {"delays": {"kind": "constant", "delay": "10 ms"}},
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "clients": {"arrivals": {"kind": "table", "file": "load.csv", **keys}},
    }
    return sim.load_scenario(values, more or {})


def steps(table: str, **keys: Any) -> tuple[list[float], list[float]]:
    profile = scenario(table, repeat=True, **keys).clients.profile()
    return [edge / S for edge in profile.edges_ns], [rate / S for rate in profile.rates_nhz]


def per_second(run: sim.Result, outcome: str) -> list[int]:
    rows = run.table("traffic").filter(kind="transaction", outcome=outcome)
    sums = dict(rows.group_by("second").agg(pl.col("messages").sum()).collect().rows())
    return [sums.get(second, 0) for second in range(4)]


@pytest.mark.parametrize(
    "times",
    [
        ("2024-01-13 13:00:00", "2024-01-13T14:01:00+01:00"),
        ("13/01/2024 13:00", "13/01/2024 13:01"),
        ("1/13/2024 1:00:00 PM", "1/13/2024 1:01:00 PM"),
        ("13.01.2024 13:00:00", "2024/01/13 13:01:00 UTC"),
        ("13 Jan 2024 13:00", '"January 13, 2024 13:01"'),
        ("1705150800", "1705150860.0"),
        ("1705150800000", "1705150860000"),
    ],
)
def test_every_form_of_time_is_the_same_time(times: tuple[str, str]) -> None:
    table = "Time,count\n{},120\n{},30\n".format(*times)
    start = datetime(2024, 1, 13, 13, 0, 30)
    assert steps(table, start=start, time_zone="UTC") == ([0, 30, 90], [2, 0.5])


def test_a_time_zone_applies_to_times_that_name_none() -> None:
    table = "time,rps\n2024-03-31 01:30,1\n2024-03-31 03:30,2\n"
    assert steps(table, time_zone="Europe/Berlin", start="2024-03-31T01:00Z")[0][1] == 1800


@pytest.mark.parametrize(
    ("rows", "keys", "edges", "rates"),
    [
        ("0,60\n60,120\n180,30", {"unit": "count"}, [0, 60, 180, 240], [1, 2, 0.5]),
        ("0,60\n60,n/a\n120,120\n180,0", {"unit": "/min"}, [0, 120, 180, 240], [1, 2, 0]),
        ("0,500\n10,600\n20,50", {"unit": "counter"}, [0, 10, 20], [10, 5]),
        ("0,3 req/s\n10,60 /min", {"speed": 10, "scale": 2}, [0, 1, 2], [6, 2]),
        ("0,1\n1,2\n2,9", {"unit": "/s", "end": "2 s", "peak": "100 /s"}, [0, 1, 2], [50, 100]),
        ("1,2\n0,1\n0,3", {"unit": "/s", "repeated": "sum"}, [0, 1, 2], [4, 2]),
        ("1,2\n0,1\n0,3", {"unit": "/s", "repeated": "mean"}, [0, 1, 2], [2, 2]),
    ],
)
def test_values_become_rates(rows: str, keys: Any, edges: list[int], rates: list[float]) -> None:
    assert steps(f"time (s),orders\n{rows}", **keys) == (edges, rates)


def test_the_series_of_a_prometheus_query_add_up() -> None:
    result = [
        {"metric": {"pod": pod}, "values": [[1.7e9 + at, value], [1.7e9 + at + 2, value]]}
        for pod, at, value in (("a", 0, "1"), ("b", 1, "10"))
    ]
    answer = {"status": "success", "data": {"resultType": "matrix", "result": result}}
    assert steps(json.dumps(answer), unit="/s") == ([0, 1, 2, 3, 4, 5], [1, 11, 11, 11, 10])


@pytest.mark.parametrize(
    ("table", "keys", "said"),
    [
        ("time (s),value\n0,1\n1,2", {}, "`unit: /s` for rates, `unit: count`"),
        ("time,tps\n01/02/2024,1\n02/02/2024,1", {}, "add `dates: day_first`"),
        ("time,tps\n45000.5,1\n45001,1", {}, "serial dates"),
        ("time (s),tps\n0,1\n0,2\n1,1", {}, "load.csv:3:1: .* `repeated: sum`"),
        (
            "time,tps\n2024-01-01,-1\n2024-02-30,1",
            {},
            r"(?s):2:2: .*negative.*:3:1: .*not a timestamp",
        ),
        ("time (s),a,b\n0,1,1\n1,1,1", {}, "`columns: {value: HEADER}`"),
        (STEPS, {"start": "9 s"}, "outside the table, which runs from 0 ms to 4 s"),
        (STEPS, {"start": "1 s", "end": "2 s"}, "there is no load"),
        (STEPS, {"scale": 10_000}, "the limit is 10,000,000 /s"),
        (STEPS, {"time_zone": "Mars"}, "unknown `time_zone` `Mars`"),
    ],
)
def test_a_bad_table_gets_its_cause(table: str, keys: Any, said: str) -> None:
    with pytest.raises(sim.ScenarioErrors, match=said):
        scenario(table, **keys)


def test_clients_need_a_rate_or_a_table_but_not_both() -> None:
    with pytest.raises(sim.ScenarioErrors, match="cannot be combined"):
        scenario(STEPS, {"clients.rate": "1 /s"})
    with pytest.raises(sim.ScenarioErrors, match="`rate` is missing"):
        scenario(STEPS, {"clients": {"size": "1 B"}})


@pytest.mark.parametrize("flow", ["clients", "transactions", "messages", "registrations"])
def test_a_table_that_ends_before_the_run_repeats_only_on_request(flow: str) -> None:
    def loaded(duration: str, **keys: Any) -> sim.Scenario:
        load = {"arrivals": {"kind": "table", "file": "load.csv", "peak": "400 /s", **keys}}
        agents = {"clients": None, "agents": {"count": 200, "workload": {flow: load}}}
        more = {"clients": load} if flow == "clients" else agents
        return scenario(STEPS, {"duration": duration, **more})

    said = "ends after 4 s, but the run lasts 8 s; shorten `duration`, or add `repeat: true`"
    for keys in ({}, {"repeat": False}):
        with pytest.raises(sim.ScenarioErrors, match=said):
            loaded("8 s", **keys)
    with pytest.raises(sim.ScenarioErrors, match="ends after 2 s"):
        loaded("4 s", speed=2)
    assert mean_rates(loaded("8 s", repeat=True)) == mean_rates(loaded("4 s"))


def test_a_shortened_run_needs_a_table_only_for_the_time_that_it_simulates() -> None:
    late = {"duration": "8 s", "faults": [{"kind": "crash", "nodes": {"count": 1}, "at": "7 s"}]}
    written = scenario(STEPS, late, repeat=True).to_dict()
    del written["clients"]["arrivals"]["repeat"]
    assert sim.load_scenario(written, ["duration=4 s"]).fallen_away() == ["faults.0 (crash)"]
    with pytest.raises(sim.ScenarioErrors, match="the run lasts 5 s"):
        sim.load_scenario(written, ["duration=5 s"])


def test_a_search_with_longer_runs_holds_a_table_at_its_peak() -> None:
    def load(**keys: Any) -> Any:
        return sim.load_scenario(with_load(scenario(STEPS, **keys)) | {"duration": "1 h"}).clients

    assert (load().rate_nhz, load().arrivals) == (8000 * S, None)
    assert load(repeat=True).profile().edges_ns[-1] == 4 * S


def test_a_profile_repeats_and_can_be_inverted() -> None:
    profile = LoadProfile([0, S, 2 * S, 3 * S], [2 * S, 0, 4 * S])
    assert [profile.integral(second * S) // NS_NHZ for second in range(5)] == [0, 2, 2, 6, 8]
    assert [profile.time_ns(n * NS_NHZ) / S for n in (1, 2, 3, 6, 7)] == [0.5, 1, 2.25, 3, 3.5]


@pytest.mark.integration
@pytest.mark.parametrize("batches", [None, {"size": "100 kB", "age": "50 ms"}])
def test_clients_follow_the_table(batches: Any) -> None:
    run = sim.run(scenario(STEPS, {"clients.batches": batches, "clients.spacing": "even"}))
    assert per_second(run, "offered") == [100, 0, 8000, 100]
    delivered = per_second(run, "delivered")
    # Transactions do not wait through the quiet second for a batch that fits the peak.
    assert sum(delivered[:2]) == 100
    assert 8100 <= sum(delivered) <= 8200


@pytest.mark.integration
def test_agents_follow_the_table_together() -> None:
    arrivals = {"kind": "table", "file": "load.csv", "peak": "400 /s"}
    agents = {"count": 200, "workload": {"transactions": {"arrivals": arrivals}}}
    loaded = scenario(STEPS, {"clients": None, "agents": agents})
    assert offered_requests(loaded) == {"transactions": 410}
    assert offered_requests(with_amount(loaded, "load", 2000)) == {"transactions": 820}
    assert data_notes(loaded) == [
        "load of transactions: load.csv: 4 of 4 rows used",
        "load of transactions: columns of load.csv: `time (s)` as time (0 ms to 3 s); `tps` as "
        "value (0 /s to 8000 /s); intervals of 1 s; 8,200 arrivals in total",
        "load of transactions: load.csv from 0 ms to 4 s; the run covers 100 % of it, with a mean "
        "of 102.5 /s and a peak of 400 /s",
    ]
    run = sim.run(loaded)
    assert per_second(run, "offered") == pytest.approx([5, 0, 400, 5], rel=0.2, abs=8)
    assert per_second(run, "offered")[1] == 0
    Path("load.csv").unlink()
    assert offered_requests(sim.load_scenario(run.path / "scenario.yaml")) == {"transactions": 410}


def test_only_expecting_more_than_clients_offer_gets_a_warning() -> None:
    def warned(count: int) -> bool:
        expect = [{"metric": "transactions_committed", "at_least": count}]
        found = warnings_of(scenario(STEPS, {"expect": expect}))
        return any("clients offer only about 8,200" in warning for warning in found)

    assert (warned(8000), warned(9000)) == (False, True)


@pytest.mark.parametrize(
    ("rows", "advice", "skipped", "zero"),
    [
        ("0,\n2,5\n4,9", {"start": "2 s"}, ([0, 2, 4], [5, 9]), ([0, 2, 4, 6], [0, 5, 9])),
        ("0,5\n2,9\n4,n/a", {"end": "4 s"}, ([0, 2, 4], [5, 9]), ([0, 2, 4, 6], [5, 9, 0])),
    ],
)
def test_an_empty_value_at_either_end_does_not_shorten_the_trace(
    rows: str, advice: Any, skipped: Any, zero: Any
) -> None:
    table, ((key, time),) = f"time (s),tps\n{rows}", advice.items()
    with pytest.raises(sim.ScenarioErrors, match=f"`{key}: '{time}'` .* `gaps: zero`"):
        scenario(table)
    assert steps(table, **advice) == skipped
    assert steps(table, gaps="zero") == zero
    source = scenario(table, gaps="zero").clients.arrivals
    assert not load_reading(source).is_whole


def test_an_empty_last_value_holds_the_previous_rate_if_gaps_do() -> None:
    table = "time (s),tps\n0,5\n2,9\n4,\n6,"
    assert steps(table, gaps="hold") == ([0, 2, 8], [5, 9])
    assert not load_reading(scenario(table, gaps="hold").clients.arrivals).is_whole
    with pytest.raises(sim.ScenarioErrors, match="`gaps: hold` to keep the previous rate"):
        scenario(table)
    with pytest.raises(sim.ScenarioErrors, match="the first row has no value"):
        scenario("time (s),tps\n0,\n2,9\n4,5\n6,", gaps="hold")


def test_the_copy_in_an_earlier_run_still_begins_at_its_first_value() -> None:
    copy = InputPath("earlier.csv")
    copy.content, copy.is_stored = b"time (s),tps\n0,\n2,5\n4,9", True
    assert read_load(LoadTable(kind="table", file=copy)).rates_nhz == [5 * S, 9 * S]


def test_a_load_ramps_between_its_rows() -> None:
    table = "time (s),tps\n0,0\n20,100\n30,100\n34,0\n"
    profile = scenario(table, interpolation="linear").clients.profile()
    arrivals = [profile.integral(second * S) / NS_NHZ for second in (10, 20, 30, 32, 34)]
    assert arrivals == pytest.approx([250, 1000, 2000, 2150, 2200])
    for text in ("time (s),count\n0,5\n1,3", "duration,tps\n1 s,5\n1 s,3"):
        with pytest.raises(sim.ScenarioErrors, match="needs rates at points in time"):
            scenario(text, interpolation="linear")


def test_times_without_a_unit_get_no_advice_for_seconds() -> None:
    table = "timestamp,bytes\n0,512\n500,512\n1500,512"
    with pytest.raises(sim.ScenarioErrors, match=r"{timestamp: UNIT}` with `s`, `ms`"):
        scenario(table, unit="request")
    assert steps(table, unit="request", units={"timestamp": "ms"}) == ([0, 1, 2], [2, 1])


@pytest.mark.parametrize("header", ["period", "interval"])
def test_dates_under_the_name_of_a_duration_get_one_error_with_advice(header: str) -> None:
    table = f"{header},count\n2025-03-01 10:00,600\n2025-03-01 10:01,120"
    with pytest.raises(sim.ScenarioErrors, match=f"`columns: {{time: {header}}}`") as raised:
        scenario(table)
    assert len(raised.value.errors) == 1
    assert steps(table, columns={"time": header}) == ([0, 60, 120], [10, 2])


@pytest.mark.parametrize("is_beside", [True, False])
def test_a_path_is_relative_to_its_scenario(is_beside: bool) -> None:
    Path("project").mkdir()
    Path("load.csv").write_text("time (s),tps\n0,900\n1,900")
    Path("project/s.yaml").write_text(
        "duration: 2 s\nvalidators: {count: 4}\nclients: {arrivals: {kind: table, file: load.csv}}"
    )
    if is_beside:
        Path("project/load.csv").write_text("time (s),tps\n0,100\n1,100")
        assert sim.load_scenario("project/s.yaml").clients.profile().rates_nhz == [100 * S] * 2
    else:
        with pytest.raises(sim.ScenarioErrors, match=r"so write `\.\./load\.csv`"):
            sim.load_scenario("project/s.yaml")
