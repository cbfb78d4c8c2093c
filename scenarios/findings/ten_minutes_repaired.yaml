# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: spoiled_turns_repaired.yaml
title: Ten minutes of leader sabotage (global, with mitigations)
question: >-
  Does the chain keep half of its block rate when the attack in `spoiled_turns_repaired` lasts ten
  minutes? The attacker has 10 % of the stake, and gets more and more honest leaders suspended.
  Expected: the chain commits fewer than half as many blocks as a fault-free run, which commits more
  than 2,700.
duration: 10 min

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 1350}
