"""A table of incidents becomes the faults that a scenario would state for it."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

import sim
from sim.engine.faults.resolve import fault_injections
from sim.engine.resolved import resolve
from sim.scenario.notes.data_notes import data_notes
from sim.world.chance import Chance

VALIDATORS = """name,region,hoster
ann,us-east-1,OVH
bob,us-east-1,"Hetzner, Inc."
cat,eu-west-1,OVH
dan,az:uksouth,Equinix
"""
HOUR = "2024-11-21 09:00,2024-11-21 10:00"


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def scenario(table: str, more: Any = None, **keys: Any) -> sim.Scenario:
    Path("validators.csv").write_text(VALIDATORS, encoding="utf-8")
    Path("incidents.csv").write_text(table, encoding="utf-8")
    fault = {"kind": "incidents", "file": "incidents.csv", "speed": 3600, **keys}
    validators = {"file": "validators.csv", "stake": {"kind": "equal"}}
    values = {"duration": "4 s", "validators": validators, "faults": [fault]}
    return sim.load_scenario(values, more or {})


def faults(loaded: sim.Scenario) -> list[tuple[Any, ...]]:
    found = fault_injections(loaded, resolve(loaded, Chance(1, 0)).census)
    return [(i.kind, i.nodes, i.at_ns / 1e9, i.until_ns and i.until_ns / 1e9) for i in found]


@pytest.mark.parametrize(
    ("header", "cells", "kind", "nodes"),
    [
        ("validator", "Bob", "crash", (1,)),
        ("node", '"0, 2-3"', "crash", (0, 2, 3)),
        ("validator", "all", "crash", (0, 1, 2, 3)),
        ("region", "us-east-1", "region_outage", (0, 1)),
        ("zone", "aws:us-east-1/2", "zone_outage", (1,)),
        ("provider", "Azure", "provider_outage", (3,)),
        ("Hoster", '"Hetzner, Inc."', "crash", (1,)),
        ("hoster,region", "ovh,us-east-1", "crash", (0,)),
        ("where,effect", "hoster=OVH,cut off", "partition", (0, 2)),
        ("where,effect,factor", "Equinix,slow,10", "slow_node", (3,)),
    ],
)
def test_a_row_names_what_failed(header: str, cells: str, kind: str, nodes: Any) -> None:
    assert faults(scenario(f"from,until,{header}\n{HOUR},{cells}")) == [(kind, nodes, 0, 1)]


def test_where_leaves_out_the_times_in_which_a_node_was_up() -> None:
    table = f"from,until,node,state\n{HOUR},ann,Down\n{HOUR},bob,Up"
    assert faults(scenario(table, where={"state": "not Up"})) == [("crash", (0,), 0, 1)]


def test_times_without_an_offset_beside_others_need_their_zone() -> None:
    table = "from,until,node\n2024-11-21 09:00+01:00,2024-11-21 10:00,ann"
    with pytest.raises(sim.ScenarioErrors, match="time_zone: Europe/Berlin"):
        scenario(table)
    assert faults(scenario(table, time_zone="Europe/Berlin")) == [("crash", (0,), 0, 1)]


@pytest.mark.parametrize(("header", "unit"), [("duration", " min"), ("duration (min)", "")])
def test_a_duration_must_agree_with_the_times(header: str, unit: str) -> None:
    table = f"from,until,node,{header}\n{HOUR},ann,"
    assert faults(scenario(f"{table}59{unit}")) == [("crash", (0,), 0, 1)]
    with pytest.raises(sim.ScenarioErrors, match="contradicts"):
        scenario(f"{table}120{unit}")
    for role, end in (("duration", 1), ("until", 2)):
        assert faults(scenario(f"{table}120{unit}", columns={role: "none"}))[0][3] == end


def test_the_run_is_a_window_of_the_calendar() -> None:
    table = """validator,start,end,cause
