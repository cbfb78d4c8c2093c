"""A load gives the same rates in every layout, and following a refusal's advice gives them too."""

from __future__ import annotations

import json
import random
import re
from datetime import UTC, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest
import yaml

import sim
from tests.readers.load.test_tables import in_empty_folder, scenario, steps  # noqa: F401

pytestmark = pytest.mark.usefixtures("in_empty_folder")
T = 1_740_988_800
"""2025-03-03 08:00 UTC."""


def lines(text: str) -> str:
    return text.replace("|", "\n").replace("@", "2025-03-03 ")


def prometheus(*series: str, **labels: Any) -> str:
    result = [
        {
            "metric": {"pod": f"p{pod}"} | {name: each[pod] for name, each in labels.items()},
            "values": [[T + 60 * at, value] for at, value in enumerate(values) if value != " "],
        }
        for pod, values in enumerate(series)
    ]
    return json.dumps({"data": {"result": result}})


def stamp(minute: int) -> str:
    return datetime.fromtimestamp(T + 60 * minute, UTC).isoformat()


def metric_data(**series: dict[int, int]) -> str:
    results = [
        {"Id": f"m{at}", "Label": label.replace("_", " "), "StatusCode": "Complete"}
        | {"Timestamps": list(map(stamp, points))[::-1], "Values": list(points.values())[::-1]}
        for at, (label, points) in enumerate(series.items())
    ]
    return json.dumps({"MetricDataResults": results})


def console(statistic: str) -> str:
    head = f"Id,m1|StatusCode,Complete|Messages,|Full label,AWS/ELB Requests {statistic} 60"
    times = (f"2025/03/03 08:0{at}:00,{count}" for at, count in enumerate((60, 120, "", 60)))
    return f"{head}|Label,Requests|{'|'.join(times)}"


def statistics(**names: list[int]) -> str:
    points = [
        {"Timestamp": stamp(at), "Unit": "Count"} | {name: names[name][at] for name in names}
        for at in (1, 0)
    ]
    return json.dumps({"Label": "RequestCount", "Datapoints": points})


@pytest.mark.parametrize(
    "table",
    [
        "time,rps|202503030800,1|202503030801,2",
        "time,rps|20250303080000,1|20250303080100,2",
        "date,time,rps|@,08:00,1|@,08:01,2",
        "date,time,rps|20250303,8:00 AM,1|20250303,8:01 AM,2",
        "date,hour,minute,rps|@,8,0,1|@,8,1,2",
        "date,hours,minutes,rps|@,8,0,1|@,8,1,2",
        "time,rps|Monday 3 March 2025 8:00,1|03-Mar-2025 08:01:00,2",
        "Time (CET),rps|@09:00,1|@09:01,2",
        "time_pst,rps|@00:00,1|@00:01,2",
        "Time (UTC+5:30),rps|@13:30,1|@13:31,2",
        "Load in America/New_York|time,rps|@03:00,1|@03:01,2",
        "time,tz,rps|@09:00,+01:00,1|@17:01,Asia/Tokyo,2",
        'time,rps|"Mon, 03 Mar 2025 08:00:00 GMT",1|@03:01 EST,2',
        "start,end,count|@08:00,@08:01,60|@08:01,@08:02,120",
        "from,to,count|@08:00:00,@08:00:59,60|@08:01:00,@08:01:59,120",
        "start,duration,count|@08:00,1 min,60|@08:01,60 s,120",
        "period start,period end,count|@08:00,@08:01,60|@08:01,@08:02,120",
        "time,offset,rps|@10:00,+02:00,1|@10:01,+02:00,2",
        "time,utc offset,rps|@10:00,2,1|@03:01,-5,2",
        "time,count,unit|@08:00,1,per second|@08:01,2,per second",
        "time,period,rps|@08:00,early,1|@08:01,late,2",
        "time,to,rps|@08:00,ann,1|@08:01,bob,2",
        "Time,requests|@08:00,60 ops/m|@08:01,0.002K c/s",
        "time,Name,Requests/s|@08:00,Aggregated,1|@08:01,Aggregated,2",
        "time,Name,Requests/s|@08:00,Aggregated,1|@08:01,/a,1.9|@08:01,Aggregated,2",
        "time,series,rps|@08:00,a,1|@08:00,all,1|@08:01,a,1|@08:01,b,1|@08:01,all,2",
        statistics(Sum=[60, 120], Average=[1, 1], SampleCount=[9, 9]),
    ],
)
def test_every_layout_gives_the_same_load(table: str) -> None:
    assert steps(lines(table), start="2025-03-03T08:00Z") == ([0, 60, 120], [1, 2])


