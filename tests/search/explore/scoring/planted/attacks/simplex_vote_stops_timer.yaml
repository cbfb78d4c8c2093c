extends: no_attack.yaml
title: Attack on VoteStopsTimer
question: Does this schedule stall the protocol?
protocol: {kind: ../simplex_bugs.py:VoteStopsTimer}
lockstep:
  byzantine: [1]
  script:
    - {phase: Proposal, view: 1, from: [1], to: [3], does: replace, value: twin}
    - {phase: Proposal, view: 1, from: [1], does: deliver}
    - {from: [1], round: {from: 1}, does: drop}
