extends: no_attack.yaml
title: "Synchronous BFT: fork after waiting only one delay bound"
question: >-
  Is waiting one delay bound enough to detect an equivocating leader? A validator commits before the
  conflicting proposal reaches it, although no honest message exceeds the bound.
protocol: {kind: sync_wait.py:Flawed}
validators: {count: 5}
lockstep:
  leaders: [0, 1, 2, 3, 4]
  byzantine: [1, 4]
  script:
    # The delay bound is two rounds, and no honest message exceeds it. Leader 1 sends block A to validator 0, and a conflicting
    # block to 2 one round later. Validators 1 and 4 vote for both.
    - {phase: [Proposal, Vote], view: 1, from: [1, 4], to: [0, 1, 4], does: deliver}
    - {phase: [Proposal, Vote], view: 1, from: [1, 4], to: [2], does: replace, value: twin, rounds: 1}
    - {view: 1, from: [1, 4], does: drop}
    # The two forwarded proposals cross, so 0 learns of the conflict only after one delay bound has passed.
    - {phase: [Forward, Vote], view: 1, from: [0, 2], does: delay, rounds: 1}
    # Leader 2 extends the conflicting block in epoch 2.
