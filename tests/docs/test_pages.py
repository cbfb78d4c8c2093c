"""The examples on every written page of the manual run. `examples.py` states the convention."""

from __future__ import annotations

from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.docs.examples import PAGES, renew_page, run_examples
from tests.docs.excerpts import first_missing

FURTHER_LIBRARIES = {"guide/python": ("duckdb", "pandas", "pyarrow")}
LONG = {page for page in PAGES if page.startswith(("first-study", "guide/"))} - {"guide/python"}


@pytest.mark.integration
@pytest.mark.replay
@pytest.mark.parametrize(
    "page", [pytest.param(page, marks=pytest.mark.slow if page in LONG else ()) for page in PAGES]
)
def test_the_examples_of_the_page_run(page: str, tmp_path: Path) -> None:
    for library in FURTHER_LIBRARIES.get(page, ()):
        if find_spec(library) is None:
            pytest.skip(f"{library} is not installed; .ci/run installs it")
    done = run_examples(PAGES[page], tmp_path)
    print(done.stdout)
    assert done.returncode == 0, f"see the output, or run python -m notebooks.evidence {page}"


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


@pytest.mark.parametrize(
    ("excerpt", "missing"),
    [
        ("committed 12\nblocks [...] verdict: met", None),
        ("committed 13 blocks [...] verdict: met", "committed 13 blocks"),
        ("2 blocks", "2 blocks"),
        ("in 1", "in 1"),
        ("verdict: met [...] committed", "committed"),
    ],
)
def test_an_excerpt_must_be_in_the_output(excerpt: str, missing: str | None) -> None:
    assert first_missing(excerpt, "committed 12 blocks in 1.5 s\nverdict: met\n") == missing


@pytest.mark.integration
def test_a_stale_output_fails_until_it_is_renewed(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    text = "```bash\necho made 1,024 blocks in $$ ns\n```\n```text\nmade {} blocks in [...]\n```\n"
    page.write_text(text.format("12"), "utf-8")
    assert "page.md:5: the output does not have: made 12" in run_examples(page, tmp_path).stdout
    assert renew_page(page) == 0
    assert page.read_text("utf-8") == text.format("1,024")
