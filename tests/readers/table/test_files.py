"""The reader of tables gives the same values for every way of saving one, or names the cause."""

from __future__ import annotations

import gzip
import io
import json
import zipfile
from datetime import timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

import polars as pl
import pytest
import xlsxwriter

from sim.inputs.cache import remembered
from sim.inputs.errors import TableErrors
from sim.inputs.source import TableFile
from sim.inputs.units import header_unit
from sim.readers.table import formats as table_formats
from sim.readers.table import grid as table_grid
from sim.readers.table.files import CellTable, read_table
from sim.settings.input_files import frame_input
from sim.settings.quantities import BANDWIDTH, DURATION, RATE

ROLES = {"city": ("city", "place"), "stake": ("stake", "power"), "rtt": ("rtt",)}
CITIES, STAKES = ["São Paulo", "a, b"], [Decimal("1234.5"), Decimal(7)]
CLEAN = 'city,stake\nSão Paulo,1234.5\n"a, b",7\n'
RECORDS = [{"city": "São Paulo", "stake": 1234.5}, {"city": "a, b", "stake": "7"}]
FRAME = pl.DataFrame({"city": CITIES, "stake": [1234.5, 7.0]})


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def table(content: str | bytes, **keys: Any) -> CellTable:
    Path("t.csv").write_bytes(content.encode() if isinstance(content, str) else content)
    return read_table(TableFile(file="t.csv", **keys), ROLES, within=("validators",))


def stakes(content: str | bytes, **keys: Any) -> list[Decimal | None]:
    read = table(content, **keys)
    values = read.decimals(read.need("stake"))
    read.check()
    return values


def workbook(**sheets: list[list[Any]]) -> bytes:
    content = io.BytesIO()
    with xlsxwriter.Workbook(content) as book:
        for name, rows in sheets.items():
            sheet = book.add_worksheet(name)
            for at, row in enumerate(rows):
                sheet.write_row(at, 0, row)
    return content.getvalue()


def parquet() -> bytes:
    FRAME.write_parquet(content := io.BytesIO())
    return content.getvalue()


SAVED = {
    "clean": CLEAN,
    "windows": ("\ufeff" + CLEAN.replace("\n", "\r\n")),
    "unicode text": "city\tstake\r\nSão Paulo\t1234.5\r\na, b\t7".encode("utf-16"),
    "german": "Bericht, Q3;\n;\nCITY ;Stake (SUI)\nSão Paulo;1.234,5\n;\na, b;7\nSumme;1.241,5\n",
    "french": "sep=;\ncity;stake\nSa\u0303o\u00a0Paulo;1\u202f234,5\na, b;7\n",
    "typed": '# Exported: 2024\nstake, city,\n"1,234.5", São Paulo ,\n7e0, "a, b" ,\n',
    "coloured": CLEAN.replace("São Paulo", "\x1b[32mSão Paulo\x1b[0m"),
    "two headers": "Place,Values\ncity,stake\n,-\n" + CLEAN.partition("\n")[2],
    "markdown": "```\n| city | stake |\n|---|--:|\n| São Paulo | 1234.5 |\n| a, b | 7 |\n```\n",
    "gzip": gzip.compress(CLEAN.encode()),
    "records": json.dumps(RECORDS),
    "lines": "\n".join(map(json.dumps, RECORDS)),
    "nested": json.dumps({"result": {"peers": [1], "validators": RECORDS}}),
    "columns": json.dumps(FRAME.to_dict(as_series=False)),
    "parquet": parquet(),
    "xlsx": workbook(
        Data=[["Title"], [], FRAME.columns, *map(list, FRAME.rows())], Notes=[["A note"]]
    ),
}


@pytest.mark.parametrize("form", SAVED)
def test_every_form_of_a_table_gives_the_same_values(form: str) -> None:
    read = table(SAVED[form])
    assert read.texts(read.need("city")) == CITIES
    assert read.decimals(read.need("stake")) == STAKES
    assert read.others() == []
    read.check()


