extends: no_attack.yaml
title: "Tendermint: fork if a restart loses the lock"
question: >-
  Is it enough for safety that a validator never signs twice in one round? Two validators lose their
  locks in a restart, and then vote for a block that conflicts with a committed one.
protocol: {kind: tendermint_amnesia.py:Flawed}
faults:
  - {kind: crash, nodes: {ids: [0, 2]}, at: 1390 ms, until: 1395 ms}
lockstep:
  leaders: [3, 1, 2, 3]
  script:
    # Validators 0, 1 and 2 lock on the round-1 block, but 3 sees no polka. Only 1 commits it, and is then cut off.
    - {phase: [Proposal, Precommit], view: 1, height: 1, to: [3], does: drop}
    - {phase: Prevote, view: 1, height: 1, from: [2], to: [3], does: drop}
    - {phase: Precommit, view: 1, height: 1, from: [1], does: drop}
    - {from: [1], round: {from: 4, to: 49}, does: drop}
    # Validators 0 and 2 restart. Then 3 proposes a new block in round 3.
