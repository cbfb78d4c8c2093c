# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: Mute leaders with 20 % of the stake (global, with mitigations)
question: >-
  Can two mute leaders make half of the transactions miss their deadline? The two new validators
  vote normally, but neither count votes nor propose when they lead. Expected: most transactions
  meet their deadline, because each attacker is suspended after a failed turn.
duration: 120 s
operations: []
# Fewer agents make the run faster. Transactions are delayed by the stalls, not by the load.
agents: {count: 20000}

adversaries:
  - {kind: mute_leader, nodes: {stake: 20 %, identities: 2}}

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 90 %}
