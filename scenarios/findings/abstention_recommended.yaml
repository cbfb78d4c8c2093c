# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Abstention by 30 % of the stake (recommended design)
question: >-
  Can 288 silent identities with 30 % of the stake make half of the transactions miss their
  deadline? Expected: no, but over 1 % do. This is the control for `squeeze_recommended`.
duration: 60 s
adversaries:
  - {kind: silent, nodes: {stake: 30 %, identities: 288}}
waive: [load, service.transactions]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 50 %, at_most: 99 %}
