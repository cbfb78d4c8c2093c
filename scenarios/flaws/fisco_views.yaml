extends: no_attack.yaml
title: "FISCO BCOS: one validator forces endless view changes"
question: >-
  Can one Byzantine validator count as f + 1 by requesting two views at once? Its requests end every
  view before a block is decided, although no honest message is lost or delayed.
protocol: {kind: fisco_views.py:Flawed}
lockstep:
  byzantine: [0]
  script:
    # No honest message is lost or delayed. Validator 0 requests a view that it leads and the one after, so everyone joins the
    # first. It then stays silent, and repeats the attack before that view times out.
    - {phase: ViewChange, view: [7, 8], height: 1, from: [0], round: 1, does: send, value: none}
    - {phase: ViewChange, view: [11, 12], height: 1, from: [0], round: 13, does: send, value: none}
    - {phase: ViewChange, view: [15, 16], height: 1, from: [0], round: 25, does: send, value: none}
    - {phase: ViewChange, view: [19, 20], height: 1, from: [0], round: 37, does: send, value: none}
    - {phase: ViewChange, view: [23, 24], height: 1, from: [0], round: 49, does: send, value: none}
    - {phase: ViewChange, view: [27, 28], height: 1, from: [0], round: 61, does: send, value: none}
    - {phase: ViewChange, view: [31, 32], height: 1, from: [0], round: 73, does: send, value: none}
    - {phase: ViewChange, view: [35, 36], height: 1, from: [0], round: 85, does: send, value: none}
    - {phase: ViewChange, view: [39, 40], height: 1, from: [0], round: 97, does: send, value: none}
    - {phase: ViewChange, view: [43, 44], height: 1, from: [0], round: 109, does: send, value: none}
    - {phase: ViewChange, view: [47, 48], height: 1, from: [0], round: 121, does: send, value: none}
    - {phase: ViewChange, view: [51, 52], height: 1, from: [0], round: 133, does: send, value: none}
    - {from: [0], round: {from: 1}, does: drop}
