"""Connect the agent model to a run: its parameters, its rows, and its share of the links."""
