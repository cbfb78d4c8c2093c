"""Figures and tables of studies, as they go into a paper."""

from __future__ import annotations

import subprocess

import numpy as np
import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.card import TextTable
from sim.analysis.formatting import class_names
from sim.analysis.markup.latex_text import latex_text
from sim.analysis.markup.tables import latex_table, markdown_table
from sim.cli.main import app
from sim.record.folder.runs import RunError
from tests.support.programs import program

PROTOCOLS = ["simplex", "hotstuff", "pbft"]
METRIC = "block_latency_p50"


@pytest.fixture(scope="module")
def study(tmp_path_factory: pytest.TempPathFactory) -> sim.Result:
    network = sim.load_scenario(
        {
            "duration": "500 ms",
            "protocol": {"kind": "simplex"},
            "validators": {"count": 4},
            "signatures": {"kind": "ed25519"},
        }
    )
    grid = {"validators.count": [4, 7], "protocol.kind": PROTOCOLS}
    out = tmp_path_factory.mktemp("papers")
    return sim.sweep(network, grid, replicates=2, workers=0, progress=False, out=out)


@pytest.mark.integration
def test_numbers_lie_on_the_x_axis_and_protocols_are_series(study: sim.Result) -> None:
    axes = study.plot(METRIC).axes[0]
    assert axes.get_xlabel().startswith("number of validators")
    curves = [line for line in axes.lines if line.get_linestyle() == "-"]
    assert [line.get_label() for line in curves] == PROTOCOLS
    grid = study.plot(METRIC, kind="heat_map").axes[0]
    assert (grid.get_xlabel(), grid.get_ylabel()) == ("number of validators", "protocol kind")


@pytest.mark.integration
@pytest.mark.parametrize("chosen", [{"x": "protocol.kind"}, {"series": "count"}])
def test_no_line_joins_names(study: sim.Result, chosen: dict[str, str]) -> None:
    axes = study.plot(METRIC, x=chosen.get("x"), series=chosen.get("series")).axes[0]
    assert [label.get_text() for label in axes.get_xticklabels()] == PROTOCOLS
    assert {line.get_linestyle() for line in axes.lines} == {"None"}
    means = study.means([METRIC])
    assert np.allclose(axes.lines[1].get_ydata(), means["mean"][3:].to_numpy() * 1e3)


@pytest.mark.integration
def test_a_wrong_axis_is_refused(study: sim.Result) -> None:
    with pytest.raises(RunError, match=r"does not name one axis.*validators\.count"):
        study.plot(METRIC, x="validator.count")
    with pytest.raises(RunError, match="both name"):
        study.plot(METRIC, x="count", series="validators.count")
    with pytest.raises(RunError, match="apply only to the curves"):
        study.plot("latency", x="count")


def test_classes_are_labelled_by_their_names() -> None:
    texts = ["my dir/a.py:Fast", "pack.mod:Slow", "{kind: own/b.py:Dag, n: 3}", "az:uksouth"]
    assert class_names(texts) == ["Fast", "Slow", "{kind: Dag, n: 3}", "az:uksouth"]
    assert class_names(["a.py:P", "b.py:P", "a.py:P"]) == ["P (a)", "P (b)", "P (a)"]


@pytest.mark.integration
def test_a_table_has_the_means_with_their_units_and_intervals(study: sim.Result) -> None:
    head, _, first, *_ = study.to_markdown([METRIC]).splitlines()
    assert head == "| number of validators | protocol kind | runs | median block latency (ms) |"
    *labels, cell = first.strip("| ").split(" | ")
    assert labels == ["4", "simplex", "2"]
    shown, reach = map(float, cell.split(" ± "))
    mean = study.means([METRIC]).row(0, named=True)
    wanted_ms = 1e3 * (mean["upper"] - mean["mean"])
    assert shown == pytest.approx(1e3 * mean["mean"], abs=reach / 10)
    assert wanted_ms <= reach <= 1.1 * wanted_ms
    latex_cell = cell.replace("±", r"$\pm$")
    assert rf"4 & simplex & 2 & {latex_cell} \\" in study.to_latex([METRIC])


@pytest.mark.integration
def test_the_commands_print_the_same_tables(study: sim.Result) -> None:
    folder = str(study.path)
    shown = CliRunner().invoke(app, ["show", folder, "--latex", "--metric", METRIC])
    assert shown.stdout == study.to_latex([METRIC])
    compared = CliRunner().invoke(app, ["compare", folder, folder, "--markdown"])
    assert compared.stdout == sim.compare(study, study).to_markdown()
    assert CliRunner().invoke(app, ["show", folder, "--latex", "--csv"]).exit_code == 2


def test_users_text_stays_text() -> None:
    table = TextTable(["a", "b"], [["[x] \\input{y} 5% a_b --\n$|<b>", "-1"]], title="#1 & ~")
    latex = latex_table(table)
    assert r"\caption{\#1 \& \textasciitilde{}.}" in latex
    assert (
        r"{[}x{]} \textbackslash{}input\{y\} 5\% a\_b -{}- \$\textbar{}\textless{}b\textgreater{}"
        r" & $-$1 \\"
    ) in latex
    assert markdown_table(table).splitlines()[2] == r"| \[x\] \\input{y} 5% a\_b -- \$\|\<b> | -1 |"


