# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 34.3 % of the stake votes twice, on the repaired design
question: >-
  The attacker cuts the network in two, and its 4 identities vote on both sides. Do honest
  validators commit conflicting blocks? Expected: yes.
duration: 73 s
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - kind: twins
    nodes: {stake: 34.3 %, identities: 4}
    balanced: true
    # Newcomers lead from their second epoch as members.
    when: {epochs: {from: 3}}

expect:
  - safety: violated
