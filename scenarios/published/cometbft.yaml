# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: CometBFT with its defaults, in one data centre
question: >-
  How often does CometBFT v1.0.0-alpha.2 make a block under the load of its quality assurance? That
  ran 175 validators; 40 take less time here.
seed: 1
duration: 14 s

protocol: {kind: tendermint, commit_wait: 1 s}
# The limit is send_rate. The report states no bandwidth: this one never binds.
network: {bandwidth: 10 Gbit/s, flow_limit: 40.96 Mbit/s}
signatures: {kind: ed25519}
validators: {count: 40, placement: [aws:us-east-1]}
consensus:
  timer_base: 3 s
  timer_backoff: 1.17
  leader: shuffled
  max_block_transactions: 4096
  max_block_refs: 4096
  # Of 175 validators each has 50 peers then, the mean in the report.
  dissemination: {kind: mesh, fanout: 27, poll: 100 ms, flush: 100 ms}
clients: {rate: 400 /s, size: 1024 B}

expect:
  - safety: held
  - {metric: transactions_committed, at_least: 1000}
