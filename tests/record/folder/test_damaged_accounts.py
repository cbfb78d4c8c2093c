"""A command gives the same account of a damaged run as of the intact one, or names the file."""

import re
import shutil
from pathlib import Path

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app

pytestmark = pytest.mark.integration

STALL = {
    "name": "stall",
    "duration": "6 s",
    "validators": {"count": 4},
    "consensus": {"timer_base": "300 ms", "min_block_interval": "100 ms"},
    "clients": {"rate": "50 /s"},
    "faults": [{"kind": "crash", "at": "1 s", "until": "4 s", "nodes": {"ids": [0, 1]}}],
}


@pytest.fixture(scope="module")
def intact(tmp_path_factory):
    return sim.run(STALL, tmp_path_factory.mktemp("runs"), progress=False).path


def remove(file):
    file.unlink()


def truncate(file):
    file.write_bytes(file.read_bytes()[: file.stat().st_size // 2])


@pytest.mark.parametrize("damage", [remove, truncate])
def test_show_is_right_or_names_the_file(intact, damage, tmp_path):
    """All files are damaged, and each is restored once `show` has named it."""
    copy = shutil.copytree(intact, tmp_path / "run")
    expected = CliRunner().invoke(app, ["show", str(copy), "--all"]).output
    damaged = {file: file.read_bytes() for file in [*copy.glob("[rs]*.*"), *copy.glob("*/*.*")]}
    for file in damaged:
        damage(file)
    refused = set()
    while (ended := CliRunner().invoke(app, ["show", str(copy), "--all"])).exit_code:
        said = "".join(ended.output.split())
        named = [file for file in damaged if re.search(f"[/:]{file.name}", said)]
        assert (ended.exit_code, len(named)) == (2, 1), ended.output
        named[0].write_bytes(damaged.pop(named[0]))
        refused.add(named[0].stem)
    assert ended.output == expected
    assert {"blocks", "faults", "scenario", "result"} <= refused


def test_a_file_whose_middle_is_lost_is_named(intact, tmp_path):
    file = shutil.copytree(intact, tmp_path / "run") / "replicate=000/blocks.parquet"
    content = file.read_bytes()
    file.write_bytes(content[:4] + bytes(len(content) // 2) + content[4 + len(content) // 2 :])
    with pytest.raises(sim.RunError, match=r"blocks\.parquet: not a complete"):
        sim.open_run(tmp_path / "run").card()


@pytest.mark.parametrize("table", ["blocks", "faults"])
@pytest.mark.parametrize("reader", ["card", "report", "view", "diagnosis", "timeline"])
def test_an_account_fails_without_a_table_that_it_needs(intact, reader, table, tmp_path):
    copy = Path(shutil.copytree(intact, tmp_path / "run"))
    truncate(copy / f"replicate=000/{table}.parquet")
    with pytest.raises(sim.RunError, match=rf"{table}\.parquet"):
        str(getattr(sim.open_run(copy), reader)())
    assert not list(copy.glob("*.html"))
