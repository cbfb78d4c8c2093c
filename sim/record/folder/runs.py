"""Read run directories, and store each replicate's result. `writer.py` makes this layout.

    <root>/<scenario>/<UTC>-<digest>/
        manifest.json      written at the start; its state is `running`, then how the run ended
        RUNNING            the lock of the process that writes the run; see `locks.py`
        scenario.yaml      the resolved scenario
        [point=NNN/]replicate=NNN/<table>.parquet, or <table>.parquet/<table>.NNNNNN.parquet
        runs.parquet, summary.json
        DONE               written last; holds the state and the digest

If the manifest says `running` and no process holds RUNNING, the process died. Directories are never
overwritten, and nothing in them contains an absolute path. `sim.record.migrations` turns the files
of other formats into this one as they are read.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import asdict, dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import polars as pl

from sim.paths import user_path
from sim.record import machine
from sim.record.folder.errors import DamagedRun
from sim.record.folder.errors import NotRecorded as NotRecorded
from sim.record.folder.errors import RunError as RunError
from sim.record.folder.locks import lock_is_held
from sim.record.folder.store import write_json
from sim.record.folder.table_files import check_not_swapped, scan_table, short_name
from sim.record.forked_process import refuse_broken_fork
from sim.record.migrations.runs import FIRST_SCHEMA, current_manifest, current_result
from sim.record.migrations.tables import estimate_of, with_current_enums
from sim.record.tables.definitions import DERIVED, DERIVED_FROM, TABLES, table_of
from sim.record.tables.digests import SMALL_ROWS, TableDigest, canonical, replicate_digest
from sim.record.tables.pieces import PIECE_ROWS
from sim.record.tables.recorder import PARTS, Window
from sim.scenario.loading.run_folders import resolve_latest
from sim.settings.quantities import Approximate, AtLeast, Between

SCHEMA = "creto-sim-run/2"
_ABSOLUTE = re.compile(r"(?<![\w.:/])(?:[A-Za-z]:)?[/\\](?:[^\s/\\'\"=:,]+[/\\])+")


@dataclass(frozen=True, slots=True)
class ReplicateResult:
    """The result of one replicate of one point. `Run.verdict` lists the possible verdicts."""

    point: int
    replicate: int
    state: str
    verdict: str
    simulated_ns: int
    tables: Mapping[str, TableDigest]
    metrics: Mapping[str, int | None] = field(default_factory=dict)
    evidence: Sequence[str] = ()
    wall_ns: int = 0
    cpu_ns: int = 0
    peak_memory_bytes: int = 0
    also_digested: Sequence[str] = field(default=(), repr=False)
    """The supplementary tables that enter this replicate's digest."""

    @property
    def digest(self) -> str:
        digests = {name: table.digest for name, table in self.tables.items()}
        return replicate_digest(digests, self.also_digested)


def portable(text: str) -> str:
    """Return a text as valid UTF-8, with absolute paths shortened to their last component."""
    # In a locale that is not UTF-8, Python decodes non-ASCII bytes of file names as surrogates.
    return _ABSOLUTE.sub("", text.encode("utf-8", "surrogateescape").decode("utf-8", "replace"))


RESULT = "result.json"
"""The file with a replicate's result. It is written last, so it marks the replicate as complete."""
_RESULT_SCHEMA = "creto-sim-result/1"
_FIGURES = ("point", "replicate", "simulated_ns", "wall_ns", "cpu_ns", "peak_memory_bytes")
_TEXT_COLUMNS = ("state", "verdict")
_GROWS_AFTER = {
    "longest_commit_gap_ns": ("halted_since_ns", "stalled_since_ns"),
    "mean_honest_wait_ns": ("halted_since_ns", "stalled_since_ns", "overloaded_since_ns"),
}
"""The waits that are unfinished if one of these other metrics has a value."""
_Migration = Callable[[dict[str, Any]], dict[str, Any]]


