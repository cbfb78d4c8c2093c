"""One network under every byte: all carriers meet the same faults, and dead peers cost nothing."""

from __future__ import annotations

from pathlib import Path

import polars as pl

from sim.search.draws import Rng, Settings
from tests.laws.case import Case
from tests.laws.draft import Draft
from tests.laws.lawbook import Claims, law
from tests.laws.reach import Reach

_REGIONS = {"aws:eu-west-1": 3, "aws:eu-west-2": 2, "aws:eu-west-3": 2}
_STRUCK = {"regions": ["aws:eu-west-3"]}
_OTHERS = {"regions": ["aws:eu-west-1", "aws:eu-west-2"]}
_FAULTS = (
    {"kind": "partition", "groups": [_STRUCK]},
    {"kind": "region_outage", **_STRUCK, "cut_off": False},
    {"kind": "region_outage", **_STRUCK, "cut_off": True},
    {"kind": "link_loss", "between": [_STRUCK, _OTHERS]},
    {"kind": "link_loss", "from": _STRUCK, "to": _OTHERS},
    {"kind": "link_corruption", "between": [_STRUCK, _OTHERS], "probability": "100 %"},
    {"kind": "link_loss", "between": [_STRUCK, _OTHERS], "probability": "10 %"},
    {"kind": "link_delay", "between": [_STRUCK, _OTHERS], "amount": "40 ms"},
)
_BATCHES = {"size": "5 kB", "age": "100 ms"}
_TRANSACTIONS = {"transactions": {"arrivals": {"kind": "poisson", "rate": "3 /s"}}}
_CARRIERS = {
    "plain clients": {"clients": {"rate": "100 /s"}},
    "batches": {"clients": {"rate": "100 /s", "batches": _BATCHES}},
    "certificates": {"clients": {"rate": "100 /s", "batches": _BATCHES | {"certificates": {}}}},
    "agents": {"agents": {"count": 30, "placement": list(_REGIONS), "workload": _TRANSACTIONS}},
}
_ONE_BLOCK = Path(__file__).parents[1] / "engine/transport/one_block.py"


def _kept(case: Case, *keys: str) -> Settings:
    """Return those of some keys of the network that a scenario states."""
    return {key: value for key, value in case.draft.get("network", {}).items() if key in keys}


@law(3)
def a_fault_treats_every_carrier_alike(case: Case, rng: Rng) -> Claims:
    """Whatever carries the transactions, those of the same regions are committed."""
    fault = rng.pick(_FAULTS) | {"at": "0 s", "until": rng.pick(("1 s", "1 s", "6 s"))}
    chain = {
        "seed": case.scenario.seed,
        "duration": "6 s",
        "signatures": {"kind": "ed25519"},
        "validators": {"count": 7, "placement": _REGIONS},
        "consensus": {"timer_base": "250 ms", "min_block_interval": "100 ms"},
        "quorum": {"adaptive": False},
        "network": _kept(case, "connections", "sending", "lanes"),
        "faults": [fault],
    }
    served = {}
    for name, load in _CARRIERS.items():
        traffic = case.edited(name.replace(" ", "_"), Draft(chain | load)).table("traffic")
        rows = traffic.filter(lane="agents", kind="transaction", outcome="delivered")
        served[name] = sorted(set(rows["source_region"]))
    are_alike = all(regions == served["plain clients"] for regions in served.values())
    yield (
        are_alike and len(served["agents"]) >= 2,
        f"under {fault}, the served regions are {served}",
    )


@law()
def a_dead_peer_slows_no_message_to_the_living(case: Case, rng: Rng) -> Claims:
    """No copy for a dead peer spends time on an uplink, and a block arrives as if it had none."""
    reach = Reach(case)
    if reach.down and not case.records_whole_paths:
        rows = case.table("messages").select("destination", "kind", "sent_ns", "departed_ns")
        for to, kind, sent_ns, left_ns in rows.iter_rows():
            if reach.is_down(to, sent_ns):
                yield left_ns == sent_ns, f"a {kind} for the dead {to} left at {left_ns:,} ns"
    if reach.down and rng.flip(25):
        dead = {"ids": list(range(4, rng.whole(5, 9)))}
        crash = {"kind": "crash", "nodes": dead}
        lost = rng.pick((crash, {"kind": "partition", "groups": [dead]}))
        alone_ms = _last_arrival_ms(case, 4, [])
        beside_ms = _last_arrival_ms(
            case, dead["ids"][-1] + 1, [lost | {"at": "1 s", "until": "6 s"}]
        )
        yield beside_ms <= 1.02 * alone_ms, f"a block takes {beside_ms} ms instead of {alone_ms} ms"


def _last_arrival_ms(case: Case, count: int, faults: list[Settings]) -> int:
    """Return how long a block of 1 MB takes to the last of three living peers."""
    network = _kept(case, "connections", "sending")
    network |= {"bandwidth": "200 Mbit/s", "loss": "0 %"}
    settings = {
        "duration": "6 s",
        "protocol": {"kind": f"{_ONE_BLOCK}:OneBlock"},
        "validators": {"count": count, "placement": ["aws:us-east-1"]},
        "signatures": {"kind": "ed25519"},
        "consensus": {"timer_base": "60 s", "max_block_transactions": 1000},
        "clients": {"rate": "4000 /s", "size": "1000 B"},
        "network": network | {"delays": {"kind": "constant", "delay": "50 ms"}},
        "faults": faults,
    }
    commits = case.edited(f"among_{count}", Draft(settings)).table("commits")
    return commits.filter(pl.col("node") < 4)["time_ns"].max() // 10**6 - 2_000
