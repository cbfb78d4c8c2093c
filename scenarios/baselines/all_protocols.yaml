# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: side_by_side.yaml
title: All eleven protocols side by side
question: >-
  What does an empty block cost in latency, messages and bytes under each protocol, on the same
  seven validators? Expected: Alpenglow's fast path is the quickest, at two message delays. PBFT,
  Tendermint and Simplex need three, and Streamlet is the slowest because it advances by the clock.

sweep:
  grid:
    # To compare sizes too, add an axis such as `validators.count: [7, 16, 31]`.
    protocol.kind:
      - creto
      - pbft
      - hotstuff
      - tendermint
      - streamlet
      - simplex
      - alpenglow
      - autobahn
      - mysticeti
      - bullshark
      - tusk

expect:
  - safety: held
  - liveness: {commit_within: 2 s}
  - {metric: blocks_committed, at_least: 4}
  - {metric: block_latency_p50, at_least: 40 ms, at_most: 1500 ms}
