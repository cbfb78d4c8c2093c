"""A sheet means the same in ods as in xlsx, whatever its formats and the names of its parts."""

import io
import zipfile
from decimal import Decimal

import pytest
import xlsxwriter

from sim.readers.table.files import TableErrors, TableFile, read_table
from sim.readers.table.grid import UNCALCULATED
from sim.readers.table.workbooks import workbook_grid
from sim.settings.input_files import InputPath
from sim.settings.quantities import DURATION
from sim.text import TextError

SPACES = 'xmlns="urn:a" xmlns:a="urn:a" xmlns:calc="urn:calc"'


def zipped(parts):
    with zipfile.ZipFile(content := io.BytesIO(), "w") as archive:
        for name, text in parts.items():
            archive.writestr(name, text)
    return content.getvalue()


def xlsx(value=45, code="0", header="x", title=""):
    with xlsxwriter.Workbook(content := io.BytesIO()) as book:
        sheet = book.add_worksheet()
        sheet.write(0, 0, title)
        sheet.write_row(1, 0, ["name", header])
        sheet.write(2, 0, "ash")
        sheet.write(2, 1, value, book.add_format({"num_format": code}))
    return content.getvalue()


def ods(cell, styles="", *, shared="", columns="", row="", more=""):
    header = "<table-row><c><p>name</p></c><c><p>x</p></c></table-row>"
    rows = f"{columns}{header}<table-row {row}><c><p>ash</p></c>{cell}</table-row>"
    body = f'<body><spreadsheet><table a:name="A">{rows}</table>{more}</spreadsheet></body>'
    content = f"<d {SPACES}><automatic-styles>{styles}</automatic-styles>{body}</d>"
    styles_part = f"<d {SPACES}><styles>{shared}</styles></d>"
    return zipped({"content.xml": content, "styles.xml": styles_part})


def style(name, parts, kind="number"):
    of_cells = f'<style a:name="c{name}" a:family="table-cell" a:data-style-name="{name}"/>'
    return f'<{kind}-style a:name="{name}">{parts}</{kind}-style>{of_cells}'


def when(condition, name):
    return f'<map a:condition="value(){condition}" a:apply-style-name="{name}"/>'


def last_cell(content):
    return workbook_grid(content, None).rows[-1][-1]


MS = "<number/><text> ms</text>"
THOUSANDS = '<number a:display-factor="1000"/>'
STEPS = (
    style("M", '<number a:display-factor="1000000"/><text>M</text>')
    + style("K", f"{THOUSANDS}<text>K</text>")
    + style("N", "<number/>" + when("&gt;=1000000", "M") + when("&gt;=1000", "K"))
)
STEPS_CODE = '[>=1000000]0.0,,"M";[>=1000]0.0,"K";0'
DASH = style("Z", "<text>-</text>") + style("N", MS + when("=0", "Z"))
SIGNED = style("P", MS) + style("N", f"<text>(</text>{MS}<text>)</text>" + when("&gt;=0", "P"))
PRICE = "<currency-symbol>$</currency-symbol><number/><text>/h</text>"


@pytest.mark.parametrize(
    ("value", "code", "styles", "text"),
    [
        (45, '0" ms"', style("N", MS), "45 ms"),
        (2_500_000, STEPS_CODE, STEPS, "2.5 M"),
        (2_500, STEPS_CODE, STEPS, "2.5 K"),
        (25, STEPS_CODE, STEPS, "25"),
        (45, '[=0]"-";0" ms"', DASH, "45 ms"),
        (0, '[=0]"-";0" ms"', DASH, "0 ms"),
        (-3, '0" ms";\\(0" ms"\\)', SIGNED, "-3 ms"),
        (5, '[>9]0" s";\\(0\\);0" ms"', style("N", MS), "5 ms"),
        (2_500, "#,##0,", style("N", THOUSANDS), "2.5 thousand"),
        (2_500, "0,.0", style("N", THOUSANDS), "2.5 thousand"),
        (2_500, "#,##0", style("N", "<number/>"), "2500"),
        (0.6, "0 %", style("N", "<number/><text> %</text>", "percentage"), "60%"),
        (0.6, '0.0" %"', style("N", "<number/><text> %</text>"), "0.6 %"),
        (1.5, '$0.00"/h"', style("N", PRICE, "currency"), "$1.5 /h"),
        (0.25, "hh:mm", style("N", "<hours/><text>:</text><minutes/>", "time"), "06:00:00"),
        (1, '"yes";"no"', style("N", "<text>yes</text>"), "1"),
    ],
    ids=range(16),
)
def test_both_formats_show_a_number_alike(value, code, styles, text):
    cell = f'<c a:style-name="cN" a:value-type="float" a:value="{value}"/>'
    assert last_cell(xlsx(value, code)) == text
    assert last_cell(ods(cell, styles)) == text


