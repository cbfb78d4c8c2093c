"""Tools to write a rule between settings, which names the sections it needs and yields findings.

A rule takes effect when its module is imported. `applied` imports them all.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Mapping
from typing import Any, TypeAlias

from sim.scenario.stakes import WeightRules
from sim.settings.errors import Finding, Path
from sim.settings.spellings import hint

__all__ = ["RULES", "Finding", "each", "expecting", "hint", "needs"]

Check: TypeAlias = Callable[..., Iterator[Finding]]
RULES: list[Callable[[Mapping[str, Any]], Iterator[Finding]]] = []
"""All rules. Each yields findings, given the sections that are valid by themselves."""
_ABSENT: dict[str, Any] = {"agents": None, "faults": (), "adversaries": (), "operations": ()}
_ABSENT |= {"lockstep": None, "protocol": None, "consensus": None}


def needs(*sections: str, maybe: tuple[str, ...] = ()) -> Callable[[Check], Check]:
    """Register a check as a rule. It receives `sections` in order, and runs only if all are valid.

    A section whose name ends in `!` must also be present. The check then receives the `maybe`
    sections, each replaced by its default if it is not valid. The name `weight_rules` stands for
    the `WeightRules` that follow from `weights`, `ledger` and `protocol`. A check that needs
    them is skipped while a custom rule has not been executed, and loading repeats it afterwards.
    """
    names = [name.removesuffix("!") for name in sections]
    stated = [name.removesuffix("!") for name in sections if name.endswith("!")]

    def declare(check: Check) -> Check:
        def rule(valid: Mapping[str, Any]) -> Iterator[Finding]:
            if "weight_rules" in names and "weights" in valid and "validators" in valid:
                rules = WeightRules.of(valid.get("protocol"), valid["weights"], valid.get("ledger"))
                if rules.are_known(valid["validators"]):
                    valid = {**valid, "weight_rules": rules}
            there = all(name in valid for name in names)
            if there and all(valid[name] is not None for name in stated):
                optional = (valid.get(name, _ABSENT[name]) for name in maybe)
                yield from check(*(valid[name] for name in names), *optional)

        RULES.append(rule)
        return check

    return declare


def each(section: str, items: Any, kind: Any = object) -> Iterator[tuple[Path, Any]]:
    """Yield the items of a section that are of a kind, with their paths."""
    return (((section, index), item) for index, item in enumerate(items) if isinstance(item, kind))


def expecting(expect: Any, metrics: Container[str]) -> Iterator[Finding]:
    """Yield the path and the metric of each expectation that names one of `metrics`."""
    for path, check in each("expect", expect):
        metric = getattr(check, "metric", "")
        if metric in metrics:
            yield (*path, "metric"), metric
