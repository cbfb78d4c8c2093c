extends: no_attack.yaml
title: "Tendermint: fork if an old polka overrides a newer lock"
question: >-
  Can a locked validator safely prevote for any block that once had a polka (a quorum of prevotes)?
  A Byzantine proposer uses a polka from round 1 to override the locks from round 2.
protocol: {kind: tendermint_stale.py:Flawed}
lockstep:
  byzantine: [0]
  script:
    # Round 1: validator 1 misses block A, and 0 publicly prevotes nil. Only 0 can complete the polka for A.
    - {phase: Proposal, view: 1, height: 1, to: [1], does: drop}
    - {phase: [Prevote, Precommit], view: 1, height: 1, from: [0], does: replace, value: nil}
    # Round 2: all validators lock on block B, but 2 and 3 do not learn that it is final.
    - {phase: Precommit, view: 2, height: 1, from: [0], does: replace, value: nil}
    - {phase: Precommit, view: 2, height: 1, from: [1], to: [2, 3], does: drop}
    # Round 3: validator 0 proposes A with the round-1 polka, and votes for it.
    - {phase: Proposal, view: 3, height: 1, from: [0], round: 18, does: send, value: block of view 1, proof: [Prevote certificate of view 1]}
    - {phase: [Prevote, Precommit], view: 3, height: 1, from: [0], round: 19, does: send, value: block of view 1}
