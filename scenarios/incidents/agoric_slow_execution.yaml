# yaml-language-server: $schema=../../sim/scenario/schema.json
# Source: https://github.com/Agoric/agoric-sdk/issues/6625, the running means at block 7709207.
title: Agoric with slow execution
question: >-
  Does slow execution slow consensus? In December 2022, Agoric's blocks took 13.5 s to execute on
  average, and the block interval grew from about 6 s to 15.6 s.
seed: 1
duration: 240 s

# Assumption: the Cosmos SDK's default commit wait, and CometBFT's defaults for the rest.
protocol:
  kind: tendermint
  commit_wait: 5 s
  timeout_propose: 3 s
  timeout_propose_delta: 500 ms
  timeout_prevote: 1 s
  timeout_prevote_delta: 500 ms
  timeout_precommit: 1 s
  timeout_precommit_delta: 500 ms
signatures: {kind: ed25519}
# Assumption: equal stakes on three continents. About 70 validators signed each real block, but
# execution takes the same time in a smaller network.
validators: {count: 7, placement: {aws:us-east-1: 3, aws:eu-central-1: 2, aws:ap-northeast-1: 2}}
consensus:
  leader: by_stake
  execution_lag: 0
  max_block_transactions: 4
  # The pauses are CometBFT's defaults. The fanout is an assumption.
  dissemination: {kind: mesh, fanout: 3, poll: 100 ms, flush: 100 ms}
# Four transactions stand for the 13.468 s of work in a full block, and more are always waiting.
# Assumption: every validator is as fast as the node that the report measured.
clients: {rate: 1 /s, spacing: even, costs: {execute: 3.367 s}}

waive: [load, service]
expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 13 s}
