# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: Denial of service by 33.1 % of the stake (global, with mitigations)
question: >-
  Can three identities make half of the transactions miss their deadline by halting the chain, as in
  `silence_repaired`? Expected: yes.
duration: 16 s
operations: []

adversaries:
  - {kind: silent, nodes: {stake: 33.1 %, identities: 3}}

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_most: 50 %}
