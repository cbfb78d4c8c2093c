"""Support for tests that compare a new run with published figures."""

import pytest

from notebooks.evidence.fingerprints import TOLERANCE
from notebooks.evidence.measurement import outdated_names


def unless_outdated(*measurements):
    """Skip a test while the pages mark one of these measurements as outdated."""
    marked = sorted(outdated_names() & set(measurements))
    return pytest.mark.skipif(bool(marked), reason=f"marked as outdated: {', '.join(marked)}")


def within_tolerance(row):
    """Return a stored row whose numbers also match values within the figures' tolerance."""
    numbers = (name for name, value in row.items() if type(value) in (int, float))
    return row | {name: pytest.approx(row[name], rel=TOLERANCE) for name in numbers}