K6 = [("http_reqs", 0), ("vus", 0), ("http_reqs", 0), ("http_req_duration", 2), ("http_reqs", 2)]
JMETER = [(100, "a,OK"), (900, "b,OK"), (900, "b-0,OK"), (950, "b-1,OK"), (2000, "a,OK")]
JMETER += [(100, "t,Number of samples in transaction : 2")]


@pytest.mark.parametrize(
    "table",
    [
        "timeStamp,label,responseMessage,elapsed|"
        + "|".join(f"{T * 1000 + ms},{cells},35" for ms, cells in JMETER),
        "metric_name,timestamp,metric_value|" + "|".join(f"{m},{T + s},1.000000" for m, s in K6),
        '{"type": "Metric", "metric": "http_reqs", "data": {"type": "counter"}}|'
        + "|".join(
            json.dumps({"type": "Point", "metric": m, "data": {"time": T + s, "value": 1}})
            for m, s in K6
        ),
    ],
    ids=["jmeter", "k6 csv", "k6 json"],
)
def test_single_requests_are_counted(table: str) -> None:
    assert steps(lines(table)) == ([0, 1, 2, 3], [2, 0, 1])
    assert steps(lines(table), interval="4 s") == ([0, 4], [0.75])


@pytest.mark.parametrize(
    ("table", "keys", "edges", "rates"),
    [
        ("hours,minutes,rps|0,59,1|1,0,2", {}, [0, 60, 120], [1, 2]),
        ("from,to,rps|@,@,1|2025-03-04,2025-03-04,2", {}, [0, 86_400, 172_800], [1, 2]),
        ("t (s),increase(n[5m])|0,300|60,600", {"unit": "count"}, [0, 60, 120], [1, 2]),
        ("t (s),sent in last 1h|0,3600|60,7200", {"unit": "count"}, [0, 60, 120], [1, 2]),
        ("t (s),rps|0,500 mreq/s|1,2 req/s", {"units": {"m": "0.001"}}, [0, 1, 2], [0.5, 2]),
        ("t (s),tps / 1000|0,1|1,2", {"units": {"value": "1000 /s"}}, [0, 1, 2], [1e3, 2e3]),
        ("duration,rps|30s,1|1m 30s,2", {}, [0, 30, 120], [1, 2]),
        ("start (s),end (s),count|0,10,50|30,32,4", {}, [0, 10, 30, 32], [5, 0, 2]),
        ("t (s),a,b|0,1,2|1,3,", {"unit": "/s", "columns": {"value": "a + b"}}, [0, 1, 2], [3, 3]),
        (prometheus("1  1", " 22"), {"unit": "/s"}, [0, 60, 120, 180, 240], [1, 2, 2, 1]),
        (prometheus("11 1"), {"unit": "/s"}, [0, 60, 180, 240], [1, 1, 1]),
        (prometheus("11", "  5"), {"unit": "/s"}, [0, 60, 120, 180], [1, 1, 5]),
        (
            metric_data(RequestCount={0: 60, 3: 120, 5: 60}),
            {"unit": "count"},
            [0, 60, 180, 240, 300, 360],
            [1, 0, 2, 0, 1],
        ),
    ],
)
def test_a_row_holds_for_its_own_time(table: str, keys: Any, edges: Any, rates: Any) -> None:
    assert steps(lines(table), **keys) == (edges, rates)


AUTUMN = "|".join(
    f"2024-10-27 0{time},{rate}"
    for rate, time in enumerate(("1:30", "2:00", "2:30", "2:00", "2:30", "3:00"), 1)
)
SPARSE = "t (s),count|0,8|1,4|2,8|6,4"


