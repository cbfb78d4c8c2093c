# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: 8.75 % of the stake votes twice, on Phase 7 as documented
question: >-
  The attacker cuts the network in two, and its 162 identities vote on both sides. Do honest
  validators commit conflicting blocks? Expected: yes.
duration: 58 s
# The attack does not concern the agents.
agents: null

adversaries:
  - kind: twins
    nodes: {stake: 8.75 %, identities: 162}
    balanced: true

expect:
  - safety: violated
