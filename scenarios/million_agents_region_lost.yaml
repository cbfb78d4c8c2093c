# yaml-language-server: $schema=../sim/scenario/schema.json
extends: million_agents.yaml
title: Permanent region outage with a million agents
question: >-
  How quickly is service restored to the agents of a region that fails permanently? us-gov-west-1
  fails with 20 validators and the gateways of 150,000 agents. Those agents detect the outage and
  re-register in the nearest region. Expected: they have a new gateway within ten seconds, and the
  chain keeps committing. Many transactions are late, because each failed validator stalls the chain
  once before it is skipped.
duration: 40 s
adversaries: []
operations: []

# These options keep the quorum at two thirds, and skip a failed validator after it misses a turn.
quorum: {adaptive: false}
consensus: {leader_reputation: {}}

faults:
  - {kind: region_outage, regions: [aws:us-gov-west-1], at: 10 s}

service_level: {transactions: 70 %, messages: 95 %, lookups: 95 %, registrations: 95 %}
expect:
  - safety: held
  - liveness: {commit_within: 15 s}
  - {metric: agents_failed_over, at_least: 130000}
  # Messages to the region's agents also fail until those agents have failed over.
  - {metric: agent_availability, at_least: 94 %}
  - {metric: lost_messages, at_most: 0}
  - {metric: registrations_lost, at_most: 0}
