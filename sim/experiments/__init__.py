"""Fixed experiments, each with a plan, a frame and a plot."""
