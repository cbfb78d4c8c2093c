"""A table gives the values that it states, or a refusal whose advice leads to them."""

from __future__ import annotations

import json
import random
import re
import shlex
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
import yaml

from sim.analysis.cost.prices import price_table
from sim.cli.table_keys import advice_as_options, table_keys
from sim.inputs.errors import TableErrors
from sim.inputs.source import TableFile
from sim.readers.table.files import read_table
from sim.scenario.files.roster_extracts import read_roster
from sim.search.curve.measured import read_points
from sim.settings.quantities import BANDWIDTH, DURATION, RATE, SIZE
from sim.settings.reading import read_fields
from sim.world.cloud.machine_types import own_types
from sim.world.cloud.machines import MachineTable
from sim.world.network.latencies import LatencyTable
from sim.world.network.latency_tables import read_latencies

STAKES = [10, 20, 30, 45]
LARGE = "name,stake\nAlder,1203\nBirch,2011\nCedar,3107\nElm,4500\n"
NAMED = "name,stake\nAlder,10\nBirch,20\nCedar,30\nElm,45\n"


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def source(kind: Any, text: str, keys: dict[str, Any]) -> Any:
    Path("t.csv").write_text(text, encoding="utf-8")
    valid, findings = read_fields(kind, {"file": "t.csv", **keys})
    assert not findings
    return kind(**valid)


def stakes(text: str, **keys: Any) -> list[Decimal]:
    roster = read_roster(source(TableFile, text, keys))
    return [Decimal(each.stake or 0).scaleb(-roster.stake_exponent) for each in roster.entries]


def rtt_ms(text: str, **keys: Any) -> float:
    found = read_latencies(source(LatencyTable, text, {"kind": "table", **keys}))
    return float(found.p50_ns[found.row("a"), found.row("b")]) / 1e6


def hourly(text: str, **keys: Any) -> float:
    Path("t.csv").write_text(text, encoding="utf-8")
    price = price_table({"file": "t.csv", **keys}).machine_hour("own", "aws:us-east-1")
    assert price is not None
    return price.usd


def cores(text: str, **keys: Any) -> int:
    return own_types(source(MachineTable, text, keys))["own"].cores


def loads(text: str) -> list[float]:
    Path("t.csv").write_text(text, encoding="utf-8")
    return [each.offered for each in read_points("t.csv")[0].points]


def latencies_ms(text: str, **keys: Any) -> list[float]:
    Path("t.csv").write_text(text, encoding="utf-8")
    return [each.latency_ms for each in read_points({"file": "t.csv", **keys})[0].points]


@pytest.mark.parametrize(
    ("header", "cell", "dimension", "right"),
    [
        ("x", "1h 30m", DURATION, "90 min"),
        ("x", "00:15:00", DURATION, "15 min"),
        ("x", "PT15M", DURATION, "15 min"),
        ("x", "1 days 02:00:00", DURATION, "26 h"),
        ("x (100 ms)", "3", DURATION, "300 ms"),
        ("x", "1.20K c/s", RATE, "1200 /s"),
        ("x", "1.2Kc/s", RATE, "1200 /s"),
        ("x / ms", "3", DURATION, "3 ms"),
        ("x [10^-3 s]", "3", DURATION, "3 ms"),
        ("x (10⁻³ s)", "3", DURATION, "3 ms"),
        ("x (per 5 min)", "600", RATE, "2 /s"),
        ("x (MB/s)", "125", BANDWIDTH, "1 Gbit/s"),
        ("x", "12.5 Gigabit", BANDWIDTH, "12.5 Gbit/s"),
        ("MemoryGiB", "2", SIZE, "2 GiB"),
        ("x", "1.9 TB", SIZE, "1900 GB"),
    ],
)
def test_quantities_are_read_as_typed(header: str, cell: str, dimension: Any, right: str) -> None:
    table = read_table(source(TableFile, f"{header}\n{cell}\n", {}), {"x": (header,)})
    assert table.quantities(header, dimension) == [dimension.parse(right)]
    table.check()


