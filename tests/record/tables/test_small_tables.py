"""Small tables: written together and read from memory, as safely and exactly as large ones."""

from __future__ import annotations

import errno
import os
import threading
from pathlib import Path

import polars as pl
import pytest

from sim.record.metrics.summary import metrics_of
from sim.record.tables.definitions import TABLES
from sim.record.tables.digests import SMALL_ROWS
from sim.record.tables.recorder import PARTS, Recorder
from tests.record.tables.test_recorder import example_row

NAMES = [name for name in TABLES if name != "runs"]
THREE = [name for name in NAMES if name in ("rounds", "views", "blocks")]


def filled(folder: Path, names: list[str]) -> Recorder:
    recorder = Recorder(folder, detail="messages")
    for name in names:
        recorder.append_row(name, **example_row(TABLES[name]))
    return recorder


def test_each_file_is_synced_before_it_has_its_name_and_the_folder_after_all(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    steps: list[tuple[str, int]] = []
    rename = os.replace

    def renamed(source: Path, target: Path) -> None:
        steps.append(("rename", source.stat().st_ino))
        rename(source, target)

    monkeypatch.setattr(os, "fsync", lambda file: steps.append(("sync", os.fstat(file).st_ino)))
    monkeypatch.setattr(os, "replace", renamed)
    filled(tmp_path / "r", THREE).close()
    files = [(tmp_path / "r" / f"{name}.parquet").stat().st_ino for name in THREE]
    assert all(steps.index(("sync", file)) < steps.index(("rename", file)) for file in files)
    assert steps[2 * len(files) :] == [("sync", (tmp_path / "r").stat().st_ino)]


def test_small_tables_are_synced_at_the_same_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    together = threading.Barrier(len(THREE), timeout=60)
    monkeypatch.setattr(os, "fsync", lambda file: os.path.isdir(file) or together.wait())
    assert filled(tmp_path / "r", THREE).close()[THREE[0]].rows == 1


def test_small_tables_are_sorted_without_polars_and_measured_without_threads(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    recorder = Recorder(tmp_path / "r")
    names = TABLES["views"].names
    rows = [example_row(TABLES["views"]) | {"time_ns": time_ns} for time_ns in (2, 1)]
    recorder.append_rows("views", names, [[row[name] for name in names] for row in rows])
    monkeypatch.setattr("sim.record.tables.recorder.canonical", None)
    recorder.close()
    assert recorder.tables.frames["views"]["time_ns"].to_list() == [1, 2]
    monkeypatch.setattr(threading.Thread, "start", lambda _: pytest.fail("a thread was started"))
    metrics_of(recorder.tables)


@pytest.mark.parametrize("step", ["write", "sync"])
def test_a_full_disk_leaves_whole_files_only(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: str
) -> None:
    owner, name = (Path, "write_bytes") if step == "write" else (os, "fsync")
    plain = getattr(owner, name)
    second = tmp_path / "r" / f".{THREE[1]}.parquet.tmp"

    def second_fails(file: Path | int, *content: object) -> None:
        plain(file, *content)
        if second.exists() and os.path.samestat(os.stat(file), second.stat()):
            raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(owner, name, second_fails)
    with pytest.raises(OSError, match="No space"), filled(tmp_path / "r", THREE) as recorder:
        recorder.close()
    assert {path.name for path in (tmp_path / "r").iterdir()} == {f"{THREE[0]}.parquet", PARTS}
    assert pl.read_parquet(tmp_path / "r" / f"{THREE[0]}.parquet").height == 1
    if step == "write":
        assert pl.read_parquet(tmp_path / "r" / PARTS / f"{THREE[2]}-000000.parquet").height == 1


@pytest.mark.integration
def test_tables_in_memory_have_the_digests_and_rows_of_those_that_went_through_parts(
    tmp_path: Path,
) -> None:
    small, flushed = filled(tmp_path / "a", NAMES), filled(tmp_path / "b", NAMES)
    flushed.flush()
    assert small.close() == flushed.close()
    assert (small.tables.files, flushed.tables.frames) == ({}, {})
    for name in NAMES:
        assert small.tables(name).collect().equals(flushed.tables(name).collect()), name


def test_a_large_table_does_not_stay_in_memory(tmp_path: Path) -> None:
    recorder = filled(tmp_path / "r", ["rounds"])
    recorder.append("views", example_row(TABLES["views"]) | {"time_ns": range(SMALL_ROWS + 1)})
    recorder.close()
    assert (list(recorder.tables.frames), list(recorder.tables.files)) == (["rounds"], ["views"])


@pytest.mark.integration
def test_what_is_remembered_of_empty_tables_is_not_taken_for_tables_with_rows(
    tmp_path: Path,
) -> None:
    for number, names in enumerate([[], NAMES, THREE, NAMES[::2], NAMES[1::2], []]):
        recorder = filled(tmp_path / str(number), names)
        recorder.close()
        assert metrics_of(recorder.tables) == metrics_of(recorder.tables.__call__)
