# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Outage of the largest hosting provider in a validator list
question: >-
  Does the chain keep committing when a hosting provider with 30 % of the stake shuts down its
  validators? Expected: yes, because the remaining 70 % of the weight exceeds the 67 % quorum, but
  views with a failed leader time out. Clients do not fail over, so those of the three failed
  validators go unserved. The twelve validators and their providers are fictional, and are read from
  a CSV file.
# `creto-sim resilience networks/hosted` shows that losing two hosting providers, or one client
# implementation, halts the chain.
seed: 1
duration: 30 s

validators: {file: hosted_validators.csv, keep_labels: [client]}
quorum: {adaptive: false}
signatures: {kind: bls}
consensus: {timer_base: 600 ms, min_block_interval: 200 ms, leader: reshuffled}
clients: {rate: 100 /s}

faults:
  - {kind: crash, nodes: {label: {hoster: Anvil}}, at: 5 s}

waive: [load, service.transactions]
expect:
  - safety: held
  - liveness: {commit_within: 15 s}
  - {metric: commit_share, at_least: 60 %, at_most: 80 %}