@pytest.mark.parametrize(
    ("read", "text", "right"),
    [
        (stakes, NAMED + "Total stake,105\n", STAKES),
        (
            stakes,
            "name,stake\nTotal,105\na,10\nb,20\nEU total,30\nc,30\nd,45\nUS total,75\n",
            STAKES,
        ),
        (stakes, "name,stake\nAlder,1\nBirch,1\nCedar,2\n", [1, 1, 2]),
        (stakes, "name,stake\nv1,1\nv2,1\nv3,2\nv4,4\nv5,8\n", [1, 1, 2, 4, 8]),
        (stakes, "name,stake\na,10\nTotal Staking,20\nc,30\nd,45\n", STAKES),
        (stakes, "stake,jailed,status\n5,false,bonded\n6,true,bonded\n7,false,unbonded\n", [5]),
        (stakes, 'name;stake\na;1.2M ATOM\nb;"1,234,567 ATOM"\n', [1_200_000, 1_234_567]),
        (stakes, "name,stake\na,10\nb,20\nZwischensumme,30\nc,30\nd,45\n", STAKES),
        (stakes, "name,stake,unit\na,5,k\nb,7,M\n", [5_000, 7_000_000]),
        (rtt_ms, "RTT in µs, 2024\nfrom/to,a,b\na,0,20000\nb,20000,0\n", 20),
        (rtt_ms, "Round trip,,\nin ms; sent every 5 s,,\n,a,b\na,0,20\nb,20,0\n", 20),
        (rtt_ms, "from,to,rtt_ms,is_one_way\na,b,10,true\nb,a,20,false\n", 20),
        (loads, "Throughput in kTPS\nthroughput,latency_ms\n10,200\n", [10_000]),
        (latencies_ms, "tps,latency_ms,run\n10,200,1\n10,400,2\n", [300]),
        (rtt_ms, "RTT (ms)\n,a,b\na,0,20\nb,20,0\n", 20),
        (rtt_ms, "| from | to | RTT (ms) |\n|-|-|-|\n| **a** | `b` | 20 |\n", 20),
        (rtt_ms, "from,to,delay,unit,kind\na,b,0.01,s,one-way\nb,a,20,ms,RTT\n", 20),
        (rtt_ms, 'from,to,"RTT (p95, ms)",RTT (ms)\na,b,30,20\n', 20),
        (hourly, "type,price (USD/month)\nown,1460\n", 2),
        (hourly, "type,usd\nown,$1.60\n", 1.6),
        (hourly, "type,price p.a.\nown,17520\n", 2),
        (hourly, "type,price pcm\nown,1460\n", 2),
        (rtt_ms, "from,to,RTT (ms) / 2\na,b,10\n", 20),
        (rtt_ms, "from,to,RTT/2 (ms)\na,b,10\n", 20),
        (rtt_ms, "to \\ from (RTT in ms),a,b\na,0,30\nb,20,0\n", 20),
        (rtt_ms, "from,to,rtt_ms,quantile\na,b,20,0.5\n", 20),
        (stakes, "name,stake (per node)\na,5\nb,7\n", [5, 7]),
        (stakes, "name,stake,status\na,5,online\nb,7,offline\n", [5, 7]),
        (stakes, "name,stake,enabled\na,5,true\nb,7,false\n", [5]),
        (stakes, "name,stake,about,jailed\na,5,Fast,false\nb,7,Inactive,true\n", [5]),
        (stakes, '{"result": {"current": [{"stake": 5}], "delinquent": [{"stake": 7}]}}', [5, 7]),
        (hourly, "type,price,period\nown,17520,year\nother,1,hourly\n", 2),
        (hourly, "Instance Type,Unit,PricePerUnit,Currency\nown,100 Hours,200,USD\n", 2),
        (stakes, "name,stake\na,5\n# b,6\nc,7\n", [5, 7]),
        (stakes, "rank,name,stake\n#1,a,7\n#2,b,5\n,Total,12\n", [7, 5]),
        (stakes, '[{"name": "# a", "stake": 5}, {"name": "b", "stake": 7}]', [5, 7]),
        (stakes, "name,stake (x1000)\na,5\nb,7\n", [5_000, 7_000]),
        (rtt_ms, "RTT in ms of 2 x 2 x86 hosts\n,a,b\na,0,20\nb,20,0\n", 20),
        (hourly, "AWS prices (CPU) in 2025\ntype,price\nown,2\n", 2),
        (cores, "name,vCPUs\nown,8 vCPUs\n", 4),
        (cores, "name,cores\nown,8 vCPUs\n", 4),
        (cores, "name,Socket(s),Core(s) per socket\nown,2,8\n", 16),
    ],
)
def test_what_is_clear_is_read(read: Callable[..., Any], text: str, right: Any) -> None:
    assert read(text) == right