@pytest.mark.integration
@pytest.mark.parametrize(
    ("table", "keys", "advice", "rates"),
    [
        (f"time,rps|{AUTUMN}", {}, "time_zone: Europe/Berlin", [1, 2, 3, 4, 5, 6]),
        (f"time,rps|{AUTUMN}", {"repeated": "sum"}, "time_zone: Europe/Berlin", [1, 2, 3, 4, 5, 6]),
        ("time (CET),rps|2025-07-01 8:00,1|2025-07-01 9:00,2", {}, "time_zone: UTC+1", [1, 2]),
        ("time (IST),rps|@8:00,1|@9:00,2", {}, "time_zone: UTC+1", [1, 2]),
        ("time,rps|0,1|1,2", {}, "units: {time: UNIT}", [1, 2]),
        ("t (s),rps|0,1|1,2|1,2|2,3", {}, "repeated: mean", [1, 2, 3]),
        ("t (s),pod,rps|0,a,1|0,b,2|1,a,3", {}, "repeated: sum", [3, 3]),
        ("t (s),pod,rps|0,a,1|0,b,2|1,a,3", {}, "where: {pod: a}", [1, 3]),
        (
            "t (s),pod,rps|0,a,1|1,b,2|2,a,1|3,b,2|4,a,1|5,b,2",
            {},
            "repeated: sum",
            [1, *[3] * 5, 2],
        ),
        ("t (s),node,n|0,1,50|0,2,7|1,1,2|1,2,9", {"unit": "counter"}, "repeated: sum", [4]),
        ("t (s),count|0,10|1,12|2,15|3,19", {}, "unit: counter", [2, 3, 4]),
        ("t (s),count|0,1|1,2|2,3|3,4|4,5|5,7|6,3", {}, "unit: counter", [1, 1, 1, 1, 2, 3]),
        ("t (s),pod,rps|0,a,1|0,,1|1,a,2|1,,2", {"repeated": "sum"}, "totals: drop", [1, 2]),
        ("t (s),latency (ms)|0.1,10|0.5,12|1.5,9", {}, "unit: request", [2, 1]),
        ("t (s),duration (ms),rps|0,80,1|1,90,2", {}, "columns: {duration: none}", [1, 2]),
        ("t (s),duration (ms),rps|0,80,1|1,90,2", {}, "columns: {duration: HEADER}", [1, 0, 2]),
        ("start (s),end (s),rps|0,2,1|1,3,2", {}, "repeated: sum", [1, 3, 2]),
        (console("Sum"), {}, "unit: count", [1, 2, 0, 1]),
        ("t (s),series,rps|0,avg,2|0,max,5|1,avg,3|1,max,9", {}, "where: {series: avg}", [2, 3]),
        ("time,rps|@08:00+01:00,1|@08:01,2", {}, "time_zone: UTC+1", [1, 2]),
        *(
            (
                f"t (s),series,rps|0,{b},1|0,{a},2|1,{b},2|1,{a},5",
                {},
                f"where: {{series: [{a}]}}",
                [2, 5],
            )
            for a, b in (
                ("offered", "committed"),
                ("tx_sent", "tx_received"),
                ("requests", "errors"),
            )
        ),
        (
            prometheus("12", "35", way=["received", "sent"]),
            {"unit": "/s"},
            "where: {way: [sent]}",
            [3, 5],
        ),
        (SPARSE, {}, "gaps: zero", [8, 4, 8, 0, 4]),
        (SPARSE, {}, "gaps: hold", [8, 4, 8, 4]),
        (SPARSE, {}, "gaps: spread", [8, 4, 2, 4]),
        (prometheus("12", "23", "35"), {"unit": "/s"}, "totals: drop", [3, 5]),
        (prometheus("12", "23", "35"), {"unit": "/s"}, "totals: keep", [6, 10]),
        (prometheus("12", "34", le=["1", "+Inf"]), {"unit": "/s"}, "where: {le: '+Inf'}", [3, 4]),
        (
            metric_data(RequestCount_Average={0: 1, 1: 1}, RequestCount_Sum={0: 60, 1: 120}),
            {"unit": "count"},
            "where: {Label: RequestCount Sum}",
            [1, 2],
        ),
        (metric_data(Count={0: 60, 5: 60, 15: 120}), {"unit": "count"}, "interval: 1 min", None),
    ],
    ids=lambda each: each if isinstance(each, str) and ": " in each and len(each) < 40 else "",
)
def test_the_advice_leads_to_the_right_rates(
    table: str, keys: Any, advice: str, rates: Any
) -> None:
    with pytest.raises(sim.ScenarioErrors, match=re.escape(f"`{advice}`")):
        scenario(lines(table), **keys)
    settled = keys | yaml.safe_load(advice.replace("HEADER", "duration (ms)").replace("UNIT", "s"))
    assert steps(lines(table), **settled)[1] == (rates or [1, 0, 1, 0, 2])


