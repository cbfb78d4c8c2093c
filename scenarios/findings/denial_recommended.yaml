# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 33.1 % of the stake denies transactions by a halt, on the recommended design
question: >-
  Three identities halt the chain, as in `silence_recommended`. Are half of the transactions late?
  Expected: yes.
duration: 16 s
adversaries:
  - {kind: silent, nodes: {stake: 33.1 %, identities: 3}}
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_most: 50 %}
