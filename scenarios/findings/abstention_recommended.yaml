# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 30 % of the stake is silent, on the recommended design
question: >-
  288 identities send nothing. This is the control for `squeeze_recommended`. Are half of the
  transactions late? Expected: no.
duration: 60 s
adversaries:
  - {kind: silent, nodes: {stake: 30 %, identities: 288}}
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 50 %}
