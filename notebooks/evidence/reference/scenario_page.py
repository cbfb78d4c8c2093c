"""The reference of the shipped scenarios, from their titles, questions and expectations."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from sim.docs.entries import code, paragraphs, prose
from sim.scenario.loading.library import files_of, shipped, short_name, subfolders
from sim.scenario.loading.load import load_scenario
from sim.settings.fields import to_plain

_SAFETY = {"held": "safety holds", "violated": "safety is violated"}


def folders() -> dict[str, str]:
    """Return the sections of each folder's scenarios, by its name. The top folder is `main`."""
    named = {"main": shipped()} | {folder.name: folder for folder in subfolders(shipped())}
    return {name: paragraphs(*map(section, files_of(folder))) for name, folder in named.items()}


def section(file: Path) -> str:
    """Return the section that says what a scenario asks and what a run of it checks."""
    scenario = load_scenario(file, run_code=False)
    expected = "; ".join(_expectation_text(to_plain(check)) for check in scenario.expect)
    checks = f"*Checked:* {expected}."
    if any(point.scenario.expect != scenario.expect for point in scenario.points()):
        checks += " The sweep changes these expectations from point to point."
    return paragraphs(
        f"### {code(short_name(file))}",
        f"**{prose(scenario.title)}.** {prose(scenario.question)}",
        checks if expected else "",
    )


def _expectation_text(check: Mapping[str, Any]) -> str:
    """Describe one entry of a scenario's `expect` list in a phrase."""
    if "safety" in check:
        return _SAFETY[check["safety"]]
    if liveness := check.get("liveness"):
        after = f" from {liveness['after']} on" if "after" in liveness else ""
        return f"a commit at least every {liveness['commit_within']}{after}"
    if level := check.get("level"):
        verbs = {"reached": "reaches", "returned": "returns to"}
        return "the quorum " + " and ".join(f"{verbs[key]} level {level[key]}" for key in level)
    place = f" in {check['region']}" if "region" in check else ""
    return f"{code(check['metric'])}{place} {_bounds_text(check)}"


def _bounds_text(check: Mapping[str, Any]) -> str:
    """Describe a check's `at_least` and `at_most` in a phrase, such as "from 1 to 3"."""
    least = _bound_text(check.get("at_least"))
    most = _bound_text(check.get("at_most"))
    if most in (least, "0"):
        return f"exactly {most}"
    if least and most:
        return f"from {least} to {most}"
    return f"at least {least}" if least else f"at most {most}"


def _bound_text(bound: int | str | None) -> str:
    return f"{bound:,}" if isinstance(bound, int) else bound or ""
