"""The table of sim/live/README.md: `python -m tests.live.agreement [SECONDS [N...]]`.

It needs a machine on which nothing else runs.
"""

import sys
from pathlib import Path

from sim import load_scenario
from sim.live.comparison import compare, without_links
from sim.live.plan import LivePlan
from sim.record.histogram import AtLeast

FILE = Path(__file__).parents[2] / "scenarios/live.yaml"
REGIONS = "aws:us-east-1, aws:eu-north-1, aws:ap-southeast-2, aws:us-west-1"


def plan(count, down, delays, seconds, *more):
    changes = [f"validators.count={count}", f"duration={seconds} s"]
    changes += [f"validators.placement=[{REGIONS}]"] * (count == 4)
    if down:
        changes.append(f"faults=[{{kind: crash, nodes: {{ids: {list(range(down))}}}, at: 0 s}}]")
    scenario = load_scenario(FILE, [*changes, *more])
    return LivePlan(scenario if delays else without_links(scenario), holds_back=delays)


def row(count, down, delays, seconds):
    both = compare(plan(count, down, delays, seconds))
    assert both.blocks
    assert both.conflict is None
    cells = [str(count), str(down), "emulated" if delays else "none"]
    for figure, unit in zip(both.real, (1, 1e6, 1e6), strict=False):
        real, models = both.real[figure], (both.simulated[figure], both.paced[figure])
        ratios = [round(real / each, 2) for each in models]
        bound = "> " * any(isinstance(each, AtLeast) for each in (real, *models))
        cells.append(f"{bound}{float(f'{real / unit:.3g}'):,g}")
        cells.append(" / ".join(f"{r:.2f}" if 0.9 <= r <= 1.1 else f"**{r:.2f}**" for r in ratios))
    return "| " + " | ".join(cells) + " |"


if __name__ == "__main__":
    seconds, *counts = [int(each) for each in sys.argv[1:]] or [20]
    for delays in (True, False):
        for count in counts or (4, 7, 10, 16):
            for down in sorted({0, 1, (count - 1) // 3}):
                print(row(count, down, delays, seconds), flush=True)
