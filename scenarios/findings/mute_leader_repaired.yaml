# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: A mute leader with 5 % of the stake, on the repaired design
question: >-
  One newcomer votes, but as a leader it counts no votes and proposes nothing. Is the block rate
  halved? Expected: yes. `calm_long_repaired` commits more than twice as many blocks.
# The attacker leads one view in twenty, so a short run would measure the luck of the draw.
duration: 150 s
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: mute_leaders.py:MuteLeader, nodes: {stake: 5 %, identities: 1}}

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 350}
