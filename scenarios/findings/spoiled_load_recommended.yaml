# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Leader sabotage by 25 % of the stake, under load (recommended design)
question: >-
  Can the attack in `spoiled_turns_recommended` make half of the transactions miss their deadline
  with 25 % of the stake and 224 Sybil identities? Expected: no.
duration: 60 s
# Fewer agents make the run faster. Transactions are delayed by the stalls, not by the load.
agents: {count: 20000}
adversaries:
  - kind: spoiled_turns.py:SpoilTurns
    nodes: {stake: 25 %, identities: 224}
waive: [load, service.transactions]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 50 %}
