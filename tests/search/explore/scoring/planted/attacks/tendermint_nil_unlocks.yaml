extends: no_attack.yaml
title: Attack on NilUnlocks
question: Does this schedule fork the protocol?
protocol: {kind: ../tendermint_bugs.py:NilUnlocks}
lockstep:
  leaders: [0, 3, 2, 1]
  script:
    - {phase: Proposal, view: 1, height: 1, to: [0], does: drop}
    - {phase: Prevote, view: 1, height: 1, from: [1], to: [2, 3], does: deliver}
    - {from: [1], does: drop}
    - {phase: [Missing, Again], does: drop}
