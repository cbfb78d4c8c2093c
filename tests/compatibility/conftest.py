"""The files of the earlier releases, taken from the history of this repository."""

from __future__ import annotations

import subprocess
import zipfile
from collections.abc import Callable
from functools import cache
from io import BytesIO
from pathlib import Path

import pytest

from tests.compatibility.releases import RELEASES

ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="session")
def files_of(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Path]:
    """Return a function that unpacks the docs, notebooks and scenarios of a release.

    The release's own program is left out, so whatever these files import is today's code.
    """

    @cache
    def unpack(release: str) -> Path:
        command = ["git", "archive", "--format=zip", "-0", release, ".", ":!sim/*.py", ":!tests"]
        try:
            archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=True).stdout
        except (FileNotFoundError, subprocess.CalledProcessError):
            pytest.skip(f"release {release} is not in this clone: try `git fetch --unshallow`")
        folder = tmp_path_factory.mktemp(release)
        zipfile.ZipFile(BytesIO(archive)).extractall(folder)
        return folder

    return unpack


@pytest.fixture(params=RELEASES)
def release(
    request: pytest.FixtureRequest, files_of: Callable[[str], Path], monkeypatch: pytest.MonkeyPatch
) -> Path:
    """Change into the folder that holds the files of each release in turn, and return it."""
    folder = files_of(request.param)
    monkeypatch.chdir(folder)
    return folder
