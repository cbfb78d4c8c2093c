# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 32.9 % of the stake never proposes, on the repaired design
question: >-
  Four identities vote, so they stay leaders, but withhold their proposals. Does the chain halt?
  Expected: no, but it pauses for a long time. `moved_weights_repaired` stops it for far longer,
  and with less stake.
duration: 120 s
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: withhold, what: [proposals], nodes: {stake: 32.9 %, identities: 4}}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 30}
