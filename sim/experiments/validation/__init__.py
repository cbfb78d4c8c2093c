"""Compare the simulator with theory, with its reference model and with published results."""
