# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/phase7_as_coded.yaml
title: 3.96 % of the stake stops voting, on Phase 7 as coded
question: >-
  An attacker splits its stake among 52 Sybil identities, which never vote. Does the quorum rise
  above the remaining weight? Expected: yes, and the chain halts permanently.
duration: 60 s
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: silent, nodes: {stake: 3.96 %, identities: 52}}

expect:
  - safety: held
  - {metric: halted_since, at_least: 0 s}
  - {metric: attacker_stake_slashed, at_most: 0}
