"""The values that a scenario of an earlier format needs today to mean what it did.

A stored scenario gets them written in. The changelog lists them for users' own files.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

_SECOND_FORMAT: Final = "creto-sim/2"
_OF_FIRST: Final = {
    "network.connections": None,
    "network.connections.retransmission": None,
    "network.connections.reconnect": None,
    "network.delays.edition": "mixed",
    "consensus.store_blocks": 1024,
    "clients.costs": None,
    "agents.retries.jitter": "0 s",
    "agents.retries.budget": None,
    "agents.failover": None,
    "agents.directory.re_home": False,
    "agents.directory.replicas": 1,
    "agents.directory.writes": "one",
    "agents.directory.routing": {"kind": "one_hop"},
    "agents.directory.routing.refresh": "1 h",
    "agents.directory.timeout": "1 s",
}
_OF_BOTH: Final[dict[str, Any]] = {
    "network.lanes": "isolated",
    "network.between_clouds": "unlimited",
    "network.connections.slow_start": None,
    "network.connections.congestion_control": None,
    "validators.fsync": "0 s",
    "validators.parallel_verification": True,
    "consensus.leader": "weighted",
    "consensus.execution_lag": None,
    "weights": {},
    "ledger.min_stake": 100_000,
    "ledger.unbonding_epochs": 4,
    "clients.batches": None,
    "clients.spacing": "even",
    "clients.costs.execute": "0 s",
    "agents.execution.service": "0 s",
    "agents.ingress.service": "20 us",
    "agents.directory.routing.replicate": "365 d",
    "agents.directory.routing.republish": "1 h",
    "agents.directory.warm_start": False,
}
_OPTIONAL_SECTIONS: Final = ("agents", "clients")
_DHTS: Final = ("kademlia", "hierarchical")
_KINDS_WITH: Final = {
    "edition": ("regional",),
    **dict.fromkeys(("refresh", "replicate", "republish"), _DHTS),
}
"""The kinds of map that have a key, if not all do. A map that is left out takes a sole kind."""
OF_KINDS: Final = tuple(
    (last, value)
    for key, value in (_OF_FIRST | _OF_BOTH).items()
    if (last := key.rpartition(".")[2]) in _KINDS_WITH
)
"""The earlier defaults of those keys, which a map loses when it changes to a kind without them."""


def earlier_defaults(plain: Mapping[str, Any]) -> dict[str, Any]:
    """Return by dotted key what a scenario must state to mean what it did in release 0.7."""
    is_second = plain.get("schema") == _SECOND_FORMAT
    swept = _swept_paths(plain)
    found = {}
    for key, value in ((_of_second(plain) if is_second else _OF_FIRST) | _OF_BOTH).items():
        outer, _, last = key.rpartition(".")
        section = key.partition(".")[0]
        holder = _map_at(plain, outer)
        is_absent = section in _OPTIONAL_SECTIONS and not plain.get(section)
        if is_absent or holder is None or holder.get(last) is not None:
            continue
        if value is None and any(path.startswith(f"{key}.") for path in swept):
            continue  # Every point has this map, so the keys inside it need their values instead.
        if kinds := _KINDS_WITH.get(last):
            if (holder or len(kinds) > 1) and holder.get("kind") not in kinds:
                continue
            if not holder:
                key, value = outer, {"kind": kinds[0], last: value}
        found[key] = value
        plain = with_value(plain, key, value)
    return found | earlier_rotation(plain)


def earlier_start(plain: Mapping[str, Any]) -> dict[str, Any]:
    """Return what a scenario must state for its caches and leases to start as before 0.9."""
    return {key: off for key, off in earlier_defaults(plain).items() if key.endswith("warm_start")}


def earlier_rotation(plain: Mapping[str, Any]) -> dict[str, Any]:
    """Return the leader schedule that `round_robin` was in the main protocol up to format 3.

    The result is empty if a scenario has another schedule, or cannot run that protocol.
    """
    is_swept = any(path in ("protocol", "protocol.kind") for path in _swept_paths(plain))
    is_main = (_map_at(plain, "protocol") or {}).get("kind", "creto") == "creto"
    rotates = (_map_at(plain, "consensus") or {}).get("leader") == "round_robin"
    return {"consensus.leader": "reshuffled"} if rotates and (is_main or is_swept) else {}


def _swept_paths(plain: Mapping[str, Any]) -> list[str]:
    designs = (_map_at(plain, "sweep") or {}).values()
    return [path for axes in designs if isinstance(axes, Mapping) for path in axes]


def _of_second(plain: Mapping[str, Any]) -> dict[str, Any]:
    """Return the defaults of the second format alone that have changed."""
    found: dict[str, Any] = {"agents.directory.replicas": 3}
    has_agents = (_map_at(plain, "agents.directory.routing.nodes") or {}).get("kind") == "agents"
    found["agents.directory.routing.refresh"] = "1 h" if has_agents else "10 s"
    spread = _map_at(plain, "consensus.dissemination") or {}
    if spread.get("kind") == "mesh" and not spread.get("graph"):
        found["network.connections.retransmission"] = None
    if plain.get("lockstep") is not None:
        found = {"network.connections": None, "clients.costs": None} | found
    if (_map_at(plain, "protocol") or {}).get("kind") == "program":
        found["consensus.store_blocks"] = _OF_FIRST["consensus.store_blocks"]
    return found


def _map_at(plain: Any, key: str) -> Mapping[str, Any] | None:
    """Return the map at a dotted key: an empty one if it is left out, and None if it is off."""
    for step in key.split(".") if key else ():
        plain = plain.get(step, {}) if isinstance(plain, Mapping) else None
    return plain if isinstance(plain, Mapping) else None


def with_value(plain: Mapping[str, Any], key: str, value: Any) -> dict[str, Any]:
    """Return a copy of plain values with another value at a dotted key."""
    first, _, rest = key.partition(".")
    return {**plain, first: with_value(plain.get(first) or {}, rest, value) if rest else value}
