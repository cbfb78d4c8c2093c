# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: 3.56 % of the stake raises the quorum and stops voting, on Phase 7 as documented
question: >-
  62 identities waste their turns as leaders until the quorum is 82 %, and then stop voting. Does
  the chain halt for good? Expected: yes.
duration: 104 s
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: mute_leader, nodes: {stake: 3.56 %, identities: 62}, when: {level: {at_most: 1}}}
  - {kind: silent, nodes: {stake: 3.56 %, identities: 62}, when: {level: {at_least: 2}}}

expect:
  - safety: held
  - {metric: halted_since, at_least: 0 s}
  - {metric: attacker_stake_slashed, at_most: 0}
