extends: no_attack.yaml
title: "Copycat: a Raft follower commits a stale log entry"
question: >-
  Can a follower safely commit an entry based only on the leader's commit index? A deposed leader
  commits its own stale entry instead of the one that the majority stored.
protocol: {kind: copycat_commit.py:Flawed}
lockstep:
  script:
    # Term 1: only leader 1 stores entry A.
    - {phase: Append, view: 1, does: drop}
    # Term 2: leader 2 commits entry B at the same index. Validator 1 learns of the commit but keeps A in its log.
    - {phase: Append, view: 2, to: [1], does: drop}
