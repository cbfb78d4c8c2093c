"""The copy of an input that an earlier release stored is read as that release read it."""

import hashlib
import io
import json
from pathlib import Path
from zipfile import ZipFile

import pytest
from openpyxl import Workbook

import sim
from sim.record.migrations.scenarios import digest_as_written
from sim.settings.input_files import copy_name
from sim.world.network.graphs import read_graph
from tests.compatibility.samples import assert_files_are_read, unpacked

MS = 10**6
GEXF = """<gexf xmlns="http://www.gexf.net/1.2draft"><graph mode="dynamic">
<attributes class="edge"><attribute id="0" title="latency_ms"/></attributes>
<nodes><node id="a"/><node id="b"/></nodes><edges><edge source="a" target="b" start="1">
<attvalues><attvalue for="0" value="7" start="1"/></attvalues></edge></edges></graph></gexf>"""
XGMML = """<graph directed="0" xmlns="http://www.cs.rpi.edu/XGMML">
<node id="1" label="a"/><node id="2" label="b"/>
<edge source="1" target="2"><att name="latency_ms" value="7"/></edge></graph>"""


def xlsx(header, code):
    book = Workbook()
    for row in [("name", header, "hoster"), *((name, 7000, "#REF!") for name in "abcd")]:
        book.active.append(row)
    for cell in book.active["B"][1:]:
        cell.number_format = code
    book.save(written := io.BytesIO())
    return written.getvalue()


def ods(header):
    def text(word):
        return f"<table:table-cell><text:p>{word}</text:p></table:table-cell>"

    number = (
        '<table:table-cell office:value-type="float" office:value="7000"><text:p>7</text:p>'
        '</table:table-cell><table:table-cell x:value-type="error"><text:p>#REF!</text:p>'
        "</table:table-cell>"
    )
    rows = ["".join(map(text, ("name", header, "hoster"))), *(text(it) + number for it in "abcd")]
    names = {name: name for name in ("office", "style", "table", "text")} | {"n": "datastyle"}
    spaces = " ".join(
        f'xmlns:{short}="urn:oasis:names:tc:opendocument:xmlns:{name}:1.0"'
        for short, name in names.items()
    )
    with ZipFile(written := io.BytesIO(), "w") as archive:
        archive.writestr(
            "content.xml",
            f'<office:document-content {spaces} xmlns:x="x"><office:automatic-styles>'
            '<n:number-style style:name="N"><n:number n:display-factor="1000"/></n:number-style>'
            '<style:style style:name="c" style:family="table-cell" '
            'style:data-style-name="N"/></office:automatic-styles>'
            '<office:body><office:spreadsheet><table:table table:name="t"><table:table-column/>'
            '<table:table-column table:default-cell-style-name="c"/>'
            + "".join(f"<table:table-row>{row}</table:table-row>" for row in rows)
            + "</table:table></office:spreadsheet></office:body></office:document-content>",
        )
    return written.getvalue()


# The values are those that release 0.7 read.
TABLES = {
    "thousands": (xlsx("stake", "0,"), {}, (7000, "a", None)),
    "thousands in the header": (xlsx("stake (thousands)", "0,"), {}, (7000, "a", None)),
    "millions in the header": (xlsx("stake (millions)", "0,"), {}, (7 * 10**6, "a", None)),
    "a letter": (xlsx("stake", '0.0,"k"'), {}, (7000, "a", None)),
    "a letter above 1,000": (xlsx("stake", '[<1000]0;0.0,"k"'), {}, (7000, "a", None)),
    "ods": (ods("stake"), {}, (7000, "a", None)),
    "ods in millions": (ods("stake (millions)"), {}, (7 * 10**6, "a", None)),
    "UTF-16": (
        "name,stake,hoster\na,5,x\nb,5,x\nc,5,x\nd,5,x".encode("utf-16-le"),
        {},
        (5, "a", "x"),
    ),
    "UTF-8": (
        "name,stake,hoster\nSão,5,x\nb,5,x\nc,5,x\nd,5,x".encode(),
        {"encoding": "Windows-1252"},
        (5, "São", "x"),
    ),
}
GRAPHS = {
    "GEXF": (GEXF, {}, "a", "b"),
    "XGMML": (XGMML, {}, "a", "b"),
    "unknown header": ("von,nach,wert\na,b,7ms\n", {"columns": {"delay": "wert"}}, "a", "b"),
    "twins": ("nodeID nodeID latency\n0 1 7ms\n", {}, "node-0", "node-1"),
    "no header": ("0 1 7\n1 2 8\n2 3 9\n", {"unit": "ms"}, "node-0", "node-1"),
    "a dictionary": ("a b {'latency_ms': 7, 'cost': inf}\n", {}, "a", "b"),
}


def load_stored(folder: Path, content, sections, schema="creto-sim/2"):
    """Load a scenario from the folder of a run, which has a copy of the file `input`."""
    name = copy_name("input")
    (folder / "own" / name).parent.mkdir(parents=True)
    (folder / "own" / name).write_bytes(content)
    own = {name: {"sha256": hashlib.sha256(content).hexdigest()}}
    (folder / "manifest.json").write_text(json.dumps({"own": own}))
    lines = [f"schema: {schema}", *(f"{key}: {json.dumps(it)}" for key, it in sections.items())]
    (folder / "scenario.yaml").write_text("\n".join(lines))
    return sim.load_scenario(folder / "scenario.yaml")


