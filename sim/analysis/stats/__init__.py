"""Statistics of studies: intervals, steady state, censored times, sensitivity."""
