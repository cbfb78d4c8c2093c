"""Writes the text of a scenario for a user's own files of validators and latencies."""

from __future__ import annotations

import json
import os
import re
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from sim.inputs.errors import TableErrors
from sim.inputs.source import TableFile
from sim.scenario.files.roster_extracts import read_roster
from sim.settings.spellings import flag
from sim.world.network.latencies import LatencyTable
from sim.world.network.latency_tables import read_latencies

_TEXT = """\
# creto-sim check FILE shows what was read from the data files, creto-sim run FILE simulates the
# network, and creto-sim resilience FILE finds the fewest failures that halt it.
title: My own network
question: Does this network stay safe and keep committing?
duration: 30 s

validators: {validators}

network:
  bandwidth: 1 Gbit/s         # per validator, unless the file has a `bandwidth` column
  delays: {delays}

# A typical proof-of-stake chain: all validators vote by stake, with a fixed quorum of 67 % and
# small signatures. For another protocol, such as `protocol: {{kind: tendermint}}`, remove `quorum`.
quorum: {{adaptive: false}}
signatures: {{kind: bls}}

# These are assumptions. Replace them with your chain's values.
consensus:
  timer_base: {timer:15} # how long validators wait for a leader
  min_block_interval: 200 ms
  # leader_reputation: {{}}     # skips leaders that recently failed
clients: {{rate: 100 /s}}

expect:
  - safety: held
  - liveness: {{commit_within: 10 s}}

# To crash some validators, uncomment these lines:
# faults:
#   - {{kind: crash, nodes: {nodes}, at: 10 s}}
"""
_PER_SECOND = 300
"""The view timer gets a further second for this many validators, to which a leader must send."""
_MOST_PLACES = 1_000
"""The most regions that a `placement` can list."""


def network_text(
    folder: Path,
    validators: Path | None,
    latency: Path | None,
    *,
    measures: str | None = None,
    unit: str | None = None,
    coordinates: Path | None = None,
) -> str:
    """Return a commented scenario, to be saved in `folder`, that names these files.

    `measures` and `unit` are the keys of the table of latencies, and `coordinates` is the file of
    its `places`. A file that cannot be read is named all the same, so that checking the scenario
    reports its errors.
    """
    delays: dict[str, Any] = {"kind": "regional"}
    places: list[str] = []
    if latency is not None:
        keys: dict[str, Any] = {"measures": measures, "unit": unit}
        delays = {"kind": "table", "file": _seen_from(folder, latency)}
        delays |= {key: value for key, value in keys.items() if value}
        delays |= {"places": {"file": _seen_from(folder, coordinates)}} if coordinates else {}
        # Only the names of the places are needed, and these keys have no effect on them.
        table = LatencyTable(kind="table", file=str(latency), measures="round_trip", unit="ms")
        with suppress(TableErrors):
            places = list(read_latencies(table).names[:_MOST_PLACES])
    section: dict[str, Any] = {"count": max(4, len(places))}
    section |= {"placement": places} if places else {}
    nodes: Mapping[str, Any] = {"by_stake": 1}
    count = section["count"]
    if validators is not None:
        section = {"file": _seen_from(folder, validators)}
        with suppress(TableErrors):
            roster = read_roster(TableFile(file=str(validators)))
            if places and not any(e.region or e.city or e.point for e in roster.entries):
                section["unplaced"] = places
            nodes = _example(roster.labels) or nodes
            count = len(roster.entries)
    flows = {"validators": section, "delays": delays, "nodes": nodes}
    lines = {key: _flow(value) for key, value in flows.items()}
    return _TEXT.format(timer=f"{1 + count // _PER_SECOND} s", **lines)


def _example(labels: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return a selection by the commonest value of the first label that divides the validators."""
    for label, values in labels.items():
        counts = Counter(filter(None, values)).most_common()
        if label not in ("name", "city", "region") and len(counts) > 2 and counts[0][1] > 1:
            return {"label": {label: counts[0][0]}}
    return None


def _seen_from(folder: Path, file: Path) -> str:
    return Path(os.path.relpath(file, folder)).as_posix()


def _flow(value: Any) -> str:
    """Return a value as one line of YAML. Text is quoted unless it can only be read as text."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{_flow(key)}: {_flow(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(_flow, value))}]"
    text = str(value)
    is_plain = re.fullmatch(r"[A-Za-z][\w./-]*([ :][\w./-]+)*", text, re.ASCII)
    if is_plain and flag(text) is None and text.lower() != "null":
        return text
    quoted = json.dumps(value, ensure_ascii=False)
    return quoted if quoted.isprintable() else json.dumps(value)