@pytest.mark.integration
@pytest.mark.parametrize(
    ("read", "text", "right"),
    [
        (stakes, NAMED + "Active set,105\n", STAKES),
        (stakes, "name,stake\nAlder,10\nBirch,20\nYhteensä,105\nCedar,30\nElm,45\n", STAKES),
        (stakes, "stake\n10\n20\n30\n45\n105\n", STAKES),
        (stakes, LARGE + "Eurooppa,3214\nAasia,7607\n", [1203, 2011, 3107, 4500]),
        (stakes, LARGE + "Yhteensä,10821\nKaikki,10821\n", [1203, 2011, 3107, 4500]),
        (stakes, LARGE + "Yhteensä,10821\nKeskiarvo,2705.25\n", [1203, 2011, 3107, 4500]),
        (stakes, "name,stake,Zustand\na,5,bonded\nb,7,unbonded\n", [5]),
        (stakes, "Top 2 of 150 validators\nname,stake\na,5\nb,7\n", [5, 7]),
        (hourly, "type,price\nown,1460\nAll prices are per month,\n", 2),
        (hourly, "type,price,note\nown,1460,per month\nother,3,\n", 2),
        (stakes, NAMED + "Inactive,\nFir,4\n", STAKES),
        (stakes, NAMED + "Count,4\n", STAKES),
        (stakes, NAMED + "#Fir,4\n", STAKES),
        (stakes, NAMED + "Fir (jailed),4\nGum [Inactive],3\n", STAKES),
        (stakes, NAMED + "Maximum,45\n", STAKES),
        (stakes, "name,stake\nAlder,12\nBirch,23\nCedar,31\nRazem,67\n", [12, 23, 31]),
        (stakes, "name,stake\nAsh,11\nBox,25\nEuropa,36\nElm,7\nFir,50\n", [11, 25, 7, 50]),
        (
            stakes,
            "name,site,stake\nAsh,eu,1\nBox,us,2\nElm,eu,5\nFir,us,9\nEurope,eu,6\nAmerica,us,11\n",
            [1, 2, 5, 9],
        ),
        (stakes, "date,name,stake\n2025-01-01,a,1\n2025-01-02,a,3\n2025-01-02,b,5\n", [3, 5]),
        (stakes, "name,amount\na,5\nb,7\n", [5, 7]),
        (stakes, "name,stake,denom\na,5,SOL\nb,7000000000,lamports\n", [5, 7]),
        (stakes, "Stakes in millions\nname,stake\na,5\nb,7\n", [5_000_000, 7_000_000]),
        (stakes, "name,stake\na,5\nb,7\nShowing 1-2 of 150,\n", [5, 7]),
        (stakes, '{"data": [{"stake": 5}, {"stake": 7}], "total_pages": 3}', [5, 7]),
        (rtt_ms, "from,to,rtt_ms,Einheit\na,b,0.02,s\nb,a,20,ms\n", 20),
        (rtt_ms, "from,to,latency_ms,one_way\na,b,10,true\nb,a,20,false\n", 20),
        (hourly, "Monthly prices\ntype,usd\nown,1460\n", 2),
        (hourly, "type,price,term\nown,1460,monthly\n", 2),
        (latencies_ms, "tps,latency_ms,clients\n10,200,1\n10,400,50\n", [200]),
        (latencies_ms, "tps,latency_ms,net\n1,2,LAN\n2,8,WAN\n3,4,LAN\n4,9,WAN\n", [2, 4]),
        (stakes, NAMED + "Total,500\n", STAKES),
        (stakes, NAMED + "\nInactive validators\nFir,4\n", STAKES),
        (rtt_ms, "from,to,rtt_ms,percentile\na,b,30,99\n", 30),
        (rtt_ms, "from,to,rtt_ms,percentile\na,b,30,99\na,b,20,50\n", 20),
        (latencies_ms, "offered,committed,latency_ms\n10,600,200\n", [200]),
        (stakes, "name,stake\na,10\nb,20\nEurope,30\nc,30\nd,45\nAsia,75\n", STAKES),
        (stakes, "name,stake,epoch\na,1,9\nb,3,9\na,5,10\nb,7,10\n", [5, 7]),
        (stakes, "name,stake\na,5\nb,7\na,5\nb,7\n", [5, 7]),
        (stakes, "name,stake\na,5 ATOM\nb,7000000 uatom\n", [5, 7]),
        (stakes, "name,stake\na,1.2m\nb,7\n", [1_200_000, 7]),
        (stakes, "name,stake\na,12.5%\nb,7%\n", [12.5, 7]),
        (rtt_ms, "from,to,percentile,rtt_ms\na,b,p95,90\na,b,p50,20\n", 20),
        (rtt_ms, 'from,to,"RTT (p95, ms)"\na,b,30\n', 30),
        (hourly, "type,os,price\nown,Linux,2\nown,Windows,3\n", 2),
        (latencies_ms, "tps,latency_ms,tx size\n10,200,512\n10,400,4096\n", [200]),
        (latencies_ms, "tps,latency_ms,statistic\n10,200,mean\n10,400,p95\n", [200]),
    ],
)
def test_the_advice_leads_to_the_value(read: Callable[..., Any], text: str, right: Any) -> None:
    with pytest.raises(TableErrors) as raised:
        read(text)
    advice = re.findall(r"`((?:where|units|columns|totals|partial): [^`]+)`", str(raised.value))
    assert read(text, **yaml.safe_load(advice[0])) == right


