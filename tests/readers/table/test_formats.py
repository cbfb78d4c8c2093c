"""Workbooks, JSON answers and data frames give the cells that a person sees, within the limits."""

from __future__ import annotations

import bz2
import gzip
import io
import json
import lzma
import pickle
import warnings
import zipfile
from collections.abc import Callable
from datetime import datetime, time, timedelta
from pathlib import Path
from typing import Any

import polars as pl
import pytest
import xlsxwriter
from typer.testing import CliRunner

from sim.cli.main import app
from sim.plots.figure import NotebookFigure
from sim.readers.table import formats as table_formats
from sim.readers.table import grid as table_grid
from sim.readers.validators.exports import recognise
from sim.settings.errors import ScenarioError
from sim.settings.input_files import frame_input
from sim.text import TextError


def grid(content: str | bytes, **keys: Any) -> table_grid.Grid:
    content = content.encode() if isinstance(content, str) else content
    return table_formats.grid_of(content, "t", known=len, **keys)


def workbook(fill: Callable[[Any, Any], object], **options: Any) -> bytes:
    with xlsxwriter.Workbook(content := io.BytesIO(), options) as book:
        sheet = book.add_worksheet()
        sheet.write_row(0, 0, ["a", "b", "c"])
        fill(sheet, lambda code: book.add_format({"num_format": code}))
    return content.getvalue()


def zipped(**parts: str) -> bytes:
    with zipfile.ZipFile(content := io.BytesIO(), "w") as archive:
        for name, text in parts.items():
            archive.writestr(name.replace("_", "."), text)
    return content.getvalue()


@pytest.mark.parametrize(
    ("value", "code", "text"),
    [
        (0.6, "0.0%", "60 %"),
        (0.07, 9, "7 %"),
        (0.12345, "0%", "12.3450 %"),
        (12.5, '0.0" %"', "12.5 %"),
        (12.54, '0.0 "ms"', "12.54 ms"),
        (12, r"General\ \m\s", "12 ms"),
        (1.6, '_("$"* #,##0.00_);[Red]("$"* #,##0.00)', "$1.6"),
        (1.6, "#,##0.00 [$€-407]", "1.6 €"),
        (50.1, "0.00°", "50.1"),
        (1.5e-7, "0.00E+00", "1.5e-07"),
        (datetime(2025, 3, 3, 8, 0, 1), "dd/mm/yy", "2025-03-03 08:00:01"),
        (datetime(2025, 3, 3, 8), "hh:mm", "2025-03-03 08:00:00"),
        (datetime(2025, 3, 3), 14, "2025-03-03"),
        (time(8, 5), "h:mm AM/PM", "08:05:00"),
        (26.25 / 24, "[h]:mm", "26:15:00"),
        (True, 0, "true"),
    ],
)
def test_a_formatted_cell_keeps_its_unit_and_its_digits(value: Any, code: Any, text: str) -> None:
    content = workbook(lambda sheet, form: sheet.write(1, 0, value, form(code)))
    assert grid(content).rows[1] == [text, "", ""]


@pytest.mark.parametrize("option", ["date_1904", "constant_memory"])
def test_other_epochs_and_inline_strings(option: str) -> None:
    def fill(sheet: Any, form: Any) -> None:
        sheet.write(1, 0, datetime(2025, 3, 3), form(14))
        sheet.write_rich_string(1, 1, "An", form(0), "vil")
        sheet.write_formula(1, 2, "=1+1", None, "")

    row = grid(workbook(fill, **{option: True})).rows[1]
    assert row == ["2025-03-03", "Anvil", "a formula without a stored value"]


def test_merged_text_labels_each_row_but_a_merged_number_is_not_counted_twice() -> None:
    def fill(sheet: Any, form: Any) -> None:
        sheet.merge_range("A2:A3", "Anvil")
        sheet.write_column("B2", ["x", "y", "z"])
        sheet.merge_range("C3:C4", 30, form(0))
        sheet.set_row(3, options={"hidden": True})

    read, merged = grid(workbook(fill)), "merged cells of 30"
    assert read.rows[1:] == [["Anvil", "x", ""], ["Anvil", "y", merged], ["", "z", merged]]
    assert read.remarks == ["merged cells apply to every row that they span"]


def test_a_far_cell_costs_no_memory() -> None:
    with pytest.raises(TextError, match="more than 1,000,000 rows"):
        grid(workbook(lambda sheet, _: sheet.write("XFD1048576", 1)))


