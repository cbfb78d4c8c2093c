"""Write files for other people and tools: reports, deployment plans and OpenMetrics."""
