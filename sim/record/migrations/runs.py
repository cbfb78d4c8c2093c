"""Migrate the manifest and the replicates' results of a run in the format `creto-sim-run/1`.

All releases up to 0.7 wrote that format, and the first four all call themselves 0.1.0.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from sim.protocol.units import PPM
from sim.record.metrics.histogram import bucket_edges, bucket_of
from sim.record.tables.definitions import DERIVED, tables_kept
from sim.scenario.sections.checks import is_part_of_whole

FIRST_SCHEMA = "creto-sim-run/1"
_TABLES_ADDED = {
    "2e66ae2": """runs blocks commits certificates rounds views forks evidence levels epochs
        validators operations rejections stations traffic latency samples messages batches lookups
        lookup_latency registry faults alerts violations signatures trail trail_losses rollouts
        audit heads access privileges processing requests breaches insiders incidents replication
        recovery""",
    "38c7d23": "slashes ending flows",
    "4149a9c1": "rejoins roster availability",
    "fcdf6e9e": """pauses replies machines waiting leaders attack_traffic attack_flows
        attack_latency blame""",
    "96e2b87a": "machine_queues edges service service_waits duplicates",
    "c250e0f8": """votes failed_views idle invalid_signatures fine_latency demand setbacks
        fault_effects""",
    "d34be446": "peer_rejections receipts lookup_hops dht_records",
}
"""The tables that each release was the first to record, oldest first."""
_BY_VERSION = {"0.5": "96e2b87a", "0.6": "c250e0f8", "0.7": "d34be446"}
_BY_METRIC = {
    "served_in_time_ppm": "fcdf6e9e",
    "stalled_since_ns": "4149a9c1",
    "halted_since_ns": "38c7d23",
}
"""A metric that each release of version 0.1.0 was the first to store, newest first."""
_RENAMED = {
    "transactions_committed": "transactions_served",
    "transactions_pending": "transactions_waiting",
    "messages_delivered": "messages_served",
}
"""Metrics of the first two releases, with the names under which requests are counted today."""
_PERCENTILE = re.compile(r"_latency_p[0-9]")
_REMARK = re.compile("not tested|never applied")


def current_manifest(folder: Path, manifest: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a manifest of the first format with its `release`, and what that has recorded."""
    release = _release_of(folder, manifest)
    added = list(_TABLES_ADDED.values())[: list(_TABLES_ADDED).index(release) + 1]
    # A version between two releases may have stored more tables than the earlier of them.
    stored = (name for entry in manifest.get("digests", ()) for name in entry["tables"])
    known = {*" ".join(added).split(), *stored}
    kept = tables_kept(manifest["detail"], manifest.get("window", {}).get("detail"))
    found = {**manifest, "release": release, "tables": [name for name in kept if name in known]}
    found["no_causes"] = "--no-causes" in (manifest.get("command") or ())
    if release in ("2e66ae2", "38c7d23"):
        found["unrecorded_lanes"] = ["batches", "gateways"]
    return found


def _release_of(folder: Path, manifest: Mapping[str, Any]) -> str:
    """Return the release that made a run. Of 0.1.0, that is the first unless a result tells."""
    if release := _BY_VERSION.get(manifest["versions"]["creto-sim"].rpartition(".")[0]):
        return release
    for file in folder.glob("**/replicate=*/result.json"):
        with suppress(ValueError, KeyError):  # The reader of this file reports its damage.
            if metrics := json.loads(file.read_bytes())["metrics"]:
                return next((_BY_METRIC[name] for name in _BY_METRIC if name in metrics), "2e66ae2")
    return "2e66ae2"


def current_result(manifest: Mapping[str, Any], stored: dict[str, Any]) -> dict[str, Any]:
    """Return the content of a `result.json`, or an entry of `summary.json`, in today's form."""
    if "release" not in manifest:
        return stored
    metrics = _current_metrics(stored["metrics"])
    result = {"at_least": [], "ranges": _bucket_ranges(metrics), **stored, "metrics": metrics}
    # The upper end of a share was left out if it was 100 %.
    if shares := {name: PPM for name in result["at_least"] if is_part_of_whole(name)}:
        result["at_most"] = shares | stored.get("at_most", {})
    if "lines" in stored:
        texts = enumerate(found for *_, found in stored["lines"])
        result.setdefault("remarked", [at for at, text in texts if _REMARK.search(text)])
        if "demand" not in stored["tables"]:  # Version 0.5 recorded what is now derived from it.
            result["also_digested"] = DERIVED
    return result


def _current_metrics(metrics: dict[str, Any]) -> dict[str, Any]:
    """Return the metrics of the first two releases under the names that mean the same today."""
    if "stalled_since_ns" in metrics:
        return metrics
    found = metrics | {new: metrics[old] for old, new in _RENAMED.items() if old in metrics}
    if "halted_since_ns" in metrics:
        # It was inferred from gaps between commits, which only show a stall.
        found |= {"stalled_since_ns": metrics["halted_since_ns"], "halted_since_ns": None}
    return found


def _bucket_ranges(metrics: Mapping[str, Any]) -> dict[str, tuple[int, int]]:
    """Return the ranges of percentiles. Up to 0.5, a percentile was its bucket's upper edge."""
    percentiles = {name: ns for name, ns in metrics.items() if ns and _PERCENTILE.search(name)}
    buckets = {name: bucket_edges(bucket_of(ns)) for name, ns in percentiles.items()}
    return {name: ends for name, ends in buckets.items() if ends[0] < ends[1] == metrics[name]}
