# yaml-language-server: $schema=../sim/scenario/schema.json
extends: phase7.yaml
title: Phase 7 with a million agents, under faults and attacks
question: >-
  Can 150 validators in five government regions serve a million agents under faults and attacks? A
  zone fails for eight seconds, a region is partitioned for two, and eleven validators are
  Byzantine. Others crash, slow down or have drifting clocks. Expected: safety holds, no stall
  exceeds 12 seconds, 75 % of the transactions and 99 % of each other request type are served within
  5 seconds, the double voters are slashed, and nothing is lost. The design does not survive eight
  seconds without a whole region; see `designs/phase7_overrun`.
seed: 2027

faults:
  - {kind: crash, nodes: {random: 4}, at: 12 s, until: 15 s}
  - {kind: slow_node, nodes: {random: 5}, at: 14 s, until: 24 s, factor: 3}
  - {kind: clock_skew, nodes: {random: 5}, at: 16 s, until: 45 s, rate: 1.05}
  - {kind: zone_outage, zones: [aws:us-gov-west-1/2], at: 20 s, until: 28 s}
  - kind: partition
    groups:
      - {regions: [aws:us-gov-east-1]}
    at: 34 s
    until: 36 s
  - {kind: throttle, nodes: {random: 10}, at: 40 s, until: 45 s, bandwidth_left: 20 %}

adversaries:
  - {kind: double_vote, nodes: {ids: [3, 61, 104]}, start: 10 s}
  - {kind: delay_proposals, nodes: {ids: [12, 48, 77]}, amount: 600 ms, start: 2 s}
  - {kind: selective_send, nodes: {ids: [21, 55, 88, 109]}, reach: 50 %, start: 18 s, end: 45 s}
  - kind: invalid_signature_flood
    nodes: {ids: [33]}
    every: 2 ms
    signatures: 4
    victims: {regions: [aws:us-gov-west-1]}
    start: 24 s
    end: 34 s

service_level: {transactions: 75 %}
expect:
  - safety: held
  - liveness: {commit_within: 12 s}
  - {metric: messages_delivered, at_least: 9000000}
  - {metric: transactions_committed, at_least: 500000}
  - {metric: offenders_punished, at_least: 3}
  - {metric: lookup_success, at_least: 95 %}
  - {metric: lost_messages, at_most: 0}
  - {metric: registrations_lost, at_most: 0}
