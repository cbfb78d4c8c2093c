extends: no_attack.yaml
title: Attack on FixedAnchorSlot
question: Does this schedule stall the protocol?
protocol: {kind: ../mysticeti_bugs.py:FixedAnchorSlot}
lockstep:
  deeds: [{round: 1, node: 0, does: hasty}, {round: 1, node: 1, does: hasty}, {round: 1, node: 2, does: hasty}, {round: 1, node: 3, does: hasty}]
  script:
    - {phase: Vertex, view: 1, from: [1], to: [2, 3], does: delay, rounds: 1}
    - {phase: Vertex, view: 4, from: [0], to: [1, 2, 3], does: delay, rounds: 1}
