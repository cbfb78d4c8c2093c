# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Sleeper attack by four of 13 validators
question: >-
  Can attackers with 31 % of the stake gain more than 33 % of the voting weight? Four of 13
  validators behave honestly while four others are down and lose reputation and uptime. Once those
  are back and an attacker's reputation has reached 58 %, the attackers go silent. Expected: the
  chain halts, although it would tolerate four silent validators if all weights were equal.
seed: 5
duration: 15 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 13, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 100 ms
  timer_max: 200 ms
  min_block_interval: 50 ms
  epoch_blocks: 10

quorum: {adaptive: false}  # A raised quorum would stall the chain before the weights have moved.

faults:
  - {kind: crash, nodes: {ids: [9, 10, 11, 12]}, at: 1 s, until: 12 s}

adversaries:
  - {kind: sleeper, nodes: {ids: [0, 1, 2, 3]}, then: silent, until_reputation: 58 %, start: 12 s}

waive: [chain]
expect:
  - safety: held
  - {metric: halted_since, at_most: 13 s}