@pytest.mark.parametrize(
    ("column", "cells", "choices"),
    [
        ("jailed", ("nein", "ja", "nein"), "`nein` (2 rows, 14 in total), `ja` (1 row, 7 in"),
        ("active", ("x", "", "x"), "`x` (2 rows, 14 in total), `empty` (1 row, 7 in total)"),
        ("status", ("active", "frozen", "active"), "`active` (2 rows, 14 in total), `frozen` ("),
        ("status", ("4", "1", "4"), "`4` (2 rows, 14 in total), `1` (1 row, 7 in total)"),
    ],
)
def test_unknown_statuses_are_shown_and_not_guessed(column: str, cells: Any, choices: str) -> None:
    text = f"stake,{column}\n5,{cells[0]}\n7,{cells[1]}\n9,{cells[2]}\n"
    with pytest.raises(TableErrors) as raised:
        stakes(text)
    assert choices in str(raised.value)
    assert f"`where: {{{column}: [VALUE, ...]}}`" in str(raised.value)
    assert stakes(text, where={column: [cells[0]]}) == [5, 9]


def test_a_mark_that_is_no_status_can_be_kept() -> None:
    text = "name,stake,forum\n#a,5,busy\nb,7,inactive\n"
    with pytest.raises(TableErrors, match="status: none"):
        stakes(text)
    assert stakes(text, columns={"status": "none"}, totals="keep") == [5, 7]
    text = "stake,Zustand\n5,bonded\n7,unbonded\n"
    assert stakes(text, columns={"status": "Zustand"}) == [5]


