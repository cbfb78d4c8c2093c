"""The simulation engine: it builds a replicate from a scenario, and runs it on an event loop."""
