# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: Late leaders with 10 % of the stake for ten minutes, on the repaired design
question: >-
  The attacker takes all 75 seats that its stake buys, and its leaders propose just before the timer
  ends. Does the chain keep half of its block rate? Expected: yes. A calm chain commits fewer than
  2,880 blocks in this time.
duration: 10 min
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: delay_proposals, nodes: {stake: 10 %, identities: 75}}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 1440}
