"""Find the validators that an attack singles out as its victims."""

from __future__ import annotations

from typing import Any

from sim.attacks.message_rules import MessageRules
from sim.settings.selection import AnyEnd


def victim_selections(attack: Any) -> list[AnyEnd]:
    """Return the selections by which an attack, or a rule of it, names the validators to harm."""
    named = [getattr(attack, key, None) for key in ("victims", "validators", "gateways")]
    if isinstance(attack, MessageRules):
        named += [rule.source or rule.target for rule in attack.rules if rule.action != "pass"]
    return [each for each in named if isinstance(each, AnyEnd)]
