"""Worlds of what carries blocks and transactions, each under faults or at a limit.

They cover clients, certificates of batches, tunnels, graphs of peers, coded blocks and programs.
"""

from __future__ import annotations

from typing import Any

from tests.release.validator_worlds import ALONE, QUIET, owned
from tests.release.world import EAST, VIRGINIA, WEST, World, during

SEVEN: dict[str, Any] = {
    **QUIET,
    "validators": {"count": 7, "placement": {WEST: 3, EAST: 2, VIRGINIA: 2}},
    "network": {"bandwidth": "200 Mbit/s"},
    "consensus.timer_base": "300 ms",
}
"""Seven validators with narrow links, for three seconds."""
CLIENTS = {"rate": "1000 /s", "size": "512 B"}
BATCHES = {"size": "20 kB", "age": "100 ms"}
WITH_EVERYTHING = {
    **CLIENTS,
    "costs": {"execute": "0 s"},
    "batches": {**BATCHES, "acknowledged": True, "tcp": {}},
}
"""The simplest model switches off nothing in these clients, and so nothing in a sweep over them."""
AGENTS = {
    "count": 60,
    "placement": [WEST, EAST, VIRGINIA],
    "workload": {
        "messages": {"arrivals": {"kind": "poisson", "rate": "4 /s"}, "size": "5 kB"},
        "transactions": {"arrivals": {"kind": "poisson", "rate": "2 /s"}},
    },
}
CRASH = during("crash", "600 ms", "1300 ms", nodes={"ids": [1]})
PARTITION = during("partition", "1500 ms", "2100 ms", groups=[{"ids": [5]}])
LOSS = during("link_loss", "300 ms", "2500 ms", to={"ids": [3]}, probability="30 %")
MISSED_BATCHES = [
    during("link_loss", "0 s", "3 s", between=[{"ids": [0]}, {"ids": [3]}], probability="100 %"),
    CRASH,
]
"""Validator 3 gets the batches of validator 0 only by fetching them from other signers."""
FETCHING = {"fetch_timeout": "100 ms"}
RING = {"generator": "small_world", "degree": 2, "rewired": "0 %"}
PEERS = {"file": "tests/release/peers.csv"}
"""A ring with one narrow shortcut."""
FULL_TUNNEL = "stations lane=all busy_ns=1000000000"
"""A tunnel is busy for a whole second."""
CODED = {"kind": "coded", "chunks": 8, "slice": "8 KiB", "repair_after": "60 ms", "repairs": 2}


def each(key: str, *values: Any) -> dict[str, Any]:
    """Write a sweep over one setting."""
    return {"grid": {key: list(values)}}


CARRIER_WORLDS: dict[str, World] = {
    "clients": World(
        ALONE,
        {
            **SEVEN,
            "clients": WITH_EVERYTHING,
            "faults": [CRASH, PARTITION],
            "sweep": each(
                "clients",
                {**CLIENTS, "costs": None},
                {**CLIENTS, "mempool": 60, "costs": {"verify": "200 us", "execute": "300 us"}},
                WITH_EVERYTHING,
            ),
        },
        (
            "transactions_committed",
            "transactions_refused",
            "traffic kind=pulled_batch",
            "traffic kind=resent_batch",
        ),
    ),
    "certificates_of_clients": World(
        ALONE,
        {
            **SEVEN,
            "clients": {**CLIENTS, "batches": {**BATCHES, "certificates": FETCHING}},
            "faults": MISSED_BATCHES,
        },
        ("transactions_committed", "traffic kind=pulled_batch", "traffic reason=link_rule"),
    ),
    "certificates_of_agents": World(
        ALONE,
        {
            **SEVEN,
            "agents": {**AGENTS, "batch_certificates": FETCHING},
            "faults": MISSED_BATCHES,
        },
        ("transactions_committed", "traffic kind=pulled_batch", "traffic reason=link_blocked"),
    ),
    "tunnels_with_agents": World(
        ALONE,
        {
            **SEVEN,
            "agents": AGENTS,
            "clouds": {"tunnels": {"bandwidth": "20 Mbit/s", "between": "providers"}},
            "faults": [CRASH, during("overload_burst", "1 s", "2 s", factor=3)],
        },
        ("transactions_committed", FULL_TUNNEL, "messages_delivered"),
    ),
    "tunnels_with_clients": World(
        ALONE,
        {
            **SEVEN,
            "clients": {**CLIENTS, "batches": BATCHES},
            "clouds": {"tunnels": {"bandwidth": "5 Mbit/s", "between": "regions"}},
            "faults": MISSED_BATCHES,
        },
        ("transactions_committed", FULL_TUNNEL, "traffic kind=pulled_batch"),
    ),
    "graph_of_peers": World(
        ALONE,
        {
            **SEVEN,
            "consensus.timer_base": "600 ms",
            "consensus.leader": "reshuffled",
            "consensus.dissemination": {"kind": "mesh", "flush": "5 ms", "graph": PEERS},
            "clients": {**CLIENTS, "batches": BATCHES},
            "faults": [CRASH, PARTITION],
        },
        (
            "transactions_committed",
            "traffic reason=no_route",
            "traffic reason=duplicate",
            "edges lane=batches source=0 destination=3",
        ),
    ),
    "coded_blocks": World(
        ALONE,
        {
            **SEVEN,
            "consensus.dissemination": CODED,
            "clients": CLIENTS,
            "faults": [LOSS, CRASH],
            "adversaries": [owned("silent", 6, start="1500 ms")],
            "sweep": each("consensus.dissemination", CODED, {**CODED, "graph": RING}),
        },
        ("transactions_committed", "traffic kind=repair_request", "traffic reason=too_few_chunks"),
    ),
    "program": World(
        ALONE,
        {
            **SEVEN,
            "consensus": {},
            "quorum": {},
            "protocol": {
                "kind": "program",
                "command": ["python", "./sequencer.py"],
                "files": ["tests/release/sequencer.py"],
            },
            "clients": CLIENTS,
            "faults": [LOSS, CRASH, PARTITION],
        },
        (
            "transactions_committed",
            "replies node=1 second=2",
            "traffic kind=decided reason=receiver_down",
        ),
    ),
}
