# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: spoiled_turns_repaired.yaml
title: 10 % of the stake spoils honest turns for ten minutes, on the repaired design
question: >-
  More and more honest leaders are suspended. Does the chain keep half of its block rate? Expected:
  no. A calm chain commits more than 2,700 blocks in this time.
duration: 10 min

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 1350}
