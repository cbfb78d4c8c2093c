# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: A mute leader with 5 % of the stake, on the repaired design
question: >-
  One newcomer votes, but as a leader it counts no votes and proposes nothing. Is the block rate
  halved? Expected: no. It loses its turns after it has failed, so the chain is nearly as fast as in
  `calm_long_repaired`.
duration: 150 s
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: mute_leader, nodes: {stake: 5 %, identities: 1}}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 550}
