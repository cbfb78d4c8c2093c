"""Random schedules of the shipped protocols of rules: no conflict, and no hang after the heal.

    python -m tests.protocol.baselines.schedules --runs 10000

Up to f validators send anything, or go down for good. Links lose, delay and part, and validators
restart, until the heal; liars go on after it.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections import Counter
from random import Random

from sim.protocol.effects import Rejected
from tests.protocol.baselines.cluster import KINDS, Cluster
from tests.protocol.harness import MS

TURN_NS = 250 * MS
BOUND_NS = 600_000 * MS
"""Leaders may be drawn, and liars go on: any number of views may be lost."""


def play(kind, number: int, seen: Counter) -> str | None:
    """Run one schedule; return what broke."""
    rng = Random(number)
    count = rng.choice((4, 4, 4, 4, 5, 7))
    bad = rng.sample(range(count), (count - 1) // 3)
    liars = [who for who in bad if rng.random() < 0.7]
    cut, loss, slow = set(), 0.0, 1

    def link(sender, receiver, message, now_ns):
        lost = (sender, receiver) in cut or rng.random() < loss
        return None if lost else 10 * MS + int(rng.random() * 30 * MS * slow)

    leaders = rng.choice(("weighted", "round_robin"))
    world = Cluster(kind, count, seed=number, liars=liars, link=link, leaders=leaders, timer_ms=150)
    world.start().run(rng.choice((0, TURN_NS, 2 * TURN_NS)))
    for _ in range(rng.randint(2, 8)):
        side = rng.sample(range(count), rng.choice((0, 1, 1, 2, count - 1)))
        cut = {(a, b) for a in side for b in range(count) if b not in side}
        cut |= {(b, a) for a, b in cut} if rng.random() < 0.5 else set()
        loss, slow = rng.choice((0, 0, 0.1, 0.3)), rng.choice((1, 1, 3, 8))
        world.run(world.now_ns + rng.randrange(2 * TURN_NS))
        world.crash(victim := rng.randrange(count))
        world.run(world.now_ns + rng.choice((0, 0, TURN_NS // 2)))
        world.restart(victim)
        seen["restarts"] += 1
    cut, loss, slow = set(), 0.0, 1
    for who in bad:
        if who not in liars or rng.random() < 0.5:
            world.crash(who)
    up = [who for who in range(count) if who not in bad]
    goal, healed_ns = max(world.heights(world.honest)) + 2, world.now_ns
    while min(world.heights(up)) < goal and world.now_ns < healed_ns + BOUND_NS:
        world.run(world.now_ns + 50 * MS)
    seen.update(commits=sum(world.heights(up)), events=world.delivered)
    seen.update(each.reason for each in world.seen(Rejected))
    if world.conflicts(world.honest) or any(world.validators[i].halted for i in world.honest):
        return "conflict"
    if min(world.heights(up)) < goal:
        return f"hang: {'; '.join(world.validators[who].standing() for who in up)}"
    return None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--runs", type=int, default=1_000)
    parser.add_argument("kinds", nargs="*", default=list(KINDS))
    options, failures = parser.parse_args(), 0
    for kind in options.kinds:
        seen, begun = Counter(failures=0), time.process_time()
        for number in range(options.runs):
            if broke := play(kind, number, seen):
                seen["failures"] += 1
                print(f"{kind}, schedule {number}: {broke}", flush=True)
        failures += seen["failures"]
        print(f"{kind}: {time.process_time() - begun:.0f} CPU-s, {dict(seen)}", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
