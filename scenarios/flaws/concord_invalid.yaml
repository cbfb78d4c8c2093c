extends: no_attack.yaml
title: "Concord-BFT: an invalid certificate masks a prepared block"
question: >-
  Can one invalid view-change message make the leader ignore the valid ones? A Byzantine validator's
  certificate masks the valid certificates from the same view, and the chain forks.
protocol: {kind: concord_invalid.py:Flawed}
lockstep:
  byzantine: [0]
  script:
    # At height 3, all validators prepare the view-1 block, but only 2 commits it and is then cut off.
    - {phase: Commit, view: 1, height: 3, to: [0, 1, 3], does: drop}
    - {from: [2], round: {from: 10, to: 49}, does: drop}
    # Validator 0 reports a genuine certificate from the same view but a different height. It comes first and masks the others.
    - {phase: ViewChange, view: 2, height: 3, from: [0], does: replace, value: Prepare certificate of view 1 at height 1}
    # It then votes for whatever the leader proposes.
    - {phase: Prepare, view: 2, height: 3, from: [0], does: drop}
    - {phase: [Prepare, Commit], view: 2, height: 3, from: [0], does: send, value: block of this view}
