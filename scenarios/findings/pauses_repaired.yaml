# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 32.9 % of the stake never proposes, on the repaired design
question: >-
  Four identities vote, but as leaders they count no votes and propose nothing. Does the chain halt?
  Expected: no. It pauses until they have lost their turns.
duration: 120 s
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: mute_leader, nodes: {stake: 32.9 %, identities: 4}}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_most: 20 s}
