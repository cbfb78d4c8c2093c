extends: no_attack.yaml
title: "Streamlet: fork with a two-block commit rule"
question: >-
  Are two notarised blocks from consecutive epochs enough for finality? With two blocks instead of
  Streamlet's three, message loss alone forks the chain.
protocol: {kind: streamlet_two.py:Flawed}
lockstep:
  script:
    # Only validator 0 sees block A notarised in epoch 1, so a conflicting block B is notarised in epoch 2.
    - {phase: Vote, view: 1, to: [1, 2, 3], does: drop}
    # Only validator 3 sees B's child notarised in epoch 3, and finalises B.
    - {phase: Vote, view: 3, to: [0, 1, 2], does: drop}
    # In epoch 4, validator 0 extends A, and the others follow.
