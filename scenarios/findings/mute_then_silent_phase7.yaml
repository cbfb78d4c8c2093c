# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Sybil halt with 3.56 % of the stake (Phase 7 as documented)
question: >-
  Can a Sybil attacker with 3.56 % of the stake halt the chain permanently? Its 62 identities waste
  their turns as leader until the quorum rises to 82 %, and then stop voting. Expected: the chain
  halts, and the attacker loses no stake.
duration: 104 s
# Agents play no part in this attack.
agents: null

adversaries:
  - {kind: mute_leader, nodes: {stake: 3.56 %, identities: 62}, when: {level: {at_most: 1}}}
  - {kind: silent, nodes: {stake: 3.56 %, identities: 62}, when: {level: {at_least: 2}}}

waive: [chain, load]
expect:
  - safety: held
  - {metric: halted_since, at_least: 0 s}
  - {metric: attacker_stake_slashed, at_most: 0}
