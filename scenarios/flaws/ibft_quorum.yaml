extends: no_attack.yaml
title: "IBFT 1.0: a 2f + 1 quorum forks six validators"
question: >-
  Can both sides of a partition commit if the quorum is always 2f + 1? With six validators, f is 1,
  so two quorums of three need not overlap.
protocol: {kind: ibft_quorum.py:Flawed}
validators: {count: 6}
lockstep:
  leaders: [0, 1, 2, 3, 4, 5]
  script:
    - {from: [0, 1, 2], to: [3, 4, 5], does: drop}
    - {from: [3, 4, 5], to: [0, 1, 2], does: drop}
