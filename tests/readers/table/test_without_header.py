"""The first row of a table without a header is data, or the table is refused."""

from __future__ import annotations

import pytest

import sim
from sim.inputs.errors import TableErrors
from sim.inputs.source import TableFile
from sim.readers.table.files import read_table
from sim.settings.input_files import InputPath
from sim.world.network.latency_reading import ROLES
from tests.readers.load.test_tables import in_empty_folder, steps  # noqa: F401
from tests.readers.validators.test_exports import read, refusal, stakes

pytestmark = pytest.mark.usefixtures("in_empty_folder")


@pytest.mark.parametrize(
    "text",
    [
        "2025-01-01 00:00:00,100\n2025-01-01 00:01:00,5\n",
        "2025-01-01T00:00:00Z;100\n2025-01-01T00:01:00Z;5\n",
        "13 Jan 2025 00:00\t100\n13 Jan 2025 00:01\t5\n",
        "Exported from staging\n2025-01-01 00:00,100\n2025-01-01 00:01,5\n",
        "# load\n2025-01-01 00:00,100\n2025-01-01 00:01,5\n",
        "1735689600,100\n1735689660,5\n",
        '[[1735689600, "100"], [1735689660, "5"]]',
    ],
)
def test_a_dated_load_needs_no_header(text):
    assert steps(text, unit="/s") == ([0, 60, 120], [100, 5])


def test_other_columns_are_named_by_their_position():
    with pytest.raises(sim.ScenarioErrors, match="there is no header, as line 1"):
        steps("0,100\n60,5\n", unit="/s")
    columns = {"time": "column 1", "value": "column 2"}
    assert steps("0,100\n60,5\n", unit="/s", columns=columns, units={"time": "s"}) == (
        [0, 60, 120],
        [100, 5],
    )


@pytest.mark.parametrize("text", ["a,5\nb,7\n", "a,5,\nb,7,new\n", '[["a", 5], ["b", 7]]'])
def test_the_first_validator_is_not_lost(text):
    assert "there is no header" in refusal(text)
    assert stakes(text, columns={"stake": "column 2"}) == [5, 7]


def test_a_list_of_names_gets_a_warning():
    (doubt,) = read("alder\nbirch\ncedar\n").doubts
    assert "`alder` was read as the header" in doubt
    (doubt,) = read("validator,100\nb,200\n").doubts
    assert "`100` was read as the header" in doubt


@pytest.mark.parametrize("text", ["0,12\n12,0\n", "a,0,12\nb,12,0\n", "a,b,12\nb,a,12\n"])
def test_latencies_need_a_header(text):
    path = InputPath("rtt.csv")
    path.content = text.encode()
    with pytest.raises(TableErrors, match="there is no header"):
        read_table(TableFile(file=path), ROLES)
