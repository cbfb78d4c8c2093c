# yaml-language-server: $schema=../sim/scenario/schema.json
extends: million_agents.yaml
title: A million agents on 150 validators, each a node of the DHT
question: >-
  The minute of million_agents, with every agent a node of the hierarchical DHT (zone, region,
  world) through which agents are found, while sessions end and begin. Are they found, and do
  validators commit as before? Expected: 98 of 100 lookups end at the right node within a second,
  and consensus does not notice.

agents:
  directory:
    # A contact that is gone costs 500 ms: a lookup must be allowed to meet several.
    timeout: 5 s
    # The longer ago a node filled its tables, the more of those who have come since are unknown.
    routing: {kind: hierarchical, nodes: {kind: agents}, refresh: 1 min}

expect:
  - safety: held
  - liveness: {commit_within: 10 s}
  - {metric: blocks_committed, at_least: 100}
  - {metric: epochs, at_least: 6}
  - {metric: messages_delivered, at_least: 10000000}
  - {metric: transactions_committed, at_least: 500000}
  - {metric: operations_committed, at_least: 6}
  - {metric: offenders_punished, at_least: 3}
  - {metric: level_ups, at_least: 1}
  - {metric: level_downs, at_least: 1}
  - {metric: lost_messages, at_most: 0}
  - {metric: commit_latency_p99, at_most: 10 s}
  - {metric: lookup_success, at_least: 98 %}
  - {metric: directory_latency_p99, at_most: 1 s}
