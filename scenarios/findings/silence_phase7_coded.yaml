# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/phase7_as_coded.yaml
title: Silent Sybil attack with 3.96 % of the stake (Phase 7 as coded)
question: >-
  Can an attacker with 3.96 % of the stake halt the chain with 52 Sybil identities that never vote?
  Expected: yes. The quorum rises above the remaining weight, and the chain halts permanently.
duration: 130 s
# Agents play no part in this attack.
agents: null

adversaries:
  - {kind: silent, nodes: {stake: 3.96 %, identities: 52}}

waive: [chain, load]
expect:
  - safety: held
  - {metric: halted_since, at_least: 0 s}
  - {metric: attacker_stake_slashed, at_most: 0}
