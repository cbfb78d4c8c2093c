extends: no_attack.yaml
title: Attack on PathFromNewest
question: Does this schedule fork the protocol?
protocol: {kind: ../narwhal_bugs.py:PathFromNewest}
lockstep:
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Certified, view: 2, from: [1], to: [0, 2, 3], does: delay, rounds: 1}
    - {phase: Certified, view: 3, from: [1], to: [2], does: delay, rounds: 1}
    - {phase: Certified, view: 4, from: [2], to: [1, 3], does: delay, rounds: 1}
    - {phase: Certified, view: 5, from: [2], does: drop}
    - {phase: Header, view: {from: 6}, from: [2], does: drop}
