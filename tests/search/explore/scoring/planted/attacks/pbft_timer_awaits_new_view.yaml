extends: no_attack.yaml
title: Attack on TimerAwaitsNewView
question: Does this schedule stall the protocol?
protocol: {kind: ../pbft_bugs.py:TimerAwaitsNewView}
lockstep:
  byzantine: [1]
  script:
    - {phase: Proposal, view: 0, does: drop}
    - {from: [1], round: {from: 1}, does: drop}
