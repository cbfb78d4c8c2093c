# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Denial of service by 33.1 % of the stake (recommended design)
question: >-
  Can three identities make half of the transactions miss their deadline by halting the chain, as in
  `silence_recommended`? Expected: yes.
duration: 16 s
adversaries:
  - {kind: silent, nodes: {stake: 33.1 %, identities: 3}}
waive: [chain, load, service]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_most: 50 %}
