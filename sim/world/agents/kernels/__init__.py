"""The compiled stages of the agent model. `sim.world.agents` explains the names that they use."""