def test_a_cell_of_ods_inherits_its_format():
    cell = '<c a:value-type="float" a:value="45"/>'
    child = '<style a:name="own" a:family="table-cell" a:parent-style-name="cN"/>'
    shared = style("N", MS)
    columns = '<table-column/><table-column a:default-cell-style-name="own"/>'
    assert last_cell(ods(cell, child, shared=shared, columns=columns)) == "45 ms"
    assert last_cell(ods(cell, shared, row='a:default-cell-style-name="cN"')) == "45 ms"
    plain = cell.replace("<c", '<c a:style-name="Default"')
    assert last_cell(ods(plain, child, shared=shared, columns=columns)) == "45"


@pytest.mark.parametrize(
    ("cell", "text"),
    [
        ('<c a:value-type="boolean" a:boolean-value="true"><p>WAHR</p></c>', "true"),
        ('<c calc:value-type="error" a:value-type="string"><p>#DIV/0!</p></c>', ""),
        ('<c a:formula="of:=1+1"/>', "a formula without a stored value"),
        ('<c a:date-value="2025-03-03T08:00:01"><p>3.3.25</p></c>', "2025-03-03 08:00:01"),
        ('<c a:time-value="P1DT2H15M"/>', "26:15:00"),
        ("<c><p>New<s/>York<annotation><p>a note</p></annotation></p></c>", "New York"),
        ('<c a:value-type="currency" a:currency="EUR" a:value="2"/>', "2 EUR"),
    ],
    ids=range(7),
)
def test_other_cells_of_ods_are_read_as_in_xlsx(cell, text):
    assert last_cell(ods(cell)) == text


def test_hidden_sheets_and_rows_of_ods_are_treated_as_in_xlsx():
    hidden = '<style a:name="t" a:family="table"><table-properties a:display="false"/></style>'
    cells = "<table-row><c><p>old</p></c><c><p>data</p></c></table-row>"
    more = f'<table a:name="B" a:style-name="t">{cells}</table>'
    content = ods("<c><p>new</p></c>", hidden, row='a:visibility="filter"', more=more)
    assert last_cell(content) == "new"
    assert workbook_grid(content, None).remarks == ["1 hidden row included"]
    assert workbook_grid(content, "B").rows == [["old", "data"]]


def table_of(content, folder, **keys):
    (folder / "t.xlsx").write_bytes(content)
    return read_table(TableFile(file=str(folder / "t.xlsx"), **keys), {"name": ("name",)})


@pytest.mark.parametrize(
    ("header", "code", "units", "how"),
    [
        ("tps (thousands)", "#,##0,", None, "as displayed"),
        ("stake (M)", "0.0,,", None, "as displayed"),
        ("tps", "#,##0,", None, "as stored"),
        ("tps", "#,##0,", {"tps": "thousands"}, "as stored"),
        ("tps (thousands)", '#,##0,"K"', None, ""),
    ],
)
def test_a_number_in_thousands_is_not_multiplied_again(header, code, units, how, tmp_path):
    table = table_of(xlsx(4_500_000, code, header), tmp_path, units=units)
    assert table.decimals(header) == [Decimal(4_500_000)]
    assert [how in remark for remark in table.remarks] == [True] * bool(how)


@pytest.mark.parametrize(("header", "title"), [("rtt (ms)", ""), ("Tokyo", "RTT in ms")])
def test_a_unit_above_scaled_numbers_is_that_of_the_shown_ones(header, title, tmp_path):
    table = table_of(xlsx(45_000, "0.0,", header, title), tmp_path)
    assert table.amounts(header, DURATION, default=table.title).tolist() == [45e6]


def repacked(rename=lambda name: name, replaced=()):
    parts = {}
    with zipfile.ZipFile(io.BytesIO(xlsx(45, '0" ms"'))) as archive:
        for name in archive.namelist():
            text = archive.read(name).decode()
            for old, new in replaced:
                text = text.replace(old, new)
            parts[rename(name)] = text
    return zipped(parts)


