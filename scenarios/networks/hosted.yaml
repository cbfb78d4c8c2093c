# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Twelve validators from a file lose their largest hoster
question: >-
  Does the chain go on when the hoster of 30 % of the stake shuts its validators down? Expected: it
  does, because 70 % of the weight is left for a quorum of 67 %, but views with a lost leader time
  out. The validators and their hosters are invented.
# `creto-sim resilience networks/hosted` shows that losing two hosting providers, or one client
# implementation, halts the chain.
seed: 1
duration: 30 s

validators: {file: hosted_validators.csv}
ledger: {min_stake: 1}
weights: {stake: 100 %, reputation: 0 %, uptime: 0 %, cap: 100 %}
quorum: {adaptive: false}
signatures: {kind: bls}
consensus: {timer_base: 600 ms, min_block_interval: 200 ms, leader: round_robin}
clients: {rate: 100 /s}

faults:
  - {kind: crash, nodes: {label: {hoster: Anvil}}, at: 5 s}

expect:
  - safety: held
  - liveness: {commit_within: 15 s}
