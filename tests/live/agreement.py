"""The table of sim/docs/model/validation.md: `python -m tests.live.agreement [emulated | none]`.

It needs a machine on which nothing else runs.
"""

import sys
from operator import truediv
from pathlib import Path
from statistics import median

from sim import load_scenario
from sim.live.comparison import compare, without_links
from sim.live.plan import LivePlan
from sim.settings.quantities import AtLeast

FILE = Path(__file__).parents[2] / "scenarios/live.yaml"
REGIONS = "aws:us-east-1, aws:eu-north-1, aws:ap-southeast-2, aws:us-west-1"


def plan(count, down, delays, seconds, *more):
    changes = [f"validators.count={count}", f"duration={seconds} s"]
    changes += [f"validators.placement=[{REGIONS}]"] * (count == 4)
    if down:
        changes.append(f"faults=[{{kind: crash, nodes: {{ids: {list(range(down))}}}, at: 0 s}}]")
    scenario = load_scenario(FILE, [*changes, *more])
    return LivePlan(scenario if delays else without_links(scenario), holds_back=delays)


def row(count, down, delays, seconds, pairs):
    runs = [compare(plan(count, down, delays, seconds)) for _ in range(pairs)]
    assert all(each.blocks and each.conflict is None for each in runs)
    cells = [str(count), str(down), "emulated" if delays else "none"]
    for figure, unit in zip(runs[0].real, (1, 1e6, 1e6), strict=False):
        found = [(each.real[figure], each.simulated[figure], each.paced[figure]) for each in runs]
        reals, *models = zip(*found, strict=True)
        ratios = [round(median(map(truediv, reals, each)), 2) for each in models]
        bound = "> " * any(isinstance(each, AtLeast) for three in found for each in three)
        cells.append(f"{bound}{float(f'{median(reals) / unit:.3g}'):,g}")
        cells.append(" / ".join(f"{r:.2f}" if 0.9 <= r <= 1.1 else f"**{r:.2f}**" for r in ratios))
    return "| " + " | ".join(cells) + " |"


if __name__ == "__main__":
    for links in sys.argv[1:] or ("emulated", "none"):
        # Without link delays only the cores count, and a shared machine changes their speed.
        pairs = 1 if links == "emulated" else 5
        for count in (4, 7, 10, 16):
            for down in sorted({0, 1, (count - 1) // 3}):
                # Five leaders that are down take 10 s before the first commit.
                seconds = 12 if links == "emulated" or down == 5 else 8
                print(row(count, down, links == "emulated", seconds, pairs), flush=True)
