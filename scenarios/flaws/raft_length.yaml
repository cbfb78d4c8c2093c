extends: no_attack.yaml
title: "Raft: fork if elections compare only log length"
question: >-
  Is it safe to elect a leader by log length alone? A candidate with an equally long log from an
  older term is elected, and overwrites a committed entry.
protocol: {kind: raft_length.py:Flawed}
lockstep:
  script:
    # Term 1: only leader 1 stores entry A.
    - {phase: Append, view: 1, does: drop}
    # Term 2: the others elect leader 2, which commits entry B without anyone else learning of the commit.
    - {phase: Append, view: 2, to: [1], does: drop}
    - {phase: Append, view: 2, height: 2, does: drop}
    - {phase: Stored, view: 2, to: [0, 1, 3], does: drop}
    # Terms 3 and 4 elect no leader. Term 5: validator 1 is elected with A, and overwrites B.
    - {phase: Status, view: 3, to: [3], does: drop}
    - {phase: Status, view: 4, to: [0], does: drop}
