# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Mobile attacker that silences each leader (recommended design)
question: >-
  Can an attacker halt the chain by silencing one validator at a time, for example with a targeted
  DDoS? Each leader is secret until the view before its own, but the attacker switches instantly.
  Expected: no block is committed for as long as the attack lasts.
duration: 70 s
# Agents play no part in this attack.
agents: null
adversaries:
  - {kind: adaptive_corruption, nodes: {heaviest: 100 %}, budget: 1}
waive: [chain, load]
expect:
  - safety: held
  - {metric: blocks_committed, at_most: 0}
