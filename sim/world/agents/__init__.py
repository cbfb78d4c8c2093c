"""The agent model: a million agents and their traffic, simulated as arrays.

`sim/docs/model/agents.md` describes the model. `sim/engine/reference/README.md` states the
exact rules, which the reference model in `sim.engine.reference` also follows, and explains the
names used in this package. The most frequent are:

- cell: a time step of 100 ms (`GRID_NS`).
- slice: an interval (t0, t1] within one time step, which is simulated in one go.
- station: a FIFO queue with servers.
- block: a chunk of up to 256 jobs that are processed together.
"""
