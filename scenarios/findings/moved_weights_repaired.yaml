# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: Leader election rigging by 20 % of the stake (global, with mitigations)
question: >-
  Can 50 validators stall the chain by rigging the leader election? Once they know the next epoch's
  seed, they unbond stake in amounts that would get them elected, and then waste their turns.
  Expected: the attack fails, because the election uses weights that were fixed before the seed was
  known.
duration: 40 s
# An attacker must propose an epoch's last block. With this seed, one does so in the first epoch.
seed: 3
operations: []
# Agents play no part in this attack.
agents: null

adversaries:
  - kind: moved_weights.py:MoveTheWeights
    nodes: {stake: 20 %, identities: 50, seated: true}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_most: 15 s}
