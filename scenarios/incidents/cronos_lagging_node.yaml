# yaml-language-server: $schema=../../sim/scenario/schema.json
# Source: https://github.com/crypto-org-chain/cronos/issues/2203
title: A Cronos node that falls behind
question: >-
  Can a node with a commit wait of 5 s catch up with a chain of 0.4 s blocks? In September 2026, a
  lagging Cronos node gained only 0.11 blocks per second until it was restarted.
seed: 1
duration: 60 s

# The report gives node 4's commit wait and proposal timeout. Assumption: the validators' commit
# wait is the chain's block interval, and the rest are CometBFT's defaults.
protocol:
  kind: tendermint
  commit_wait: 400 ms
  timeout_propose: 3 s
  timeout_propose_delta: 500 ms
  timeout_prevote: 1 s
  timeout_prevote_delta: 500 ms
  timeout_precommit: 1 s
  timeout_precommit_delta: 500 ms
  overrides: [{nodes: {ids: [4]}, commit_wait: 5 s}]
signatures: {kind: ed25519}
# Node 4 has negligible stake, and stands for the report's full node. Assumption: four validators
# in one region, since the figure concerns a single node.
validators:
  count: 5
  placement: [aws:us-east-1]
  stake: {kind: listed, amounts: [1000000000, 1000000000, 1000000000, 1000000000, 1000000]}
consensus: {leader: by_stake, execution_lag: 0}
# The report measured 2.36 blocks per second and 30 ms to execute each. One transaction stands for
# a block's work.
clients: {rate: 2.36 /s, spacing: even, costs: {execute: 30 ms}}

# Assumption: the node falls behind in a 10 s pause. A restart would switch it to block sync.
faults:
  - {kind: freeze, nodes: {ids: [4]}, at: 5 s, until: 15 s}

service_level: {transactions: 95 %}
# The simulated node catches up, so there is no harm to expect.
expect:
  - safety: held
