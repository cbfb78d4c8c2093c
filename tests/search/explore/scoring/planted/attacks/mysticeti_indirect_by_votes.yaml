extends: no_attack.yaml
title: Attack on IndirectByVotes
question: Does this schedule fork the protocol?
protocol: {kind: ../mysticeti_bugs.py:IndirectByVotes}
lockstep:
  byzantine: [0]
  deeds: [{round: 1, node: 0, does: hasty}, {round: 1, node: 1, does: hasty}, {round: 1, node: 2, does: hasty}, {round: 1, node: 3, does: hasty}]
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Vertex, view: 1, from: [1], to: [2, 3], does: delay, rounds: 1}
    - {phase: Vertex, view: 2, from: [0], to: [3], does: replace, value: new block 1 on block of view 1 by 0 and block of view 1 by 2 and block of view 1 by 3}
    - {phase: Vertex, view: {from: 3}, from: [3], does: drop}
