"""The parameters of a scenario's agents' plane, for measurements without a whole run."""

from sim.engine.agents.parameters import plane_of

__all__ = ["plane_of"]
