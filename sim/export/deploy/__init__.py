"""Deployment plans, alert rules and dashboards for a scenario."""
