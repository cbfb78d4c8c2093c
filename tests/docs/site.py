"""Build the manual as a searchable site: `python -m tests.docs.site [FOLDER]` (extra `docs`).

The generator is Zensical, the maintained successor of Material for MkDocs, and `mkdocs.yml` is its
configuration. The navigation is read from the index, `README.md`. A broken link or anchor fails the
build. The site works from the file system and makes no request to any host.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from notebooks.evidence.reference.pages import MANUAL, navigation
from sim.extras import MissingLibrary, require
from tests.docs.notebook_pages import add_notebooks

_PUBLISHED = (".md", ".png", ".svg", ".css", ".js")


class SiteError(Exception):
    """The site could not be built. The message says why."""


def build(folder: Path, manual: Path = MANUAL) -> Path:
    """Write the site into `folder`; return its first page. Raises MissingLibrary or SiteError."""
    require("building the site", "zensical")
    sections = navigation((manual / "README.md").read_text("utf-8"))
    # The generator writes a cache beside its configuration, so it works on a copy.
    with tempfile.TemporaryDirectory() as name:
        copy = Path(name)
        shutil.copytree(manual, copy / "docs", ignore=_unpublished)
        nav = _menu(sections, add_notebooks(copy / "docs"))
        settings = (MANUAL / "mkdocs.yml").read_text("utf-8") + f"nav: {json.dumps(nav)}\n"
        (copy / "mkdocs.yml").write_text(settings, "utf-8")
        command = [sys.executable, "-m", "zensical", "build", "--strict"]
        done = subprocess.run(command, cwd=copy, capture_output=True, encoding="utf-8")
        if done.returncode != 0:
            output = re.sub(r"\x1b\[[\d;]*m", "", done.stdout + done.stderr)
            raise SiteError(re.sub(r"(?s)(issues? found).*", r"\1", output))
        shutil.copytree(copy / "site", folder, dirs_exist_ok=True)
    return folder / "index.html"


def _menu(sections: dict[str, dict[str, str]], notebooks: dict[str, str]) -> list[object]:
    """Return the generator's navigation, with the notebooks after the first section."""
    ordered = list(sections.items())
    ordered.insert(1, ("Notebooks", notebooks))
    menus = [{name: [dict([page]) for page in pages.items()]} for name, pages in ordered]
    return [{"Index": "README.md"}, *menus]


def _unpublished(folder: str, names: list[str]) -> list[str]:
    return [
        name for name in names if Path(folder, name).is_file() and not name.endswith(_PUBLISHED)
    ]


if __name__ == "__main__":
    try:
        print(build(Path(sys.argv[1] if sys.argv[1:] else "build/manual")))
    except (MissingLibrary, SiteError) as error:
        sys.exit(str(error))
