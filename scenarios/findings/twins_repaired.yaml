# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 34.3 % of the stake votes twice, on the repaired design
question: >-
  The attacker cuts the network in two, and its 4 identities vote on both sides. Do honest
  validators commit conflicting blocks? Expected: yes. If downtime is punished,
  `captured_fork_repaired` needs less stake.
duration: 73 s
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - kind: twins
    nodes: {stake: 34.3 %, identities: 4}
    balanced: true
    # Newcomers lead only once they have voted.
    when: {epochs: {from: 3}}

expect:
  - safety: violated
