extends: no_attack.yaml
title: Attack on LocalCertificate
question: Does this schedule fork the protocol?
protocol: {kind: ../mysticeti_bugs.py:LocalCertificate}
lockstep:
  deeds: [{round: 1, node: 0, does: hasty}, {round: 1, node: 1, does: hasty}, {round: 1, node: 2, does: hasty}, {round: 1, node: 3, does: hasty}]
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Vertex, view: 1, from: [1], to: [3], does: delay, rounds: 1}
    - {phase: Vertex, view: 2, from: [1], to: [0], does: delay, rounds: 1}
    - {phase: Vertex, view: 2, from: [0], to: [2, 3], does: delay, rounds: 1}
    - {phase: Vertex, view: {from: 3}, from: [1], does: drop}
