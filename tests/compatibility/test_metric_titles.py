"""A metric can still be selected by the title that it had in a release."""

from __future__ import annotations

import json
import subprocess
import sys
import zipfile
from io import BytesIO

import pytest

from sim.analysis.results import metric_of
from tests.compatibility.releases import since
from tests.compatibility.test_import_paths import ROOT

LIST_TITLES = """
import json
from sim.analysis import results
metrics = (*results.METRICS, *getattr(results, "DERIVED", ()))
print(json.dumps({metric.title: metric.name for metric in reversed(metrics)}))
"""


@pytest.mark.integration
@pytest.mark.parametrize("commit", since("96e2b87a"))
def test_every_released_title_selects_its_metric(commit, tmp_path):
    archive = subprocess.check_output(["git", "archive", "--format=zip", commit, "sim"], cwd=ROOT)
    zipfile.ZipFile(BytesIO(archive)).extractall(tmp_path)
    command = [sys.executable, "-c", LIST_TITLES]
    listed = subprocess.check_output(command, cwd=tmp_path, env={"PYTHONPATH": str(tmp_path)})
    titles = json.loads(listed)
    assert titles["validators punished"] == "offenders_punished"
    assert {title: metric_of(title).name for title in titles} == titles
