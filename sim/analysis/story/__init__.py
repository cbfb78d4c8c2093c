"""Tell in words what happened in a run: its answer, its troubles and its main figures."""
