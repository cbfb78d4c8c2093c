"""The agent model: a million agents and their traffic, simulated as arrays.

`sim/docs/model/agents.md` describes the model. `README.md` states the exact rules, and explains the
names used in this package. The most frequent are:

- step: a time step of 100 ms (`GRID_NS`).
- interval: a span (t0, t1] within one time step, which is simulated in one go.
- station: a FIFO queue with servers.
- job: a message, query or batch that is being processed.
- chunk, `block`: up to `BLOCK` (256) jobs that are processed together.
- contact row: a cache of an agent's gateways and of whether it is online.
- `prefetch_far`: prefetches the rows of events that are served later.
"""
