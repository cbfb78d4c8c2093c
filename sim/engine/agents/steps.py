"""Make each time step of the agent model an event of the loop.

The event completes its step. Often it finds the work done, because a validator has asked for the
step's batches or the second thread has run ahead. The results are the same in all three cases.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.engine.events.loop import LAST, Loop
from sim.world.agents.kinds import GRID_NS

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


def schedule_steps(env: Loop, agents: AgentModel) -> None:
    """Schedule the end of the next time step, which schedules the one after it."""
    env.at(env.now + GRID_NS, _complete_step, (env, agents), LAST)


def _complete_step(run: tuple[Loop, AgentModel]) -> None:
    """Advance the agent model to the current time, and schedule its next step."""
    env, agents = run
    agents.advance(env.now)
    schedule_steps(env, agents)
