extends: no_attack.yaml
title: "go-ibft: replayed view changes override a final block"
question: >-
  Can a leader justify its proposal with view-change messages from an earlier view? A Byzantine
  leader replays messages that predate a commit, and gets a conflicting block committed.
protocol: {kind: goibft_replay.py:Flawed}
lockstep:
  byzantine: [0]
  script:
    # View 1 has no block, so the view changes for view 2 report nothing.
    - {phase: Order, view: 1, height: 1, does: drop}
    # View 2: all validators accept block A, but only 1 commits it and is then cut off.
    - {phase: [FastAccept, Commit], view: 2, height: 1, to: [0, 2, 3], does: drop}
    - {from: [1], round: {from: 8, to: 49}, does: drop}
    # View 3: leader 0 replays the view changes for view 2, proposes block B and votes for it.
    - phase: NewView
      view: 3
      height: 1
      from: [0]
      does: replace
      value: [ViewChange of view 2 by 1, ViewChange of view 2 by 2, ViewChange of view 2 by 3]
    - {phase: Order, view: 3, height: 1, from: [0], does: replace, value: new block on genesis}
    - {phase: [Accept, Commit], view: 3, height: 1, from: [0], does: drop}
    - {phase: [Accept, Commit], view: 3, height: 1, from: [0], does: send, value: block of this view}
