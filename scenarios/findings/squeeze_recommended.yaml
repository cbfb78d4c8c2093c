# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 30 % of the stake squeezes the quorum, on the recommended design
question: >-
  288 identities abstain, enlarge honest proposals, and flood the voters that the quorum then needs.
  Are half of the transactions late? Expected: no, and the chain does not halt.
duration: 60 s
adversaries:
  - kind: squeeze.py:Squeeze
    nodes: {stake: 30 %, identities: 288}
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 50 %}
  - {metric: longest_commit_gap, at_most: 30 s}
