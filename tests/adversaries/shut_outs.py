"""Search short random schedules for an honest validator that another one shuts out.

`python -m tests.adversaries.shut_outs 10000` runs so many. Each has random sizes, timers, faults of
links and validators, and every other one has an attacker.
"""

from __future__ import annotations

import random
import sys
from collections import Counter
from typing import Any

from sim.engine.probe import Probe
from sim.protocol.peer_defences import PEER_METRICS, SHUT_OUT
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import validate

_ATTACKS = (
    {"kind": "any_message", "every": "15 ms"},
    {"kind": "forge_certificate"},
    {"kind": "invented_history"},
    {"kind": "equivocate"},
    {"kind": "double_vote"},
)
_SPREADS = ({"kind": "star"}, {"kind": "tree", "fanout": 2}, {"kind": "gossip", "fanout": 2})


def schedule(seed: int) -> dict[str, Any]:
    """Return a scenario of 300 ms. Validator 0 is the attacker, if there is one."""
    draw = random.Random(seed)
    count = draw.choice((4, 4, 5))

    def fault() -> dict[str, Any]:
        at_ms, one = draw.randrange(200), {"ids": [draw.randrange(count)]}
        links = {draw.choice(("from", "to")): one, "probability": f"{draw.randint(10, 100)} %"}
        kinds = [
            {"kind": f"link_{harm}", **links} for harm in ("loss", "corruption", "duplication")
        ]
        kinds.append({"kind": "link_delay", "amount": f"{draw.randint(5, 90)} ms", **links})
        span = {"at": f"{at_ms} ms", "until": f"{at_ms + draw.randint(20, 100)} ms"}
        return draw.choice(kinds) | span

    down = {"kind": "crash", "nodes": {"ids": [draw.randrange(1, count)]}}
    down |= {"at": f"{draw.randrange(100)} ms", "until": f"{draw.randint(110, 220)} ms"}
    return {
        "name": "schedule",
        "seed": seed,
        "duration": "300 ms",
        "validators": {"count": count, "placement": ["aws:us-gov-west-1"]},
        "consensus": {
            "timer_base": f"{draw.randint(25, 60)} ms",
            "min_block_interval": f"{draw.randint(10, 20)} ms",
            "epoch_blocks": draw.randint(6, 8),
            "dissemination": draw.choice(_SPREADS),
            "fair_queueing": {},
            "shut_out": "20 ms",
        },
        "faults": [fault() for _ in range(draw.randint(1, 2))] + [down] * draw.randrange(2),
        "adversaries": [{**draw.choice(_ATTACKS), "nodes": {"ids": [0]}}] * (seed % 2),
    }


def campaign(seeds: range) -> Counter[str]:
    """Return the numbers of schedules, of blocks, and of terms for attackers and honest peers."""
    found = Counter[str]()
    for seed in seeds:
        scenario, findings = validate(schedule(seed))
        assert scenario is not None, findings
        probe = Probe(scenario, rows=NullRecorder())
        probe.run()
        chain = probe.world.chain_rows
        found.update(schedules=1, blocks=chain.height)
        for (metric, peer), terms in chain.rejections.suspects.items():
            if metric == PEER_METRICS[SHUT_OUT]:
                found["attackers" if seed % 2 and peer == "0" else f"honest, seed {seed}"] += terms
    return found


if __name__ == "__main__":
    print(dict(campaign(range(int(sys.argv[1])))))
