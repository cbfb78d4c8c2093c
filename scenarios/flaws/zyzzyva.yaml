extends: no_attack.yaml
title: "Zyzzyva: fork after two view changes"
question: >-
  Can an old commit certificate override a block that all validators have accepted? The leader of
  view 3 prefers a certificate from view 1 to the votes from view 2, whose block is already
  committed.
protocol: {kind: zyzzyva.py:Flawed}
lockstep:
  byzantine: [0]
  script:
    # View 1: validators 0, 2 and 3 accept block A. Only 2 obtains its commit certificate.
    - {phase: Order, view: 1, height: 1, to: [1], does: drop}
    - {phase: Accept, view: 1, height: 1, to: [0, 1, 3], does: drop}
    # View 2: validator 0 conceals its vote and 2's view change is lost, so the leader is free to propose block B.
    - {phase: ViewChange, view: 2, height: 1, from: [0], does: replace, value: [0, nil, none]}
    - {phase: ViewChange, view: 2, height: 1, from: [2], does: drop}
    # All validators accept B, but only 1 learns this. It commits B on the fast path and is cut off.
    - {phase: Accept, view: 2, height: 1, does: drop}
    - {phase: FastAccept, view: 2, height: 1, to: [0, 2, 3], does: drop}
    - {from: [1], round: {from: 8, to: 49}, does: drop}
    # View 3: the leader sees the view-1 certificate for A and three view-2 votes for B.
