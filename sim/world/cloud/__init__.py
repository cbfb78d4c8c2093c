"""Models of government and commercial clouds: deployments, key services and disaster recovery."""
