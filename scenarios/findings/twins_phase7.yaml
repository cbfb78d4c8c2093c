# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Twins attack with 8.75 % of the stake (Phase 7 as documented)
question: >-
  Can a Sybil attacker with 8.75 % of the stake fork the chain? It partitions the network, and its
  162 identities vote on both sides. Expected: honest validators commit conflicting blocks.
duration: 58 s
# Agents play no part in this attack.
agents: null

adversaries:
  - kind: twins
    nodes: {stake: 8.75 %, identities: 162}
    balanced: true

waive: [chain, load]
expect:
  - safety: violated
