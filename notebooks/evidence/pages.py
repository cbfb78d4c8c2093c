"""Write the stored figures into the pages of `sim/docs/evidence/` and into the README.

A page is made from the template of its name, in which each measurement is a variable that holds
its data frame. In the README and in `limits.md`, the text between `<!-- measured: NAME -->` and
`<!-- end -->` is the block NAME of `README.j2` or `limits.j2`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import polars as pl
from jinja2 import Environment, FileSystemLoader, StrictUndefined

from notebooks.evidence import (
    ablation,
    bug_searches,
    findings,
    leader_rates,
    service_attacks,
    speed,
    targets,
)
from notebooks.evidence.catalogue import MEASUREMENTS
from notebooks.evidence.measurement import COMMAND, ROOT, outdated_names
from notebooks.evidence.reference.pages import MEASURED
from sim import load_scenario
from sim.analysis.cost.bill import cost_range, rounded_dollars
from sim.analysis.formatting import capitalise, time_text
from sim.analysis.story.requests import share_text
from sim.docs.entries import code
from sim.experiments.scorecard.catalogue import TARGETS
from sim.protocol.units import SECOND_NS
from sim.scenario.sizing import RETENTION_S
from sim.search.worst.halting import HALTING_TIMERS, HALTING_VIEWS

README = ROOT / "README.md"
_TEMPLATES = Path(__file__).with_name("templates")
_WITH_BLOCKS = (README, ROOT / "sim/docs/evidence/limits.md")


def stored_frames() -> dict[str, pl.DataFrame]:
    return {name: each.stored() for name, each in MEASUREMENTS.items() if each.file.exists()}


def page_texts(frames: Mapping[str, pl.DataFrame]) -> dict[Path, str]:
    """Return the text of every page that shows measured figures."""
    templates = _environment()
    texts = {page: _fill_blocks(page, templates, frames) for page in _WITH_BLOCKS}
    for file in sorted(_TEMPLATES.glob("*.md.j2")):
        title, _, rest = templates.get_template(file.name).render(frames).partition("\n")
        source = file.relative_to(ROOT).as_posix()
        notice = f"<!-- Filled in by `{COMMAND} pages`. Edit {source}. -->"
        texts[ROOT / "sim/docs/evidence" / file.stem] = f"{title}\n\n{notice}\n{rest}"
    return texts


def _fill_blocks(page: Path, templates: Environment, frames: Mapping[str, pl.DataFrame]) -> str:
    template = templates.get_template(f"{page.stem}.j2")

    def render_block(found: re.Match[str]) -> str:
        block = template.blocks[found[2]](template.new_context(dict(frames)))
        return f"{found[1]}{''.join(block).strip()}\n{found[3]}"

    return MEASURED.sub(render_block, page.read_text("utf-8"))


def _where(frame: pl.DataFrame, **values: Any) -> pl.DataFrame:
    return frame.filter(**values) if values else frame


def _row(frame: pl.DataFrame, **values: Any) -> dict[str, Any]:
    """Return the only row with these values, or the only row."""
    (row,) = _where(frame, **values).to_dicts()
    return row


def _origin(frame: pl.DataFrame) -> str:
    text = f"`{frame['command'][0]}`"
    return f"{text} (now **outdated**)" if _is_outdated(frame) else text


def _is_outdated(frame: pl.DataFrame) -> bool:
    return frame["command"][0].removeprefix(f"{COMMAND} ") in outdated_names()


def _environment() -> Environment:
    templates = Environment(
        loader=FileSystemLoader(_TEMPLATES),
        undefined=StrictUndefined,
        keep_trailing_newline=True,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    templates.filters |= {
        "row": _row,
        "rows": lambda frame, **values: _where(frame, **values).to_dicts(),
        "origin": _origin,
        "number": lambda value, decimals=0: f"{value:,.{decimals}f}",
        "percent": lambda share, decimals=0: f"{100 * share:.{decimals}f} %",
        "signed_percent": lambda share: f"{round(100 * share):+} %".replace("+0", "0"),
        "where": _where,
        "other_than": lambda frame, **values: frame.remove(**values),
        "code_list": lambda names: code(*names),
        "scored": bug_searches.scored_searches,
        "time": time_text,
        "stake": findings.stake_text,
        "goals_table": findings.goals_table,
        "together_with": lambda frame, other: pl.concat([frame, other], how="vertical_relaxed"),
        "worst_rates": leader_rates.worst_rates,
        "documented": lambda frame: frame.filter(pl.col("key").is_in(targets.IN_THE_DOCUMENT)),
        "first_upper": capitalise,
        "dollars": rounded_dollars,
        "cost_range": lambda row: cost_range(row["monthly_usd"], row["assumed_usd"]),
        "ablation_cells": ablation.cells,
        "service_table": service_attacks.table,
        "other_verdicts": targets.other_verdicts,
        "from_json": json.loads,
        "first_lower": lambda text: text[0].lower() + text[1:],
        "share": share_text,
    }
    templates.globals |= {"halting_timers": HALTING_TIMERS, "halting_views": HALTING_VIEWS}
    templates.globals |= {
        "target": TARGETS.__getitem__,
        "scenario": load_scenario,
        "default_retention_ns": RETENTION_S * SECOND_NS,
        "standby_stream": targets.standby_stream,
        "standby_headroom": targets.standby_headroom,
        "planted_bugs": pl.read_csv(bug_searches.BLIND_SCORES),
        "left_out": pl.read_csv(bug_searches.LEFT_OUT),
        "jabs": pl.read_csv(speed.BESIDE_JABS),
    }
    templates.tests["outdated"] = _is_outdated
    return templates
