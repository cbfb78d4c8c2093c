"""A disk that is full for a while costs no rows, and at most the work since the last checkpoint."""

import errno
import signal
from pathlib import Path

import polars as pl
import pytest

from sim.engine.lifecycle import checkpoints
from sim.engine.run import run
from sim.record.folder.runs import open_run
from sim.record.folder.store import write_frame
from sim.study.runner import resume_study
from tests.study.studies import study

S = 10**9


@pytest.fixture
def fill_disk(monkeypatch):
    """Return a function that makes every Parquet write fail as Polars reports it, or work again."""
    write = pl.DataFrame.write_parquet

    def refuse(*_, **__):
        raise pl.exceptions.ComputeError("underlying IO error: No space left (os error 28)")

    return lambda full: monkeypatch.setattr(
        pl.DataFrame, "write_parquet", refuse if full else write
    )


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs the device that is always full")
def test_polars_errors_of_a_full_disk_become_os_errors(tmp_path):
    (tmp_path / ".table.tmp").symlink_to("/dev/full")
    with pytest.raises(OSError, match="No space left") as caught:
        write_frame(tmp_path / "table", pl.DataFrame({"a": [1]}))
    assert caught.value.errno == errno.ENOSPC
    assert not list(tmp_path.iterdir())


@pytest.mark.integration
@pytest.mark.parametrize("stops", [False, True])
def test_a_checkpoint_that_finds_the_disk_full_loses_no_rows(
    tmp_path, monkeypatch, caplog, fill_disk, stops
):
    scenario = study(tmp_path, duration="1500 ms")
    expected = run(scenario, tmp_path).digest

    def progress(reached):
        is_full = reached.simulated_ns == S // 2
        fill_disk(is_full)
        monkeypatch.setattr(checkpoints, "EVERY_S", 0 if is_full else 600)
        if stops and reached.simulated_ns == S:
            signal.raise_signal(signal.SIGINT)

    outcome = run(scenario, tmp_path, progress=progress)
    assert "cannot save a checkpoint at 0.5 s" in caplog.text
    if stops:
        outcome = resume_study(outcome.path, workers=0)
        assert "resuming from checkpoint 0-0 at 1 s" in caplog.text
    assert outcome.digest == expected


@pytest.mark.integration
def test_a_run_that_a_full_disk_ends_resumes_from_its_last_checkpoint(
    tmp_path, monkeypatch, caplog, fill_disk
):
    scenario, paths = study(tmp_path, duration="1 s"), []
    monkeypatch.setattr(checkpoints, "EVERY_S", 0)

    def progress(reached):
        fill_disk(reached.simulated_ns > S // 2)

    with pytest.raises(Exception, match="No space left"):
        run(scenario, tmp_path, progress=progress, started=paths.append)
    fill_disk(False)
    assert open_run(paths[0]).state == "failed"
    assert resume_study(paths[0], workers=0).digest == run(scenario, tmp_path).digest
    assert "resuming from checkpoint 0-0 at 0.5 s" in caplog.text