LAYOUTS = {
    "at the root": (lambda name: name.removeprefix("xl/"), [('"xl/', '"')]),
    "another name": (lambda name: name.replace("workbook", "b"), [("workbook.xml", "b.xml")]),
    "capitals": (lambda name: name.replace("shared", "Shared"), []),
    "backslashes": (lambda name: name.replace("/", "\\"), []),
    "absolute": (str, [('"worksheets/', '"/xl/worksheets/')]),
    "absolute without a slash": (str, [('"worksheets/', '"xl/worksheets/')]),
    "above": (lambda name: name.replace("xl/worksheets", "a b"), [('"worksheets', '"../a%20b')]),
    "no root": (lambda name: name.replace("_rels/.rels", "other"), []),
    "an empty style": (str, [('<c r="A3"', '<c s="" r="A3"'), ('numFmtId="0"', 'numFmtId=""')]),
}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_parts_are_found_through_their_relationships(layout):
    assert workbook_grid(repacked(*LAYOUTS[layout]), None).rows == [["name", "x"], ["ash", "45 ms"]]


def test_what_is_no_readable_workbook_is_named():
    root = '<R><R Type="a/officeDocument" Target="word/document.xml"/></R>'
    manifest = f"<m {SPACES}><entry><encryption-data/></entry></m>"
    causes = {
        "an Office document": zipped({"_rels/.rels": root, "word/document.xml": "<document/>"}),
        "an xlsb workbook": zipped({"xl/workbook.bin": ""}),
        "password-protected": zipped({"content.xml": "?", "META-INF/manifest.xml": manifest}),
        "`xl/worksheets/sheet1.xml` is missing": repacked(lambda n: n.replace("sheet1", "s")),
    }
    for cause, content in causes.items():
        with pytest.raises(TextError, match=cause):
            workbook_grid(content, None)


def with_formula(write, replaced=(b"", b"")):
    """Return a workbook of XlsxWriter with a formula, after one replacement in all its parts."""
    with xlsxwriter.Workbook(content := io.BytesIO()) as book:
        sheet = book.add_worksheet()
        for at, row in enumerate([["name", "rtt_ms", "note"], ["ash", 1, "x"], ["box", 2, "y"]]):
            sheet.write_row(at, 0, row)
        write(sheet)
    with zipfile.ZipFile(content) as old:
        return zipped({name: old.read(name).replace(*replaced) for name in old.namelist()})


def names_and_rtts(content, **keys):
    path = InputPath("book")
    path.content = content
    table = read_table(TableFile(file=path, **keys), {"name": ["name"], "rtt": ["rtt"]})
    found = table.texts(table.need("name")), table.quantities(table.need("rtt"), DURATION)
    table.check()
    return found


@pytest.mark.parametrize(
    ("write", "keys", "place"),
    [
        (lambda sheet: sheet.write("B3", "=B2*4"), {}, "3:2"),
        (lambda sheet: sheet.write_formula("B3", "=B2*4", None, ""), {}, "3:2"),
        (lambda sheet: sheet.write("A3", '=A2&"2"'), {}, "3:1"),
        (lambda sheet: sheet.write_array_formula("B2:B3", "{=D2:D3}"), {}, "3:2"),
        (lambda sheet: sheet.write("C3", "=C2"), {"where": (("note", ("not x",)),)}, "3:3"),
        (lambda sheet: sheet.write("C1", "=D1"), {}, "header of column 3"),
    ],
    ids=range(6),
)
def test_a_formula_that_was_never_calculated_is_refused_where_it_is_needed(write, keys, place):
    with pytest.raises(TableErrors, match=f"{place}: .*no calculated value; recalculate"):
        names_and_rtts(with_formula(write), **keys)


def test_formulas_with_results_and_those_that_are_not_needed_are_accepted():
    def write(sheet):
        sheet.write_formula("B3", "=B2*4", None, 4)
        sheet.write("C3", "=C2")
        sheet.write_row("A4", ["Total", "=SUM(B2:B3)"])

    assert names_and_rtts(with_formula(write)) == (["ash", "box"], [10**6, 4 * 10**6])
    saved = with_formula(lambda sheet: sheet.write("B3", "=B2-1"), (b'fullCalcOnLoad="1"', b""))
    assert names_and_rtts(saved)[1] == [10**6, 0]


@pytest.mark.parametrize(
    ("rest", "text"),
    [
        ('a:value-type="float" a:value="0"/>', UNCALCULATED),
        ('a:value-type="float"><p/></c>', UNCALCULATED),
        ('a:value-type="string"/>', UNCALCULATED),
        ('a:value-type="float" a:value="0"><p>0</p></c>', "0"),
        ('a:value-type="float" a:value="4"/>', "4"),
    ],
)
def test_a_formula_of_ods_needs_a_result(rest, text):
    assert last_cell(ods(f'<c a:formula="of:=[.A1]" {rest}')) == text
