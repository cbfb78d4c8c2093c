# yaml-language-server: $schema=../sim/scenario/schema.json
title: Retry storm with a million agents
question: >-
  Does the network recover after a load spike triggers a retry storm? A million agents keep twelve
  gateways at 70 % utilisation. For five seconds they triple their load, so requests time out and
  are retried. Expected: the network does not recover, because the retries alone keep the queues
  full. The `retry_storm` notebook compares mitigations.
seed: 1
duration: 70 s

network: {bandwidth: 10 Gbit/s}

validators:
  count: 12
  placement: [aws:us-gov-west-1, aws:us-gov-east-1]

consensus: {min_block_interval: 500 ms}

agents:
  count: 1000000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.042 /s}}
  # Each gateway can check 5,000 requests per second, and receives 3,500.
  ingress: {servers: 4, service: 800 us}
  # These clients retry naively, without jitter or a budget. They never fail over, since their
  # repeated registrations would sustain a storm of their own.
  retries: {timeout: 2 s, backoff: 2, limit: 3, jitter: 0 s, budget: null}
  failover: null

faults:
  - {kind: overload_burst, at: 10 s, until: 15 s, factor: 3}

waive: [load, service]
expect:
  - safety: held
  - {metric: lost_messages, at_most: 0}
  - {metric: served_in_time, at_most: 50 %}
  - {metric: retries, at_least: 1000000}
