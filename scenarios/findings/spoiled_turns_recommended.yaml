# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Leader sabotage by 10 % of the stake (recommended design)
question: >-
  Can an attacker with 10 % of the stake halve the block rate by sabotaging honest leaders? It
  registers 75 Sybil identities, as many as its stake allows. They pad blocks, flood the upcoming
  leaders, and propose so late that the next leader fails and is suspended. Expected: no, although
  it slows the chain.
# In a short run, the randomness of the leader schedule would dominate the result.
duration: 150 s
# With this seed, the attacker leads roughly in proportion to its stake. With the default seed, it
# leads far less often.
seed: 5
# Agents play no part in this attack.
agents: null

adversaries:
  - kind: spoiled_turns.py:SpoilTurns
    nodes: {stake: 10 %, identities: 75}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 390}
