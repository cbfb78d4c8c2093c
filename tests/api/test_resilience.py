"""`resilience` and `new --validators`: from a file to the fewest losses that halt the chain."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.experiments.resilience import LossMeasurement
from sim.scenario.notes.warnings import warnings_of
from sim.settings.quantities import AtLeast

FILE = """\
stake,hoster,client,ping,active,region
30,$A$,x,1.5,yes,us-east-1
25,B,x,2.5,yes,eastus
20,C,x,1.5,yes,us-east-1
15,b,,3.5,yes,eastus
7,D,y,4.5,yes,us-east-2
3,D,y,1.5,yes,us-east-2
"""


@pytest.fixture
def call(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("v.csv").write_text(FILE)
    return lambda line: CliRunner().invoke(app, line.split())


@pytest.fixture
def network(call):
    assert call("new --validators v.csv").exit_code == 0
    return sim.load_scenario("v.yaml")


def test_a_new_scenario_weighs_by_stake_alone(network):
    assert warnings_of(network) == []
    found = sim.resilience(network, simulate=False)
    shares = found.frame().filter(by="validator")["weight_percent"]
    assert shares.to_list() == pytest.approx([30, 25, 20, 15, 7, 3])


def test_the_fewest_are_the_heaviest_of_each_useful_grouping(network):
    found = sim.resilience(network, simulate=False)
    assert {each.by: found.fewest(each.by) for each in found.groupings} == {
        "hoster": ["B"],
        "client": ["x"],
        "region": ["aws:us-east-1"],
        "provider": ["aws"],
        "validator": ["0", "1"],
    }
    assert "1 of 2, with 75.0 % of the weight: x (unknown for 15.0 % of the weight)" in repr(found)
    assert sim.resilience(network, by="Ping", simulate=False).fewest("ping") == ["1.5"]


@pytest.mark.parametrize(
    ("changes", "fewest", "largest"),
    [
        ({}, 2, "goes on"),
        ({"quorum.initial_level": 1}, 1, "halts"),
        ({"quorum.adaptive": True}, 2, "may halt"),
        # A loss within an epoch can slip past the guard.
        ({"quorum.adaptive": True, "quorum.liveness_guard": True}, 2, "may halt"),
        # 30 of the 90 that still vote are a third, which is more than 33 %.
        ({"ledger.min_stake": 10}, 1, "halts"),
        (
            {"ledger": None, "weights": None, "quorum": None, "protocol": {"kind": "pbft"}},
            2,
            "goes on",
        ),
    ],
)
def test_the_scenario_s_own_weights_and_quorum_decide(network, changes, fewest, largest):
    found = sim.resilience(network.set(changes), by="validator", simulate=False)
    assert len(found.fewest("validator")) == fewest
    assert found.frame()["chain"][1] == largest


@pytest.mark.integration
def test_counters_make_no_groups_unless_they_are_asked_for(call):
    rows = [
        {"votePubkey": f"v{at}", "activatedStake": 10**6 + at, "asn": 100 + at % 2}
        | {"epochCredits": [[7, at % 2, 0]], "lastVote": at // 2, "commission": at % 3}
        for at in range(6)
    ]
    Path("s.json").write_text(json.dumps({"current": rows, "delinquent": []}))
    network = sim.load_scenario({"validators": {"file": "s.json", "unplaced": ["aws:us-east-1"]}})
    found = sim.resilience(network, simulate=False)
    assert [each.label for each in found.groupings if each.label] == ["asn"]
    assert len(sim.resilience(network, by="lastVote", simulate=False).groupings[0].groups) == 3


def test_an_assumed_place_counts_for_no_region(network):
    Path("v.csv").write_text(FILE.replace("x,1.5,yes,us-east-1", "x,1.5,yes,", 1))
    found = sim.resilience("v.yaml", by="region", simulate=False)
    assert found.frame()["weight_percent"].to_list() == pytest.approx([0, 40, 20, 10])
    assert found.losses()[(2,)] == [{"kind": "crash", "nodes": {"ids": [2]}, "at": "0 s"}]


def shares_of(text, **options):
    Path("v.csv").write_text(text)
    return sim.resilience("v.yaml", simulate=False, **options)


def test_the_coordinates_of_one_city_are_lost_together(network):
    rows = "20,50.12,8.68\n18,50.2,8.68\n22,52.37,4.89\n21,-60,0\n14,1.29,103.85\n5,0,0\n"
    found = shares_of(f"stake,lat,lon\n{rows}")
    assert [each.by for each in found.groupings] == ["area", "validator"]
    assert found.fewest("area") == ["Frankfurt am Main"]
    areas = found.frame().filter(by="area")
    assert areas["weight_percent"].to_list() == pytest.approx([38, 22, 21, 14])
    assert areas["group"][2] == "@-60,0"
    assert found.losses()[0, 1] == [{"kind": "crash", "nodes": {"ids": [0, 1]}, "at": "0 s"}]
    assert len(sim.resilience("v.yaml", by="region", simulate=False).fewest("region")) == 2


def test_distant_cities_of_one_name_are_two_areas(network):
    rows = "1,Portland,45.5,-122.7\n1,Portland,43.7,-70.3\n" * 2
    found = shares_of(f"stake,city,lat,lon\n{rows}", by="area")
    assert found.frame()["validators"].to_list() == [0, 2, 2]


@pytest.mark.integration
def test_the_answer_names_groups_and_lines_of_the_file(network):
    rows = "".join(f"{100 - n},h{n // 2},{n > 0}\n" for n in range(48))
    found = shares_of(f"stake,hoster,audited\n0.001,tiny,true\n{rows}")
    text = " ".join(repr(found).split())
    assert "7 of 25, with 35.6 % of the weight: h0; h1; h2; h3; h4; h5; and 1 more" in text
    assert "1 (line 3) goes on" in text
    assert "audited" not in text
    every = sim.resilience("v.yaml", by="hoster", largest=25, simulate=False)
    assert "tiny goes on 1 < 0.1 %" in " ".join(repr(every).split())


@pytest.mark.parametrize(("stake", "is_noted"), [(331, True), (334, False), (329, False)])
def test_an_answer_that_needs_a_quorum_of_67_percent_says_so(network, stake, is_noted):
    found = shares_of(f"stake\n{stake}\n223\n223\n{554 - stake}\n")
    assert ("it would take 2 failures" in " ".join(repr(found).split())) == is_noted


@pytest.mark.integration
def test_a_lower_bound_stays_one_in_the_frame_and_the_picture(network):
    found = sim.resilience(network, by="hoster", simulate=False)
    found = replace(found, measured={(): LossMeasurement(3, 3, AtLeast(2 * 10**9), 10**10, False)})
    assert found.frame().select("p50_is_bound", "p99_is_bound").row(0) == (True, False)
    assert [text.get_text() for text in found.plot().axes[2].texts] == ["> 2"]


def test_a_table_in_place_of_a_scenario_gets_the_command_that_writes_one(call):
    result = call("resilience v.csv")
    assert result.exit_code == 2
    assert "new mine.yaml --validators v.csv" in result.output


def test_the_check_counts_values_as_the_groups_do_and_names_the_key_for_places(call):
    Path("de.csv").write_text("Stake;Anbieter;Breite\n1;Anvil;1\n1;ANVIL;2\n1;B;3\n1;C;4\n")
    text = call("new --validators de.csv").output
    assert "Anbieter (3 values)" in text
    assert "`columns: {latitude: HEADER, longitude: HEADER}`" in text


@pytest.mark.slow
def test_each_loss_is_the_run_of_that_fault(network):
    short = network.set(
        {"duration": "5 s", "consensus.timer_base": "300 ms", "consensus.leader": "reshuffled"}
    )
    found = sim.resilience(
        short.with_fault("crash", nodes={"count": 5}, at="1 s"), by="hoster", workers=0
    )
    data = {row["group"]: row for row in found.frame().to_dicts()}
    assert [(row["chain"], bool(row["blocks_per_s"])) for row in data.values()] == [
        *[("goes on", True), ("halts", False), ("goes on", True), ("goes on", True)],
        ("goes on", False),
    ]
    alone = sim.run(short.with_fault("crash", nodes={"ids": [2]}, at="0 s")).results[0].metrics
    # A rate leaves out the wait for the first commit.
    assert 4.5 < alone["transactions_served"] / data["C"]["transactions_per_s"] < 5
    assert data["C"]["latency_p50_s"] == alone["commit_latency_p50_ns"] / 1e9
    assert data["B"]["latency_p50_s"] is None
    names = [label.get_text() for label in found.plot().axes[1].get_yticklabels()]
    assert names == ["fault-free", "hoster: B", r"hoster: \$A\$", "hoster: C"]


@pytest.mark.integration
def test_a_spent_budget_claims_nothing_and_the_study_is_resumed(network):
    short = network.set({"duration": "5 s"})
    asked = {"by": "hoster", "largest": 1, "workers": 0}
    cut = sim.resilience(short, budget="1 us", **asked)
    assert (cut.exit_code, cut.is_complete, cut.values()) == (3, False, {})
    assert "0 of 2 runs finished" in repr(cut)
    resumed = sim.resume(cut.path, budget="1 h", workers=0, progress=False)
    assert resumed.frame().equals(sim.resilience(short, out="other", **asked).frame())
    assert sim.open(cut.path).frame().equals(resumed.frame())
    assert sim.open_run(cut.path).state == "complete"
    assert sim.resilience(short, **asked).path.samefile(cut.path)


@pytest.mark.integration
def test_the_command_prints_the_answer_and_writes_the_data(call):
    result = call("resilience networks/hosted --no-simulate")
    assert result.exit_code == 0, result.output
    assert "2 of 6, with 52.5 % of the weight: Anvil; Beacon" in result.output
    data = pl.read_parquet("results/hosted/resilience.parquet")
    assert data.filter(by="client", among_fewest=True)["group"].to_list() == ["rust"]
    assert Path("results/hosted/resilience.png").exists()
    wrong = call("resilience networks/hosted --by hostr")
    assert (wrong.exit_code, "did you mean `hoster`?" in wrong.output) == (2, True)


@pytest.mark.integration
def test_the_shipped_network_survives_its_largest_hoster(call):
    assert sim.run("networks/hosted").verdict == "met"


@pytest.mark.integration
def test_new_puts_validators_without_places_into_the_places_of_the_latencies(call):
    Path("m.csv").write_text(",Home,no\nHome,1,40\nno,40,1\n")
    Path("plain.csv").write_text("name,power\n" + "".join(f"v{n},10\n" for n in range(4)))
    Path("in").mkdir()
    unclear = call("new unclear --validators plain.csv --latency m.csv --unit ms")
    assert (unclear.exit_code, "measures" in unclear.output) == (2, True)
    keys = "--latency m.csv --unit ms --measures one_way"
    for line in (f"new in/both --validators plain.csv {keys}", f"new {keys}"):
        result = call(line)
        assert result.exit_code == 0, result.output
    assert sim.load_scenario("in/both.yaml").validators.regions() == ["Home", "no"] * 2
    assert "assignment in `validators.unplaced`" in repr(
        sim.resilience("in/both.yaml", simulate=False)
    )
    assert sim.load_scenario("m.yaml").validators.regions() == ["Home", "Home", "no", "no"]


def test_the_commented_fault_of_a_new_scenario_works(network):
    text = Path("v.yaml").read_text().replace("# faults:\n# ", "faults:\n")
    Path("v.yaml").write_text(text)
    assert sim.load_scenario("v.yaml").faults[0].nodes.label == (("hoster", ("D",)),)
