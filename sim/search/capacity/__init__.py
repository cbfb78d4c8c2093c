"""Find the highest load that a scenario sustains, and the resource that limits it."""