@pytest.mark.parametrize(
    ("column", "usual", "marked"),
    [
        ("slashed", "false", "true"),
        ("jailed_until", "1970-01-01T00:00:00Z", "2024-05-01T00:00:00Z"),
        ("validator.exit_epoch", 2**64 - 1, 184467),
    ],
)
def test_the_account_names_rows_with_a_penalty(column: str, usual: Any, marked: Any) -> None:
    roster = read_roster(source(TableFile, f"stake,{column}\n5,{usual}\n7,{marked}\n", {}))
    assert len(roster.entries) == 2
    assert f"`{column}` flags line 3, kept" in roster.account[1]


@pytest.mark.parametrize("header", ["2x one way (ms)", "rtt (ms) x2", "rtt (ms) \u00d7 2"])
def test_a_factor_in_a_header_needs_its_meaning(header: str) -> None:
    text, keys = f"from,to,{header}\na,b,20\n", {"columns": {"delay": header}}
    with pytest.raises(TableErrors, match="FACTOR ms"):
        rtt_ms(text, **keys)
    assert rtt_ms(text, units={header: "0.5 ms"}, **keys) == (20 if "way" in header else 10)


@pytest.mark.parametrize("title", ["Prices in ARS", "Price list (ARS)", "ARS per hour"])
def test_any_currency_in_a_title_needs_its_rate(title: str) -> None:
    text = f"{title}\ntype,price\nown,2000\n"
    with pytest.raises(TableErrors, match="price: ARS"):
        hourly(text)
    assert hourly(text, units={"price": "ARS", "ARS": "0.001 USD"}) == 2


def test_sums_by_chance_do_not_refuse_a_long_list() -> None:
    draw = random.Random(1)
    for most in (3, 30, 10**6):
        values = [draw.randint(1, most) for _ in range(300)]
        names = ["".join(draw.choices("abcdefgh", k=9)) for _ in values]
        rows = (f"{n},town {n[:2]},{value}\n" for n, value in zip(names, values, strict=True))
        assert stakes("name,town,stake\n" + "".join(rows)) == values


def test_a_currency_needs_its_rate() -> None:
    for text in ("type,price\nown,€2\n", "type,price,currency\nown,2,EUR\n"):
        with pytest.raises(TableErrors, match="RATE USD"):
            hourly(text)
    assert hourly(text, units={"EUR": "1.25 USD"}) == 2.5
    for cell, word in (("€2", "€"), ("C$2", "CAD"), ("2 zł", "zł")):
        with pytest.raises(TableErrors, match=f"{word}: RATE USD"):
            hourly(f"type,price\nown,{cell}\n")
        assert hourly(f"type,price\nown,{cell}\n", units={word: "1.25 USD"}) == 2.5
    titled = "Prices in EUR per month\ntype,price\nown,1460\n"
    with pytest.raises(TableErrors, match="price: EUR per month"):
        hourly(titled)
    assert hourly(titled, units={"price": "EUR per month", "EUR": "1.25 USD"}) == 2.5


