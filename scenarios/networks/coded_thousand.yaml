# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Coded blocks among 1,000 validators
question: >-
  A certificate of 1,000 validators has 3.1 MB, and a leader would need 5 s to send it to all of
  them. How fast is the chain if blocks travel as 64 chunks, of which any 32 rebuild them? All
  delays are equal, so that the answer can be checked by hand.
# This large network takes much longer to simulate than the others in this folder.
seed: 1
duration: 10 s

network:
  delays: {kind: constant, delay: 50 ms}
  loss: 0 %
validators: {count: 1000, placement: [aws:us-east-1]}

consensus:
  timer_base: 2 s
  late_vote_leaders: 0
  max_block_attendance: 0
  dissemination: {kind: coded, chunks: 64, redundancy: 2}

expect:
  - safety: held
  - liveness: {commit_within: 2 s}
