extends: no_attack.yaml
title: "Raft: fork after committing an entry from an earlier term"
question: >-
  Is it safe to commit any entry that a majority has stored? A leader commits an entry from an
  earlier term, and the next leader overwrites it.
protocol: {kind: raft_term.py:Flawed}
lockstep:
  script:
    # Term 1: only leader 1 stores entry A. Term 2: only leader 2 stores entry B.
    - {phase: Append, view: [1, 2], does: drop}
    # Terms 3 and 4 elect no leader. Term 5: leader 1 replicates A to 0 and 3, and commits it.
    - {phase: Status, view: 3, to: [3], does: drop}
    - {phase: Status, view: 4, to: [0], does: drop}
    - {phase: Append, view: 5, to: [2], does: drop}
    - {phase: Append, view: 5, height: 2, does: drop}
    - {phase: Stored, view: 5, to: [0, 2, 3], does: drop}
    # Term 6: B has a later term than A, so validator 2 is elected and overwrites A.
