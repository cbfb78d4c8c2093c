extends: no_attack.yaml
title: Attack on CommitsDuringViewChange
question: Does this schedule fork the protocol?
protocol: {kind: ../pbft_bugs.py:CommitsDuringViewChange}
lockstep:
  leaders: [0, 0, 1, 2, 3]
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Prepare, view: 0, to: [0], does: drop}
    - {phase: Prepare, view: 0, does: delay, rounds: 2}
    - {phase: Commit, view: 0, to: [0, 1, 3], does: drop}
    - {from: [2], round: {from: 6, to: 49}, does: drop}
