"""The `alerts` section, and the rules that a scenario has in force.

Owns: switching alerting off, changing what ships, adding rules. Must not know: how rules are
evaluated.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields, replace
from functools import cache
from pathlib import Path
from typing import Annotated, Any, TypeAlias

from sim.protocol.units import SECOND_NS
from sim.scenario.protocols import Protocol, Streamlet, Tendermint
from sim.scenario.sections import Consensus
from sim.settings.alerting import AlertRule, DurationRule, ShareRule
from sim.settings.fields import ByKey, Count, Flag, OneOf, duration, settings, share

RULES_FILE = Path(__file__).with_name("alert_rules.yaml")
"""The rules that ship: what a scenario could write under `rules`."""
WRITTEN_FOR_NS = 500_000_000
"""The longest block interval for which the shipped rules hold as they are written."""
_PACED = {
    "commits_stalled": ("threshold_ns",),
    "commits_slow": ("window_ns",),
    "block_latency_high": ("threshold_ns", "for_ns"),
    "certificate_latency_high": ("for_ns",),
    "request_latency_high": ("threshold_ns",),
}
"""By shipped rule: its times that stand for a number of blocks, and grow with a slower pace."""


@cache
def shipped_rules() -> Mapping[str, AlertRule]:
    """Return the rules that ship, by name. Reading takes 0.2 s, so nobody asks at import."""
    from pydantic import TypeAdapter
    from ruamel.yaml import YAML

    plain = YAML(typ="safe", pure=True).load(RULES_FILE)
    rules = TypeAdapter(tuple[AlertRule, ...]).validate_python(plain)
    return {rule.name: rule for rule in rules}


@settings
class Change:
    """Another threshold or wait for a rule that ships."""

    # Annotations are text until a scenario has changes: only then is the file of rules read.
    rule: Annotated[str, OneOf(tuple(shipped_rules()), "rule")]
    """Name of the rule."""
    for_ns: Annotated[int, duration("0 s", "1 h")] | None = None
    """How long its condition must hold, in whole seconds; by default as it ships."""
    off: Annotated[bool, Flag()] = False
    """Leave the rule out."""


@settings
class CountChange(Change):
    """A change of a rule about a count."""

    threshold: Annotated[int, Count(0, 2**53)] | None = None
    """Another threshold."""


@settings
class DurationChange(Change):
    """A change of a rule about a duration."""

    threshold_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Another threshold."""


@settings
class ShareChange(Change):
    """A change of a rule about a share."""

    threshold_ppm: Annotated[int, share("0 %", "100000 %")] | None = None
    """Another threshold."""


def _change_kind(value: Mapping[str, Any]) -> type[Change] | None:
    """Return the class of a change, given as a map of YAML values: that of its rule's threshold."""
    if "rule" not in value:
        return None
    rule = shipped_rules().get(value["rule"]) if isinstance(value["rule"], str) else None
    if isinstance(rule, DurationRule):
        return DurationChange
    return ShareChange if isinstance(rule, ShareRule) else CountChange


AlertChange: TypeAlias = Annotated[
    CountChange | DurationChange | ShareChange, ByKey("a change", _change_kind, ("rule",))
]


@settings
class Alerts:
    """Alert rules that are evaluated each simulated second while the run goes on."""

    enabled: Annotated[bool, Flag()] = True
    """Whether rules are evaluated at all."""
    changes: tuple[AlertChange, ...] = ()
    """Other thresholds for rules that ship."""
    rules: tuple[AlertRule, ...] = ()
    """Rules beside those that ship."""


def block_interval_ns(consensus: Consensus, protocol: Protocol) -> int:
    """Return the time between two blocks that the settings impose, however fast the network is."""
    if isinstance(protocol, Streamlet):
        return consensus.timer_base_ns
    pause_ns = protocol.commit_wait_ns if isinstance(protocol, Tendermint) else None
    return max(consensus.min_block_interval_ns, pause_ns or 0)


def rules_in_force(alerts: Alerts | None, interval_ns: int = 0) -> tuple[AlertRule, ...]:
    """Return the shipped rules with a scenario's changes, followed by the scenario's own rules.

    The shipped rules are first fitted to `interval_ns`, the scenario's `block_interval_ns`. What
    the scenario states itself is taken as it is.
    """
    alerts = alerts or Alerts()
    if not alerts.enabled:
        return ()
    changes = {change.rule: change for change in alerts.changes}
    paced = {name: _paced(rule, interval_ns) for name, rule in shipped_rules().items()}
    shipped = [
        _changed(rule, changes[name]) if name in changes else rule
        for name, rule in paced.items()
        if name not in changes or not changes[name].off
    ]
    return (*shipped, *alerts.rules)


def _paced(rule: AlertRule, interval_ns: int) -> AlertRule:
    """Return a shipped rule for a chain of this pace, with its times rounded up to seconds."""
    if interval_ns <= WRITTEN_FOR_NS:
        return rule
    longer: dict[str, Any] = {
        name: -(-getattr(rule, name) * interval_ns // (WRITTEN_FOR_NS * SECOND_NS)) * SECOND_NS
        for name in _PACED.get(rule.name, ())
    }
    return replace(rule, **longer)


def _changed(rule: AlertRule, change: AlertChange) -> AlertRule:
    """Return a rule with what a change states of its fields."""
    stated = {item.name: getattr(change, item.name, None) for item in fields(rule)}
    return replace(rule, **{name: value for name, value in stated.items() if value is not None})
