extends: no_attack.yaml
title: Attack on WalkStopsAtGap
question: Does this schedule fork the protocol?
protocol: {kind: ../narwhal_bugs.py:WalkStopsAtGap}
lockstep:
  leaders: [0, 1, 1, 3, 2]
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Certified, view: 2, from: [1], to: [2, 3], does: delay, rounds: 1}
    - {phase: Certified, view: 3, from: [1], does: drop}
    - {phase: Header, view: {from: 4}, from: [1], does: drop}
