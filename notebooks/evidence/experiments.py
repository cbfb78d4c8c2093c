"""Run long searches and full-size studies: `python -m notebooks.evidence.experiments [NAME]...`.

Each asserts a claim that no test can afford to check, and publishes no figure.
Without names, the command lists the experiments.
"""

from __future__ import annotations

import sys
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from notebooks.evidence import interruptions


class Experiment(NamedTuple):
    claim: str
    cpu_minutes: int
    cases: Sequence[Any]
    check: Callable[[Any, Path], None]
    """Takes a case and an empty folder, and raises an exception if the claim does not hold."""


EXPERIMENTS = {
    "interruptions": Experiment(
        "full-size runs that are interrupted twice keep their digests, compiled and interpreted",
        12,
        list(interruptions.SCENARIOS),
        interruptions.check,
    ),
}


def main(names: Sequence[str]) -> int:
    """Return the exit code: 1 if a case fails, and 2 for an unknown name."""
    if unknown := [name for name in names if name not in EXPERIMENTS]:
        print(f"{', '.join(unknown)}: choose from {', '.join(EXPERIMENTS)}", file=sys.stderr)
        return 2
    if not names:
        for name, each in EXPERIMENTS.items():
            print(f"{name:<17} {each.cpu_minutes:>3} CPU-min  {each.claim}")
    outcomes = [_run_case(name, case) for name in names for case in EXPERIMENTS[name].cases]
    return 0 if all(outcomes) else 1


def _run_case(name: str, case: Any) -> bool:
    print(f"{name} {case}: ", end="", flush=True)
    try:
        with TemporaryDirectory() as out:
            EXPERIMENTS[name].check(case, Path(out))
    except Exception:
        print(f"FAILED\n{traceback.format_exc()}")
        return False
    print("passed")
    return True


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
