# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 8 % of the stake never proposes, on the repaired design
question: >-
  The attacker takes 59 seats, whose votes enlarge the blocks, and withholds their proposals. Is the
  block rate halved? Expected: no. `calm_validators_repaired` commits fewer than twice as many
  blocks.
duration: 20 s
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: withhold, what: [proposals], nodes: {stake: 8.01 %, identities: 59}}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 49}
