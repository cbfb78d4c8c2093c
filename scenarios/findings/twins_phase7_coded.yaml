# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/phase7_as_coded.yaml
title: 5.89 % of the stake votes twice, on Phase 7 as coded
question: >-
  The attacker partitions the network, and its 79 identities vote on both sides. Do honest
  validators commit conflicting blocks? Expected: yes.
duration: 105 s
# The attack does not concern the agents.
agents: null

adversaries:
  - kind: twins
    nodes: {stake: 5.89 %, identities: 79}
    balanced: true

expect:
  - safety: violated
