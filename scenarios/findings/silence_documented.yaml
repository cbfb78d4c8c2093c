# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../million_agents.yaml
title: Silent Sybil attack with 4.64 % of the stake (global, as documented)
question: >-
  Can an attacker with 4.64 % of the stake halt the chain with 82 Sybil identities that never vote?
  Expected: yes. The quorum rises above the remaining weight, and the chain halts permanently. The
  attack in `mute_then_silent_documented` needs less stake.
duration: 93 s
operations: []
# Agents play no part in this attack.
agents: null

adversaries:
  - {kind: silent, nodes: {stake: 4.64 %, identities: 82}}

expect:
  - safety: held
  - {metric: halted_since, at_least: 0 s}
  - {metric: attacker_stake_slashed, at_most: 0}
