"""Hide an agent with identities in the DHT, which need no stake.

The price of such an attack is the least number of identities that makes the agent's lookups fail.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from sim.answers.valid import valid_scenario
from sim.scenario.model import Scenario, validate
from sim.search.worst.ladder import lowest_success
from sim.search.worst.networks import stated_values
from sim.search.worst.result import Attempt, FoundAttack
from sim.search.worst.strategy import Strategy
from sim.search.worst.trial import Job
from sim.settings.quantities import Share

SMALL_AGENTS = 2_000
"""The number of agents on which attacks on the DHT are compared."""
_VICTIM = {"ids": [0]}
DHT_MOVES: tuple[dict[str, Any], ...] = (
    {"kind": "eclipse", "victims": _VICTIM, "then": "misroute"},
    {"kind": "eclipse", "victims": _VICTIM, "then": "drop"},
    {"kind": "lookup_misroute"},
    {"kind": "lookup_drop"},
)
_LOOKUPS = 200
"""So many lookups for the victim are sent in the first second of a run."""
_NO_LOAD = {"transactions": {"arrivals": {"kind": "poisson", "rate": "0.000001 /s"}}}
"""Agents need some workload. This one causes no lookups."""
_IDLE = {"timer_base": "1 min", "min_block_interval": "30 s"}
"""Consensus plays no part in a lookup, so the validators are made to wait."""


class DhtSearch:
    """The trials of DHT identities. The attributes hold them, should the time run out."""

    def __init__(
        self, scenario: Scenario, strategy: Strategy, say: Callable[[Attempt], None]
    ) -> None:
        self._scenario = scenario
        self._strategy = strategy
        self._say = say
        self._agents = scenario.agents.count if scenario.agents else 0
        self.tried: list[Attempt] = []
        self._confirmed: FoundAttack | None = None

    def best(self) -> FoundAttack | None:
        """Return the success at full size, with the other trials of its attack as its curve."""
        if (best := self._confirmed) is None:
            return None
        move = best.attempt.adversaries[0] | {"nodes": None}
        alike = (each for each in self.tried if each.adversaries[0] | {"nodes": None} == move)
        return replace(best, curve=tuple(sorted(alike, key=lambda a: (a.agents, a.identities))))

    def search(self) -> None:
        """Double the identities until some attack hides the victim, and then price that attack."""
        count = self._agents
        most = self._strategy.request.dht_identities
        small = min(count, SMALL_AGENTS)
        for identities in [*(1 << n for n in range((most - 1).bit_length())), most]:
            self._strategy.status(f"trying {identities} of up to {most} DHT identities")
            for move in DHT_MOVES:
                if found := self._hides(move, small, identities):
                    hides = partial(self._hides, move, small)
                    least = (lowest_success(hides, identities // 2, identities) or found).identities
                    self._strategy.status(f"confirming on {count:,} agents")
                    hides = partial(self._hides, move, count)
                    lowest_success(hides, least - 1, most + 1, start=least)
                    return

    def _hides(self, move: dict[str, Any], agents: int, identities: int) -> Attempt | None:
        """Return an attack on the DHT if it succeeds; None if it fails or has too many nodes."""
        attack = {"kind": move["kind"], "nodes": {"random": identities}, **move}
        plain = self._lookups(agents, attack)
        if identities > 1 and validate(plain)[0] is None:
            return None
        scenario = valid_scenario(plain, "cannot simulate the DHT alone")
        seeds = self._strategy.seeds(self._strategy.full)
        job = Job(scenario=scenario, goal="hide", blocks=0, epoch_blocks=0)
        jobs = [replace(job, scenario=replace(scenario, seed=seed)) for seed in seeds]
        outcomes = self._strategy.runs.outcomes_if_first_reaches(jobs)
        found = Attempt(Share(0), identities, self._strategy.full.count, [attack], outcomes, agents)
        if found not in self.tried and not found.has_failed:
            self.tried.append(found)
            if found.reached:
                self._say(found)
        if found.reached and agents == self._agents:
            self._confirmed = FoundAttack(found, plain | {"seed": seeds[0]})
        return found if found.reached else None

    def _lookups(self, count: int, attack: dict[str, Any]) -> dict[str, Any]:
        """Return a scenario in which agents do nothing but look the victim up, under an attack.

        All agents stay online, and no answer is cached or retried. The share of the lookups that
        succeed is then the attack's doing alone.
        """
        given = stated_values(self._scenario)["agents"]
        agents = {key: given[key] for key in ("placement", "gateways") if key in given}
        directory = given.get("directory", {})
        directory |= {"cache_slots": 0, "registered": "100 %", "lease": "0 s"}
        agents |= {"count": count, "workload": _NO_LOAD, "directory": directory}
        agents["retries"] = {"limit": 0}
        askers = min(count, _LOOKUPS)
        asking = {"kind": "agent_spam", "agents": {"random": askers}, "what": "lookups"}
        asking |= {"rate": f"{_LOOKUPS // askers} /s", "to": _VICTIM, "end": "1 s"}
        kept = {**self._strategy.full.plain, "consensus": _IDLE, "duration": "2 s", "faults": []}
        return {**kept, "agents": agents, "adversaries": [attack, asking]}
