extends: no_attack.yaml
title: "dBFT 1.0: fork without a commit phase"
question: >-
  Can message loss alone finalise two conflicting blocks in dBFT 1.0? One validator sees a quorum
  and finalises a block, while the others change view and agree on a different one.
protocol: {kind: dbft1_fork.py:Flawed}
lockstep:
  script:
    # The view-1 block does not reach validator 3, which would otherwise re-propose it as next leader.
    - {phase: Proposal, view: 1, height: 1, to: [3], does: drop}
    # Only validator 1 sees the quorum for that block, and is then cut off.
    - {phase: Prepare, view: 1, height: 1, to: [0, 2, 3], does: drop}
    - {from: [1], round: {from: 3, to: 49}, does: drop}