@dataclass(frozen=True, slots=True)
class Terms:
    """The terms on which a verdict was reached. A level of None stands for a waiver."""

    conceded: Mapping[str, int | None] = field(default_factory=dict)
    """The checks that the scenario waives or gives another service level, with that in ppm."""
    needed: Mapping[str, int | None] = field(default_factory=dict)
    """The same for the checks that it would have to relax or waive to be met."""
    further_ns: int = 0
    """The simulated time of the further runs that decided open checks."""
    further_cpu_ns: int = field(default=0, compare=False)


NO_TERMS = Terms()


@dataclass(frozen=True, slots=True)
class StoredResult:
    """The content of `result.json`.

    `lines` holds the verdict's lines as (expectation, outcome, found). `identity` names the
    scenario, point and replicate, so that a resumed study knows which replicates it may keep.
    """

    result: ReplicateResult
    lines: tuple[tuple[str, str, str], ...]
    identity: str
    remarked: tuple[int, ...] = ()
    """The positions of the lines with a remark that some part of the scenario went untested."""
    terms: Terms = NO_TERMS


def write_result(
    folder: Path,
    result: ReplicateResult,
    lines: Sequence[tuple[str, str, str]],
    identity: str,
    remarked: Sequence[int] = (),
    terms: Terms = NO_TERMS,
) -> None:
    """Write the result of the replicate in `folder` atomically."""
    value: dict[str, Any] = {name: getattr(result, name) for name in _FIGURES + _TEXT_COLUMNS}
    value |= {
        "schema": _RESULT_SCHEMA,
        "identity": identity,
        "digest": result.digest,
        **stored_metrics(result.metrics),
        "evidence": [portable(line) for line in result.evidence],
        "lines": [[portable(word) for word in line] for line in lines],
        "remarked": list(remarked),
        "terms": asdict(terms),
        "tables": {name: table._asdict() for name, table in result.tables.items()},
    }
    write_json(folder / RESULT, value)


def stored_metrics(metrics: Mapping[str, int | None]) -> dict[str, Any]:
    """Return metrics in their JSON form, with the names of lower bounds and estimates' ranges."""
    open_ended = [name for name, value in metrics.items() if isinstance(value, AtLeast)]
    most = {name: value.most for name, value in metrics.items() if isinstance(value, Between)}
    stored: dict[str, Any] = {"metrics": dict(metrics), "at_least": open_ended}
    stored["ranges"] = {
        name: [value.least, value.most]
        for name, value in metrics.items()
        if isinstance(value, Approximate)
    }
    if most:
        stored["at_most"] = most
    return stored


def restored_metrics(value: Mapping[str, Any]) -> dict[str, int | None]:
    """Return the metrics of an entry in `result.json` or `summary.json`, with their ranges."""
    metrics = value["metrics"]
    estimates = {name: Approximate(metrics[name], *ends) for name, ends in value["ranges"].items()}
    open_ended = {name: AtLeast(metrics[name]) for name in value["at_least"]}
    upper_ends = value.get("at_most", {})
    ranges = {name: Between(open_ended[name], most) for name, most in upper_ends.items()}
    return with_open_waits({**metrics, **estimates, **open_ended, **ranges})


def with_open_waits(metrics: dict[str, int | None]) -> dict[str, int | None]:
    """Mark the waits that still grew when the run ended as lower bounds."""
    bounds = {}
    for name, causes in _GROWS_AFTER.items():
        wait_ns = metrics.get(name)
        if wait_ns is not None and any(metrics.get(cause) is not None for cause in causes):
            bounds[name] = AtLeast(wait_ns)
    return metrics | bounds


