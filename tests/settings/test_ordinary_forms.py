"""Forms of YAML and JSON that people and libraries write, and users' text in each output."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest
from rich.table import Table
from ruamel.yaml import YAML

from sim import escapes
from sim.cli.terminal import console
from sim.scenario.loading.load import load_scenario
from sim.text import python_text
from sim.world.crypto.costs import costs_text, load_costs

CRASH = "kind: crash, nodes: {ids: [3]}"


def _as_json(text: str, **options) -> str:
    return json.dumps({"$schema": "schema.json", **YAML(typ="safe").load(text)}, **options)


@pytest.mark.parametrize(
    "form",
    [
        lambda text: f"%YAML 1.2\n---\n{text}",
        lambda text: f"%YAML 1.1\n---\n{text}...\n",
        lambda text: f"---\n# about\n---\n{text}---\n",
        lambda text: f"{text}\t# a note\n",
        lambda text: f"{text}faults:\n#  - {{kind: crash}}\nagents:\nquorum:\n",
        lambda text: f"{text}agents: null\nseed: ~\nduration: null\n",
        lambda text: f"{text}seed: !!int '1'\nfaults: !!python/tuple []\n",
        lambda text: "x-slow: &slow 500 ms\n" + text.replace("500 ms", "*slow"),
        lambda text: _as_json(text, indent="\t"),
        lambda text: "// about\n" + _as_json(text, separators=(",", ":")),
    ],
)
def test_a_form_gives_the_scenario_of_the_clean_file(loaded, minimal: str, form) -> None:
    assert loaded(form(minimal)) == loaded(minimal)


def test_aliases_and_merge_keys_read_as_if_written_out(loaded, minimal: str) -> None:
    short = f"""faults:
  - &down {{{CRASH}, at: 1 s, until: 2 s}}
  - {{at: 3 s, <<: [{{until: 4 s}}, *down]}}
"""
    long = f"faults: [{{{CRASH}, at: 1 s, until: 2 s}}, {{{CRASH}, at: 3 s, until: 4 s}}]"
    assert loaded(minimal + short) == loaded(minimal + long)
    changed = loaded(minimal + short, ["faults.1.nodes.ids.0=2"])
    assert [fault.nodes.ids for fault in changed.faults] == [(3,), (2,)]


def test_null_removes_what_is_inherited_and_an_empty_section_keeps_it(loaded) -> None:
    child = "extends: smoke\nexpect:\nconsensus:\n"
    assert loaded(child + "agents: null\n").agents is None
    assert loaded(child, ["agents=null"]).agents is None
    assert loaded(child + "agents:\n").agents.count == 400
    assert loaded(child).consensus.epoch_blocks == 10


def test_a_forgotten_value_or_a_misspelt_null_is_an_error(errors_of, minimal: str) -> None:
    assert errors_of(minimal + "seed:\n")[0].startswith("9:1: no value")
    assert "did you mean `agents`" in errors_of(minimal + "agnts: null\n")[0]
    assert "not a known setting" in errors_of(minimal, ["agnts=null"])[0]


def test_surrogates_come_in_pairs(loaded, errors_of, minimal: str) -> None:
    assert loaded(minimal, [r'title="Go \ud83d\ude80"']).title == "Go \U0001f680"
    assert "an unpaired surrogate" in errors_of(minimal, [r'title="Go \ud83d"'])[0]


def test_a_cost_file_is_read_like_a_scenario(tmp_path: Path, minimal: str, errors_of) -> None:
    model, file = replace(load_costs("pqcrypto"), verify_ns=200_000), tmp_path / "costs.json"
    text = costs_text({"pqcrypto": model}).replace("  ", "\t").replace("200000", "2e5")
    file.write_text("# by hand\n" + text, encoding="utf-16", newline="\r\n")
    (tmp_path / "s.yaml").write_text(minimal + "crypto: {costs: costs.json}\n")
    assert load_costs(load_scenario(tmp_path / "s.yaml").crypto.costs) == model
    file.write_text('{"schema": "creto-sim/costs/1", "suites": {"mine": 3}}')
    assert len(errors_of(minimal + "crypto: {costs: costs.json}\n")) == 7


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-32"])
def test_python_files_are_decoded_like_all_others(encoding: str) -> None:
    assert python_text("x = 'é'\r\n".encode(encoding)) == "x = 'é'\n"
    assert python_text("# coding: latin-1\nx = 'é'".encode("latin-1")).endswith("'é'")
    with pytest.raises(SyntaxError, match="save the file as text in UTF-8") as caught:
        python_text("\nx = 'é'".encode("latin-1"))
    assert (caught.value.lineno, caught.value.offset) == (2, 6)


def test_control_characters_do_not_reach_the_terminal(capsys, errors_of, minimal: str) -> None:
    text, table, screen = "a\x1b[31m\x9b\u202eb", Table("title"), console()
    table.add_row(text)
    screen.out(text)
    screen.print(table)
    shown = capsys.readouterr().out
    assert shown.startswith(r"a\x1b[31m\x9b\u202eb")
    assert not re.search("[\x1b\x9b\u202e]", shown)
    assert "unknown key `\\x1b[2J`" in errors_of(minimal + '"\\e[2J": 1\n')[0]


def test_label_values_and_queries_match_the_text_itself() -> None:
    values = ['a"b', "c\\d", "e.f|g", "h\ni", "aws:us-east-1"]
    assert [json.loads(escapes.label_value(value)) for value in values] == values
    pattern = re.compile(json.loads(escapes.promql_any_of(values)))
    assert all(map(pattern.fullmatch, values))
    assert not any(map(pattern.fullmatch, ["exf", "g", "c1"]))
    assert escapes.prometheus_template("{{ query }}") == '{{"{{"}} query }}'
