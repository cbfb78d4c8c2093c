# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Twins attack with 34.3 % of the stake (recommended design)
question: >-
  Can an attacker with 34.3 % of the stake fork the chain? It partitions the network, and its four
  identities vote on both sides. Expected: honest validators commit conflicting blocks.
duration: 73 s
# Agents play no part in this attack.
agents: null

adversaries:
  - kind: twins
    nodes: {stake: 34.3 %, identities: 4}
    balanced: true
    # New validators can lead only from their second epoch as members.
    when: {epochs: {from: 3}}

expect:
  - safety: violated
