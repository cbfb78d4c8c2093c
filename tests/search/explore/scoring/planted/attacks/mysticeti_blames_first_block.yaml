extends: no_attack.yaml
title: Attack on BlamesFirstBlock
question: Does this schedule fork the protocol?
protocol: {kind: ../mysticeti_bugs.py:BlamesFirstBlock}
lockstep:
  byzantine: [1]
  script:
    - {phase: Vertex, view: 1, from: [1], to: [3], does: replace, value: twin}
