# yaml-language-server: $schema=../sim/scenario/schema.json
title: Seven validators in five regions
question: >-
  Is the block latency between real processes the same as in the simulation? `creto-sim live live`
  runs both and compares them.
duration: 20 s

network: {bandwidth: 10 Gbit/s}
validators:
  count: 7
  placement: [aws:us-east-1, aws:eu-north-1, aws:ap-southeast-2, aws:us-west-1, aws:ap-northeast-1]
consensus: {timer_base: 600 ms, leader: reshuffled}

expect:
  - safety: held
  - liveness: {commit_within: 10 s}
