extends: no_attack.yaml
title: Attack on LockByHeight
question: Does this schedule fork the protocol?
protocol: {kind: ../hotstuff_bugs.py:LockByHeight}
lockstep:
  byzantine: [0]
  leaders: [3, 1, 0, 1, 2, 0, 1, 2, 1, 2]
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Proposal, view: 2, from: [0], does: replace, value: new block 1 on genesis, proof: []}
    - {phase: Proposal, view: 5, from: [0], to: [1, 2], does: replace, value: new block 2 on block of view 1, proof: [Vote certificate of view 1]}
    - {phase: Vote, view: 5, from: [0], does: replace, value: block 2}
    - {phase: Vote, view: [6, 7, 8], from: [0], does: send, value: block of this view}
    - {from: [3], view: {from: 5}, does: drop}
