# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 34.3 % of the stake votes twice, on the recommended design
question: >-
  The attacker partitions the network, and its 4 identities vote on both sides. Do honest validators
  commit conflicting blocks? Expected: yes.
duration: 73 s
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
