"""Run an external program as the validators: `sim/docs/reference/program-protocol.md`."""
