# yaml-language-server: $schema=../sim/scenario/schema.json
extends: million_agents.yaml
title: A day of a million agents
question: >-
  Do the 150 validators of million_agents carry their million agents from midnight to midnight UTC,
  while the afternoon's peak moves from Europe to the American west, all validators are upgraded in
  the quiet of the morning, and a region is lost for ten minutes of the busiest hour?
seed: 2028
duration: 24 h
record: {detail: rounds, step: 5 min}

consensus:
  # A block a second at most (assumption); those of million_agents make six.
  min_block_interval: 1 s
  epoch_blocks: 600
  # The validators of the lost region need all blocks that are committed while it is away.
  store_blocks: 640

operations: []
adversaries: []

agents:
  # In each region the peak is the load of million_agents, and the night a quarter of it (assumption).
  workload:
    messages:
      arrivals: {kind: diurnal, rate: 0.1375 /s, amplitude: 60 %, peak: 14 h, clock: local}
    transactions:
      arrivals: {kind: diurnal, rate: 0.006875 /s, amplitude: 60 %, peak: 14 h, clock: local}
  directory: {replicas: 3, writes: quorum, re_home: true}

faults:
  - kind: rollout
    nodes: {random: 150}
    at: 8 h
    downtime: 20 s
    strategy: {kind: rolling, wave: 5, pause: 40 s}
  - {kind: region_outage, regions: [az:usgovtexas], at: 1190 min, until: 20 h}

expect:
  - safety: held
  - liveness: {commit_within: 60 s}
  - {metric: commit_share, at_least: 99.5 %}
  - {metric: delivery_share, at_least: 88 %}
  - {metric: commit_latency_p99, at_most: 10 s}
  - {metric: validators_reached, at_least: 150}
  - {metric: lost_messages, at_most: 0}
  - {metric: registrations_lost, at_most: 0}
