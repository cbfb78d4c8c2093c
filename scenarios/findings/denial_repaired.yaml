# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 33.1 % of the stake denies transactions by a halt, on the repaired design
question: >-
  Three identities halt the chain, as in `silence_repaired`. Are half of the transactions late?
  Expected: yes.
duration: 16 s
operations: []

adversaries:
  - {kind: silent, nodes: {stake: 33.1 %, identities: 3}}

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_most: 50 %}
