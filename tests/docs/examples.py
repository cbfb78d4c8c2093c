"""Run the examples of one page of the manual in the current folder: `python examples.py PAGE`.

The blocks are taken in order:

- A block whose first line is `# file: NAME` is saved under that name.
- A `python` block is executed. All Python blocks of a page share their variables.
- A `bash` block is executed by a new shell, and every command in it must succeed.
- Any other `yaml` block is a part of a scenario. It must load when added to the starter scenario.
- A block after the line `<!-- not run: reason -->` is skipped.
"""

from __future__ import annotations

import re
import subprocess
import sys
import textwrap
import types
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

STARTER = Path(__file__).parents[2] / "sim/cli/starter.yaml"
FENCE = re.compile(
    r"(?P<skip>^ *<!-- not run: .+ -->\n+)?"
    r"^(?P<indent> *)```(?P<language>\w*).*\n(?P<text>(?:.*\n)*?)(?P=indent)```$",
    re.M,
)


class Block(NamedTuple):
    line: int
    language: str
    text: str


def examples(page: str) -> Iterator[Block]:
    """Yield the blocks of a page that are not marked as not run."""
    for found in FENCE.finditer(page):
        if not found["skip"]:
            line = page.count("\n", 0, found.start("text")) + 1
            yield Block(line, found["language"], textwrap.dedent(found["text"]))


def load_part_of_scenario(text: str) -> None:
    """Load the starter scenario with the top-level keys of `text` in place of its own."""
    from sim import load_scenario

    keys = "|".join(re.findall(r"^(\w+):", text, re.M))
    rest = re.sub(rf"^({keys}):.*\n(?:[ ].*\n)*", "", STARTER.read_text("utf-8"), flags=re.M)
    file = Path("part-of-a-scenario.yaml")
    file.write_text(rest + text, "utf-8")
    load_scenario(file).points()
    file.unlink()


def run_page(page: Path) -> None:
    """Run the examples of a page as a user would in one session, and stop at the first failure."""
    session = sys.modules["__main__"] = types.ModuleType("__main__")
    sys.path[0] = ""
    for line, language, text in examples(page.read_text("utf-8")):
        print(f"--- {page.name}:{line}", flush=True)
        if saved := re.match(r"# file: (\S+)", text):
            Path(saved[1]).parent.mkdir(parents=True, exist_ok=True)
            Path(saved[1]).write_text(text, "utf-8")
        elif language == "python":
            exec(compile("\n" * (line - 1) + text, page, "exec"), vars(session))
        elif language == "bash":
            subprocess.run(["bash", "-euo", "pipefail", "-c", text], check=True)
        elif language == "yaml":
            load_part_of_scenario(text)


if __name__ == "__main__":
    run_page(Path(sys.argv[1]))
