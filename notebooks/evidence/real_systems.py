"""The simulator beside Linux's TCP, etcd clusters, and its own protocol as real processes.

The real times of TCP and etcd are stored in `tests/engine/links/measured/`, so only their simulated
side is measured here.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import polars as pl

from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from sim.cli.program_starters import STARTERS
from sim.compiled.finder import core
from sim.live import comparison
from sim.settings.quantities import AtLeast
from tests.engine.links import real_tcp, tcp_in_trouble
from tests.engine.programs import real_etcd
from tests.live.agreement import plan

_ETCD = STARTERS["etcd"]


def _tcp_rows() -> pl.DataFrame:
    with TemporaryDirectory() as folder:
        compared = real_tcp.compared_ms(Path(folder), real_tcp.measured_rows())
    return pl.DataFrame(
        {
            "case": row["case"],
            "bytes": int(row["bytes"]),
            "real_ms": float(row["median_ms"]),
            "simulated_ms": round(ms, 1),
            "error": round(ms / float(row["median_ms"]) - 1, 4),
        }
        for row, ms in compared
    )


def _tcp_fingerprint() -> Fingerprint:
    """The comparison is so quick that it is its own fingerprint."""
    transfers = fingerprints.by_position(_tcp_rows()["simulated_ms"])
    return fingerprints.of(real_tcp.measured_rows(), runs={"transfers": transfers})


def _trouble_rows(every: int = 1) -> pl.DataFrame:
    rows = tcp_in_trouble.measured_rows()[::every]
    with TemporaryDirectory() as folder:
        values = [tcp_in_trouble.simulated(Path(folder, str(k)), r) for k, r in enumerate(rows)]
    frame = pl.DataFrame(rows).drop("age_s").rename({"value": "real"})
    frame = frame.with_columns(simulated=pl.Series(values).round(1))
    return frame.with_columns(error=(pl.col("simulated") / pl.col("real") - 1).round(4))


def _trouble_fingerprint() -> Fingerprint:
    sample = fingerprints.by_position(_trouble_rows(every=15)["simulated"])
    return fingerprints.of(tcp_in_trouble.measured_rows(), runs={"sample": sample})


def _built_etcd(folder: Path) -> Path:
    for file, text in _ETCD.texts(folder / "program.yaml").items():
        file.write_text(text, "utf-8")
    subprocess.run(_ETCD.build, shell=True, cwd=folder, check=True)
    return folder / "node"


def _etcd_rows() -> pl.DataFrame:
    rows = []
    with TemporaryDirectory() as name:
        folder = Path(name)
        node = _built_etcd(folder)
        for load, reals in real_etcd.loads().items():
            metrics, terms = real_etcd.simulated(node, folder, *load)
            rows += [
                dict(zip(("members", "value_bytes", "offered_per_s"), load, strict=True))
                | {
                    "metric": metric,
                    "real": real,
                    "simulated": round(metrics[metric], 2),
                    "error": round(metrics[metric] / real - 1, 4),
                    "terms": terms,
                }
                for metric, real in reals.items()
            ]
    return pl.DataFrame(rows)


def _etcd_fingerprint() -> Fingerprint:
    """Needs no Go: it takes the program's code without comments, and a run on the same links."""
    source = _ETCD.texts(Path("program.yaml"))[Path("node.go")]
    code = [word for line in source.splitlines() for word in line.partition("//")[0].split()]
    return fingerprints.of(dict(real_etcd.loads()), code, runs=_tcp_fingerprint().runs)


class LiveNetwork(NamedTuple):
    """A network of real processes, with the seconds and the number of its runs."""

    validators: int
    crashed: int
    has_delays: bool
    seconds: int
    runs: int


LIVE_NETWORKS = (
    # Shorter runs with crashes commit so few blocks that their latencies are only lower bounds.
    *(LiveNetwork(count, 0, True, 20, 1) for count in (4, 10, 16)),
    *(LiveNetwork(count, crashed, True, 20, 1) for count, crashed in ((4, 1), (10, 3), (16, 1))),
    # Without delays only the cores count, and their speed varies from run to run.
    *(LiveNetwork(count, 0, False, 6, 3) for count in (4, 10, 16)),
)
_LIVE_FIGURES = {
    "blocks_per_s": (("blocks per second", ""), 1),
    "latency_p50_ms": (("block latency, p50", "ns"), 1e6),
    "latency_p99_ms": (("block latency, p99", "ns"), 1e6),
}


def live_rows(network: LiveNetwork) -> Iterator[dict[str, Any]]:
    """Run a network as real processes, and yield the median of each figure over the runs."""
    runs = [comparison.compare(plan(*network[:4])) for _ in range(network.runs)]
    assert all(each.blocks and each.conflict is None for each in runs)
    for name, (key, unit) in _LIVE_FIGURES.items():
        values = [(each.real[key], each.simulated[key], each.paced[key]) for each in runs]
        yield network._asdict() | {
            "figure": name,
            "real": round(median(real for real, _, _ in values) / unit, 2),
            "error": round(median(model / real for real, model, _ in values) - 1, 4),
            "paced_error": round(median(paced / real for real, _, paced in values) - 1, 4),
            "is_bound": any(isinstance(each, AtLeast) for three in values for each in three),
            "other_load": round(max(each.others for each in runs), 2),
            "code": core(),
        }


def _live_fingerprint() -> Fingerprint:
    costs = {"cores": 2, "receive": "50 us", "send": "20 us", "storage": "100 us"}
    process = {"validators.process": costs, "validators.workers.consensus": 1}
    small = {"with delays": plan(4, 1, True, 4), "without delays": plan(4, 0, False, 1)}
    runs = {name: fingerprints.of_run(each.scenario.set(process)) for name, each in small.items()}
    return fingerprints.of([*map(tuple, LIVE_NETWORKS)], runs=runs)


MEASUREMENTS = (
    Measurement("tcp", _tcp_rows, _tcp_fingerprint, "a few CPU-seconds"),
    Measurement("tcp_trouble", _trouble_rows, _trouble_fingerprint, "about 1 CPU-minute"),
    Measurement("etcd", _etcd_rows, _etcd_fingerprint, "about 1 CPU-minute; Go and etcd's source"),
    Measurement(
        "real_processes",
        lambda: pl.DataFrame([row for each in LIVE_NETWORKS for row in live_rows(each)]),
        _live_fingerprint,
        "about 6 minutes on a quiet machine",
    ),
)
