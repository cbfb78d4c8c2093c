"""Where the checkout is, for tests in folders of any depth."""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
EARLIER_RESULTS = ROOT / "tests" / "compatibility" / "notebook_data"
"""Runs and searches that earlier releases stored."""
REPAIRED = ROOT / "tests" / "support" / "repaired.yaml"
"""A design with the mitigations of attacks, for tests that scale it down."""


def python_path(first: Path = ROOT) -> str:
    """Return a child process's PYTHONPATH. It extends ours, which `--seed-offset` relies on."""
    return os.pathsep.join(filter(None, [str(first), os.environ.get("PYTHONPATH")]))
