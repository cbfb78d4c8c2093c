"""Turn the user's tables of validators and incidents into parts of a scenario."""
