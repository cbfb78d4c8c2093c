# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Evidence suppression by accomplices
question: >-
  Can a double voter among 13 validators escape slashing if it and two accomplices neither forward
  the evidence nor include it in their blocks? Expected: no. The next honest leader includes the
  evidence, and the double voter is slashed.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 13, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: reshuffled

adversaries:
  # The leader schedule is public, and with this seed it begins with validator 5.
  # The accomplices therefore collect the first votes, and are the first to see the evidence.
  - {kind: double_vote, nodes: {ids: [5]}, end: 1 s}
  - {kind: evidence_suppression, nodes: {ids: [5, 6, 7]}, protected: {ids: [5]}}

expect:
  - safety: held
  - {metric: offenders_punished, at_least: 1, at_most: 1}
