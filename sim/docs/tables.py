"""`python -m sim.docs.tables` prints the reference of the tables and metrics as Markdown."""

from __future__ import annotations

import sys

from sim.docs.pages import result_pages


def readme() -> str:
    """Return the pages of the tables and of the metrics as one text."""
    return "\n".join(result_pages().values())


if __name__ == "__main__":
    sys.stdout.write(readme())
