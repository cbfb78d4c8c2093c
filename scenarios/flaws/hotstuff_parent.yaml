extends: no_attack.yaml
title: "HotStuff: fork if a block need not extend its certificate"
question: >-
  Is it safe to vote for a block with a recent certificate, whatever its parent? A Byzantine leader
  presents a valid certificate, but proposes a block that bypasses a final one.
protocol: {kind: hotstuff_parent.py:Flawed}
lockstep:
  byzantine: [0]
  script:
    # Leader 0 presents the genuine view-3 certificate, which finalises the view-2 block, but proposes a block that skips it.
    - {phase: Proposal, view: 4, from: [0], does: replace, value: new block on view 1, proof: [Vote certificate of view 3]}
