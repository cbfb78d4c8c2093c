extends: no_attack.yaml
title: Attack on RelockKeepsRound
question: Does this schedule fork the protocol?
protocol: {kind: ../tendermint_bugs.py:RelockKeepsRound}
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
    # Round 3: A gets another polka.
    - {phase: Proposal, view: 3, height: 1, to: [3], does: drop}
    - {phase: Prevote, view: 3, height: 1, from: [0], to: [3], does: replace, value: nil}
    - {phase: Precommit, view: 3, height: 1, from: [0], to: [2, 3], does: replace, value: nil}
    - {phase: Precommit, view: 3, height: 1, from: [1], does: drop}
    # Round 4: validator 0 proposes B with its hidden polka of round 2.
    - {from: [1], view: {from: 4}, does: drop}
    - {from: [1], height: {from: 2}, does: drop}
    - {phase: Proposal, view: 4, height: 1, from: [0], does: replace, value: block of view 2, proof: [Prevote certificate of view 2]}
    - {phase: [Prevote, Precommit], view: 4, height: 1, from: [0], does: replace, value: block of view 2}
