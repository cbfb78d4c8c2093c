# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Forged snapshot chunks during state sync
question: >-
  Can two attackers corrupt or block a validator's state sync? One of ten validators returns after
  its peers have pruned the blocks that it missed, and the attackers respond to its snapshot
  requests with forged chunks. Expected: it rejects one chunk from each attacker, fetches the
  snapshot from other peers, and resumes voting.
# The validator trusts a snapshot vouched for by 2q - 1 of the weight, where q is the quorum.
# Attackers with that much weight could feed it a false one.
seed: 1
duration: 7 s

validators: {count: 10, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus:
  timer_base: 200 ms
  min_block_interval: 50 ms
  epoch_blocks: 20
  leader: reshuffled
  store_blocks: 32
  state_sync: {application_state: 20 MB}
quorum: {adaptive: false}

adversaries:
  - {kind: false_snapshot, nodes: {ids: [0, 1]}, lie: chunks}
faults:
  - {kind: crash, nodes: {ids: [9]}, at: 500 ms, until: 5 s}

expect:
  - safety: held
  - liveness: {commit_within: 2 s}
  - {metric: rejoin_time, at_most: 1 s}
