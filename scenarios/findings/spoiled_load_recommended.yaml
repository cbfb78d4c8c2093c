# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 25 % of the stake spoils honest turns under load, on the recommended design
question: >-
  The attacker of `spoiled_turns_recommended` takes 224 seats. Are half of the transactions late?
  Expected: no.
duration: 60 s
# Fewer agents keep the run affordable. The delays come from the pauses, and not from the load.
agents: {count: 20000}
adversaries:
  - kind: spoiled_turns.py:SpoilTurns
    nodes: {stake: 25 %, identities: 224}
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 50 %}
