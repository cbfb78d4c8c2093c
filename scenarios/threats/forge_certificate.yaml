# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Forged certificates
question: >-
  Does any honest validator accept a forged certificate? Two of seven validators propose
  replacements for a committed block, justified by a certificate with no signers or a timeout
  certificate with one signer. They also send such a chain to two restarting validators.
  Expected: every certificate without a quorum of signatures is rejected, and the attackers' views
  time out.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 1000
  leader: reshuffled

adversaries:
  - {kind: forge_certificate, nodes: {ids: [0, 1]}}
faults:
  - {kind: crash, nodes: {ids: [5, 6]}, at: 1 s, until: 3 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: offenders_accused, at_most: 0}
