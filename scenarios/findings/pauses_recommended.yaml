# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 32.9 % of the stake never proposes, on the recommended design
question: >-
  Four identities vote, but as leaders they count no votes and propose nothing. Does the chain halt?
  Expected: no. It pauses until they are suspended.
duration: 120 s
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: mute_leader, nodes: {stake: 32.9 %, identities: 4}}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_most: 20 s}
