"""Validators, hosters and places keep the names that the user gave them, in every output."""

from __future__ import annotations

from pathlib import Path

import pytest

import sim
from sim.analysis.formatting import in_words
from sim.export.report.page import render
from sim.monitor.base import Violation
from sim.scenario.names import Names, place_text, place_texts

FILE = """\
name,stake,hoster,city,latitude,longitude
<b>alder</b>,1000000,Anvil,Oslo,59.91,10.75
birch_node,1000000,Anvil,Oslo,59.91,10.75
cedar,1000000,Crane,Bergen,60.39,5.32
elm,1000000,Delta,Bergen,60.39,5.32
"""


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def loaded(text: str = FILE, **sections: object) -> sim.Scenario:
    Path("v.csv").write_text(text, encoding="utf-8")
    return sim.load_scenario({"duration": "2 s", "validators": {"file": "v.csv"}, **sections})


def test_a_validator_without_a_name_keeps_its_number_and_a_shared_name_gets_it() -> None:
    names = Names(loaded(FILE.replace("cedar", "birch_node").replace("elm", "")))
    assert [names.short(node) for node in (1, 2, 3, 4)] == [
        "birch_node #1",
        "birch_node #2",
        "3",
        "4",
    ]
    assert names.validator(3) == "validator 3"
    assert names.several([0, 1]) == "2 validators (“<b>alder</b>”, “birch_node #1”)"
    assert names.several([0, 3]) == "2 validators"


def test_a_hoster_is_named_only_for_exactly_its_validators() -> None:
    crash = {"kind": "crash", "nodes": {"label": {"hoster": "Anvil"}}, "at": "1 s", "until": "2 s"}
    names = Names(loaded(faults=[crash]))
    assert names.several([1, 0]) == "2 validators of hoster “Anvil”"
    assert names.several([0, 1, 2, 3]) == "4 validators"


def test_an_attacker_does_not_get_the_name_of_the_validator_whose_seat_it_takes() -> None:
    nodes = {"identities": 1, "stake": "20 %", "seated": True}
    names = Names(loaded(adversaries=[{"kind": "silent", "nodes": nodes}]))
    assert [names.short(node) for node in range(4)] == ["<b>alder</b>", "birch_node", "2", "elm"]


def test_a_graph_of_peers_names_the_validators_of_a_scenario_without_a_file() -> None:
    Path("peers.csv").write_text("from,to\nash,bay\nbay,fig\nfig,oak\noak,ash\n")
    consensus = {"dissemination": {"kind": "mesh", "graph": {"file": "peers.csv"}}}
    plain = {"duration": "1 s", "validators": {"count": 4}, "consensus": consensus}
    assert Names(sim.load_scenario(plain)).by_number == dict(
        enumerate(["ash", "bay", "fig", "oak"])
    )


def test_places_keep_their_coordinates_only_where_a_name_is_missing_or_shared() -> None:
    assert place_text("Oslo@59.91,10.75/1") == "Oslo/1"
    sites = ["Oslo@59.91,10.75", "Oslo@59.9,10.7", "@1,2", "aws:us-east-1/1"]
    assert list(place_texts([*sites, "Bergen@60.39,5.32"]).values()) == [*sites, "Bergen"]


def test_a_verdict_names_validators_but_its_table_does_not() -> None:
    plain = Violation("agreement", 10**9, 1, {"other_validator": 2}, 0, 10**9)
    named = plain.named(Names(loaded()).by_number)
    assert in_words(str(named)).endswith("validator “birch_node”: other validator “cedar”")
    assert named.row() == plain.row()
    assert in_words("in hoster=my_host") == "in hoster=my_host"


@pytest.mark.slow
def test_the_outputs_of_a_run_use_the_names_as_text() -> None:
    crash = {"kind": "crash", "nodes": {"label": {"hoster": "Anvil"}}, "at": "500 ms"}
    expect = [{"liveness": {"commit_within": "1 s"}}]
    consensus = {"timer_base": "200 ms", "min_block_interval": "100 ms"}
    run = sim.run(loaded(faults=[crash], expect=expect, consensus=consensus), progress=False)
    card = " ".join(run.card().text().split())
    assert "2 validators of hoster “Anvil” with 50 % of the voting weight were down" in card
    assert "all the validators in Oslo." in card
    assert "validators “cedar”, “elm” are in view" in card
    assert "CPU for consensus on validator “" in card
    assert sim.timeline(run)["validator_names"].to_list() == ["<b>alder</b>, birch_node"]
    page = render(run)
    assert "<b>alder" not in page
    bill = sim.cost(run).table("region").text()
    for text in (
        card,
        page,
        "\n".join(bill),
        sim.resilience(loaded(), by=["region"], simulate=False).card().text(),
    ):
        assert "Oslo" in text
        assert "@59" not in text
