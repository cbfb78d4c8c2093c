# creto-sim fuzz, scenario 3118 of seed 1, as it was drawn then, with any_message
# A member proposed a batch that nobody had sent. The block died without a certificate, its payload went
# back to all pools, and honest leaders proposed it for ever.
title: A batch that nobody sent, proposed for ever
question: Does the chain go on?
seed: 575086
duration: 16450 ms
network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1, aws:us-gov-east-1],
  candidates: {placement: {aws:us-gov-west-1: 3}}}
consensus: {timer_base: 1 s, timer_max: 2 s, min_block_interval: 200 ms, leader: reshuffled,
  late_vote_leaders: 1}
adversaries: [{kind: any_message, nodes: {ids: [4, 6]}, every: 5 ms, start: 0 s, end: 3250 ms}]
operations: [{kind: top_up, validator: 0, at: 12400 ms, amount: 1000000}]
agents: {count: 30, placement: {aws:us-gov-west-1: 100 %},
  workload: {transactions: {arrivals: {kind: poisson, rate: 5 /s}}}}
crypto: {costs: pqcrypto}
expect: [{safety: held}, {liveness: {commit_within: 11 s, after: 3250 ms}}]
