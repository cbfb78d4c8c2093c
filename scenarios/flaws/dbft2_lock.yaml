extends: no_attack.yaml
title: "dBFT 2.0: deadlock after commits in two views"
question: >-
  Does the chain stay live if a validator that has sent its commit never leaves that view? Two of
  four validators get stuck in different views, and the other two cannot form a quorum.
protocol: {kind: dbft2_lock.py:Flawed}
lockstep:
  script:
    # Only validator 1 sends a commit in view 1, and only 2 in view 2. The other two cannot form a quorum.
    - {phase: Prepare, view: 1, height: 1, to: [0, 2, 3], does: drop}
    - {phase: Prepare, view: 2, height: 1, to: [0, 1, 3], does: drop}
