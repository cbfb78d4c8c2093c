# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Arbitrary messages from two of seven validators
question: >-
  Can two of seven validators harm the chain by sending any message that they are able to sign? They
  send valid messages with swapped fields, replay old messages, and assemble new ones from parts of
  others. Expected: invalid messages are rejected with a reason, the chain keeps committing, and
  only attackers are slashed.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 30
  leader: reshuffled

adversaries:
  - {kind: any_message, nodes: {ids: [0, 1]}, every: 10 ms}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: offenders_punished, at_least: 1}