def test_a_data_frame_is_a_file_named_for_its_content() -> None:
    file = frame_input(FRAME)
    assert file == frame_input(FRAME.lazy()) != frame_input(FRAME.head(1))
    assert read_table(TableFile(file=file), ROLES).decimals("stake") == STAKES


def test_numbers_keep_all_their_digits() -> None:
    assert stakes('[{"stake": 13827530980098949}]') == [13827530980098949]
    assert stakes("stake\n13827530980098949.25\nn/a\n") == [Decimal("13827530980098949.25"), None]
    assert stakes(workbook(A=[["stake"], [1.25e-10]])) == [Decimal("1.25e-10")]


@pytest.mark.parametrize("unit", ["ms", "us", "ns"])
def test_durations_and_bytes_are_read_from_parquet_and_from_frames(unit: Any) -> None:
    rtt = pl.Series([timedelta(milliseconds=1500), timedelta(minutes=2)], dtype=pl.Duration(unit))
    frame = FRAME.with_columns(rtt=rtt, hash=pl.Series([b"\xff\x00", None]))
    frame = frame.with_columns(pl.col("stake").cast(pl.String).cast(pl.Binary))
    frame.write_parquet(stored := io.BytesIO())
    for content in (stored.getvalue(), frame_input(frame).content):
        assert stakes(content) == STAKES
        assert table(content).amounts("rtt", DURATION).tolist() == [1.5e9, 120e9]


@pytest.mark.parametrize("error", ["#DIV/0!", "#N/A", "#SPILL!", "#CALC!", "#FIELD!"])
@pytest.mark.parametrize("formula", ["", "<f>A1/0</f>", '<f t="shared" si="0"/>'])
def test_any_error_in_a_workbook_is_a_missing_value(error: str, formula: str) -> None:
    sound = workbook(A=[["city", "stake"], ["a", 77], ["b", 5]])
    cell = f' t="e" vm="1">{formula}<v>{error}</v>'.encode()
    with (
        zipfile.ZipFile(io.BytesIO(sound)) as old,
        zipfile.ZipFile(new := io.BytesIO(), "w") as out,
    ):
        for name in old.namelist():
            out.writestr(name, old.read(name).replace(b"><v>77</v>", cell))
    grid = table_formats.grid_of(new.getvalue(), "t", known=len)
    assert grid.rows == [["city", "stake"], ["a", "#N/A"], ["b", "5"]]


def test_only_text_in_a_workbook_can_have_thousands_points() -> None:
    assert stakes(workbook(A=[["stake"], [14.905]])) == [Decimal("14.905")]
    with pytest.raises(TableErrors, match="is ambiguous"):
        stakes(workbook(A=[["stake"], ["14.905"]]))


@pytest.mark.parametrize(
    ("content", "said", "keys", "right"),
    [
        ("city;stake\na;1,234\n", "t.csv:2:2: .* `decimal: comma`", {"decimal": "point"}, 1234),
        ("city;stake\na;1.234\n", "is ambiguous", {"decimal": "comma"}, 1234),
        ("city,tokens\na,5\n", "`columns: {stake: HEADER}`", {"columns": {"stake": "Tokens"}}, 5),
        ("stake (a),stake (b)\n1,2\n", "could be", {"columns": {"stake": "stake (b)"}}, 2),
        ("city,stake\nGenève,3\n".encode("cp1252"), "`encoding", {"encoding": "Windows-1252"}, 3),
        (workbook(A=[["stake"], [1]], B=[["stake"], [2]]), "with `sheet`", {"sheet": "B"}, 2),
        ('{"a": [{"stake": 1}], "b": [{"stake": 2}]}', "with `sheet`", {"sheet": "b"}, 2),
    ],
    ids=["comma", "point", "no column", "two columns", "code page", "sheets", "keys"],
)
def test_a_doubt_is_refused_with_the_key_that_settles_it(
    content: str | bytes, said: str, keys: dict[str, Any], right: int
) -> None:
    with pytest.raises(TableErrors, match=said):
        stakes(content)
    assert stakes(content, **keys) == [right]


