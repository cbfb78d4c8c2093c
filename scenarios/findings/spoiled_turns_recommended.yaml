# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 10 % of the stake spoils honest turns, on the recommended design
question: >-
  The attacker takes all 75 seats that its stake buys. They enlarge the blocks and flood the
  upcoming leaders. Its own leaders are late, and get the next leader suspended. Is the block rate
  halved? Expected: yes.
# A short run would measure the luck of the draw.
duration: 150 s
# The default seed draws the attacker far less often than its stake says. This one is about fair.
seed: 5
# The attack does not concern the agents.
agents: null

adversaries:
  - kind: spoiled_turns.py:SpoilTurns
    nodes: {stake: 10 %, identities: 75}

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 377}
