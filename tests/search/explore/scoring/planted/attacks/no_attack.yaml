title: Four validators in lockstep, without an attack
question: Does the protocol commit without faults? The attacks in this folder extend this scenario.
seed: 1
duration: 14 s
protocol: {kind: simplex}
validators: {count: 4, placement: [aws:us-gov-west-1]}
consensus: {timer_base: 300 ms, leader: round_robin}
signatures: {kind: custom, size: 0 B, sign: 0 s, verify: 0 s}
network: {bandwidth: 100 Gbit/s, loss: 0 %, delays: {kind: constant, delay: 80 ms}}
lockstep: {round: 100 ms, rounds: 140, leaders: [0, 1, 2, 3], honest_from: 50}
expect:
  - {safety: held}
  - {liveness: {commit_within: 8 s, after: 5 s}}