def read_result(folder: Path, migrate: _Migration = dict) -> StoredResult | None:
    """Return the result of the replicate in `folder`, or None if the replicate is not complete.

    Raises DamagedRun if it is not a result, or if its digest does not match its tables.
    """
    path = folder / RESULT
    name = "/".join(path.parts[-3:])
    try:
        value = _read_json(path)
    except (FileNotFoundError, NotADirectoryError):
        return None
    schema = value.get("schema") if isinstance(value, dict) else None
    if schema != _RESULT_SCHEMA:
        raise DamagedRun(f"{name}: has schema {schema!r}; this version reads {_RESULT_SCHEMA!r}")
    try:
        value = migrate(value)
        fields: dict[str, Any] = {key: int(value[key]) for key in _FIGURES}
        fields |= {key: str(value[key]) for key in _TEXT_COLUMNS}
        result = ReplicateResult(
            **fields,
            metrics=restored_metrics(value),
            evidence=tuple(value["evidence"]),
            tables={key: TableDigest(**table) for key, table in value["tables"].items()},
            also_digested=value.get("also_digested", ()),
        )
        lines = tuple((str(a), str(b), str(c)) for a, b, c in value["lines"])
        remarked = tuple(map(int, value["remarked"]))
        terms = Terms(**value.get("terms", {}))
        identity = str(value["identity"])
        digest = value["digest"]
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        raise DamagedRun(f"{name}: corrupt: {type(error).__name__}: {error}") from None
    if digest != result.digest:
        raise DamagedRun(f"{name}: corrupt: its digest does not match its table digests")
    return StoredResult(result, lines, identity, remarked, terms)


def _read_json(file: Path) -> Any:
    """Parse a run's JSON file. Raises DamagedRun if it is not valid JSON."""
    try:
        return json.loads(file.read_bytes())
    except ValueError as error:
        raise DamagedRun(f"{short_name(file)}: not valid JSON: {error}") from None


def replicate_folder(point: int | None, replicate: int) -> Path:
    """Return the folder of a replicate inside a run; `point` is None without a sweep."""
    leaf = Path(f"replicate={replicate:03d}")
    return leaf if point is None else Path(f"point={point:03d}") / leaf


