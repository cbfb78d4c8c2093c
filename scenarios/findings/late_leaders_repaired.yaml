# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: Late leaders with 21 % of the stake, on the repaired design
question: >-
  The attacker takes 180 seats, whose votes enlarge the blocks. Its leaders propose just before the
  timer ends, so they seldom lose a turn. Is the block rate halved? Expected: yes.
  `calm_long_repaired` commits more than twice as many blocks.
# A short run would measure the luck of the draw.
duration: 150 s
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: delay_proposals, nodes: {stake: 21 %, identities: 180}}

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 330}
