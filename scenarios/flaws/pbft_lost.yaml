extends: no_attack.yaml
title: "PBFT: a second view change loses a prepared block"
question: >-
  Does a final block survive two consecutive view changes? In this flawed PBFT, the second view
  change loses the block's prepared certificate, and the chain forks.
protocol: {kind: pbft_lost.py:Flawed}
lockstep:
  script:
    # All validators prepare the view-1 block, but only 1 commits it and is then cut off.
    - {phase: Commit, view: 1, height: 1, to: [0, 2, 3], does: drop}
    - {from: [1], round: {from: 4, to: 49}, does: drop}
    # View 2 fails, so view 3 starts from view changes that report nothing.
    - {phase: Proposal, view: 2, height: 1, does: drop}
