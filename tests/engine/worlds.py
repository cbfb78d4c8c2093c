"""Scenario texts for the engine's tests, and what a run of one came to.

A scenario is the smallest world that shows the point: validators in one region, no agents, blocks
at a steady pace, and the `simple` model; each test states only what it changes.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any

import polars as pl
import yaml

from sim.engine.build import Replicate, build
from sim.engine.probe import Probe
from sim.engine.run import RunOutcome, run
from sim.monitor.verdict import Verdict
from sim.record.folder.runs import Run, open_run
from sim.record.migrations.defaults import with_value
from sim.record.tables.definitions import table_of
from sim.record.tables.digests import TableDigest
from sim.record.tables.recorder import NullRecorder, Recorder
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from tests.support.simple import simple, simple_scenario

MS = 1_000_000
SECOND = 1_000_000_000
WEST, EAST = "aws:us-gov-west-1", "aws:us-gov-east-1"
EUROPE = "aws:eu-central-1"

BASE: dict[str, Any] = {
    "title": "A test",
    "question": "Does it hold?",
    "seed": 1,
    "duration": "5 s",
    "network": {"bandwidth": "1 Gbit/s"},
    "validators": {"count": 4, "placement": [WEST]},
    "consensus": {
        "timer_base": "400 ms",
        "min_block_interval": "50 ms",
        "epoch_blocks": 10,
        "leader": "reshuffled",
    },
    "quorum": {"liveness_guard": True},
    "expect": [{"safety": "held"}],
}

AGENTS: dict[str, Any] = {
    "count": 60,
    "placement": {WEST: "100 %"},
    "workload": {
        "messages": {"arrivals": {"kind": "poisson", "rate": "2 /s"}},
        "transactions": {"arrivals": {"kind": "poisson", "rate": "1 /s"}},
    },
}


def scenario_text(**sections: Any) -> str:
    """Write BASE with `sections` over it: maps are merged one level deep, None leaves one out.

    The text is JSON, which is YAML too.
    """
    whole = dict(BASE)
    for key, value in sections.items():
        if value is None:
            whole.pop(key, None)
        elif isinstance(value, dict) and isinstance(whole.get(key), dict):
            merged = {**whole[key], **value}
            whole[key] = {k: v for k, v in merged.items() if v is not None}
        else:
            whole[key] = value
    return json.dumps(simple(whole), indent=1)


def written(folder: Path, text: str, name: str = "case") -> Path:
    """Put a scenario text where a process can load it."""
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"{name}.yaml"
    path.write_text(text, encoding="utf-8")
    return path


def scenario(folder: Path, *, name: str = "case", **sections: Any) -> Scenario:
    """Load BASE with `sections` over it."""
    return load_scenario(written(folder, scenario_text(**sections), name))


def simple_with(
    values: Mapping[str, Any], changes: Mapping[str, Any] | Sequence[str] = ()
) -> Scenario:
    """Load values with changes by dotted key, and the `simple` model for what both leave out."""
    if not isinstance(changes, Mapping):
        pairs = (change.split("=", 1) for change in changes)
        changes = {key: yaml.safe_load(text) for key, text in pairs}
    for key, value in changes.items():
        values = with_value(values, key, value)
    return simple_scenario(values)


class Ran:
    """A finished run and its tables, read from its directory."""

    def __init__(self, outcome: RunOutcome) -> None:
        self.outcome = outcome

    @cached_property
    def run(self) -> Run:
        return open_run(self.outcome.path)

    @property
    def digest(self) -> str:
        return self.outcome.digest

    @property
    def judgement(self) -> Verdict:
        return self.outcome.verdict

    @property
    def verdict(self) -> str:
        return self.judgement.outcome

    @property
    def evidence(self) -> str:
        return "\n".join(self.judgement.evidence)

    def digests(self) -> dict[tuple[int, int, str], TableDigest]:
        return self.run.digests()

    def metrics(self, replicate: int = 0) -> Mapping[str, int | None]:
        return self.outcome.results[replicate].metrics

    def metric(self, name: str, replicate: int = 0) -> int:
        value = self.metrics(replicate)[name]
        assert value is not None, name
        return value

    def frame(self, table: str) -> pl.DataFrame:
        return self.run.table(table).collect()

    def rows(self, table: str, **where: Any) -> list[dict[str, Any]]:
        """Return a table's rows in which every column of `where` has its value."""
        frame = self.frame(table)
        return [
            row
            for row in frame.iter_rows(named=True)
            if all(row[name] == value for name, value in where.items())
        ]

    def commit_times_ns(self) -> list[int]:
        """Times of first commits, ascending."""
        rows = self.rows("blocks", status="committed")
        return sorted(row["committed_ns"] for row in rows)

    def commits_between(self, start_ns: int, end_ns: int) -> int:
        return sum(start_ns <= time < end_ns for time in self.commit_times_ns())

    def reasons(self, event: str) -> dict[str, int]:
        """Count the refusals of one kind by reason."""
        counts: dict[str, int] = {}
        for row in self.rows("rejections", event=event):
            counts[row["reason"]] = counts.get(row["reason"], 0) + row["count"]
        return counts

    def dropped(self) -> dict[str, int]:
        """Count the lost consensus messages by reason."""
        counts: dict[str, int] = {}
        for row in self.rows("traffic", lane="consensus", outcome="dropped"):
            counts[row["reason"]] = counts.get(row["reason"], 0) + row["messages"]
        return counts


