"""Write results/README.md from the tables' dictionary: `python -m sim.docs.tables`."""

from __future__ import annotations

import sys

from jinja2 import Environment, PackageLoader, StrictUndefined

from sim.record.summary import METRICS
from sim.record.tables import DETAILS, TABLES


def readme() -> str:
    """Return the text of results/README.md."""
    environment = Environment(
        loader=PackageLoader("sim.docs", ""), undefined=StrictUndefined, trim_blocks=True
    )
    details = " < ".join(f"`{detail}`" for detail in DETAILS)
    template = environment.get_template("results.md.j2")
    return template.render(details=details, metrics=METRICS, tables=TABLES.values())


if __name__ == "__main__":
    sys.stdout.write(readme())
