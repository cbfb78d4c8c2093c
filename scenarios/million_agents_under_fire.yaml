# yaml-language-server: $schema=../sim/scenario/schema.json
extends: million_agents.yaml
title: A million agents on 150 validators, under faults and attacks
question: >-
  Can 150 validators in 14 regions serve a million agents under faults and attacks? A region with 15
  validators fails, Europe is partitioned for five seconds, and other validators crash, slow down or
  have drifting clocks. Eleven validators are Byzantine: three double-vote, three propose late, four
  send to only half of their peers, and one sends a flood of forged votes. Expected: safety holds,
  the chain resumes after each stall, the double voters are slashed, and every
  message and registration is accounted for.
seed: 2027

faults:
  - {kind: crash, nodes: {random: 4}, at: 12 s, until: 15 s}
  - {kind: slow_node, nodes: {random: 5}, at: 14 s, until: 24 s, factor: 3}
  - {kind: clock_skew, nodes: {random: 5}, at: 16 s, until: 50 s, rate: 1.05}
  - {kind: region_outage, regions: [az:usgovtexas], at: 20 s, until: 28 s}
  - kind: partition
    groups:
      - {regions: [aws:eu-central-1, aws:eu-west-2, az:uksouth, az:germanywestcentral]}
    at: 34 s
    until: 39 s
  - {kind: throttle, nodes: {random: 10}, at: 42 s, until: 47 s, bandwidth_left: 20 %}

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

service_level: {transactions: 70 %, messages: 95 %, lookups: 95 %, registrations: 95 %}
expect:
  - safety: held
  # If no block commits between the outage and the partition, their stalls merge.
  - {metric: longest_commit_gap, at_most: 30 s}
  - {metric: blocks_committed, at_least: 60}
  - {metric: messages_delivered, at_least: 9000000}
  - {metric: transactions_committed, at_least: 300000}
  - {metric: offenders_punished, at_least: 3}
  - {metric: level_ups, at_least: 1}
  - {metric: agents_re_homed, at_least: 1000}
  - {metric: agents_failed_over, at_least: 50000}
  - {metric: lookup_success, at_least: 95 %}
  - {metric: lost_messages, at_most: 0}
  - {metric: registrations_lost, at_most: 0}
