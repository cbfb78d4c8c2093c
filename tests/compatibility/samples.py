"""What the releases have stored. A sample was made by the release in its name, and never changes.

- `tests/release/stored/`: small runs, as folders.
- `runs.tar.xz`: for the fourth to the seventh release, a run of agents in which the chain stalls.
  For `d34be446` also a run in the format `creto-sim/2`, one with a validator table, and a study.
- `runs_8924deea.tar.xz`: such a run, a study, a small Phase 7, and a run for each kind of input
  file, both with a whole copy and with an extract. Today's reader refuses that of `delegated`.
- `notebooks.tar.xz`: the runs and searches that the first five releases shipped for their
  notebooks, and `notebook_data/` those of the sixth. Their runs hold only some of their tables.
- `hidden_attackers/`: that scenario as release 0.7 shipped it, before TCP slow start was a default.
- `searches_COMMIT.tar.xz`: the folder `results` after one small search or experiment of each kind.
  `answers.json` holds what they printed for `--json`, except for the cards. `small_quorum.py` is
  the protocol that `explore` searched. All pictures but those of curves are left out.
- `inputs_d34be446.tar.xz`: studies that sweep input files, and two searches with input files. Today
  most of those files are refused as ambiguous. The user's originals are not in the archive.
"""

import json
import tarfile
from pathlib import Path

import polars as pl
from typer.testing import CliRunner

import sim
from sim.cli.main import app

STORED = Path(__file__).parents[1] / "release" / "stored"


def unpacked(name, folder):
    """Unpack an archive into a folder, and return that."""
    with tarfile.open(Path(__file__).with_name(f"{name}.tar.xz")) as archive:
        # The first versions of Python 3.11 have no filters, and later ones warn without one.
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(folder)
    return folder


def contents(folder):
    return {file: file.read_bytes() for file in folder.rglob("*.*") if file.is_file()}


def assert_files_are_read(run):
    """Assert that a run's scenario is read, and every stored row, column and metric."""
    assert run.scenario.seed == run.manifest["seed"]
    assert sim.load_scenario(run.path / "scenario.yaml") == run.scenario
    assert_tables_are_read(run)


def assert_tables_are_read(run):
    """Assert that today's reader returns every stored row, column and metric."""
    assert run.state == "complete"
    assert run.verdict == run.manifest["verdict"]
    summary = json.loads((run.path / "summary.json").read_text("utf-8"))
    for then, now in zip(summary["replicates"], run.summary["replicates"], strict=True):
        if "stalled_since_ns" not in then["metrics"] and "halted_since_ns" in then["metrics"]:
            then["metrics"]["stalled_since_ns"] = then["metrics"].pop("halted_since_ns")
        assert then["metrics"].items() <= now["metrics"].items()
        assert (then["verdict"], then["evidence"]) == (now["verdict"], now["evidence"])
    assert run.table("runs").collect().height == len(run.replicates())
    for point, replicate in run.replicates():
        for file in run.folder(point, replicate).glob("*.parquet"):
            stored = pl.read_parquet(file, hive_partitioning=False)
            table = run.table(file.stem, point=point, replicate=replicate)
            read_now = table.select(stored.columns).collect()
            # Comparing rows is slow, but also accepts a column whose type has changed.
            assert read_now.equals(stored) or read_now.rows() == stored.rows(), file


def printed(*words):
    """Return the output of a command that must succeed, with its lines joined."""
    ended = CliRunner().invoke(app, [str(word) for word in words])
    assert ended.exit_code == 0, (ended.output, ended.exception)
    return " ".join(ended.output.split())
