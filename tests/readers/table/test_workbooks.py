"""A sheet means the same in ods as in xlsx, whatever the formats of its numbers."""

import io
import zipfile

import openpyxl
import pytest
import xlsxwriter

from sim.inputs.errors import TableErrors
from sim.inputs.source import TableFile
from sim.readers.table.files import read_table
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


def ods(cell, styles="", *, more=""):
    header = "<table-row><c><p>name</p></c><c><p>x</p></c></table-row>"
    rows = f"{header}<table-row><c><p>ash</p></c>{cell}</table-row>"
    body = f'<body><spreadsheet><table a:name="A">{rows}</table>{more}</spreadsheet></body>'
    content = f"<d {SPACES}><automatic-styles>{styles}</automatic-styles>{body}</d>"
    return zipped({"content.xml": content})


def last_cell(content):
    return workbook_grid(content, None).rows[-1][-1]


@pytest.mark.parametrize(
    ("value", "code", "shown", "text"),
    [
        (45.25, '0" ms"', "45 ms", "45.25 ms"),
        (45, '[=0]"-";0" ms"', "45 ms", "45 ms"),
        (-3, '0" ms";\\(0" ms"\\)', "(3 ms)", "-3 ms"),
        (2_500, "#,##0", "2,500", "2500"),
        (0.6, '0.0" %"', "0,6 %", "0.6 %"),
        (1.5, '$0.00"/h"', "$1.50/h", "$1.5 /h"),
        (1, '"yes";"no"', "yes", "1"),
    ],
    ids=range(7),
)
def test_both_formats_show_a_number_alike(value, code, shown, text):
    assert last_cell(xlsx(value, code)) == text
    assert last_cell(ods(f'<c a:value-type="float" a:value="{value}"><p>{shown}</p></c>')) == text


@pytest.mark.parametrize(
    ("cell", "text"),
    [
        ('<c a:value-type="boolean" a:boolean-value="true"><p>WAHR</p></c>', "true"),
        ('<c calc:value-type="error" a:value-type="string"><p>#DIV/0!</p></c>', "#N/A"),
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


def test_hidden_sheets_of_ods_are_treated_as_in_xlsx():
    hidden = '<style a:name="t" a:family="table"><table-properties a:display="false"/></style>'
    cells = "<table-row><c><p>old</p></c><c><p>data</p></c></table-row>"
    more = f'<table a:name="B" a:style-name="t">{cells}</table>'
    content = ods("<c><p>new</p></c>", hidden, more=more)
    assert last_cell(content) == "new"
    assert workbook_grid(content, "B").rows == [["old", "data"]]


def test_a_scaled_number_with_a_sign_is_read_as_shown():
    assert last_cell(xlsx(1_250_000, '0.0,,"M"')) == "1.25 M"


@pytest.mark.parametrize("code", ["#,##0,", '[<1000]0;0.0,"K"'])
def test_a_number_that_is_shown_in_thousands_is_refused(code):
    with pytest.raises(TableErrors, match=r"3:2: .* change the format to General"):
        names_and_rtts(xlsx(45_000, code, "rtt (ms)"))


def test_what_is_no_readable_workbook_is_named():
    causes = {
        "ZIP archive .word/document.xml": zipped({"word/document.xml": "<document/>"}),
        "password-protected": zipped({"content.xml": "?"}),
        "in thousands or millions": ods("<c/>", '<s><number a:display-factor="1000"/></s>'),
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


def test_a_value_that_a_merged_range_hides_is_not_read():
    def write(sheet):
        sheet.merge_range("B2:C2", "shown")
        sheet.write("C2", "hidden")

    assert workbook_grid(with_formula(write), None).rows[1] == ["ash", "shown", ""]


def test_a_far_cell_with_nothing_but_a_format_is_ignored():
    book = openpyxl.Workbook()
    book.active.append(["name", "stake"])
    book.active["XFD1000000"].number_format = "0.0"
    book.save(written := io.BytesIO())
    assert workbook_grid(written.getvalue(), None).rows == [["name", "stake"]]


STRICT = {
    "schemas.openxmlformats.org/spreadsheetml/2006": "purl.oclc.org/ooxml/spreadsheetml",
    "schemas.openxmlformats.org/officeDocument/2006/rel": "purl.oclc.org/ooxml/officeDocument/rel",
}


@pytest.mark.parametrize(
    "changes",
    [
        STRICT,
        {"xl/": ""},
        {"xl/": "book/"},
        {"workbook.xml": "main.xml", "sheet1.xml": "first.xml"},
        {"styles.xml": "looks.xml"},
        {"sharedStrings.xml": "texts.xml"},
        {"xl/sharedStrings": "xl/SharedStrings"},
        {'Target="worksheets': 'Target="/xl/worksheets'},
        {'<family val="2"/>': '<family val="34"/>'},
        {'<fill><patternFill patternType="none"/></fill>': "<fill/>"},
        {"<sheetView ": '<sheetView view="odd" synchVertical="1" '},
        {' r="B3"': "", '<row r="3"': "<row"},
    ],
    ids=range(12),
)
def test_namespaces_part_names_and_styles_do_not_change_the_cells(changes):
    def changed(text):
        for old, new in changes.items():
            text = text.replace(old, new)
        return text

    for value, code, shown in [(0.6, "0%", "60 %"), (45_719, "yyyy-mm-dd", "2025-03-03")]:
        with zipfile.ZipFile(io.BytesIO(xlsx(value, code))) as archive:
            parts = {name: archive.read(name).decode() for name in archive.namelist()}
        unusual = {changed(name): changed(text) for name, text in parts.items()}
        assert unusual != parts
        assert workbook_grid(zipped(unusual), None).rows == [["name", "x"], ["ash", shown]]
