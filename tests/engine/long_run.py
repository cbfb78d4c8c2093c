"""Memory minute by minute: `python -m tests.engine.long_run SCENARIO OUT [a=b...]`."""

import sys
import time

import psutil

import sim
from sim.world.memory import peak_memory_bytes


def tell(progress):
    minute, past_ns = divmod(progress.simulated_ns, 60 * 10**9)
    if not past_ns:
        now, most = psutil.Process().memory_info().rss >> 20, peak_memory_bytes() >> 20
        took = f"{time.process_time():.0f} CPU-s, {progress.blocks} blocks"
        print(f"minute {minute}: {now} MiB, {most} at most, {took}", flush=True)


if __name__ == "__main__":
    outcome = sim.run(sim.load_scenario(sys.argv[1], sys.argv[3:]), sys.argv[2], progress=tell)
    print(*outcome.verdict.evidence, outcome.path, sep="\n")
    print(f"closed: {peak_memory_bytes() >> 20} MiB at most, {time.process_time():.0f} CPU-s")
