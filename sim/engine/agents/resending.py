"""Have gateways send the lost copies of their transaction batches again.

A gateway's batches commit in order. One that reached no leader, because of a crash, a partition or
packet loss, would otherwise hold back all later ones for ever.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.engine.events.loop import Loop
from sim.world.agents.kinds import GRID_NS

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_INTERVAL_NS = 5 * GRID_NS
"""The time between two rounds, and the least age of a batch that is resent. It is an assumption."""


def schedule_resending(env: Loop, agent_model: AgentModel) -> None:
    """Schedule the periodic retransmission of lost transaction batches."""
    env.at(env.now + _INTERVAL_NS, _resend_lost_batches, (env, agent_model))


def _resend_lost_batches(run: tuple[Loop, AgentModel]) -> None:
    """Advance the agent model, resend its lost batch copies, and schedule the next call."""
    env, agent_model = run
    agent_model.advance(env.now)
    agent_model.resend(env.now - _INTERVAL_NS)
    schedule_resending(env, agent_model)
