"""What the validators of a deployed network share: a scenario, its digest, and their addresses.

A deployed validator is one process, which `sim.live.service` runs until it is stopped.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from sim.live.node import HOST
from sim.live.plan import NO_IDLE_PERIODS, SIMULATED_CLIENTS, LiveError, without_simulated_defaults
from sim.scenario.loading.used_data import reduced
from sim.scenario.model import Scenario
from sim.scenario.sections.dissemination import Star
from sim.scenario.sections.protocols import may_idle
from sim.scenario.sections.recording import Record
from sim.settings.fields import to_plain
from sim.settings.input_files import InputPath, rename_input
from sim.settings.user_code.own import OwnKind
from sim.text import TextError, read_text
from sim.world.cloud.settings import Clouds

TEST_BED = (
    "Use this validator only as a testbed: all keys derive from the scenario's seed, and nothing "
    "is encrypted. Anyone who has the scenario and can reach its port can sign as any validator."
)
_ABSENT: dict[str, Any] = {
    **dict.fromkeys(("agents", "compliance", "lockstep", "monitors", "start_from", "sweep")),
    **dict.fromkeys(("faults", "adversaries", "operations"), ()),
}
"""The sections that can only be simulated, with the value that each has if it is absent."""
_AGREED = ("seed", "validators", "consensus", "protocol", "weights", "quorum", "ledger")
_LONGEST_FILE = 1 << 20
_ADDRESS = re.compile(r"(?:\[([0-9a-f:]+)\]|([a-z0-9][a-z0-9.-]*))(?::(\d{1,5}))?")


class Address(NamedTuple):
    """Where a validator takes messages from its peers, and where it serves its metrics."""

    host: str
    port: int
    metrics_port: int


def only_simulated(scenario: Scenario) -> list[str]:
    """Return the keys of a scenario that a deployed validator cannot honour."""
    scenario = without_simulated_defaults(scenario)
    stated = {key: getattr(scenario, key) for key in _ABSENT}
    stated["validators.candidates"] = scenario.validators.candidates
    stated["validators.changes"] = scenario.validators.changes
    stated |= {f"clients.{key}": getattr(scenario.clients, key, None) for key in SIMULATED_CLIENTS}
    stated["network.rules"] = scenario.network.rules
    stated["consensus.dissemination"] = scenario.consensus.dissemination.kind != "star"
    stated["clouds.custody"] = scenario.clouds and scenario.clouds.custody
    return [key for key, value in stated.items() if value]


def deployable(scenario: Scenario) -> Scenario:
    """Return a scenario without the keys that `only_simulated` names, and without `expect`.

    Its tables are reduced to the data that the rest uses.

    Raises LiveError if no implementation of its signature scheme is at hand.
    """
    if scenario.protocol.kind == "program":
        raise LiveError("protocol: an external program can only be simulated")
    if may_idle(scenario.protocol):
        raise LiveError(f"protocol: {NO_IDLE_PERIODS}")
    if scenario.signatures and scenario.signatures.kind not in ("ml-dsa-87", "ed25519"):
        raise LiveError(
            f"signatures: real validators sign with ml-dsa-87 or ed25519, not with "
            f"{scenario.signatures.kind}; choose one with --set 'signatures={{kind: ed25519}}'"
        )
    clouds = scenario.clouds
    unset: dict[str, Any] = dict.fromkeys(SIMULATED_CLIENTS)
    if isinstance(file := scenario.validators.file, InputPath):
        file = rename_input(file, file)
        file.is_copy = False  # No deployment repeats the run, so it needs none of its labels.
    rest = replace(
        scenario,
        **_ABSENT,
        validators=replace(scenario.validators, file=file, candidates=None, changes=None),
        clients=scenario.clients and replace(scenario.clients, **unset),
        network=replace(scenario.network, rules=()),
        consensus=replace(scenario.consensus, dissemination=Star()),
        clouds=clouds and Clouds(ports=clouds.ports, allow=clouds.allow),
        record=Record(detail=scenario.record.detail),
        storage=None,
        replicates=1,
        until=None,
        shortened_from_ns=None,
        expect=(),
    )
    return reduced(rest)


def network_id(scenario: Scenario) -> bytes:
    """Return a digest of the settings on which all validators of a network must agree.

    Files count by their content, so the digest is the same wherever the scenario is kept.
    """
    plain = to_plain(deployable(scenario))
    agreed = [_by_content(plain.get(key)) for key in (*_AGREED, "signatures", "clients")]
    return hashlib.sha256(json.dumps(agreed, default=str).encode()).digest()


def _by_content(value: Any) -> Any:
    """Return plain settings with each file replaced by its content, wherever it is stored."""
    if isinstance(value, dict):
        return {key: _by_content(each) for key, each in value.items()}
    if isinstance(value, list):
        return [_by_content(each) for each in value]
    if isinstance(value, OwnKind):
        return [value.rpartition(":")[2], *(content for _, content in value.sources)]
    return value.content if isinstance(value, InputPath) else value


def addresses(scenario: Scenario, file: Path | None = None) -> list[Address]:
    """Return the validators' addresses. Raises LiveError with all errors of the file.

    The file has one `HOST` or `HOST:PORT` per validator and line. Without a file, all validators
    are on loopback. Validators that share a host take consecutive ports from `clouds.ports`.
    """
    count = scenario.validators.count
    ports = (scenario.clouds or Clouds()).ports
    lines = [HOST] * count if file is None else _read_lines(file)
    found: list[Address] = []
    errors = []
    earlier = Counter[str]()
    for number, line in enumerate(lines, 1):
        if not (text := line.partition("#")[0].strip().lower()):
            continue
        place = f"{file}:{number}:{len(line) - len(line.lstrip()) + 1}"
        match = _ADDRESS.fullmatch(text)
        if not match or not 0 < int(match[3] or 1) < 65_536 or ".." in text:
            errors.append(f"{place}: expected HOST, HOST:PORT or [IPv6]:PORT, not `{text}`")
            continue
        host = match[1] or match[2]
        port = int(match[3] or ports.validators + earlier[host])
        if any(each[:2] == (host, port) for each in found):
            errors.append(f"{place}: two validators have the address {host}:{port}")
        found.append(Address(host, port, ports.metrics + earlier[host]))
        earlier[host] += 1
    if not errors and len(found) != count:
        errors.append(f"{file}:1:1: {len(found)} addresses for {count} validators")
    if errors:
        raise LiveError("\n".join(errors))
    return found


def _read_lines(file: Path) -> list[str]:
    """Return a text file's lines, or raise LiveError with the position of each flaw."""
    try:
        return read_text(file, _LONGEST_FILE).splitlines()
    except TextError as error:
        lines = (f"{file}:{flaw.line}:{flaw.column}: {flaw.message}" for flaw in error.flaws)
        raise LiveError("\n".join(lines)) from None


def number_of(name: str, peers: Sequence[Address]) -> int:
    """Return the validator that `name` gives by its number or its host. Raises LiveError."""
    if name.isdecimal() and int(name) < len(peers):
        return int(name)
    numbers = [number for number, each in enumerate(peers) if each.host == name.lower()]
    if len(numbers) != 1:
        raise LiveError(
            f"--validator {name}: expected a number from 0 to {len(peers) - 1}, or a host that "
            "appears exactly once in --peers"
        )
    return numbers[0]
