extends: no_attack.yaml
title: Attack on StaleBest
question: Does this schedule fork the protocol?
protocol: {kind: ../two_chain_bugs.py:StaleBest}
lockstep:
  leaders: [3, 1, 2, 2, 0, 1]
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Proposal, view: 2, does: delay, rounds: 2}
    - {from: [2], view: {from: 2}, does: drop}