@pytest.mark.parametrize(
    ("read", "text", "said"),
    [
        (latencies_ms, 'tps,"latency (p95, ms)"\n10,200\n', "is the p95"),
        (
            latencies_ms,
            "throughput (tx/s per node),latency_ms\n10,200\n",
            "no valid unit for a rate",
        ),
        (hourly, "type,price (USD per vCPU-hour)\nown,2\n", "ambiguous unit"),
        (hourly, "type,price (ARS)\nown,2\n", "ambiguous unit"),
        (hourly, "type,price,hours\nown,1460,730\n", "amounts in `hours`"),
        (rtt_ms, "RTT over 60 seconds\n,a,b\na,0,20\nb,20,0\n", "no unit"),
        (rtt_ms, "from,to,rtt_ms,loss\na,b,20,1\n", "`loss_unit: '%'`"),
        (stakes, "stake,bandwidth\n5,20 TB/month\n", "is not a bandwidth$"),
        (latencies_ms, "tps,latency_ms,percentile\n10,200,95\n", "`95` is not mean"),
        (latencies_ms, "throughput (blocks/s),latency_ms\n10,200\n", "or blocks"),
        (latencies_ms, "tps (log10),latency_ms\n1,200\n", "no valid unit"),
        (rtt_ms, "from,to,rtt x10 (ms)\na,b,200\n", "no valid unit"),
        (cores, "name,cores,memory (GiB per core)\nown,4,4\n", "memory: none"),
        (stakes, "stake,bandwidth (TB/month)\n5,20\n", "bandwidth: none"),
        (stakes, "name,stake (cumulative)\na,5\nb,7\n", "cumulative total"),
        (cores, "name,cores per socket\nown,8\n", "one socket only"),
        (cores, "name,cores,network\nown,8,ample\n", "bandwidth: none"),
        (stakes, "stake,lat,lon\n5,33.9 S,18.4\n", "is not a number"),
    ],
)
def test_nothing_is_dropped(read: Callable[..., Any], text: str, said: str) -> None:
    with pytest.raises(TableErrors, match=said):
        read(text)


@pytest.mark.parametrize(
    ("text", "keys", "remarks"),
    [
        ("from,to,rtt (s)\na,b,20\n", {"unit": "ms"}, 1),
        ("from,to,rtt (s)\na,b,20\n", {"units": {"delay": "ms"}}, 1),
        ("RTT (s),a,b\na,0,20\nb,20,0\n", {"unit": "ms"}, 1),
        ("from,to,rtt (ms)\na,b,20\n", {"units": {"delay": "1000 us"}}, 0),
        ("from,to,one way (ms)\na,b,20\n", {"measures": "round_trip"}, 1),
        ("from,to,rtt (ms)\na,b,20\n", {"unit": "ms", "measures": "round_trip"}, 0),
    ],
)
def test_the_account_says_that_a_key_overrides_a_header(text: str, keys: Any, remarks: int) -> None:
    assert rtt_ms(text, **keys) == 20
    found = read_latencies(source(LatencyTable, text, {"kind": "table", **keys}))
    assert found.account[1].count("overrides") == remarks


def test_one_page_is_refused_and_seats_are_limited() -> None:
    rows = [{"power": power} for power in (5, 9, 7)]
    page = json.dumps({"result": {"validators": rows, "count": "3", "total": "150"}})
    with pytest.raises(TableErrors, match="3 of the 150"):
        stakes(page)
    assert stakes(page, partial=True) == [5, 9, 7]
    staking = {"params": {"max_validators": 2}, "validators": rows}
    assert stakes(json.dumps({"app_state": {"staking": staking}})) == [9, 7]


def test_the_account_has_rows_columns_and_ranges() -> None:
    text = "stake,vCPUs,Network bandwidth (Gbps)\n10,8,1\n0,8,1\n25,16,10\n7,4,2\n"
    roster = read_roster(source(TableFile, text, {"where": {"line": "not 5"}}))
    assert [(each.row, each.cores) for each in roster.entries] == [(1, 4), (3, 8)]
    assert roster.account == (
        "t.csv: 2 of 4 rows used; excluded: 1 row filtered by `where` (line 5), 1 row without "
        "stake (line 3)",
        "columns of t.csv: `stake` (10 to 25, 35 in total); `vCPUs` as vcpus (4 to 8 physical "
        "cores); `Network bandwidth (Gbps)` as bandwidth (1 Gbit/s to 10 Gbit/s)",
    )


