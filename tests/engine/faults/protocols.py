"""Small worlds of every protocol, and what a validator did in a run of one."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim.cli
from tests.engine.worlds import MS, Ran, ran

Settings = dict[str, Any]
BASELINES = (
    *("pbft", "hotstuff", "tendermint", "streamlet", "simplex"),
    *("alpenglow", "autobahn", "mysticeti", "bullshark", "tusk"),
)
OWN = "mine.py:Mine"
RULES = (*BASELINES, OWN)
PROTOCOLS = ("creto", *RULES, "program")
THREE = [4, 5, 6]
"""Three of seven validators, without which no protocol has a quorum."""
_OWN_SOURCE = """
from sim.protocol.baselines.tendermint import Tendermint

class Mine(Tendermint):
    pass
"""
_PROGRAM = {"node.py": "python.txt", "wire.py": "wire.py.txt"}


def cases(*kinds: str) -> list[Any]:
    """Return protocols as cases. All but one chain, one DAG and the program are marked as slow."""
    usual = ("creto", "tendermint", "mysticeti", "program")
    return [kind if kind in usual else pytest.param(kind, marks=pytest.mark.slow) for kind in kinds]


def sections_of(folder: Path, kind: str, **sections: Any) -> Settings:
    """Return the sections of seven validators of a protocol, and write the files that it needs."""
    consensus: Settings = {"timer_base": "100 ms", **sections.pop("consensus", {})}
    world: Settings = {"duration": "2 s", "validators": {"count": 7}, "clients": {"rate": "200 /s"}}
    if kind != "creto":
        consensus["epoch_blocks"] = None
        world |= {"protocol": {"kind": kind}, "quorum": None, "signatures": {"kind": "ed25519"}}
    if kind == "streamlet":
        consensus["min_block_interval"] = None
    elif kind == OWN:
        (folder / "mine.py").write_text(_OWN_SOURCE, "utf-8")
    elif kind == "program":
        examples = Path(sim.cli.__file__).with_name("programs")
        for name, example in _PROGRAM.items():
            (folder / name).write_text((examples / example).read_text("utf-8"), "utf-8")
        command = ["python", "./node.py"]
        world["protocol"] |= {"command": command, "files": list(_PROGRAM), "run_twice": False}
        world["protocol"]["settings"] = {"timeout_ms": 100}
        # The program does not pace its blocks, so the network must.
        world["network"] = {"delays": {"kind": "constant", "delay": "15 ms"}}
        consensus |= {"min_block_interval": None, "leader": None}
    return world | {"consensus": consensus} | sections


def ran_on(folder: Path, kind: str, *faults: Settings, **sections: Any) -> Ran:
    """Run seven validators of a protocol under some faults."""
    return ran(folder, **sections_of(folder, kind, faults=list(faults), **sections))


def fault(kind: str, nodes: list[int], at_ms: int, until_ms: int | None = None) -> Settings:
    """Write a fault of some validators."""
    until = {} if until_ms is None else {"until": f"{until_ms} ms"}
    return {"kind": kind, "nodes": {"ids": nodes}, "at": f"{at_ms} ms", **until}


def heights_of(done: Ran, node: int, from_ms: int = 0, to_ms: int = 10**6) -> list[int]:
    """Return the heights that a validator committed in a period, in order of time."""
    rows = sorted(done.rows("commits", node=node), key=lambda row: (row["time_ns"], row["height"]))
    return [row["height"] for row in rows if from_ms * MS <= row["time_ns"] < to_ms * MS]


def has_caught_up(done: Ran, node: int) -> bool:
    """Return whether a validator ends with all that validator 0 had 200 ms before the end."""
    end_ms = done.rows("ending")[0]["time_ns"] // MS
    return heights_of(done, node)[-1] >= heights_of(done, 0, to_ms=end_ms - 200)[-1]
