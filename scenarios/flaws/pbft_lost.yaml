extends: no_attack.yaml
title: A second view change loses a prepared block
question: Does a final block survive two view changes in a row?
protocol: {kind: pbft_lost.py:Flawed}
lockstep:
  script:
    # All validators prepare the view-1 block, but only 1 commits it and is then cut off.
    - {phase: Commit, view: 1, height: 1, to: [0, 2, 3], does: drop}
    - {from: [1], round: {from: 4, to: 49}, does: drop}
    # View 2 fails, so view 3 starts from view changes that report nothing.
    - {phase: Proposal, view: 2, height: 1, does: drop}
