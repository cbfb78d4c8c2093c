extends: no_attack.yaml
title: "Early Fast-HotStuff: fork under partitions"
question: >-
  Is it safe to commit a block once its child is certified, even if their views are not consecutive?
  Partitions alone make four honest validators fork.
protocol: {kind: fast_hotstuff.py:Flawed}
lockstep:
  script:
    # Validator 2 certifies block A in view 1, but nobody else learns of it. View 3 restarts from genesis with block B.
    - {phase: Proposal, view: 2, does: drop}
    - {phase: NewView, view: 3, from: [2], does: drop}
    # Validator 0 certifies B, again unseen by the others. View 5 extends A.
    - {phase: Proposal, view: 4, does: drop}
    - {phase: NewView, view: 5, from: [0], does: drop}
    # Validator 2 certifies that child and commits A. Its messages are lost, so view 7 extends B, which outranks A.
    - {phase: Proposal, view: 6, does: drop}
    - {phase: NewView, view: 7, from: [2], does: drop}
    # Each certificate stays hidden while it matters.
    - {phase: Vote, view: 1, to: [2], does: deliver}
    - {phase: Vote, view: 3, to: [0], does: deliver}
    - {phase: Vote, view: 5, to: [2], does: deliver}
    - {phase: Vote, view: [1, 3, 5], does: drop}
