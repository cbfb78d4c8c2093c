"""The tables `service` and `service_waits` follow from the outcomes of requests."""

from __future__ import annotations

import json
import shutil
from collections import Counter

import polars as pl
import pytest

import sim
from sim.engine.probe import Probe
from sim.record.folder.compare import check_digests, compare_digests
from sim.record.metrics.availability import overall
from sim.record.tables.definitions import DERIVED
from sim.record.tables.digests import replicate_digest

pytestmark = pytest.mark.integration

STEP, SECOND = 10**8, 10**9
CRASH = {"kind": "crash", "nodes": {"ids": [0, 1]}, "at": "1 s", "until": "2 s"}


def scenario(*faults, rate="5 /s"):
    """Return 200 agents that never retry, so that a crashed gateway fails their requests."""
    workload = {"messages": {"arrivals": {"kind": "poisson", "rate": rate}}}
    return {
        "duration": "4 s",
        "validators": {"count": 4},
        "agents": {"count": 200, "workload": workload, "retries": {"limit": 0}},
        "faults": list(faults),
        "record": {"detail": "messages", "sample": "100 %"},
    }


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    return sim.run(scenario(CRASH), tmp_path_factory.mktemp("runs"), progress=False)


def at(rows, region, time_ns):
    return rows.filter(pl.col("time_ns") <= time_ns, source_region=region)


def test_the_unserved_agents_agree_with_a_count_of_single_messages(run):
    sent, failed = Counter(), Counter()
    samples = run.table("samples").filter(kind="message").collect()
    for region, time_ns, outcome in samples["source_region", "created_ns", "outcome"].rows():
        sent[region, time_ns // STEP * STEP] += 1
        failed[region, time_ns // STEP * STEP] += outcome == "dropped"
    assert failed.total() > 100
    service = run.table("service").collect()
    for (region, time_ns), count in sent.items():
        rows = at(service, region, time_ns)
        unserved = rows["unserved"][-1] if rows.height else 0
        assert unserved == pytest.approx(40 * failed[region, time_ns] / count, abs=0.5)


def test_every_time_has_all_regions_and_the_waits_add_up(run):
    service, waits = (run.table(name).collect() for name in DERIVED)
    assert set(service.group_by("time_ns").agg(pl.sum("online"))["online"]) == {200}
    for time_ns, region, unserved in service["time_ns", "source_region", "unserved"].rows():
        groups = at(waits, region, time_ns).group_by("since_ns").agg(pl.sum("change"))["change"]
        assert groups.sum() == unserved
        assert (groups >= 0).all()
    assert waits["change"].sum() == 0
    assert waits["since_ns"].is_between(SECOND - 2 * STEP, 2 * SECOND).all()


def test_the_files_are_at_the_documented_path(run):
    for name in DERIVED:
        stored = pl.read_parquet(run.folder(0, 0) / f"{name}.parquet", hive_partitioning=False)
        assert stored.height
        assert stored.equals(run.table(name).drop("point", "replicate").collect())


def test_a_run_that_was_stored_without_them_gives_the_same_rows(run, tmp_path):
    path = shutil.copytree(run.path, tmp_path / "old")
    manifest, result = path / "manifest.json", path / "replicate=000" / "result.json"
    for file in (manifest, result):
        content = json.loads(file.read_text("utf-8"))
        for name in DERIVED:
            del content.get("digests", [content])[0]["tables"][name]
        file.write_text(json.dumps(content), "utf-8")
    for name in DERIVED:
        (path / "replicate=000" / f"{name}.parquet").unlink()
    old = sim.open_run(path)
    for name in DERIVED:
        assert old.table(name).collect().equals(run.table(name).collect())
    assert not check_digests(old)
    assert not compare_digests(old, run)


def test_they_enter_the_digest_only_if_a_result_says_so():
    assert replicate_digest({"demand": "a", "service": "b"}) == replicate_digest({})
    assert replicate_digest({"service": "b"}, also=["service"]) != replicate_digest({})


def test_a_fault_free_run_has_no_rows():
    probe = Probe(sim.load_scenario(scenario())).run()
    assert [probe.tables(name).collect().height for name in DERIVED] == [0, 0]


def test_agents_without_requests_are_unserved_while_they_are_cut_off():
    everyone = CRASH | {"nodes": {"ids": [0, 1, 2]}}
    tables = Probe(sim.load_scenario(scenario(everyone, rate="0.000001 /s"))).run().tables
    cut_off = tables("availability").collect()
    assert cut_off.height
    assert tables("service").collect().rows() == cut_off.rows()
    assert overall(tables).recovery_ns == SECOND
