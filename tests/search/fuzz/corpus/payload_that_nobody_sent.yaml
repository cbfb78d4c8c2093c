# creto-sim fuzz, scenario 3118 of seed 1, with any_message as a new adversary
# A member proposed a batch that no gateway had sent: the run ended with an exception.
title: Payload that nobody ever sent
question: Does the run end?
seed: 1
duration: 9 s
network: {bandwidth: 1 Gbit/s}
validators: {count: 4, placement: [aws:us-gov-west-1]}
consensus: {timer_base: 400 ms, timer_max: 400 ms, min_block_interval: 100 ms, leader: reshuffled}
adversaries: [{kind: any_message, nodes: {ids: [0]}, every: 5 ms, end: 3 s}]
agents: {count: 30, placement: {aws:us-gov-west-1: 100 %},
  workload: {transactions: {arrivals: {kind: poisson, rate: 5 /s}}}}
crypto: {costs: pqcrypto}
expect: [{safety: held}, {liveness: {commit_within: 4600 ms, after: 3 s}}]