ann,2024-11-21 07:00,2024-11-21 08:00,before
bob,2024-11-21 07:00,2024-11-21 09:30,overlaps
cat,2024-11-21T12:00+01:00,ongoing,open
eve,2024-11-21 10:00,,unknown
dan,2024-11-21 13:00,,after
"""
    loaded = scenario(table, start="2024-11-21 09:00", unmatched="skip", time_zone="UTC")
    assert faults(loaded) == [("crash", (1,), 0, 0.5), ("crash", (2,), 2, None)]
    assert data_notes(loaded)[-1] == (
        "incidents: incidents.csv from 2024-11-21 09:00:00: 2 during the run, affecting 2 "
        "validators; excluded: 1 before the run, 1 after the run, 1 matching no validator; columns "
        "not used: cause"
    )
    assert faults(scenario("host,at,duration\nann,2024-11-21,90 min")) == [("crash", (0,), 0, 1.5)]


@pytest.mark.parametrize(
    ("header", "cells"),
    [
        ("start (CET),end (CET)", "2024-11-21 10:00,2024-11-21 11:30"),
        ("start_cet,end_utc", "2024-11-21 10:00,2024-11-21 10:30"),
        ("start,end,time zone", "2024-11-21 04:00,2024-11-21 05:30,America/New_York"),
        ("start,end,zone", "2024-11-21 10:00,2024-11-21 11:30,CET"),
        ("start date,start time,end date,end time", "2024-11-21,9:00,21.11.2024,10:30"),
        ("date,start,end", "21 Nov 2024,9:00 AM,10:30 AM"),
        ("date,start (UTC+14),end (UTC+14)", "2024-11-21,23:00,00:30"),
        ("date,time,duration", "2024-11-21,09:00,01:30:00"),
        ("date,hour,minute,duration", "2024-11-21,9,0,1h 30m"),
        ("from,hours,minutes", "2024-11-21 09:00,1,30"),
        ("from,duration (h),duration (min)", "2024-11-21 09:00,1,30"),
        ("from,minutes", "2024-11-21 09:00,90"),
        ("from,until,duration", "2024-11-21 09:00,,PT90M"),
    ],
)
def test_every_layout_gives_the_same_incident(header: str, cells: str) -> None:
    loaded = scenario(f"{header},node\n{cells},ann", start="2024-11-21T08:00Z")
    assert faults(loaded) == [("crash", (0,), 1, 2.5)]


def test_an_incident_of_no_length_is_counted_and_left_out() -> None:
    loaded = scenario(f"from,until,node\n2024-11-21 07:00,2024-11-21 07:00,eve\n{HOUR},bob")
    assert faults(loaded) == [("crash", (1,), 0, 1)]
    assert data_notes(loaded)[-1].endswith("excluded: 1 of zero duration")
    assert data_notes(loaded)[-2].endswith("`node` as validator; incidents last 3600 s")


@pytest.mark.parametrize(
    "place",
    [
        {"currently_affected_locations": [{"title": "Ireland", "id": "eu-west-1"}]},
        {"provider": "aws", "location": {"region": "eu-west-1"}},
        {"provider": "aws", "location": "eu-west-1"},
        {"region": {"id": "eu-west-1"}},
        {"affected": [{"name": "cat"}]},
    ],
)
def test_places_may_be_nested(place: Any) -> None:
    table = json.dumps([{"begin": "2024-11-21 09:00", "end": None, **place}])
    assert [each[1] for each in faults(scenario(table))] == [(2,)]


def test_a_series_that_ends_is_up_when_its_successor_is() -> None:
    result = [
        {
            "metric": {"instance": instance, "pod": str(pod)},
            "values": [[1.7e9 + 1800 * at, up] for at, up in enumerate(samples) if up != " "],
        }
        for pod, (instance, samples) in enumerate(
            [("ann:1", "100"), ("ann:2", "   11"), ("bob", "10001"), ("bob", "11111")]
        )
    ]
    assert faults(scenario(json.dumps(result))) == [
        *(("crash", (0,), 0.5, 1.5), ("crash", (1,), 0.5, 2))
    ]


def test_zeros_of_prometheus_up_are_crashes() -> None:
    result = [
        {
            "metric": {"__name__": "up", "instance": f"{host}:9100", "region": "us-east-1"},
            "values": [[1.7e9 + 1800 * at, value] for at, value in enumerate(samples)],
        }
        for host, samples in (("h0", "111111"), ("h1", "100101"), ("h2", "111100"))
    ]
    assert faults(scenario(json.dumps(result), names=["h0", "h1", "h2"])) == [
        *(("crash", (1,), 0.5, 1.5), ("crash", (1,), 2, 2.5), ("crash", (2,), 2, None))
    ]


@pytest.mark.parametrize(
    ("table", "keys", "said"),
    [
        (f"from,until,hoster\n{HOUR},OHV", {}, "incidents.csv:2:3: .* no validator matches `OHV`"),
        (f'from,until,node\n{HOUR},"ann, eve"', {}, "`names`"),
        (f"from,until,node\n{HOUR},4", {}, "no validator matches `4`"),
        (f"from,until,node\n{HOUR},", {}, "does not specify what failed"),
        (f"from,until,what\n{HOUR},ann", {}, "no column identifies what failed"),
        (f"until,from,node\n{HOUR},ann", {}, "ends before it starts"),
        (f"from,hours,minutes,node\n{HOUR[:16]},1.5,90,ann", {}, "{duration: minutes}"),
        (
            "from,duration,node\n2024-10-27 02:30,1 h,ann",
            {"time_zone": "CET"},
            "add its UTC offset",
        ),
        (f"from,until,node,effect\n{HOUR},ann,fire", {}, "`fire` is not one of"),
        (f"from,until,node\n{HOUR},ann", {"start": "2024-11-20"}, "ends before its first incident"),
        (f"from,until,node\n{HOUR},ann", {"start": "2024-11-22"}, "no incident affects"),
        (f"from,until,node,state\n{HOUR},ann,Down\n{HOUR},bob,Up", {}, "{state: not Up}"),
        (f"from,until,node,status\n{HOUR},ann,cancelled", {}, "{status: not cancelled}"),
        (f"from,until,node,type\n{HOUR},ann,partition", {}, "{effect: type}"),
        (f"from,TTR,node\n{HOUR[:16]},1 h,ann", {}, "{duration: HEADER}"),
        ("time,node,up\n2024-11-21,ann,7", {}, "`7` is not 0 or 1"),
    ],
)
def test_a_bad_table_gets_its_cause(table: str, keys: Any, said: str) -> None:
    with pytest.raises(sim.ScenarioErrors, match=said):
        scenario(table, **keys)


@pytest.mark.integration
def test_incidents_give_the_run_of_the_same_faults_written_out() -> None:
    table = f"from,until,region\n{HOUR},us-east-1"
    run = sim.run(scenario(table, start="2024-11-21 08:00"))
    outage = {"kind": "region_outage", "regions": ["aws:us-east-1"], "at": "1 s", "until": "2 s"}
    written = sim.run(scenario(table, {"faults": [outage]}))
    for name in ("faults", "blocks"):
        assert run.table(name).collect().equals(written.table(name).collect())
    assert run.table("faults").collect().height == 4
    Path("incidents.csv").unlink()
    stored = sim.load_scenario(run.path / "scenario.yaml")
    assert faults(stored) == [("region_outage", (0, 1), 1, 2)]


def log(*events: str, header: str = "event") -> str:
    """Return a log of events such as `ann 1 down`, whose number is the hour of the run."""
    rows = (each.split(" ", 2) for each in events)
    lines = (f"{node},2024-11-21 0{hour}:00,{word}\n" for node, hour, word in rows)
    return f"node,time,{header}\n{''.join(lines)}"


@pytest.mark.parametrize(
    ("header", "start", "end"),
    [
        ("event_type", "fault_start", "fault_end"),
        ("phase", "BEGIN", "END"),
        ("status", "down", "up"),
        ("state", "firing", "resolved"),
        ("what", "NodeCrashed", "NodeRecovered"),
        ("fault", "outage started", "outage stopped"),
    ],
)
@pytest.mark.parametrize("order", [1, -1])
def test_a_log_of_starts_and_ends(header: str, start: str, end: str, order: int) -> None:
    events = [f"ann 0 {start}", f"bob 1 {start}", f"ann 2 {end}", f"ann 2 {start}", f"ann 3 {end}"]
    assert faults(scenario(log(*events[::order], header=header))) == [
        ("crash", (0,), 0, 2),
        ("crash", (1,), 1, None),
        ("crash", (0,), 2, 3),
    ]


def test_a_state_may_be_reported_again() -> None:
    table = log("ann 0 up", "ann 1 down", "ann 2 down", "ann 3 up", "ann 4 up")
    assert faults(scenario(table)) == [("crash", (0,), 1, 3)]


@pytest.mark.parametrize(
    ("events", "said", "keys"),
    [
        (
            ["ann 0 stop", "ann 2 start"],
            "add `events: {stop: MEANING, start: start}`",
            {"events": {"stop": "start", "start": "end"}},
        ),
        (
            ["ann 0 crashed", "bob 1 started", "ann 2 recovered"],
            "exclude other rows with `where`",
            {"where": {"event": "not started"}},
        ),
        (
            ["ann 0 start", "bob 1 end", "ann 2 end"],
            ":3:3: .*this end has no start.*`where: {line: not 3}`",
            {"where": {"line": "not 3"}},
        ),
        (
            ["ann 0 start", "ann 1 start", "ann 2 end"],
            ":3:3: .*one of them has no end.*`where: {line: not 3}`",
            {"where": {"line": "not 3"}},
        ),
    ],
)
def test_unclear_events_are_refused_with_advice_that_works(
    events: list[str], said: str, keys: Any
) -> None:
    with pytest.raises(sim.ScenarioErrors, match=said):
        scenario(log(*events))
    assert faults(scenario(log(*events), **keys)) == [("crash", (0,), 0, 2)]


def test_a_duration_does_not_turn_each_event_into_an_incident() -> None:
    table = log("ann 0 start,", "ann 2 end,2 h", header="event,duration")
    with pytest.raises(sim.ScenarioErrors, match=r"add `columns: \{duration: none}`"):
        scenario(table)
    assert faults(scenario(table, columns={"duration": "none"})) == [("crash", (0,), 0, 2)]
