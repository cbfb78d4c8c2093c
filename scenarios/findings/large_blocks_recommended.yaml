# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 15 % of the stake enlarges honest blocks, on the recommended design
question: >-
  The attacker takes 119 seats, which vote late and fill the blocks with stake operations. Its
  leaders are late, but it floods nobody. Is the block rate halved? Expected: yes.
# A short run would measure the luck of the draw.
duration: 150 s
# The default seed draws the attacker far less often than its stake says. This one is about fair.
seed: 5
# The attack does not concern the agents.
agents: null

adversaries:
  - kind: spoiled_turns.py:SpoilTurns
    nodes: {stake: 15 %, identities: 119}
    settings: {spoil: false, flood: false, oversize: true}

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 377}
