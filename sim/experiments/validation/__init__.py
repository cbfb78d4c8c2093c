"""Compare the simulator with theory and with published results."""
