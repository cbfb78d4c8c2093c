"""The keys that people write in place of the right ones: those that are read, and hints for others.

Only the keys for a start and an end are read in both forms. Any other word is refused with a hint.
"""

from __future__ import annotations

from functools import cache
from typing import Any

from sim.settings.distributions import Instant
from sim.settings.fields import is_settings, kinds_of, members_of, without_none
from sim.settings.spellings import fold_word, hint

TIME_KEYS = {"at": "start", "start": "at", "until": "end", "end": "until"}
"""Faults and attacks have different keys for their start and end. Each maps to the other's."""

_USUAL_WORDS = {
    "adversaries": "attack attacks attacker attackers adversary byzantine malicious threats",
    "faults": "failure failures outage outages crashes incidents events chaos",
    "validators": "nodes servers replicas peers committee",
    "agents": "users",
    "clients": "load workload traffic transactions",
    "workload": "load traffic transactions",
    "placement": "region regions location locations sites datacenters geography",
    "count": "n num number size nodes total",
    "nodes": "node validator validators target targets attackers who",
    "machine": "instance instance_type hardware vm",
    "duration": "time length runtime run_time sim_time",
    "replicates": "runs repeats repetitions trials iterations",
    "expect": "assert assertions checks expectations",
    "service_level": "slo slos sla",
    "question": "description",
    "sweep": "matrix vary parameters",
    "protocol": "algorithm",
    "delays": "latency latencies rtt ping",
    "loss": "packet_loss drop_rate",
    "timer_base": "timeout view_timeout round_timeout",
    "commit_wait": "timeout_commit",
    "min_block_interval": "block_time block_interval slot_time",
    "max_block_size": "block_size",
    "rate": "tps rps throughput",
    "arrivals": "rate tps rps",
    "at": "from time when begin begins",
    "start": "from time begin begins",
    "until": "to stop ends",
    "lasting": "duration for length",
    "end": "to stop ends duration for",
}
"""For some keys, the words that other tools and everyday English have for them."""
_MOST_HINTS = 3
"""A key that more sections have than this, such as `kind`, is no clue to what was meant."""


@cache
def time_aliases(kind: Any) -> dict[str, str]:
    """Return the keys of a class of settings for its start and end, by their other words.

    Only times in the run count. The `start` of a table is a date, which `at` would not describe.
    """
    members = members_of(kind) if is_settings(kind) else {}
    return {
        word: key
        for word, key in TIME_KEYS.items()
        if word not in members and without_none(members.get(key)) == Instant
    }


def key_hint(kind: Any, word: str) -> str:
    """Return what somebody may have meant by a key that a class of settings does not have."""
    known = members_of(kind)
    usual = [key for key, words in _USUAL_WORDS.items() if fold_word(word) in _folded_words(words)]
    here = [key for key in usual if key in known]
    meant = here[:1] or _one_level_down(kind, usual) or _one_level_down(kind, [word])
    if 0 < len(meant) <= _MOST_HINTS:
        return f"did you mean {' or '.join(f'`{key}`' for key in meant)}?"
    return hint(word, known, f"valid keys: {', '.join(known)}", cutoff=0.6)


def _folded_words(words: str) -> list[str]:
    return [fold_word(word) for word in words.split()]


def _one_level_down(kind: Any, keys: list[str]) -> list[str]:
    """Return the dotted paths at which the sections of a class have one of some keys."""
    return [
        f"{section}.{key}"
        for section, annotation in members_of(kind).items()
        for key in keys
        if (inner := kinds_of(annotation).get("")) and key in members_of(inner)
    ]
