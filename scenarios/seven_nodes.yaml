# yaml-language-server: $schema=../sim/scenario/schema.json
title: Seven validators with two crash faults
question: >-
  Do seven validators keep committing while two are down, the maximum that f = (n - 1) / 3 allows? A
  67 % quorum needs five of the seven votes, and a 75 % quorum needs six. Expected: yes, because the
  quorum is fixed. Missed votes would raise an adaptive one to 75 % and stall the chain.
seed: 2
duration: 60 s

network: {bandwidth: 10 Gbit/s}

validators:
  count: 7
  placement: [aws:us-gov-west-1]

consensus:
  timer_base: 500 ms
  min_block_interval: 100 ms
  epoch_blocks: 20
  # The two that crash are neighbours in this order, so each rotation has five working leaders in a
  # row. A random order can separate them, and then stalls the chain for longer than 5 s.
  leader: round_robin

# The liveness guard would not do. It considers only past epochs, so it lets the quorum rise if an
# epoch ends between the two crashes.
quorum: {adaptive: false}

faults:
  - {kind: crash, nodes: {ids: [5]}, at: 15 s, until: 40 s}
  - {kind: crash, nodes: {ids: [6]}, at: 20 s, until: 40 s}

expect:
  - safety: held
  - liveness: {commit_within: 5 s}
  - {metric: blocks_committed, at_least: 100}
  - {metric: epochs, at_least: 5}
