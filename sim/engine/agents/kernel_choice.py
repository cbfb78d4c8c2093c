"""Decide whether a replicate's agents begin on compiled kernels or on their sources.

Compiling takes half a minute of CPU the first time; a small run is over before that. Results are
the same. Must not know: how kernels are compiled.
"""

from __future__ import annotations

from sim.scenario.model import Scenario
from sim.scenario.offered import offered
from sim.world.agents.directory_settings import OneHop, Routing
from sim.world.agents.kinds import GRID_NS
from sim.world.kernels.cache import is_compiled
from sim.world.kernels.compiler import COMPILING_S, Patience

_MESSAGE_S = 0.8e-3
_GATEWAY_S = 0.1e-3
"""CPU time from the sources: of a message, and of a gateway in a cell of the grid. Measured with 4
and 150 validators. Lookups and registrations come on top: if they are many, `patient` notices."""


def takes_sources(scenario: Scenario) -> bool:
    """Return whether a replicate should begin on the kernels' sources.

    Many small runs in one process are a large one: what those before it spent counts, too.
    """
    if scenario.agents is None:
        return False
    if all(map(is_compiled, _large_kernels(scenario.agents.directory.routing))):
        return False
    cells = scenario.duration_ns / GRID_NS
    expected_s = sum(offered(scenario).values()) * _MESSAGE_S
    expected_s += cells * scenario.validators.count * _GATEWAY_S
    return Patience.spent_s + expected_s <= COMPILING_S


def _large_kernels(routing: Routing) -> list[str]:
    """Return the kernels that take long to compile and that a run with this routing calls."""
    kernels = ["agents.kernels.stages.deliver"]
    if not isinstance(routing, OneHop):
        in_turn = routing.style == "iterative" or routing.disjoint_paths > 1
        kernels.append("routing.kernels.lookups.route_" + ("in_turn" if in_turn else "interleaved"))
    return kernels
