"""Graphs keep their meaning in the forms in which igraph, Gephi and yEd save them."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from sim.inputs.errors import TableErrors
from sim.inputs.glued_words import separate_words
from tests.readers.graph.test_meaning import MS, account, gml, peers, underlay

IGRAPH = Path(__file__).with_name("igraph")
RING = {("a", "b"), ("b", "c"), ("c", "a")}


def delays_ms(graph):
    return {(a, b): own["delay_ns"] / MS for a, b, own in graph.edges.data()}


@pytest.mark.parametrize("suffix", ["gml", "graphml"])
def test_igraphs_files_keep_round_trips_units_and_names(suffix):
    graph = underlay((IGRAPH / f"round_trips.{suffix}").read_text(encoding="utf-8"))
    assert dict(graph.nodes.data("host_bits_per_s")) == {
        "Oslo": 10**8,
        "São Paulo": 2 * 10**8,
        "east&region": None,
    }
    first = {"delay_ns": 20 * MS, "bits_per_s": 10**9, "loss_ppb": 10**7}
    assert graph.edges["Oslo", "São Paulo"] == graph.edges["São Paulo", "Oslo"] == first
    assert graph.edges["São Paulo", "east&region"]["delay_ns"] == 10.25 * MS
    assert not graph.has_edge("Oslo", "east&region")


@pytest.mark.parametrize("suffix", ["gml", "graphml"])
def test_igraphs_directed_files_lead_one_way(suffix):
    graph = underlay((IGRAPH / f"ring.{suffix}").read_text(encoding="utf-8"))
    assert delays_ms(graph) == {("a", "b"): 10, ("b", "c"): 20, ("c", "a"): 30}


@pytest.mark.parametrize(
    ("key", "one_way_ms"),
    [
        *(("rttms", 20), ("RTTms", 20), ("pingms", 20), ("medianrttus", 0.02), ("rttavgms", 20)),
        *(("roundtriplatencyms", 20), ("roundtriptimems", 20), ("RoundTripTime(ms)", 20)),
        *(("latencyms", 40), ("onewaylatencymsec", 40), ("latency(ms)", 40), ("delayinms", 40)),
    ],
)
def test_a_key_without_separators_means_what_its_words_do(key, one_way_ms):
    graph = underlay(gml(['label "a"', 'label "b"'], (0, 1, f"{key} 40")))
    assert delays_ms(graph)["a", "b"] == one_way_ms


@pytest.mark.parametrize(
    "key",
    [
        *("two_way_delay_ms", "twowaydelayms", "roundtriptimes", "pingtimems", "avgPingTime"),
        *("latencyrtms", "latency_rt_ms", "rtdelayms", "rtdms", "avgrtdms"),
    ],
)
def test_a_chosen_key_that_names_a_round_trip_is_halved(key):
    text = gml(['label "a"', 'label "b"'], (0, 1, f'{key} "40 ms"'))
    assert delays_ms(peers(text, columns={"delay": key}))["a", "b"] == 20


@pytest.mark.parametrize("key", ["rttsamplems", "icmpechoms", "lastpingresult", "rt_ms"])
def test_a_chosen_key_that_may_name_a_round_trip_needs_measures(key):
    text = gml(['label "a"', 'label "b"'], (0, 1, f'{key} "40 ms"'))
    with pytest.raises(TableErrors, match="round-trip times; add `measures: round_trip` or"):
        peers(text, columns={"delay": key})
    assert delays_ms(peers(text, columns={"delay": key}, measures="round_trip"))["a", "b"] == 20


@pytest.mark.parametrize("key", ["transportdelayms", "portlatencyms", "shipping_time"])
def test_any_other_chosen_key_is_said_to_be_one_way(key):
    text = gml(['label "a"', 'label "b"'], (0, 1, f'{key} "40 ms"'))
    graph = underlay(text, columns={"delay": key})
    assert delays_ms(graph)["a", "b"] == 40
    assert f"`{key}` is read as one-way" in account(graph)


def test_an_unusual_key_without_separators_is_not_passed_over():
    text = gml(['label "a"', 'label "b"'], (0, 1, "measuredrttms 40"))
    with pytest.raises(TableErrors, match="`measuredrttms` may be the delay"):
        peers(text)
    assert delays_ms(peers(text, columns={"delay": "measured_rtt_ms"}))["a", "b"] == 20


@pytest.mark.parametrize("word", ["shipping", "delays", "district", "gloss", "distribution"])
def test_ordinary_words_stay_whole(word):
    assert separate_words(word) == word


def graphology(kind, *two_way):
    edges = [
        {"key": a + b, "source": a, "target": b, "attributes": {"latency_ms": 10}}
        | ({"undirected": True} if (a, b) in two_way else {})
        for a, b in sorted(RING)
    ]
    nodes = [{"key": name, "attributes": {"x": 1}} for name in "abc"]
    return json.dumps({"options": {"multi": False, "type": kind}, "nodes": nodes, "edges": edges})


def test_gephis_json_has_the_directions_that_it_states():
    assert set(underlay(graphology("directed")).edges) == RING
    assert "reverse edge is missing for 3" in account(underlay(graphology("directed")))
    assert set(underlay(graphology("mixed", ("a", "b"))).edges) == RING | {("b", "a")}
    assert len(underlay(graphology("undirected")).edges) == 6


def test_gephis_gml_has_bare_ids_and_signs_in_its_keys():
    text = (
        'graph\n[\n  Creator "Gephi"\n  directed 0\n'
        "  node\n  [\n    id New York\n  ]\n  node\n  [\n    id Rome\n  ]\n"
        "  edge\n  [\n    id 0\n    source New York\n    target Rome\n    value 1.0\n"
        '    RTT(ms) "80.0"\n    loss(%) "1.0"\n    bandwidth(Mbit/s) "100"\n  ]\n]\n'
    )
    own = underlay(text).edges["Rome", "New York"]
    assert own == {"delay_ns": 40 * MS, "bits_per_s": 10**8, "loss_ppb": 10**7}


@pytest.mark.parametrize(
    ("arrows", "links"),
    [
        ('targetArrow "standard"', {("a", "b")}),
        ('sourceArrow "delta"', {("b", "a")}),
        ('sourceArrow "standard" targetArrow "standard"', {("a", "b"), ("b", "a")}),
        ("", {("a", "b"), ("b", "a")}),
    ],
)
def test_yeds_gml_leads_where_its_arrows_point(arrows, links):
    drawn = (0, 1, f'latency "5 ms" graphics [ fill "#000000" {arrows} ]')
    text = gml(['label "a"', 'label "b"'], drawn, head="directed 1")
    assert set(underlay(f'Creator\t"yFiles"\nVersion\t"2.20"\n{text}').edges) == links


def test_a_drawing_of_another_program_keeps_its_direction():
    drawn = (0, 1, 'latency "5 ms" graphics [ fill "#000000" ]')
    graph = underlay(gml(['label "a"', 'label "b"'], drawn, head="directed 1"))
    assert set(graph.edges) == {("a", "b")}


def test_only_whole_entities_are_replaced():
    labels = ['label "east&region"', 'label "a&amp;b &#233;&auml;&regional;"']
    graph = underlay(gml(labels, (0, 1, 'latency "5 ms"')))
    assert set(graph) == {"east&region", "a&b éä&regional;"}


def test_a_number_with_an_exponent_keeps_it():
    graph = underlay(
        gml(['label "a"', 'label "b"'], (0, 1, "latencys 5e-03 loss 1e-05")),
        unit="s",
        columns={"delay": "latencys"},
    )
    assert graph.edges["a", "b"] == {"delay_ns": 5 * MS, "loss_ppb": 10**4}


def test_a_bad_edge_is_named_by_its_place_in_the_file():
    text = gml(['label "a"', 'label "b"'], (1, 0, 'latency "soon"'), (0, 1, 'latency "5 ms"'))
    with pytest.raises(TableErrors, match="graph:4:1: column `latency`: `soon`"):
        underlay(text)
    with pytest.raises(TableErrors, match="not valid GML"):
        underlay(gml(['label "a', 'label "b"'], (0, 1, 'latency "5 ms"')))
