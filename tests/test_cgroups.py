"""CPU quotas and memory limits are read from mock control groups of both versions."""

import os

import pytest

from sim import cgroups

GIB = 1 << 30


@pytest.fixture
def mount(tmp_path, monkeypatch):
    """Return a function that sets up control groups on a machine with 64 cores."""
    monkeypatch.setattr(cgroups, "HIERARCHIES", tmp_path)
    monkeypatch.setattr(cgroups, "MEMBERSHIP", tmp_path / "membership")
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(64), raising=False)

    def write(membership, files):
        for name, text in {"membership": membership, **files}.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(f"{text}\n")

    return write


@pytest.mark.parametrize(
    ("membership", "files", "cores"),
    [
        ("0::/", {}, 64),
        ("0::/", {"cpu.max": "max 100000"}, 64),
        ("0::/", {"cpu.max": "250000 100000"}, 3),
        ("0::/", {"cpu.max": "10000 100000"}, 1),
        ("0::/", {"cpu.max": "9900000 100000"}, 64),
        ("0::/job/step", {"job/cpu.max": "200000 100000", "job/step/cpu.max": "max 100000"}, 2),
        ("0::/job", {"other/cpu.max": "200000 100000"}, 64),
        ("1:cpu:/", {"cpu/cpu.cfs_quota_us": -1, "cpu/cpu.cfs_period_us": 100000}, 64),
        ("1:cpu:/docker/1f", {"cpu/cpu.cfs_quota_us": 200000, "cpu/cpu.cfs_period_us": 50000}, 4),
        (
            "1:cpu,cpuacct:/a",
            {"cpu,cpuacct/a/cpu.cfs_quota_us": 5000, "cpu,cpuacct/a/cpu.cfs_period_us": 1000},
            5,
        ),
    ],
)
def test_the_tightest_quota_bounds_the_cores(mount, membership, files, cores):
    mount(membership, files)
    assert cgroups.cores() == cores


@pytest.mark.parametrize(
    ("membership", "files", "limit_gib", "free_gib"),
    [
        ("0::/", {"memory.max": "max", "memory.current": GIB}, 100, 100),
        ("0::/", {"memory.max": 4 * GIB, "memory.current": GIB}, 4, 3),
        ("0::/", {"memory.max": "max", "memory.high": 2 * GIB, "memory.current": 3 * GIB}, 2, 0),
        (
            "0::/job/step",
            {
                "job/memory.max": 8 * GIB,
                "job/memory.current": 8 * GIB,
                "job/memory.stat": f"file {4 * GIB}\nactive_file {GIB}\ninactive_file {2 * GIB}",
                "job/step/memory.max": 6 * GIB,
                "job/step/memory.current": GIB,
            },
            6,
            3,
        ),
        ("4:memory:/", {"memory/memory.limit_in_bytes": 2**63 - 4096}, 100, 100),
        (
            "4:memory:/slurm/job_7\n0::/",
            {
                "memory/slurm/job_7/memory.limit_in_bytes": 4 * GIB,
                "memory/slurm/job_7/memory.usage_in_bytes": 3 * GIB,
                "memory/slurm/job_7/memory.stat": f"inactive_file 0\ntotal_inactive_file {GIB}",
            },
            4,
            2,
        ),
    ],
)
def test_page_cache_does_not_count_as_used(mount, membership, files, limit_gib, free_gib):
    mount(membership, files)
    assert cgroups.within_memory_limit(100 * GIB) == limit_gib * GIB
    assert cgroups.within_free_memory(100 * GIB) == free_gib * GIB
