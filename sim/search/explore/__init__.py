"""The search behind `creto-sim explore`: all schedules of a few faults in a small network."""
