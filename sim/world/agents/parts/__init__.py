"""The parts to which `AgentModel` delegates. None of them refers back to the model."""