def test_other_numbers_settle_the_decimal_mark() -> None:
    assert stakes("city;stake\na;1,234\nb;0,5\n") == [Decimal("1.234"), Decimal("0.5")]
    assert stakes("stake;rtt\n1.234;0,5\n") == [1234]
    assert stakes('city,stake\na,"1,234"\nb,"1,000,000"\n') == [1234, 10**6]
    assert stakes("city,stake\na,1.234\n") == [Decimal("1.234")]


def test_all_bad_cells_are_reported_at_their_lines() -> None:
    with pytest.raises(TableErrors) as raised:
        stakes('Title\n\ncity,stake\n"two\nlines",about 5\n\nb,inf\nc,1,5\nd,#DIV/0!\ne,5 ms\n')
    assert [(e.line, e.column) for e in raised.value.errors] == [
        *((4, 2), (7, 2), (8, 3), (9, 2), (10, 2))
    ]
    with pytest.raises(TableErrors, match="and 80 more errors"):
        stakes("city,stake\n" + "a,x\n" * 100)


@pytest.mark.parametrize(
    ("content", "said"),
    [
        ("", "is empty"),
        ("city,stake\n", "no rows"),
        ('city,stake\n"a,1\nb,2\n', "t.csv:2:1: a quote"),
        ("stake,stake\n1,2\n", "2 columns are named"),
        ('[{"stake": 1},]', "a comma after the last item"),
        ('[{"stake": 1, "stake": 2}]', "duplicate key `stake`"),
        ('[{"stake": "x"}]', "row 1, column `stake`: `x` is not a number"),
        ("[" * 100_000, "nested too deeply"),
        (gzip.compress(CLEAN.encode())[:-9], "corrupt"),
        (parquet()[:-20], "cannot read this Parquet file"),
        (workbook(A=[["stake"]])[:-40], "workbook or ZIP archive is corrupt"),
        (b"%PDF-1.7\n%\xe2\xe3", "not UTF-8 text"),
        ("stake" + ",a" * 3000, "more than 2,048 columns"),
    ],
    ids=range(13),
)
def test_a_broken_file_gets_its_cause(content: str | bytes, said: str) -> None:
    with pytest.raises(TableErrors, match=said):
        stakes(content)


def test_limits_hold_for_unpacked_files(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table_formats, "MAX_BYTES", 20)
    with pytest.raises(TableErrors, match="when decompressed"):
        table(gzip.compress(CLEAN.encode()))
    monkeypatch.setattr(table_grid, "MAX_ROWS", 1)
    with pytest.raises(TableErrors, match="more than 1 rows"):
        table(parquet())


@pytest.mark.parametrize(
    "content",
    ["rtt_ms\n1.5\n", "RTT [s]\n0.0015\n", "rttMs\n1.5\n", "rtt\n1500 µs\n", "a,rtt\n,ms\nb,1.5\n"],
)
def test_units_come_from_cells_and_headers(content: str) -> None:
    read = table(content)
    assert read.quantities(read.need("rtt"), DURATION) == [1_500_000]
    read.check()


def test_a_unit_is_never_guessed() -> None:
    read = table("rtt\n5\n")
    assert read.quantities("rtt", DURATION, "us") == [5_000]
    assert read.quantities("rtt", DURATION, key="unit") == [None]
    with pytest.raises(TableErrors, match="add `unit: ms`"):
        read.check()
    assert header_unit("rtt_min", DURATION) is None
    assert header_unit("bandwidth_mbps", BANDWIDTH) == "Mbit/s"
    assert header_unit("bandwidth (MBps)", BANDWIDTH) is None
    assert header_unit("requests per minute", RATE) == "/min"


def test_a_file_is_read_again_only_when_it_has_changed() -> None:
    read, source = remembered(lambda source: read_table(source, ROLES)), TableFile(file="t.csv")
    table(CLEAN)
    assert read(source) is read(source)
    table(CLEAN + "c,1\n")
    assert len(read(source)) == 3
