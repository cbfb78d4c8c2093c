extends: no_attack.yaml
title: Attack on CountsHeaders
question: Does this schedule fork the protocol?
protocol: {kind: ../narwhal_bugs.py:CountsHeaders}
lockstep:
  byzantine: [1]
  script:
    - {phase: Certified, view: 2, from: [1], to: [2, 3], does: drop}
    - {phase: Header, view: 3, from: [1], to: [2, 3], does: replace, value: new block 1 on block of view 2 by 0 and block of view 2 by 2 and block of view 2 by 3}
    - {phase: Certified, view: 3, from: [1], round: {from: 8, to: 20}, does: send, value: Vote certificate of view 3 at height 1 for block 1}
    - {phase: Header, view: {from: 4}, from: [1], does: drop}
    - {phase: [Missing, Again], round: {from: 1, to: 20}, does: drop}
