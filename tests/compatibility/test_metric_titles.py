"""A metric can still be selected by the title that it had in a release."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from sim.analysis.results import metric_of
from tests.compatibility.releases import since

LIST_TITLES = """
import json
from sim.analysis.results import DERIVED, METRICS
print(json.dumps({metric.title: metric.name for metric in reversed((*METRICS, *DERIVED))}))
"""


@pytest.mark.integration
@pytest.mark.parametrize("commit", since("96e2b87a"))
def test_every_released_title_selects_its_metric(commit, files_of):
    listed = subprocess.check_output([sys.executable, "-c", LIST_TITLES], cwd=files_of(commit))
    titles = json.loads(listed)
    assert titles["validators punished"] == "offenders_punished"
    assert {title: metric_of(title).name for title in titles} == titles
