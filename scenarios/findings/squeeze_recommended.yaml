# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Abstention and flooding by 30 % of the stake (recommended design)
question: >-
  Can an attacker with 30 % of the stake make half of the transactions miss their deadline? Its 288
  Sybil identities abstain, pad honest proposals, and flood the voters that the quorum then depends
  on. Expected: yes.
duration: 60 s
adversaries:
  - kind: squeeze.py:Squeeze
    nodes: {stake: 30 %, identities: 288}
waive: [chain, load, service]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_most: 50 %}
