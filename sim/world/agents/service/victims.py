"""Count the honest requests that are addressed to the victims of attacks.

No sum of the kernels says for whom a request was. In a run with such victims, the kernels therefore
keep every finished request as a sample. The samples that the scenario did not ask for are dropped
before they reach a table.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM
from sim.world.agents import kinds, tables
from sim.world.agents.draws import scaled_array
from sim.world.agents.parameters import AgentParameters, AttackParameters, DhtAttack, Flood
from sim.world.agents.population import Population
from sim.world.agents.service.setbacks import Requests, SetbackJudge
from sim.world.agents.state.model import AgentModelState
from sim.world.chance import I64, Chance, mix_array

_IDENT = tables.SAMPLES.index("message")
_KIND = tables.SAMPLES.index("kind")
_TARGET = tables.SAMPLES.index("destination")
_MISSED = (tables.FAILED, tables.LATE, tables.MISSED_ON_RETURN, tables.LATE_AT_DEPARTURE)
_UNDECIDED = (tables.RETRYING, tables.WAITING, tables.WAITING_ON_RETURN)


class VictimOutcomes(NamedTuple):
    """The messages to the victims and the lookups of them, without those that are excused."""

    in_time: int
    missed: int
    undecided: int
    """Those that still wait, and whose deadline has not passed."""


def victims_of(
    attack: AttackParameters, place: int, population: Population, streams: Chance
) -> I64:
    """Return the agents at which the attack at index `place` aims; none if it names none."""
    if isinstance(attack, DhtAttack) and attack.victims is not None:
        selection, purpose = attack.victims, "victims"
    elif isinstance(attack, Flood) and attack.to is not None:
        selection, purpose = attack.to, "to"
    else:
        return np.zeros(0, np.int64)
    key = streams.key(f"agents/assault/{place}/{purpose}")
    return selection.rows(population.region, population.home, key)


def victim_groups(
    parameters: AgentParameters, population: Population, streams: Chance
) -> list[I64]:
    """Return the agents at which each attack aims, for the attacks that name any."""
    attacks = enumerate(parameters.attacks)
    named = (victims_of(attack, place, population, streams) for place, attack in attacks)
    return [victims for victims in named if len(victims)]


def subsample(samples: I64, sample_key: int, sample_ppm: int) -> I64:
    """Return those of int64[columns, samples] that the scenario has asked for."""
    return samples[:, scaled_array(mix_array(sample_key, samples[_IDENT]), PPM) < sample_ppm]


def is_flooded(state: AgentModelState, idents: I64) -> NDArray[np.bool_]:
    """Return which of some requests a flood has sent, given their ids."""
    first = state.first_flooded
    step, index = np.divmod(idents, 1 << kinds.ID_INDEX_BITS)
    first_of_step = np.append(first, 1 << kinds.ID_INDEX_BITS)[np.minimum(step, len(first))]
    return np.asarray(index >= first_of_step)


class VictimRequests:
    """The outcomes so far for one attack's victims. `SetbackJudge` says what is excused."""

    def __init__(self, victims: I64, judge: SetbackJudge) -> None:
        self._victims = victims
        self._judge = judge
        self._in_time = 0
        self._missed = 0

    def count_second(self, state: AgentModelState) -> None:
        """Count the requests that have ended in a second. Call this before its sums are reset."""
        counts = state.counts
        ended = counts.samples[: counts.sampled.item()]
        idents = ended[self._are_for_victims(ended[:, _KIND], ended[:, _TARGET]), _IDENT]
        honest = np.count_nonzero(~is_flooded(state, idents))
        setbacks = self._requests_to_victims(np.asarray(counts.setbacks)[: counts.noted.item()])
        outcomes = self._judge.of_ended(state, setbacks)
        missed = _count_outcomes(outcomes, *_MISSED)
        self._missed += missed
        self._in_time += int(honest) - missed - _count_outcomes(outcomes, tables.EXCUSED)

    def outcomes(
        self, state: AgentModelState, unfinished: Iterable[Requests], now_ns: int
    ) -> VictimOutcomes:
        """Return the outcomes of a run that ends now, given the honest requests still open."""
        addressed = map(self._requests_to_victims, unfinished)
        outcomes = np.hstack([self._judge.of_waiting(state, each, now_ns) for each in addressed])
        return VictimOutcomes(
            in_time=self._in_time,
            missed=self._missed + _count_outcomes(outcomes, *_MISSED),
            undecided=_count_outcomes(outcomes, *_UNDECIDED),
        )

    def _requests_to_victims(self, requests: Requests) -> Requests:
        return requests[self._are_for_victims(requests["kind"], requests["target"])]

    def _are_for_victims(self, kind: NDArray[Any], target: NDArray[Any]) -> NDArray[np.bool_]:
        is_for_an_agent = np.isin(kind, (kinds.MESSAGE, kinds.LOOKUP_ID))
        return is_for_an_agent & np.isin(target, self._victims)


def _count_outcomes(outcomes: I64, *wanted: int) -> int:
    return int(np.count_nonzero(np.isin(outcomes, wanted)))
