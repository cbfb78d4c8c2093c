extends: no_attack.yaml
title: Attack on VotesInPastViews
question: Does this schedule fork the protocol?
protocol: {kind: ../hotstuff_bugs.py:VotesInPastViews}
lockstep:
  byzantine: [0]
  leaders: [3, 1, 2, 0, 0, 0, 1, 2, 1, 2]
  deeds: [{round: 1, node: 0, does: scripted}]
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Proposal, view: 4, from: [0], round: 9, does: send, value: new block 1 on genesis}
    - {phase: Proposal, view: 3, from: [0], round: 10, does: send, value: new block 2 on block of view 2, proof: [Vote certificate of view 2]}
    - {phase: Proposal, view: 5, from: [0], to: [3], round: {from: 11, to: 20}, does: send, value: new block 3 on block 2, proof: [Vote certificate of view 3]}
    - {phase: Proposal, view: 5, from: [0], to: [1, 2], round: {from: 12, to: 20}, does: send, value: new block 4 on block 1, proof: [Vote certificate of view 4]}
    - {phase: Vote, view: 5, from: [0], round: {from: 12, to: 30}, does: send, value: block 4}
    - {phase: Vote, view: [6, 7, 8], from: [0], round: {from: 12, to: 30}, does: send, value: block of this view}
    - {phase: Vote, view: 2, from: [1, 2, 3], to: [0], does: deliver}
    - {phase: Vote, view: 2, does: drop}
