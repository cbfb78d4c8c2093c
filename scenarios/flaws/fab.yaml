extends: no_attack.yaml
title: "FaB: deadlock on evidence for two blocks"
question: >-
  Can a FaB leader always find a block that it is allowed to propose? The view-change messages
  contain evidence for two different blocks, so the leader can propose neither.
protocol: {kind: fab.py:Flawed}
lockstep:
  byzantine: [0]
  script:
    # View 1: validators 0, 2 and 3 accept block A. Only 2 obtains its commit certificate.
    - {phase: Order, view: 1, height: 1, to: [1], does: drop}
    - {phase: Accept, view: 1, height: 1, to: [0, 1, 3], does: drop}
    # View 2: validator 0 conceals its vote and 2's view change is lost, so the leader is free to propose block B.
    - {phase: ViewChange, view: 2, height: 1, from: [0], does: replace, value: [0, nil, none]}
    - {phase: ViewChange, view: 2, height: 1, from: [2], does: drop}
    # Only validator 1 obtains B's commit certificate. From then on, 0 is silent.
    - {phase: Accept, view: 2, height: 1, to: [0, 2, 3], does: drop}
    - {phase: FastAccept, view: 2, height: 1, does: drop}
    - {from: [0], round: {from: 8}, does: drop}
