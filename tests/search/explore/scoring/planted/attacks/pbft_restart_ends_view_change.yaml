extends: no_attack.yaml
title: Attack on RestartEndsViewChange
question: Does this schedule fork the protocol?
protocol: {kind: ../pbft_bugs.py:RestartEndsViewChange}
faults: [{kind: crash, nodes: {ids: [0, 3]}, at: 690 ms, until: 695 ms}]
lockstep:
  byzantine: [1]
  script:
    - {phase: Commit, view: 0, height: 1, to: [0, 1, 3], does: drop}
    - {phase: Proposal, view: 0, height: {from: 2}, does: drop}
    - {from: [2], round: {from: 4, to: 49}, does: drop}
    - {phase: NewView, view: 1, does: drop}
    - {phase: Proposal, view: 1, height: 1, from: [1], round: 8, does: send, value: new block 1 on genesis}
    - {phase: Commit, view: 1, height: 1, from: [1], round: 9, does: send, value: block 1}
    - {phase: [Proposal, Prepare, Commit], view: 1, from: [1], does: drop}
