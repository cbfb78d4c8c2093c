"""Mistakes of users who bring their own files get a message with the remedy."""

from __future__ import annotations

from pathlib import Path

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("consensus: {leader_reputation: true}", "`{}` to use the defaults"),
        ("faults: [{kind: crash, nodes: {label: {a: Acme, Inc}}}]", "a comma must be quoted"),
    ],
)
def test_a_mistake_gets_its_remedy(line, said):
    Path("s.yaml").write_text(f"validators: {{count: 4}}\n{line}\n")
    with pytest.raises(sim.ScenarioErrors, match=said):
        sim.load_scenario("s.yaml")


def test_an_old_code_page_gets_its_place_and_its_key():
    Path("v.csv").write_text("stake;Städte;x\n1;a;b\n", encoding="cp1252")
    with pytest.raises(sim.ScenarioErrors, match=r"v\.csv:1:9: .* `encoding: Windows-1252`"):
        sim.load_scenario({"validators": {"file": "v.csv"}})


@pytest.mark.integration
def test_new_warns_of_unused_latencies_until_their_places_are_given():
    Path("v.csv").write_text("stake,lat,lon\n" + "1,10,10.1\n1,10,30.1\n" * 2)
    Path("rtt.csv").write_text("from,to,rtt_ms\nx,y,44\n")
    Path("p.csv").write_text("name,lat,lon\nx,10,10\ny,10,30\n")
    files = ["--validators", "v.csv", "--latency", "rtt.csv"]
    unused = CliRunner().invoke(app, ["new", "a", *files])
    assert "warning: network.delays: rtt.csv has no effect" in unused.output
    used = CliRunner().invoke(app, ["new", "b", *files, "--places", "p.csv"])
    assert (used.exit_code, "warning" in used.output) == (0, False)
    assert sim.regions("@10,10.1", "@10,30.1", scenario="b.yaml")["rtt_p50_ms"][0] == 44
