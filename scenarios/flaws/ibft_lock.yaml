extends: no_attack.yaml
title: "IBFT 1.0: deadlock on conflicting locks"
question: >-
  Does the chain stay live after two validators have locked on different blocks? IBFT 1.0 never
  releases a lock, so once a third validator crashes, neither block can reach a quorum.
protocol: {kind: ibft_lock.py:Flawed}
faults:
  - {kind: crash, nodes: {ids: [0]}, at: 850 ms}
lockstep:
  script:
    # Only validator 1 locks on the view-1 block, and its view change is lost.
    - {phase: Prepare, view: 1, height: 1, to: [0, 2, 3], does: drop}
    - {phase: ViewChange, view: 2, height: 1, from: [1], does: drop}
    # Only validator 2 locks on the view-2 block. Then 0 crashes.
    - {phase: Prepare, view: 2, height: 1, to: [0, 1, 3], does: drop}