@pytest.mark.parametrize(("content", "keys", "first"), TABLES.values(), ids=TABLES)
def test_a_stored_table_keeps_its_values(tmp_path, content, keys, first):
    section = {"file": "input", **keys}
    validators = load_stored(tmp_path, content, {"validators": section}).validators
    labels = validators.labels
    hoster = labels["hoster"][0] if "hoster" in labels else None
    assert (validators.roster.entries[0].stake, labels["name"][0], hoster or None) == first


@pytest.mark.parametrize(("text", "keys", "first", "second"), GRAPHS.values(), ids=GRAPHS)
def test_a_stored_graph_keeps_its_edges(tmp_path, text, keys, first, second):
    network = {"delays": {"kind": "graph", "file": "input", **keys}}
    scenario = load_stored(
        tmp_path, text.encode(), {"network": network, "validators": {"count": 4}}
    )
    assert read_graph(scenario.network.delays).edges[first, second]["delay_ns"] == 7 * MS


def test_a_stored_first_edge_that_looks_like_a_header_stays_an_edge(tmp_path):
    text = b"# by hand\na b {'latency_ms': 7}\nc d {'latency_ms': 9}\n"
    network = {"delays": {"kind": "graph", "file": "input"}}
    sections = {"network": network, "validators": {"count": 4, "placement": ["a", "b"]}}
    edges = read_graph(load_stored(tmp_path, text, sections).network.delays).edges
    assert (edges["a", "b"]["delay_ns"], edges["c", "d"]["delay_ns"]) == (7 * MS, 9 * MS)


def test_a_copy_of_today_is_read_by_the_rules_of_today(tmp_path):
    sections = {"validators": {"file": "input"}}
    with pytest.raises(sim.ScenarioErrors, match="in thousands or millions"):
        load_stored(tmp_path, xlsx("stake", "0,"), sections, sim.scenario.model.FORMAT)


def test_an_earlier_scenario_with_nulls_has_the_digest_of_its_manifest_until_it_changes(tmp_path):
    file = tmp_path / "scenario.yaml"
    file.write_bytes(content := b"schema: creto-sim/3\nuntil: null\n")
    manifest = {"scenario": {"digest": "d"}, "scenario_sha256": hashlib.sha256(content).hexdigest()}
    (tmp_path / "manifest.json").write_text(json.dumps(manifest))
    assert digest_as_written(file) == "d"
    file.write_bytes(content + b"seed: 2\n")
    assert digest_as_written(file) != "d"


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    return unpacked("inputs_d34be446", tmp_path_factory.mktemp("inputs")) / "results"


def first_stake(scenario):
    return scenario.validators.roster.entries[0].stake


def first_delay_ms(scenario):
    (*_, delay_ns), *_ = read_graph(scenario.network.delays).edges(data="delay_ns")
    return delay_ns / MS


def peer_edges(scenario):
    edges = read_graph(scenario.consensus.dissemination.graph).edges
    return " ".join(sorted({"".join(sorted((a[-1], b[-1]))) for a, b in edges}))


PEERS = ["01 12 23", "01 02 03", "01 03 12 23", "02 12 13", "03 12 23"]
# The values are those that release 0.7 read at each point.
SWEPT = {
    "tables": (first_stake, [7000, 7 * 10**6]),
    "graphs": (first_delay_ms, [7, 9, 11, 7]),
    "sections": (first_delay_ms, [7, 9]),
    "plain_base": (peer_edges, PEERS),
    "guessed_base": (peer_edges, PEERS),
}


@pytest.mark.integration
@pytest.mark.parametrize("name", SWEPT)
def test_each_swept_file_keeps_its_values_also_when_it_is_saved_again(results, tmp_path, name):
    read, values = SWEPT[name]
    (folder,) = (results / name).iterdir()
    run = sim.open_run(folder)
    assert_files_are_read(run)
    assert [read(point.scenario) for point in run.scenario.points()] == values
    again = sim.run_study(run.scenario, tmp_path, workers=0, progress=False)
    stored = sim.load_scenario(again.path / "scenario.yaml")
    assert [read(point.scenario) for point in stored.points()] == values


@pytest.mark.parametrize(
    ("pattern", "delay_ms"),
    [
        ("twin/worst-*/scenario.yaml", 5),
        ("twin/worst-*/attack.yaml", 5),
        ("net/capacity-*/scenario.yaml", 7),
        ("net/capacity-*/trials/*/*b9b9bce9/scenario.yaml", 7),
    ],
)
def test_the_scenarios_in_a_search_folder_read_its_copies(results, pattern, delay_ms):
    (file,) = results.glob(pattern)
    scenario = sim.load_scenario(file)
    assert (first_stake(scenario), first_delay_ms(scenario)) == (7000, delay_ms)


@pytest.mark.integration
def test_a_search_with_input_files_opens_and_its_attack_still_halts_the_chain(results, tmp_path):
    (folder,) = results.glob("twin/worst-*")
    assert sim.open(folder).kind == "worst"
    assert sim.run(folder / "attack.yaml", tmp_path, progress=False).verdict == "met"
