"""A marker for tests that compare a new run with published figures."""

import pytest

from notebooks.evidence.measurement import outdated


def unless_outdated(*measurements):
    """Skip a test while the pages mark one of these measurements as outdated."""
    marked = sorted(outdated() & set(measurements))
    return pytest.mark.skipif(bool(marked), reason=f"marked as outdated: {', '.join(marked)}")
