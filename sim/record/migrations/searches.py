"""Migrate the folders of searches and experiments, with one function for each kind of file."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import polars as pl

from sim.record.metrics.histogram import SUB_BUCKETS

_KIND_BY_FILE = {
    "worst": "answer.txt",
    "curve": "curve.csv",
    "fit": "fit.csv",
    "dht": "dht_*.parquet",
    "flaws": "[fm]*ed.parquet",
    **{kind: f"{kind}*.parquet" for kind in ("baselines", "phase", "recovery", "targets")},
    **{kind: f"{kind}*.parquet" for kind in ("resilience", "published", "live")},
    "capacity": "trials.parquet",
    "plan": "plan.csv",
}
"""The file by which a folder without `search.json` is recognised."""
_SHOWN_ROWS = 40
_SHOWN_COLUMNS = 8
_MET = 0
_FAILED = 1
_INCONCLUSIVE = 3
_REASONS = {
    "an overloaded machine": "machine",
    "a limit on what can be bought": "provider",
    "a growing backlog": "backlog",
    "refusals at a limit": "refusals",
    "failed requests": "failures",
    "a full resource": "full",
}
"""The reasons for which a capacity trial failed, by the words that were stored in their place."""


def search_without_file(folder: Path) -> dict[str, Any] | None:
    """Return the `search.json` that a folder of the first three releases lacks, if it is one."""
    if (folder / "manifest.json").exists():
        return None
    kind = next((kind for kind, name in _KIND_BY_FILE.items() if any(folder.glob(name))), None)
    if kind is None:
        return _counterexamples(folder)
    files = sorted(folder.glob("[!.]*"))
    if kind != "worst":
        return _search(folder, kind, _MET, files, tables=[_first_frame(files)])
    title, *lines = (folder / "answer.txt").read_text(encoding="utf-8").splitlines()
    is_complete = not any(line.startswith("  unfinished") for line in lines)
    code = _FAILED if (folder / "attack.yaml").exists() else _MET if is_complete else _INCONCLUSIVE
    text = "\n".join(line[2:] for line in lines)
    found = _search(folder, kind, code, files, title=title, lines=[("", text)])
    return found if is_complete else found | {"state": "paused"}


def _search(folder: Path, kind: str, code: int, files: list[Path], **card: Any) -> dict[str, Any]:
    return {
        "kind": kind,
        "state": "complete",
        "path": str(folder),
        "exit_code": code,
        "values": {},
        "files": [file.name for file in files],
        "card": {"title": f"{kind}: {folder.name}", "footer": "", "tables": [], **card},
    }


def _first_frame(files: list[Path]) -> dict[str, Any]:
    """Return the beginning of the first frame among some files, as a table of a card."""
    file = next(each for each in files if each.suffix in (".parquet", ".csv"))
    frame = (pl.read_parquet if file.suffix == ".parquet" else pl.read_csv)(file, glob=False)
    shown = frame[:_SHOWN_ROWS, :_SHOWN_COLUMNS]
    rows = [["" if cell is None else str(cell) for cell in row] for row in shown.rows()]
    note = f"The frame has {frame.height} rows and {frame.width} columns; --csv prints them all."
    return {"heads": shown.columns, "rows": rows, "notes": [note]}


def _counterexamples(folder: Path) -> dict[str, Any] | None:
    """Return the comments that open the scenarios which `fuzz` or `explore` wrote to a folder."""
    kind = ""
    lines = []
    for file in sorted(folder.glob("[!.]*.yaml")):
        text = file.read_text(encoding="utf-8", errors="replace")
        if found := re.match(r"# creto-sim (fuzz|explore).*(\n#.*)*", text):
            kind = found[1]
            lines.append((file.name, re.sub(r"(?m)^# ?", "", found[0])))
    return _search(folder, kind, _FAILED, [], lines=lines) if lines else None


def files_of_own_answer(search: dict[str, Any]) -> list[str] | None:
    """Return the files of an answer that is stored in an experiment's folder itself, or None.

    Up to 0.6, a request had no folder of its own, so these files are the only copy.
    """
    if "folder" in search:
        return None
    return [*search.get("files", ()), *search.get("request", {}).get("files", ())]


def current_capacity(asked: dict[str, Any], summary: dict[str, Any]) -> dict[str, Any]:
    """Return the `plan.json` and `summary.json` of a capacity search together, in today's form."""
    reliefs = summary.get("reliefs")
    if reliefs is None:  # Only the busiest resource was relieved.
        reliefs = [summary["bottleneck"] | summary["relief"]] if summary["relief"] else []
    reliefs = [{"others": [], "why": "", **each} for each in reliefs]
    return {"recover_from": "", "peaks": [], **asked, **summary, "reliefs": reliefs}


def current_trials(trials: pl.DataFrame) -> pl.DataFrame:
    """Return the `trials.parquet` of a capacity search, with the column `reason`."""
    if "reason" in trials.columns:
        return trials
    words = pl.col("missed").str.split(":").list.first()
    return trials.with_columns(reason=words.replace_strict(_REASONS, default=""))


def current_sample(sample: dict[str, Any]) -> dict[str, Any]:
    """Return a sample of a curve with the range of each latency, which is under one bucket."""
    ranges = {
        name: (value - value / SUB_BUCKETS, value + value / SUB_BUCKETS)
        for name, value in sample["latency_ms"].items()
    }
    ranges |= {name: tuple(ends) for name, ends in sample.get("latency_range_ms", {}).items()}
    return sample | {"latency_range_ms": ranges}


def current_demand(demand: dict[str, Any], *, has_spikes: bool) -> dict[str, Any]:
    """Return a plan's answer for one demand, with `caveats` about what its planner left out."""
    if (best := demand["best"]) is None:
        return demand
    caveats = []
    if has_spikes and not demand.get("holds_spikes"):
        caveats.append(
            "This plan is from an earlier release, which priced spikes as if they recurred in "
            "every run-length interval and may have omitted them from utilisations. Regenerate it."
        )
    if not best["cost"].get("history"):
        caveats.append(
            "This plan is from an earlier release, which ignored provider limits on connections, "
            "disks and tunnels, and priced less than `export` deploys. Regenerate it."
        )
    untested = {"why": "an earlier release inferred it from utilisations alone"}
    best = best | {"binding_test": best.get("binding_test") or untested}
    return demand | {"best": best, "caveats": caveats}
