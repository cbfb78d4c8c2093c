"""Run many replicates of a scenario, and replay parts of a run."""