@pytest.mark.parametrize(
    ("table", "keys", "said"),
    [
        (statistics(Average=[1, 1]), {"unit": "count"}, "`Average` is not the count"),
        ("time,rps|2024-03-31 02:30,1|2024-03-31 04:00,1", {"time_zone": "CET"}, "not exist"),
        ("time,rps|" + "|".join(sorted(AUTUMN.split("|"))), {"time_zone": "CET"}, "its UTC offset"),
        ("time,rps|March 2025,1|3 March,2", {}, "(?s)2025` is not a timestamp.*March` is not a"),
        ("time,rps|01/02/24 8:00,1|02/02/24 8:00,2", {}, "is not a timestamp"),
        ("time,rps|2025/13/01 8:00,1|2025/14/01 8:00,2", {}, "is not a timestamp"),
        ("time,rps|01/13/2025,1|01/14/2025,2", {"dates": "day_first"}, "is not a timestamp"),
        ("time,rps|08:00,1|08:01,2", {}, "need a date column"),
        ("time,rps|@08:00 IST,1|@08:01 CST,2", {"time_zone": "Asia/Tokyo"}, "with UTC offsets"),
        (console("Average"), {"unit": "count"}, "not all measure load"),
        ("t (s),rps|0,500 mreq/s|1,2 req/s", {}, "m: 'FACTOR'"),
        ("t (s),tps / 1000|0,1|1,2", {}, "tps / 1000: FACTOR /s"),
        ("t (s),MB/s|0,1|1,2", {"unit": "count"}, "not the count"),
    ],
)
def test_what_no_key_settles_is_refused(table: str, keys: Any, said: str) -> None:
    with pytest.raises(sim.ScenarioErrors, match=said):
        scenario(lines(table), **keys)


def test_a_header_may_state_the_order_of_day_and_month() -> None:
    rows = ",rps\n01/02/2024,1\n02/02/2024,2"
    assert steps(f"date (DD/MM/YYYY){rows}")[0][1] == 86_400
    assert steps(f"date (MM/DD/YYYY){rows}")[0][1] == 31 * 86_400


@pytest.mark.integration
@pytest.mark.parametrize("seed", range(25))
def test_a_restated_load_keeps_its_rates(seed: int) -> None:
    """The six half hours include the night in which Europe's clocks go back."""
    draw, start = random.Random(seed), datetime(2024, 10, 26, 23, 30, tzinfo=UTC)
    rates = [draw.randrange(2, 2000) for _ in range(6)]
    zone = draw.choice(["UTC", "Europe/Berlin", "Europe/London", "Asia/Kolkata"])
    times, form = draw.choice(
        [(f"time ({zone})", "%d.%m.%Y %H:%M"), ("date,time,tz", f"%Y-%m-%d,%I:%M %p,{zone}")]
    )
    unit, factor = draw.choice([("rps", 1), ("rpm", 60), ("count", 1800), ("load (k/h)", 3.6)])
    has_total, rows = draw.random() < 0.5, []
    for at, rate in enumerate(rates):
        time = (start + at * timedelta(minutes=30)).astimezone(ZoneInfo(zone)).strftime(form)
        parts = {"a": 1, "b": rate - 1} | ({"Total": rate} if has_total else {})
        rows += [f"{time},{name},{part * factor:.1f}" for name, part in parts.items()]
    rows = draw.choice([rows, rows[::-1], sorted(rows, key=lambda row: row.split(",")[-2])])
    table = "\n".join([f"{times},pod,{unit}", *rows])
    edges, found = steps(
        table, repeated="sum", unit="count" if unit == "count" else None, start=start.isoformat()
    )
    assert (edges, found) == (list(range(0, 10_801, 1800)), pytest.approx(rates))
