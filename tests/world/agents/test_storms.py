"""A retry storm sustains itself at the load that the fluid model and arithmetic give."""

import pytest

from tests.world.agents.storms import POLICIES, fluid_tipping_load, simulated_tipping_load


@pytest.mark.slow
@pytest.mark.parametrize("name", POLICIES)
def test_a_storm_sustains_itself_where_the_fluid_model_says(name: str) -> None:
    policy = POLICIES[name]
    fluid = fluid_tipping_load(policy)
    simulated = simulated_tipping_load(policy, fluid)
    assert simulated == pytest.approx(fluid, rel=0.1)


def test_the_fluid_model_has_the_limit_that_arithmetic_gives() -> None:
    """With a budget of a quarter, a storm is 1.25 times the load."""
    fluid = fluid_tipping_load(POLICIES["budget"])
    assert fluid == pytest.approx(1 / 1.25, rel=0.01)
