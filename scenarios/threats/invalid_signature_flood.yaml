# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Forged-vote flood by one of seven validators
question: >-
  What happens when one of seven validators sends 20,000 forged ML-DSA-87 votes per second?
  Receivers must verify each vote before they can reject it. Expected: no forged vote is counted and
  no view times out, because each of the six victims has to verify only a sixth of the flood.
# One sender cannot stop the chain, because it gets at most half of a victim's CPU time. The flood
# takes three quarters of the attacker's uplink, which leaves room for its own proposals and votes.
seed: 1
duration: 10 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: reshuffled

adversaries:
  - kind: invalid_signature_flood
    nodes: {ids: [6]}
    start: 1 s
    end: 4 s
    every: 2 ms
    signatures: 40
    victims: {ids: [0, 1, 2, 3, 4, 5]}

expect:
  - safety: held
  - liveness: {commit_within: 400 ms}
  - {metric: timeouts, at_most: 0}
  - {metric: offenders_accused, at_most: 0}
