"""Draw runs and studies, in one shared style."""
