extends: no_attack.yaml
title: Attack on OldTimeoutProof
question: Does this schedule fork the protocol?
protocol: {kind: ../two_chain_bugs.py:OldTimeoutProof}
lockstep:
  byzantine: [0]
  script:
    - {phase: Proposal, view: 1, does: drop}
    - {phase: Proposal, view: 4, from: [0], to: [1, 2], does: replace, value: new block 1 on genesis}
    - {phase: Vote, view: 4, from: [0], does: replace, value: block 1}
    - {phase: Vote, view: [5, 6], from: [0], does: send, value: block of this view}
