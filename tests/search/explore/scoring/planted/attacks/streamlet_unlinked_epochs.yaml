extends: no_attack.yaml
title: Attack on UnlinkedEpochs
question: Does this schedule fork the protocol?
protocol: {kind: ../streamlet_bugs.py:UnlinkedEpochs}
lockstep:
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Vote, view: [1, 2], to: [0, 1, 2], does: drop}
