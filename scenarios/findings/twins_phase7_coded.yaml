# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/phase7_as_coded.yaml
title: Twins attack with 5.89 % of the stake (Phase 7 as coded)
question: >-
  Can a Sybil attacker with 5.89 % of the stake fork the chain? It partitions the network, and its
  79 identities vote on both sides. Expected: honest validators commit conflicting blocks.
duration: 105 s
# Agents play no part in this attack.
agents: null

adversaries:
  - kind: twins
    nodes: {stake: 5.89 %, identities: 79}
    balanced: true

waive: [chain, load]
expect:
  - safety: violated
