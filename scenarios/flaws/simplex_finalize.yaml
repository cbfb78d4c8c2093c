extends: no_attack.yaml
title: "Simplex: fork if a validator both skips and finalises a view"
question: >-
  Can a validator safely finalise a block that was notarised after its timer expired? One validator
  sees the block finalised, while the next leader sees only that the view was skipped.
protocol: {kind: simplex_finalize.py:Flawed}
lockstep:
  script:
    # The view-1 votes arrive after everyone has voted to skip, and never reach validator 2.
    - {phase: [Vote, Finalize], view: 1, to: [2], does: drop}
    - {phase: Vote, view: 1, does: delay, rounds: 2}
    - {phase: Skip, view: 1, does: delay, rounds: 1}
    # Only validator 1 sees the block finalised. Leader 2 knows only that view 1 was skipped, so it builds on genesis.
    - {phase: Finalize, view: 1, to: [0, 3], does: drop}
