# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../million_agents.yaml
title: 4.64 % of the stake stops voting, on the design as documented
question: >-
  An attacker splits its stake among 82 identities, which never vote. Does the quorum rise above the
  weight that is left? Expected: yes, and the chain halts for good.
  `mute_then_silent_documented` needs less stake.
duration: 93 s
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: silent, nodes: {stake: 4.64 %, identities: 82}}

expect:
  - safety: held
  - {metric: halted_since, at_least: 0 s}
  - {metric: attacker_stake_slashed, at_most: 0}