def test_an_ods_workbook() -> None:
    def ods(repeats: int) -> bytes:
        return zipped(
            content_xml=f"""<d xmlns="t" xmlns:t="t"><body><spreadsheet><table t:name="A">
            <table-row><c t:number-columns-repeated="2"><p>a</p></c></table-row>
            <table-row t:number-rows-repeated="9"><c t:number-columns-repeated="999"/></table-row>
            <table-row><c t:number-rows-spanned="2"><p>An<span>vil</span></p></c>
              <c t:value-type="percentage" t:value="0.6"/></table-row>
            <table-row t:number-rows-repeated="{repeats}"><c/><c t:time-value="PT01H30M00S"/>
            </table-row></table></spreadsheet></body></d>"""
        )

    assert grid(ods(1)).rows == [["a", "a"], ["Anvil", "60 %"], ["Anvil", "01:30:00"]]
    assert grid(ods(1)).lines == [1, 11, 12]
    with pytest.raises(TextError, match="more than 1,000,000 rows"):
        grid(ods(10**9))


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
@pytest.mark.parametrize("is_answer", [False, True])
def test_a_genesis_is_found_in_any_wrapping(pack: Any, is_answer: bool) -> None:
    message = {
        "@type": "/cosmos.staking.v1beta1.MsgCreateValidator",
        "description": {"moniker": "ann"},
        "validator_address": "v1",
        "value": {"amount": "60"},
    }
    state = {
        "staking": {"params": {"max_validators": 100}, "validators": []},
        "genutil": {"gen_txs": [{"body": {"messages": [message, {"@type": "/MsgSend"}]}}]},
    }
    genesis = {"consensus_params": {"block": {}}, "app_state": state}
    text = json.dumps({"id": -1, "result": {"genesis": genesis}} if is_answer else genesis)
    read = grid(pack(text.encode()), recognise=recognise)
    assert read.rows == [["name", "stake", "address"], ["ann", "60", "v1"]]
    assert read.around["result.genesis." * is_answer + "app_state.staking.params.max_validators"]


def test_every_type_of_column_is_read_from_frames_and_from_parquet() -> None:
    frame = pl.DataFrame(
        {
            "nodes": [[1, 2]],
            "places": [[{"title": "Oregon", "id": "us-west1"}]],
            "at": [{"city": "Oslo", "down": timedelta(seconds=2)}],
            "kind": pl.Series(["slow"], dtype=pl.Categorical),
            "none": [None],
        }
    )
    header = ["nodes", "places", "at.city", "at.down", "kind", "none"]
    frame.write_parquet(stored := io.BytesIO())
    for content in (stored.getvalue(), frame_input(frame).content):
        assert list(map(list, grid(content).rows)) == [
            *(header, ["1, 2", "us-west1", "Oslo", "2000000 us", "slow", ""])
        ]
    objects = pl.DataFrame({"nodes": pl.Series([range(2)], dtype=pl.Object)})
    assert frame_input(objects).content == b'nodes\n"0, 1"\n'


@pytest.mark.parametrize(
    ("content", "kind"),
    [
        (zipped(load_csv="a,b"), r"ZIP archive \(load.csv\)"),
        (b"\n<!DOCTYPE html><table>", "HTML"),
        (gzip.compress(b'<?xml version="1.0"?><testResults>'), "XML"),
        (b"# ours\nvalidators:\n  - name: a\n    stake: 1\n", "YAML"),
        (b"# HELP up Whether it is up.\nup 1\n", "Prometheus scrape"),
    ],
    ids=range(5),
)
def test_a_format_that_is_not_read_is_named(content: bytes, kind: str) -> None:
    with pytest.raises(TextError, match=f"cannot read .*{kind}"):
        grid(content)


@pytest.mark.parametrize("pack", [bz2.compress, lzma.compress, pickle.dumps])
def test_any_other_binary_format_is_no_text(pack: Any) -> None:
    with pytest.raises(TextError, match="not UTF-8 text"):
        grid(pack(b"a,b"))


@pytest.mark.parametrize("kind", [pl.String, pl.Categorical, pl.Binary, pl.List(pl.String)])
def test_parquet_is_measured_unpacked(kind: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table_formats, "MAX_BYTES", 50_000)
    cell = ["x" * 1000] if kind.is_nested() else "x" * 1000
    pl.DataFrame({"a": [cell] * 100}).cast(kind).write_parquet(stored := io.BytesIO())
    with pytest.raises(TextError, match="when decompressed"):
        grid(stored.getvalue())


@pytest.mark.parametrize("row", [{"a": 1}, [1]])
def test_too_many_rows_of_json_are_refused(row: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table_grid, "MAX_ROWS", 10)
    assert len(grid(json.dumps([row] * 10)).rows) >= 10
    with pytest.raises(TextError, match="more than 10 rows"):
        grid(json.dumps([row] * 12))


def test_errors_are_ordered_by_the_lines_that_they_name() -> None:
    messages = ["v.csv:6:2: bad", "v.csv:10:2: bad", "v.csv: and 10 more errors"]
    errors = [ScenarioError("s.yaml", 3, 1, message) for message in reversed(messages)]
    assert [each.message for each in sorted(errors, key=ScenarioError.rank)] == messages


def test_regions_writes_no_formula(tmp_path: Path) -> None:
    rows = "".join(f"v{at},500000,=1+1,50.1,8.6\n" for at in range(4))
    (tmp_path / "v.csv").write_text(f"name,stake,city,latitude,longitude\n{rows}")
    (tmp_path / "s.yaml").write_text("validators: {file: v.csv}")
    result = CliRunner().invoke(app, ["regions", "--scenario", str(tmp_path / "s.yaml"), "--csv"])
    assert result.stdout.count("=1+1") == result.stdout.count("'=1+1") > 0


def test_a_name_that_the_font_lacks_gives_no_warning() -> None:
    figure = NotebookFigure()
    figure.text(0, 0, "节点")
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        figure.savefig(io.BytesIO(), format="png")
    assert not caught
