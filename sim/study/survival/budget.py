"""Limit the runs for one question by the work that they do, which is the same on any machine."""

from __future__ import annotations

from sim.engine.build import Replicate
from sim.protocol.units import SECOND_NS
from sim.scenario.model import Scenario

MESSAGES = 2_500_000
"""The budget in consensus messages. With 150 validators, that is about 150 views that time out."""
_RESERVE = 2
"""The number of further budgets for a question that short runs leave open."""
_SPARE = 100_000
"""Until this much is spent, even runs whose result follows from another run are made."""

# The rest of the work in messages, roughly by its CPU time in `scenario/notes/cpu_time.py`.
_PER_RUN = 4_000
_PER_SECOND = 50
_PER_BLOCK_AND_VALIDATOR = 10
_PER_SECOND_OF_AGENTS = 1_500
_REQUESTS_PER_MESSAGE = 25
_PER_MESSAGE = {"creto": 1, "hotstuff": 1, "mysticeti": 15, "bullshark": 15, "tusk": 15}
_PER_OTHER_MESSAGE = 3


class Budget:
    """The work that runs may still do. `spares` scales the part for optional runs."""

    def __init__(self, spares: int = 1) -> None:
        self._spent = 0
        self._spares = spares
        self._limit = MESSAGES

    def add_reserve(self) -> None:
        """Make room for longer runs. Further calls add nothing."""
        self._limit = (1 + _RESERVE) * MESSAGES

    @property
    def is_ample(self) -> bool:
        """Whether so little of the budget is spent that optional runs are affordable."""
        return self._spent < self._spares * _SPARE

    def affords(self, scenario: Scenario, timeouts: float) -> bool:
        """Return whether so many views may time out, in each of which all validators broadcast."""
        messages = timeouts * scenario.validators.count**2
        return self._spent + messages * _work_per_message(scenario) < self._limit

    def is_spent_by(self, replicate: Replicate) -> bool:
        """Return whether a run that is under way has used up the rest."""
        return self._spent + _work_done(replicate) >= self._limit

    def charge(self, replicate: Replicate) -> None:
        """Take the work of a finished run from the budget."""
        self._spent += _work_done(replicate)


def _work_per_message(scenario: Scenario) -> int:
    return _PER_MESSAGE.get(scenario.protocol.kind, _PER_OTHER_MESSAGE)


def _work_done(replicate: Replicate) -> int:
    """Estimate a replicate's simulation cost so far, in machine-independent work units."""
    messages, _ = replicate.traffic.offered_totals()
    seconds = replicate.now_ns // SECOND_NS
    work = _PER_RUN + messages * _work_per_message(replicate.scenario) + seconds * _PER_SECOND
    work += replicate.chain_rows.height * len(replicate.nodes) * _PER_BLOCK_AND_VALIDATOR
    if replicate.agent_model is not None:
        requests = sum(replicate.agent_model.counters().offered)
        work += seconds * _PER_SECOND_OF_AGENTS + requests // _REQUESTS_PER_MESSAGE
    return work