class RanInMemory(Ran):
    """A run without a directory. `outcome` and `run` need one, so they simulate a second time."""

    def __init__(self, asked: Scenario, root: Path) -> None:
        self._asked, self._root = asked, root
        probe = Probe(asked).run()
        # Not the probe itself: a run that many tests share would keep its whole world alive.
        self._digest, self._verdict, self._metrics = probe.digest, probe.verdict, probe.metrics
        self._tables, self._digests = probe.tables, probe.table_digests

    @cached_property
    def outcome(self) -> RunOutcome:
        outcome = run(self._asked, self._root)
        assert outcome.digest == self._digest, "something was patched in between: use `on_disk`"
        return outcome

    @property
    def digest(self) -> str:
        return self._digest

    @property
    def judgement(self) -> Verdict:
        return self._verdict

    def digests(self) -> dict[tuple[int, int, str], TableDigest]:
        return {(0, 0, name): digest for name, digest in self._digests.items()}

    def metrics(self, replicate: int = 0) -> Mapping[str, int | None]:
        assert replicate == 0
        return self._metrics

    def frame(self, table: str) -> pl.DataFrame:
        record = self._asked.record
        is_kept = table_of(table).kept_at(record.detail, record.window and record.window.detail)
        if table == "runs" or not is_kept:
            return super().frame(table)
        place = dict.fromkeys(("point", "replicate"), pl.lit(0, pl.Int64))
        return (
            self._tables(table).select(**place, **{n: n for n in table_of(table).names}).collect()
        )


def ran(folder: Path, *, name: str = "case", **sections: Any) -> Ran:
    """Run BASE with `sections` over it; in memory if that is one replicate without a store.

    A test that reads `outcome` or `run`, or that patches `sim.engine.run`, takes `on_disk`.
    """
    asked = scenario(folder, name=name, **sections)
    if asked.sweep or asked.until or asked.replicates > 1 or asked.storage == "rocksdb":
        return Ran(run(asked, folder / "results"))
    return RanInMemory(asked, folder / "results")


def on_disk(folder: Path, *, name: str = "case", **sections: Any) -> Ran:
    """Run BASE with `sections` over it into a results root below `folder`."""
    return Ran(run(scenario(folder, name=name, **sections), folder / "results"))


def world(folder: Path, *, recorder: Recorder | None = None, **sections: Any) -> Replicate:
    """Build one replicate's world without running it."""
    return build(scenario(folder, **sections), 0, recorder or NullRecorder())


def crash(nodes: Sequence[int], at: str, until: str | None, kind: str = "crash") -> dict[str, Any]:
    """Write a crash of the timetable."""
    fault: dict[str, Any] = {"kind": kind, "nodes": {"ids": list(nodes)}, "at": at}
    return fault if until is None else {**fault, "until": until}


BUSY: dict[str, Any] = {
    "duration": "4 s",
    "record": {"detail": "messages", "sample": "100 %"},
    "network": {
        "rules": [
            {
                "kind": "delay",
                "between": [{"regions": [WEST]}, {"regions": [EAST]}],
                "amount": "5 ms",
                "probability": "20 %",
            },
            {
                "kind": "duplicate",
                "from": {"ids": [0]},
                "to": {"ids": [1, 2]},
                "probability": "30 %",
            },
        ],
    },
    "validators": {
        "count": 8,
        "placement": {WEST: 4, EAST: 4},
        "stake": {"kind": "lognormal", "median": 1_000_000, "sigma": 0.3},
        "candidates": {"placement": {EUROPE: 1}},
    },
    "consensus": {"leader": "weighted", "dissemination": {"kind": "gossip", "fanout": 4}},
    "operations": [
        {"kind": "register", "validator": 8, "amount": 900_000, "at": "500 ms"},
        {"kind": "unbond", "validator": 1, "amount": 50_000, "at": "1 s"},
    ],
    "faults": [
        {"kind": "crash", "nodes": {"random": 1}, "at": "1 s", "until": "2 s"},
        {"kind": "slow_node", "nodes": {"by_stake": 1}, "at": "1500 ms", "factor": 3},
        {
            "kind": "partition",
            "groups": [{"regions": [WEST]}],
            "at": "2500 ms",
            "until": "3200 ms",
            "flap": "350 ms",
        },
    ],
    "adversaries": [
        {
            "kind": "double_vote",
            "nodes": {"ids": [5]},
            "start": "1 s",
            "when": {"probability": "50 %"},
        }
    ],
    "agents": {
        **AGENTS,
        "placement": {WEST: "60 %", EAST: "40 %"},
        "access": [{"delay": "8 ms", "spread": "20 ms", "loss": "2 %"}],
        "sessions": {"kind": "weibull", "on_scale": "20 s", "off_scale": "2 s"},
    },
}
"""A small world in which every source of chance and disorder is at work."""
