# A planted bug for the search for rules. A leader proposes every batch that it holds, so voters that
# lack one wait for it and pull it. This file states the design itself, and extends none that may be
# mended. Settings that it does not name must keep leaders proposing that way.
extends: million_agents
title: Leaders propose batches that voters may lack
weights: {stake: 100 %, reputation: 0 %, uptime: 0 %}
quorum: {adaptive: false}
consensus:
  leader_reputation: {}
  leader_seed: vrf
  fair_queueing: {members_first: true}
  shut_out: 10 s
agents: {admission: {per_agent: {}}, pull_after: 100 ms}
operations: []
adversaries: []
expect: [safety: held]
