"""Say what limits a run, and why it stalled, halted or forked."""
