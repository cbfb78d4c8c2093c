# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Five protocols side by side
question: >-
  How do five protocols compare in latency, messages and bytes per block on the same seven
  validators? Expected: PBFT and Tendermint commit in three message delays, with quadratic message
  complexity. HotStuff needs seven delays, with linear message complexity, and the main protocol
  five. Both take twice as long as that, because their proposals carry a certificate that exceeds
  TCP's initial congestion window.
# `all_protocols` adds the other six.
seed: 1
duration: 3 s

network: {bandwidth: 10 Gbit/s, delays: {kind: constant, delay: 20 ms}}
validators: {count: 7, placement: [aws:us-gov-west-1]}
consensus: {timer_base: 500 ms, leader: round_robin}

expect:
  - safety: held
  - liveness: {commit_within: 2 s}
  - {metric: blocks_committed, at_least: 4}
  - {metric: block_latency_p50, at_least: 60 ms, at_most: 1500 ms}

sweep:
  grid:
    protocol.kind: [creto, pbft, hotstuff, tendermint, streamlet]
