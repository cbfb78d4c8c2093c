"""The parameters of a scenario's agents' plane, for measurements without a whole run."""

from __future__ import annotations

from sim.engine.agents.parameters import network_tables, plane_parameters
from sim.engine.genesis import Census, stakes, validator_regions
from sim.scenario.model import Scenario
from sim.world.agents.parameters import PlaneParameters
from sim.world.chance import Chance
from sim.world.crypto.costs import load_costs
from sim.world.network.tables import NetworkTables


def plane_of(scenario: Scenario, chance: Chance) -> tuple[PlaneParameters, NetworkTables]:
    """Return the parameters and the delays; the scenario has agents."""
    tables = network_tables(scenario)
    census = Census(validator_regions(scenario), stakes(scenario.validators, chance), (), chance)
    costs = load_costs(scenario.crypto.costs, scenario.crypto.suite)
    parameters = plane_parameters(scenario, tables, census, costs)
    assert parameters is not None
    return parameters, tables
