"""Add what deployed networks have to random scenarios: retransmission, clients and a DHT.

Each part is drawn from a stream of its own, so that it changes no other draw.
"""

from __future__ import annotations

from typing import Any

from sim.search.draws import Rng, Settings, milliseconds, time_text
from sim.world.chance import Chance

RETRANSMISSION_PERCENT = 25
CLIENTS_PERCENT = 20
"""The share of the scenarios without agents that have clients."""
DHT_PERCENT = 50
"""The share of the scenarios with agents in which these also find one another in a DHT."""
_RETRY_MS = 1_500
"""The first retransmission timeout on the longest link, and one attempt to reconnect."""
_CLIENTS: Settings = {
    "rate": ["5 /s", "20 /s", "100 /s"],
    "batches": [None, {"size": "4 kB", "age": "100 ms"}],
}
_USERS_OF_A_DHT: Settings = {
    "count": "8 to 16",
    "failover": {"detection": ["300 ms", "1 s"], "jitter": ["0 s", "500 ms"]},
    "directory": {
        "routing": {
            "kind": ["kademlia", "hierarchical"],
            "style": ["recursive", "recursive", "iterative"],
            "k": [2, 4, 20],
        },
        "cache_ttl": ["0 s", "30 s"],
    },
}
"""Ranges as in `ranges.yaml`. So few agents are quick even if their kernels are interpreted."""


def backoff_ms(healed_ms: int) -> int:
    """Return how long after the healing a connection may still wait to retransmit.

    Its timeout doubles while its link is blocked, so it may wait for as long again.
    """
    return healed_ms + _RETRY_MS


def add_retransmission(drawn: Settings, seed: int, number: int, heal_ms: int) -> None:
    """Give some scenarios TCP connections, and the time that these need after the healing."""
    if not _stream(seed, number, "retransmission").flip(RETRANSMISSION_PERCENT):
        return
    # Between regions, a congestion window would make a view outlast the longest timers drawn.
    is_local = len(drawn["validators"]["placement"]) == 1 and "delays" not in drawn["network"]
    windows: dict[str, Any] = {} if is_local else {"slow_start": None, "congestion_control": None}
    drawn["network"]["connections"] = windows
    wait_ms = backoff_ms(heal_ms)
    drawn["duration"] = time_text(milliseconds(drawn["duration"]) + wait_ms)
    for check in drawn["expect"]:
        if "liveness" in check:
            check["liveness"]["after"] = time_text(heal_ms + wait_ms)


def add_users(drawn: Settings, seed: int, number: int) -> None:
    """Give some scenarios clients, or let their agents send messages and fail over quickly."""
    rng = _stream(seed, number, "users")
    if "agents" not in drawn:
        if rng.flip(CLIENTS_PERCENT):
            drawn["clients"] = rng.fill(_CLIENTS)
    elif rng.flip(DHT_PERCENT):
        drawn["agents"] |= rng.fill(_USERS_OF_A_DHT)
        messages = {"arrivals": {"kind": "poisson", "rate": "0.5 /s"}}
        drawn["agents"]["workload"]["messages"] = messages


def _stream(seed: int, number: int, part: str) -> Rng:
    return Rng(Chance(seed, number).stream(f"fuzz/{part}"))