@pytest.mark.parametrize(
    "text", ["type;usd\nown;1,536\n", "type,Operating System,usd\nown,Red Hat,1536\nown,SUSE,2\n"]
)
def test_advice_on_the_command_line_is_an_option(text: str) -> None:
    with pytest.raises(TableErrors) as raised, advice_as_options():
        hourly(text)
    _, setting = shlex.split(re.findall(r"`(--table [^`]+)`", str(raised.value))[0])
    assert hourly(text, **(table_keys("t.csv", [setting]) or {})) == 1536


def restated(draw: random.Random, name: str, values: list[int], units: dict[str, Decimal]) -> Any:
    """Return a header and cells, with units in the header, the cells or a column of their own."""
    place, unit = draw.choice(["header", "cell", "column"]), draw.choice(list(units))
    chosen = [unit if place == "header" else draw.choice(list(units)) for _ in values]
    numbers = [
        f"{v / units[u]:{draw.choice(['f', ',f'])}}" for v, u in zip(values, chosen, strict=True)
    ]
    if place == "header":
        return [f"{name} ({unit})"], [[each] for each in numbers]
    pairs = [list(pair) for pair in zip(numbers, chosen, strict=True)]
    return (
        ([name, "unit"], pairs) if place == "column" else ([name], [[" ".join(p)] for p in pairs])
    )


def laid_out(draw: random.Random, header: list[str], rows: list[list[str]]) -> str:
    order, between = draw.sample(range(len(header)), len(header)), draw.choice(";\t|")
    if draw.random() < 0.25:
        return json.dumps([{header[at]: row[at] for at in order} for row in rows])
    lines = [between.join(row[at] for at in order) for row in (header, *rows)]
    return draw.choice(["", "An export\n\n"]) + "\n".join(lines) + "\n"


@pytest.mark.slow
def test_a_restated_table_gives_the_same_values_or_a_refusal() -> None:
    draw, read = random.Random(54), {stakes: 0, rtt_ms: 0, hourly: 0}
    coins = {"ATOM": Decimal(1), "k ATOM": Decimal(1000), "million ATOM": Decimal(10**6)}
    times = {"ms": Decimal(1), "s": Decimal(1000), "µs": Decimal("0.001")}
    money = {"USD/h": Decimal(1), "cents per hour": Decimal("0.01"), "$/month": 1 / Decimal(730)}
    for _ in range(40):
        values = [draw.randrange(3, 9_000) for _ in range(draw.randrange(4, 9))]
        total = draw.choice(["Total", "Sum of all", "Active set", "Everybody", "Yhteensä", ""])
        header, cells = restated(draw, "stake", [*values, 77, sum(values)], coins)
        labels = [[f"node {at}", "bonded"] for at in range(len(values))]
        rows = [
            a + b for a, b in zip([*labels, ["old", "jailed"], [total, ""]], cells, strict=True)
        ]
        rows.insert(draw.randrange(len(rows)), rows.pop())
        cases: list[Any] = [(stakes, ["name", "status", *header], rows, values)]
        header, cells = restated(draw, "rtt", values[:2], times)
        rows = [["a", "b", *cells[0]], ["b", "a", *cells[1]]]
        cases.append((rtt_ms, ["from", "to", *header], rows, pytest.approx(values[0])))
        header, cells = restated(draw, "price", values[:2], money)
        rows = [["own", *cells[0]], ["other", *cells[1]]]
        cases.append((hourly, ["type", *header], rows, pytest.approx(values[0])))
        for reader, names, rows, right in cases:
            text = laid_out(draw, names, rows)
            try:
                assert reader(text) == right, text
                read[reader] += 1
            except TableErrors as errors:
                assert re.search("`(decimal|totals|units): ", str(errors)), text  # noqa: PT017
    assert min(read.values()) >= 12
