# yaml-language-server: $schema=../sim/scenario/schema.json
extends: retry_storm.yaml
title: Five remedies for a retry storm of a million agents
question: >-
  Which single setting ends the storm of `retry_storm`? The first point changes nothing, and each
  other point has one remedy. The notebook `retry_storm` compares the runs. Expected: every message
  is accounted for.
record: {detail: rounds}

expect:
  - safety: held
  - {metric: lost_messages, at_most: 0}

sweep:
  zip:
    agents.retries.backoff: [2, 4, 2, 2, 2, 2]
    agents.retries.jitter: [0 s, 0 s, 20 s, 0 s, 0 s, 0 s]
    agents.retries.budget: [null, null, null, {ratio: 10 %, burst: 1}, null, null]
    agents.retries.deadline_propagation: [false, false, false, false, true, false]
    agents.ingress.queue: [50000, 50000, 50000, 50000, 50000, 2000]
