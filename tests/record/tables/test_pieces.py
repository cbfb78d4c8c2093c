"""Pieces that are written while a run goes on are those that its end would have written."""

from __future__ import annotations

from pathlib import Path

import polars as pl
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.record.tables.definitions import TABLES
from sim.record.tables.digests import canonical, digest_rows
from sim.record.tables.pieces import TablePart, TableWriter

TABLE = TABLES["latency"]


def frame(*seconds):
    rows = [(second, "message", "a", "b", place % 3, 1) for place, second in enumerate(seconds)]
    return pl.DataFrame(rows, schema=TABLE.schema, orient="row")


def fed(folder, frames, piece_rows=4):
    writer = TableWriter(TABLE, folder / "staging", piece_rows)
    for each in frames:
        writer.add(TablePart.of(TABLE, each))
        writer.write_ahead()
    return writer


def stored(path):
    return pl.concat(map(pl.read_parquet, sorted(path.iterdir()) if path.is_dir() else [path]))


def assert_whole(writer, folder, frames):
    rows = pl.concat(frames).lazy()
    assert writer.finish(folder / "table") == digest_rows(TABLE, rows)
    assert stored(folder / "table").equals(canonical(TABLE, rows))


def test_what_two_parts_have_left_behind_is_written_before_the_end(tmp_path: Path) -> None:
    # Each part has a straggler of the second before, as the latencies of blocks are.
    frames = [frame(second - 1, second) for second in range(1, 11)]
    writer = fed(tmp_path, frames)
    assert stored(tmp_path / "staging")["second"].max() == 7
    assert_whole(writer, tmp_path, frames)


def test_a_row_that_comes_too_late_is_in_its_place_and_ends_the_writing_ahead(
    tmp_path: Path,
) -> None:
    frames = [frame(second, second) for second in (*range(10), 0, *range(10, 20))]
    writer = fed(tmp_path, frames)
    assert not (tmp_path / "staging").exists()
    assert_whole(writer, tmp_path, frames)


def test_a_piece_that_fails_is_not_hashed_twice(tmp_path: Path, monkeypatch) -> None:
    frames = [frame(second, second) for second in range(10)]
    writer = fed(tmp_path, frames[:-1])
    writer.add(TablePart.of(TABLE, frames[-1]))
    with monkeypatch.context() as broken:
        broken.setattr("sim.record.tables.pieces.write_frame", lambda *_: 1 // 0)
        with pytest.raises(ZeroDivisionError):
            writer.write_ahead()
    assert_whole(writer, tmp_path, frames)


@pytest.mark.slow
@settings(max_examples=60, deadline=None, derandomize=True)
@given(
    lags=st.lists(st.lists(st.integers(0, 5), min_size=1, max_size=5), min_size=1, max_size=12),
    step=st.integers(0, 4),
    piece_rows=st.integers(1, 12),
)
def test_rows_in_any_order_give_the_canonical_table(tmp_path_factory, lags, step, piece_rows):
    folder = tmp_path_factory.mktemp("pieces")
    frames = [frame(*(step * place - lag for lag in each)) for place, each in enumerate(lags)]
    assert_whole(fed(folder, frames, piece_rows), folder, frames)


def test_the_documented_pattern_reads_one_table_as_a_file_and_in_pieces(tmp_path: Path) -> None:
    page = Path(__file__).parents[3] / "notebooks/evidence/reference/templates/tables.md.j2"
    pattern = "*=*/**/TABLE.*parquet"
    assert f"`RUN/{pattern}`" in page.read_text(encoding="utf-8")
    for replicate, seconds in enumerate((1, 10)):
        folder = tmp_path / "point=000" / f"replicate={replicate:03d}"
        folder.mkdir(parents=True)
        fed(folder, [frame(*range(seconds))]).finish(folder / "latency.parquet")
    assert (folder / "latency.parquet").is_dir()
    # Neither another table nor a user's input of the same name may match.
    (tmp_path / "own").mkdir()
    others = [folder / f"{name}.parquet" for name in TABLES if name != "latency"]
    for other in (*others, tmp_path / "own" / "latency.parquet"):
        other.touch()
    whole = f"{tmp_path}/{pattern.replace('TABLE', 'latency')}"
    rows = pl.read_parquet(whole, hive_partitioning=True)
    assert rows["replicate"].to_list() == [0] + [1] * 10
    for name in TABLES:
        found = tmp_path.glob(pattern.replace("TABLE", name))
        assert {file.name.partition(".")[0] for file in found} == {name}
