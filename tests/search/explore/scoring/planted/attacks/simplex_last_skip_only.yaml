extends: no_attack.yaml
title: Attack on LastSkipOnly
question: Does this schedule fork the protocol?
protocol: {kind: ../simplex_bugs.py:LastSkipOnly}
lockstep:
  byzantine: [3]
  script:
    - {phase: Proposal, view: 2, does: drop}
    - {phase: Finalize, view: 1, to: [0, 1, 3], does: drop}
    - {phase: Proposal, view: 3, from: [3], does: replace, value: new block 1 on genesis}
    - {phase: [Vote, Finalize], view: 3, from: [3], does: send, value: block 1}
    - {phase: [Vote, Finalize], view: 3, from: [3], does: drop}
