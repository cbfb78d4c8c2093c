# yaml-language-server: $schema=../sim/scenario/schema.json
extends: million_agents.yaml
title: A million agents lose us-gov-west-1
question: >-
  The region us-gov-west-1 is lost for good, with 20 validators and the gateways of 150,000 agents.
  How soon are those agents served again? They notice the loss, register in the nearest region and
  send from there. Expected: 99 % of them have a gateway within ten seconds, and the chain goes on.
duration: 40 s
adversaries: []
operations: []

# With one replica, records hosted in the failed region would become unreachable.
agents:
  directory: {replicas: 3, writes: quorum}

# These options keep the quorum at two thirds, and skip a failed validator after it misses a turn.
quorum: {adaptive: false}
consensus: {leader_reputation: {}}

faults:
  - {kind: region_outage, regions: [aws:us-gov-west-1], at: 10 s}

expect:
  - safety: held
  - liveness: {commit_within: 15 s}
  - {metric: agents_failed_over, at_least: 130000}
  - {metric: agent_recovery_time, region: aws:us-gov-west-1, at_most: 10 s}
  # Messages to the region's agents also fail until those agents have failed over.
  - {metric: agent_availability, at_least: 94 %}
  - {metric: lost_messages, at_most: 0}
  - {metric: registrations_lost, at_most: 0}