def test_what_researchers_write_becomes_latex() -> None:
    assert latex_text("Δ ≤ 2µs → n²") == (
        r"$\Delta$ $\leq$ 2$\mu$s $\rightarrow$ n\textsuperscript{2}"
    )
    assert latex_text("Erdős—Zu\u0308rich") == r"Erd\H{o}s\textemdash{}Z\"{u}rich"
    latex = latex_table(TextTable(["中"], [["1"]]))
    assert "{[}U+4E2D{]}" in latex
    assert "use LuaLaTeX or XeLaTeX" in latex


@pytest.mark.slow
def test_a_table_compiles_whatever_its_characters(tmp_path) -> None:
    blocks = [(0x20, 0x530), (0x1E00, 0x2400), (0x27E0, 0x2800), (0x2A70, 0x2AB8)]
    text = "".join(chr(code) for block in blocks for code in range(*block)) + "中한🙂"
    heads = ["[a] very long head *with Δ ≤ é [and] more", "median commit latency of the EU (µs)"]
    tables = [
        TextTable(heads, [[text[at : at + 200], "-1 ± 2"]], title=text[at : at + 200])
        for at in range(0, len(text), 200)
    ]
    body = "\\clearpage\n".join(map(latex_table, tables))
    source = f"\\documentclass{{article}}\\begin{{document}}\n{body}\\end{{document}}\n"
    (tmp_path / "t.tex").write_text(source, encoding="utf-8")
    command = [program("pdflatex"), "-interaction=nonstopmode", "-halt-on-error", "t.tex"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, check=False)
    assert done.returncode == 0, done.stdout[-800:]
    assert b"Missing character" not in (tmp_path / "t.log").read_bytes()


@pytest.fixture(scope="module", params=[1, 2])
def starved(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> sim.Result:
    """A sweep of three settings, in which blocks of one transaction leave only lower bounds."""
    network = {
        "duration": "2 s",
        "validators": {"count": 4},
        "network": {"delays": {"kind": "constant", "delay": "80 ms"}},
        "signatures": {"kind": "ed25519"},
        "clients": {"rate": "200 /s"},
    }
    grid = {
        "protocol": [{"kind": "simplex"}, {"kind": "pbft", "checkpoint_interval": 1_000}],
        "consensus.max_block_transactions": [900, 1, 800],
        "clients.size": ["1 kB", "100 B"],
    }
    out = tmp_path_factory.mktemp("starved")
    return sim.sweep(network, grid, replicates=request.param, workers=0, progress=False, out=out)


def texts_of(labels: list) -> list[str]:
    return [" ".join(label.get_text().split()) for label in labels]


@pytest.mark.integration
def test_a_lower_bound_is_drawn_as_no_value(starved: sim.Result) -> None:
    axes = starved.plot("commit_latency_p50").axes[0]
    curves = [line.get_ydata() for line in axes.lines if line.get_marker() in ("o", "s")]
    assert np.isnan(curves).tolist() == [[True, False, False]] * 2
    arrows = [line.get_ydata()[1] for line in axes.lines if line.get_linestyle() == ":"]
    assert arrows == [axes.get_ylim()[1]] * 2

    grid = starved.plot("commit_latency_p50", kind="heat_map").axes[0]
    assert texts_of(grid.get_xticklabels()) == ["1", "800", "900"]
    assert grid.images[0].get_array().mask.tolist() == [[True, False, False]] * 2
    assert [text.startswith("> ") for text in texts_of(grid.texts)] == [True, False, False] * 2

    for kind, values in (("differences", 7), ("replicates", 8)):
        lines = starved.plot("commit_latency_p50", kind=kind).axes[0].lines
        assert sum(line.get_marker() == "o" for line in lines) == values
        assert sum(line.get_linestyle() == ":" for line in lines) == 4


@pytest.mark.slow
def test_labels_tell_points_apart_and_fit_the_figure(starved: sim.Result) -> None:
    for kind in ("curves", "heat_map", "differences", "replicates"):
        figure = starved.plot("commit_latency_p50", kind=kind)
        figure.draw_without_rendering()
        drawn = figure.get_tightbbox()
        assert min(drawn.min) >= 0, kind
        assert (drawn.max <= figure.get_size_inches()).all(), kind
    labels = texts_of(figure.axes[0].get_yticklabels())
    assert (labels[0], len(set(labels))) == ("simplex; 900; 1 kB", 12)


@pytest.mark.integration
def test_a_point_chooses_the_slice(starved: sim.Result) -> None:
    axes = starved.plot("commit_latency_p50", point=1).axes[0]
    assert axes.get_title("left").endswith("(clients size 100 B)")
    means_s = starved.means(["commit_latency_p50"])["mean"].to_numpy()
    assert np.allclose(axes.lines[0].get_ydata()[1:], means_s[[5, 1]], rtol=1e-9, atol=0)
    with pytest.raises(RunError, match="no point 12; the last is 11"):
        starved.plot("commit_latency_p50", point=12)


@pytest.mark.integration
def test_a_report_names_points_as_the_figures_do(starved: sim.Result, monkeypatch) -> None:
    monkeypatch.setattr("sim.export.report.page.can_draw", lambda: False)
    page = starved.report().read_text(encoding="utf-8")
    assert "of point 2 (protocol simplex, max_block_transactions 1, size 1 kB)" in page
    assert "(protocol {kind" not in page
