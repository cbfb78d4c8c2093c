"""What a search for the cheapest attack is asked: its goal, the attacker's powers, its limits."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from sim.answers.errors import Problem

if TYPE_CHECKING:
    from sim.scenario.sections.protocols import Protocol

GOALS: Mapping[str, str] = {
    "halt": "halt the chain",
    "fork": "fork the chain",
    "censor": "censor an operation",
    "slow": "halve the block rate",
    "isolate": "isolate an honest validator",
    "deny": "deny service to honest agents",
}
"""Each goal, in words that follow "to"."""
POWERS: Mapping[str, str] = {
    "partition": "network partition",
    "seats": "seats at genesis",
    "corruption": "corruption of honest validators",
    "dht": "DHT identities",
    "outage": "region outage",
}
"""The powers that stake cannot buy. The attacker has them only if they are granted."""
RULE_GOALS = ("halt", "slow", "deny")
"""The goals for which attacks made of rules are searched."""
TRIALS = 200
SMALL = 12
SEEDS = 3
DHT_IDENTITIES = 256


@dataclass(frozen=True, slots=True, kw_only=True)
class WorstRequest:
    """The arguments of `sim.worst` on which its answer depends."""

    goal: str
    stake_ppm: int | None
    powers: tuple[str, ...]
    seed: int
    trials: int
    seeds: int
    small: int
    corruption_ns: int = 0
    """The time that it takes to corrupt a validator, if that power is granted."""
    dht_identities: int = DHT_IDENTITIES
    """The most DHT identities, if that power is granted."""
    rules: int = 0
    """The most attacks made of rules that are tried."""
    region: str = ""
    """The region that fails, if an outage is granted. By default it has the most stake."""
    quick: bool = False

    def problems(self, protocol: Protocol, *, has_dht: bool) -> list[Problem]:
        """Return everything that is wrong with the request, for a scenario with this protocol."""
        found: list[Problem] = [
            (what, f"{name}: choose one of {', '.join(known)}")
            for what, known, names in (("goal", GOALS, [self.goal]), ("grant", POWERS, self.powers))
            for name in names
            if name not in known
        ]
        for name, least in (("trials", 0), ("rules", 0), ("seeds", 1), ("small", 4), ("seed", 0)):
            if not least <= getattr(self, name) < 2**32:
                found.append((name, f"must be at least {least} and below 2^32"))
        if self.stake_ppm is not None and not 100 <= self.stake_ppm <= 900_000:
            found.append(("stake", "must be between 0.01 % and 90 %"))
        has_rules = self.rules != 0 and self.goal in RULE_GOALS
        if protocol.kind == "program" and not has_rules:
            goals = ", ".join(RULE_GOALS)
            found.append(f"an external program supports only message-rule attacks, for {goals}")
        elif self.trials == 0 and not has_rules:
            found.append(("trials", "must be at least 1 unless message-rule attacks are enabled"))
        if not protocol.has_ledger and self.goal in ("censor", "isolate"):
            found.append(f"the goal `{self.goal}` requires the main protocol's ledger")
        if protocol.kind == "program" and "corruption" in self.powers:
            found.append(("grant", "corruption: external programs do not support it"))
        if self.quick and (protocol.kind == "program" or "dht" in self.powers):
            found.append(("quick", "supports neither external programs nor the grant `dht`"))
        if "outage" in self.powers and not self.trials and not self.quick:
            found.append(("grant", "outage: message-rule attacks run without it; raise `trials`"))
        if "dht" in self.powers and self.goal != "isolate":
            found.append(("grant", "dht: requires the goal isolate, since validators use no DHT"))
        if "dht" in self.powers and not has_dht:
            found.append(("grant", "dht: the scenario has no DHT in `agents.directory.routing`"))
        return found