@dataclass(frozen=True, slots=True)
class Run:
    """A stored run, which may have finished, still be running, or have died."""

    path: Path
    manifest: Mapping[str, Any]
    _entries: dict[tuple[int, int], Mapping[str, Any]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    _digests_by_size: dict[tuple[str, int], set[str]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    _confirmed: set[tuple[int, int]] = field(
        default_factory=set, init=False, repr=False, compare=False
    )
    """The replicates of a complete run whose folders are known to be in the right place."""

    @property
    def _listed(self) -> Mapping[tuple[int, int], Mapping[str, Any]]:
        """The manifest's entries by (point, replicate), for the replicates that stored tables."""
        if not self._entries:
            entries = self.manifest.get("digests", ())
            self._entries.update({(e["point"], e["replicate"]): e for e in entries if e["tables"]})
        return self._entries

    @property
    def state(self) -> str:
        """The state: complete, paused, interrupted, failed, running or died."""
        stated = str(self.manifest["state"])
        if stated == "failed" or (self.path / "DONE").exists():
            return stated
        return "running" if lock_is_held(self.path / "RUNNING") else "died"

    @property
    def standing(self) -> str:
        """The state, phrased to complete a sentence that starts with "the run"."""
        return "has died" if self.state == "died" else f"is {self.state}"

    @property
    def detail(self) -> str:
        return str(self.manifest["detail"])

    @property
    def window(self) -> Window | None:
        """The part of the run that was recorded in more detail, if there is one."""
        stated = self.manifest.get("window")
        return None if stated is None else Window(**stated)

    @property
    def version(self) -> tuple[int, ...]:
        """The version of creto-sim that made this run, such as (0, 6, 0)."""
        return tuple(map(int, re.findall(r"\d+", self.manifest["versions"]["creto-sim"])))

    @property
    def replay_of(self) -> Mapping[str, Any] | None:
        """The origin of a replay, or None if this run is not a replay.

        The keys are `run` (the original's directory name), `point`, `replicate`, `from_ns`, `to_ns`
        and `end_ns`.
        """
        return self.manifest.get("replay")

    @property
    def is_collected(self) -> bool:
        """Whether the run was collected from real validators rather than simulated."""
        return bool(self.manifest.get("collected"))

    @property
    def declines_causes(self) -> bool:
        """Whether the run has `--no-causes`, and so is rerun to test causes only on request."""
        return bool(self.manifest.get("no_causes"))

    @property
    def settings(self) -> tuple[tuple[tuple[str, str], ...], ...]:
        """The (path, value) pairs that each point sets, or one empty tuple without a sweep."""
        stated = self.manifest.get("settings") or [[]]
        return tuple(tuple((str(k), str(v)) for k, v in point) for point in stated)

    def folder(self, point: int, replicate: int) -> Path:
        """Return the folder of a replicate's tables."""
        swept = self.manifest.get("points") is not None
        return self.path / replicate_folder(point if swept else None, replicate)

    @property
    def digest(self) -> str | None:
        """The digest over all replicates, or None before the run has ended."""
        value = self.manifest.get("digest")
        return None if value is None else str(value)

    @property
    def verdict(self) -> str:
        """The verdict of the worst point: met, violated, missed, not tested or inconclusive."""
        stated = str(self.manifest.get("verdict", "inconclusive"))
        return "inconclusive" if stated == "met" and self.state != "complete" else stated

    @property
    def scenario_text(self) -> str:
        """The resolved scenario as YAML."""
        return (self.path / "scenario.yaml").read_text(encoding="utf-8")

    @property
    def summary(self) -> dict[str, Any]:
        """The content of summary.json. Raises RunError before the run has ended."""
        value = _read_json(self._final_file("summary.json"))
        if not isinstance(value, dict) or not isinstance(value.get("replicates"), list):
            raise DamagedRun(f"{self.path.name}/summary.json: not a run summary")
        return value | {"replicates": [self._migrate_result(each) for each in value["replicates"]]}

    def _migrate_result(self, result: dict[str, Any]) -> dict[str, Any]:
        """Return a replicate's stored result with the share ranges that older versions lacked."""
        from sim.record.migrations.shares import with_share_ranges  # It reads this run's tables.

        return with_share_ranges(self, result)

    def _final_file(self, name: str) -> Path:
        """Return a file that is written when the run ends. Raises RunError if it is not there."""
        if (file := self.path / name).is_file():
            return file
        if self.state == "complete" or not self.path.is_dir():
            raise DamagedRun(f"{file}: this file is missing; the run has been moved or damaged")
        raise NotRecorded(f"{self.path.name}: there is no {name} yet; the run {self.standing}")

    def replicates(self) -> tuple[tuple[int, int], ...]:
        """Return the sorted (point, replicate) pairs. A run without a sweep has only point 0.

        These are the pairs in the manifest plus, for an unfinished run, any that have a folder.
        """
        return tuple(self._places(None, None))

    def _places(self, point: int | None, replicate: int | None) -> list[tuple[int, int]]:
        """Return the (point, replicate) pairs that match the arguments. None matches everything."""
        if point is not None and replicate is not None and (point, replicate) in self._listed:
            return [(point, replicate)]
        places = set(self._listed)
        if self.state != "complete":
            if not self.path.is_dir():
                raise DamagedRun(
                    f"{self.path}: no such directory; the run has been moved or deleted"
                )
            for p in range(len(self.settings)) if point is None else [point]:
                folders = self.folder(p, 0).parent.glob("replicate=*")
                names = (re.fullmatch("replicate=([0-9]{3,})", each.name) for each in folders)
                places |= {(p, int(name[1])) for name in names if name}
        return sorted((p, r) for p, r in places if point in (None, p) and replicate in (None, r))

    def stored_result(self, point: int, replicate: int) -> StoredResult | None:
        """Return the result of a replicate, or None if it has not ended.

        Raises RunError if its `result.json` is missing, damaged or from another replicate.
        """
        return self._result(point, replicate, self._migrate_result)

    def _result(self, point: int, replicate: int, migrate: _Migration) -> StoredResult | None:
        """Read a replicate's result, or None; raise DamagedRun if it contradicts the manifest."""
        file = self.folder(point, replicate) / RESULT
        stored = read_result(file.parent, migrate)
        listed = self._listed.get((point, replicate))
        if stored is None and listed is not None:
            missing = next((each for each in file.parents[1::-1] if not each.is_dir()), file)
            raise DamagedRun(f"{short_name(missing)} is missing; copy the run again, or rerun it")
        if stored is None:
            return None
        is_other = (stored.result.point, stored.result.replicate) != (point, replicate)
        if is_other or (
            self.state == "complete" and stored.result.digest != (listed or {}).get("digest")
        ):
            raise DamagedRun(f"{short_name(file)}: this file belongs to another replicate or run")
        return stored

    def _row_counts(self, point: int, replicate: int) -> dict[str, int] | None:
        """Return the recorded rows of each table of a replicate, or None if it has not ended."""
        place = point, replicate
        if place not in self._confirmed and (self.folder(*place) / RESULT).exists():
            stored = self._result(*place, partial(current_result, self.manifest))
            if stored and self.state != "complete":
                return {name: each.rows for name, each in stored.result.tables.items()}
            self._confirmed.add(place)
        listed = self._listed.get(place)
        return None if listed is None else {n: each["rows"] for n, each in listed["tables"].items()}

    def digests(self) -> dict[tuple[int, int, str], TableDigest]:
        """Return the manifest's row counts and digests, by (point, replicate, table)."""
        return {
            (entry["point"], entry["replicate"], name): TableDigest(**table)
            for entry in self.manifest.get("digests", [])
            for name, table in entry["tables"].items()
        }

    def tables(self) -> tuple[str, ...]:
        """Return the names of the run's tables, including those recorded only in its window."""
        return tuple(self.manifest["tables"])

    def table(
        self, name: str, *, point: int | None = None, replicate: int | None = None
    ) -> pl.LazyFrame:
        """Return a table lazily, with columns `point` and `replicate` before its own.

        It covers all points and replicates unless you select one. For a run that died, it contains
        the rows flushed so far. Raises RunError if the table was not recorded or its files do not
        match the manifest, so an empty table always means that nothing happened.
        """
        refuse_broken_fork()
        table = table_of(name)
        if name not in self.manifest["tables"]:
            raise self._not_recorded(name, point, replicate)
        if name == "runs":
            return self._scan_runs_table(point, replicate)
        schema = {"point": pl.Int64, "replicate": pl.Int64, **table.schema}
        frames = [pl.LazyFrame(schema=schema)]
        for p, r in self._places(point, replicate):
            rows = self._rows(name, p, r)
            if rows is not None:
                place = [pl.lit(p, pl.Int64).alias("point"), pl.lit(r, pl.Int64).alias("replicate")]
                frames.append(with_current_enums(rows, table).select(*place, *table.names))
        return pl.concat(frames)

    def _not_recorded(self, name: str, point: int | None, replicate: int | None) -> NotRecorded:
        """Return the error for a table that the run does not have."""
        table = table_of(name)
        error = NotRecorded(
            f"table {name!r} was not recorded in this run; run its scenario again to get it"
            if table.kept_at(self.detail, self.window and self.window.detail)
            else f"table {name!r} requires detail {table.detail!r} or higher, but this run was "
            f"recorded with {self.detail!r}: rerun it with --detail {table.detail}"
        )
        tables = partial(self.table, point=point, replicate=replicate)
        error.estimate = partial(estimate_of, name, tables)
        return error

    def _derived_rows(self, name: str, point: int, replicate: int) -> pl.LazyFrame | None:
        """Return a `DERIVED` table that was not stored, as when a run has died, if it has rows."""
        from sim.record.metrics.service_tables import stored_service_table

        sources = (self._rows(each, point, replicate) for each in DERIVED_FROM)
        if not {*DERIVED_FROM} <= {*self.tables()} or all(each is None for each in sources):
            return None
        return stored_service_table(self, name, point, replicate).lazy()

    def _scan_runs_table(self, point: int | None, replicate: int | None) -> pl.LazyFrame:
        """Return the `runs` table lazily, filtered by point and replicate unless they are None."""
        count = len(self._listed) if self.state == "complete" else None
        rows = scan_table(self._final_file("runs.parquet"), TABLES["runs"].names, count)
        if point is not None:
            rows = rows.filter(pl.col("point") == point)
        return rows if replicate is None else rows.filter(pl.col("replicate") == replicate)

    def _rows(self, name: str, point: int, replicate: int) -> pl.LazyFrame | None:
        """Return one table of one replicate, or None if it has no rows."""
        table = table_of(name)
        whole = self.folder(point, replicate) / f"{name}.parquet"
        counts = self._row_counts(point, replicate)
        if name in DERIVED and not (whole.exists() if counts is None else name in counts):
            return self._derived_rows(name, point, replicate)
        if counts is not None:
            rows = scan_table(whole, table.names, counts[name]) if counts.get(name) else None
            if rows is not None and (others := self._lookalikes(name, point, replicate)):
                check_not_swapped(whole, table, with_current_enums(rows, table), others)
            return rows
        if whole.exists():
            return scan_table(whole, table.names, None)
        parts = sorted((whole.parent / PARTS).glob(f"{name}-*.parquet"))
        flushed = [each for each in parts if each.stem.removeprefix(f"{name}-").isdecimal()]
        scans = [scan_table(each, table.names, None) for each in flushed]
        return canonical(table, pl.concat(scans)).lazy() if scans else None

    def _lookalikes(self, name: str, point: int, replicate: int) -> Set[str]:
        """Return a small table's digests in the other replicates where it has as many rows."""
        own = self._listed.get((point, replicate), {}).get("tables", {}).get(name)
        if own is None or own["rows"] > SMALL_ROWS or self.state != "complete":
            return frozenset()
        if not self._digests_by_size:
            for (*_, table), (rows, digest) in self.digests().items():
                self._digests_by_size.setdefault((table, rows), set()).add(digest)
        return self._digests_by_size[name, own["rows"]] - {own["digest"]}


@dataclass(frozen=True, slots=True)
class ReadOnce(Run):
    """A run whose tables of moderate size stay in memory, for one analysis with many queries."""

    _held: dict[tuple[str, int, int], pl.LazyFrame] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )

    def table(
        self, name: str, *, point: int | None = None, replicate: int | None = None
    ) -> pl.LazyFrame:
        """Return a table as `Run.table` does. Only one replicate's tables are held at a time."""
        if point is None or replicate is None:
            return Run.table(self, name, point=point, replicate=replicate)
        if (key := (name, point, replicate)) not in self._held:
            if any(other[1:] != key[1:] for other in self._held):
                self._held.clear()
            rows = Run.table(self, name, point=point, replicate=replicate)
            counts = self._row_counts(point, replicate)
            is_small = counts is not None and counts.get(name, 0) <= PIECE_ROWS
            self._held[key] = rows.collect().lazy() if is_small else rows
        return self._held[key]


def check_resumable(run: Run) -> None:
    """Raise RunError for a replay, a complete run, and a run that other versions made."""
    name = run.path.name
    if run.replay_of is not None:
        raise RunError(f"{name}: a replay cannot be resumed; replay the original run again")
    if run.state == "complete":
        raise RunError(f"{name}: the run is complete; there is nothing to resume")
    if other := machine.changed_versions(run.manifest["versions"]):
        raise RunError(
            f"{name}: created with a different version of {', '.join(other)}; its results are "
            "still readable. Install the original versions to finish it, or start a new run"
        )


def open_run(path: str | Path) -> Run:
    """Open a run directory (or a `latest` link to one) for reading.

    Raises RunError if there is none, or if another program or a later version wrote it.
    """
    folder = resolve_latest(user_path(path))
    file = folder / "manifest.json"
    if not folder.is_dir():
        raise RunError(f"{folder}: no such directory; `creto-sim run` prints the path of its run")
    if not file.exists():
        inside = sorted(child.name for child in folder.iterdir() if (child / file.name).exists())
        hint = f"; it contains the runs {inside[-5:]}" if inside else ""
        if (folder / "search.json").exists():
            hint = "; it contains a search or an experiment, which `creto-sim show` can display"
        raise RunError(f"{folder}: not a run directory (no manifest.json){hint}")
    manifest = _read_json(file)
    schema = manifest.get("schema") if isinstance(manifest, dict) else None
    if schema == FIRST_SCHEMA:
        return Run(folder, current_manifest(folder, manifest))
    if schema != SCHEMA:
        raise RunError(f"{file}: has schema {schema!r}; this version reads up to {SCHEMA!r}")
    return Run(folder, manifest)
