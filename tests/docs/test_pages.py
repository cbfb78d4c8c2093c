"""The examples on every page of the manual run. `examples.py` states the convention."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

MANUAL = Path(__file__).parents[2] / "sim/docs"
PAGES = sorted(
    page.relative_to(MANUAL).as_posix()
    for page in MANUAL.glob("*/*.md")
    if page.parent.name != "reference"  # `test_reference.py` checks those
)


def run_examples(page: Path, folder: Path) -> subprocess.CompletedProcess[str]:
    """Run a page in a process of its own, so that what it defines reaches no other test."""
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    return subprocess.run(
        [sys.executable, "-u", Path(__file__).with_name("examples.py"), page],
        cwd=folder,
        env=os.environ | {"PATH": path, "MPLBACKEND": "Agg"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
    )


@pytest.mark.parametrize("page", PAGES)
def test_the_examples_of_the_page_run(page: str, tmp_path: Path) -> None:
    done = run_examples(MANUAL / page, tmp_path)
    print(done.stdout)
    assert done.returncode == 0, "an example failed: see the end of the captured output"


@pytest.mark.parametrize(
    ("language", "text", "message"),
    [("python", "print(a + b)", "NameError"), ("bash", "false\ntrue", "CalledProcessError")],
)
def test_a_page_runs_in_order_until_an_example_fails(
    language: str, text: str, message: str, tmp_path: Path
) -> None:
    page = tmp_path / "page.md"
    page.write_text(
        "```yaml\n# file: a.yaml\nseed: 42\n```\n"
        "<!-- not run: it would fail -->\n```bash\nfalse\n```\n"
        "1. In a list:\n\n    ```bash\n    cat a.yaml\n    ```\n"
        "```python\na = 6\n```\n```python\nprint('product', a * 7)\n```\n"
        f"```{language}\n{text}\n```\n",
        "utf-8",
    )
    done = run_examples(page, tmp_path)
    assert done.returncode == 1
    assert "seed: 42" in done.stdout
    assert "product 42" in done.stdout
    assert message in done.stdout
