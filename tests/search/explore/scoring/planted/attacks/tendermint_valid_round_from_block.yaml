extends: no_attack.yaml
title: Attack on ValidRoundFromBlock
question: Does this schedule stall the protocol?
protocol: {kind: ../tendermint_bugs.py:ValidRoundFromBlock}
duration: 18 s
consensus: {timer_backoff: 1}
expect: [{safety: held}, {liveness: {commit_within: 8 s, after: 9 s}}]
lockstep:
  byzantine: [0]
  leaders: [1, 1, 2, 3, 2, 0]
  honest_from: 90
  rounds: 180
  script:
    - {phase: [Missing, Again], does: drop}
    # Round 1: only validator 2 sees the polka for A.
    - {phase: Proposal, view: 1, height: 1, to: [3], does: drop}
    - {phase: Prevote, view: 1, height: 1, from: [0], to: [1, 3], does: replace, value: nil}
    - {phase: Precommit, view: [1, 2], height: 1, from: [0], does: replace, value: nil}
    # Round 2: only validator 3 sees the polka for B.
    - {phase: Prevote, view: 2, height: 1, from: [0], to: [3], does: replace, value: block of view 2}
    # Round 3: A gets another polka.
    - {phase: Proposal, view: 3, height: 1, to: [3], does: drop}
    - {phase: Prevote, view: 3, height: 1, from: [0], to: [2, 3], does: replace, value: nil}
    - {phase: Precommit, view: 3, height: 1, from: [0], to: [2, 3], does: replace, value: nil}
    - {phase: Precommit, view: 3, height: 1, from: [1], does: drop}
    - {from: [0], view: {from: 4}, round: {from: 1}, does: drop}
    - {from: [0], height: {from: 2}, round: {from: 1}, does: drop}
    - {from: [0], round: {from: 90}, does: drop}
