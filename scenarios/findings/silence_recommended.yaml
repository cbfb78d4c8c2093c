# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Abstention by 33.1 % of the stake (recommended design)
question: >-
  Can three identities with more than 33 % of the weight halt the chain permanently by going silent?
  Expected: yes.
duration: 6 s
# Agents play no part in this attack.
agents: null

adversaries:
  - {kind: silent, nodes: {stake: 33.1 %, identities: 3}}

waive: [chain, load]
expect:
  - safety: held
  - {metric: halted_since, at_least: 0 s}
  - {metric: attacker_stake_slashed, at_most: 0}
