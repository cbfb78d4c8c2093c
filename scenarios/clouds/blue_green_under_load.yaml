# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Twelve validators switch to a good version while two thousand agents send
question: >-
  Blue-green, all at once, or in waves: which switch do agents notice least, and is anything lost?
  All watch for two seconds without a commit. Expected: all at once costs one pause of 1.2 s, the
  downtime and two views; one by one, a second apart, hardly one of 1 s. Three by three, a second apart,
  falls into step with the views that time out for it: its pace alone stops the chain for 3 s and
  calls a good version off. Which waves fall into step depends on who leads next, so on the seed.
  In each case retries carry all over: no message or transaction is lost.
seed: 1
duration: 16 s

network: {bandwidth: 1 Gbit/s}
validators:
  count: 12
  placement: {aws:us-gov-west-1: 6, aws:us-gov-east-1: 3, az:usgovvirginia: 3}
consensus: {timer_base: 600 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: round_robin}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

agents:
  count: 2000
  placement: {aws:us-gov-west-1: 50 %, aws:us-gov-east-1: 25 %, az:usgovvirginia: 25 %}
  workload:
    messages: {arrivals: {kind: poisson, rate: 1 /s}}
    transactions: {arrivals: {kind: poisson, rate: 0.2 /s}}

faults:
  - kind: rollout
    nodes: {random: 12}
    at: 2 s
    downtime: 300 ms
    strategy: {kind: blue_green}
    abort_on: {alerts: [commits_stalled], no_commit_for: 2 s, reaction: 200 ms}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 1 s, at_most: 1500 ms}
  - {metric: rollouts_aborted, at_least: 0, at_most: 0}
  - {metric: messages_dropped, at_most: 0}
  - {metric: lost_messages, at_most: 0}
  - {metric: transactions_committed, at_least: 6000}

sweep:
  zip:
    faults.0.strategy:
      - {kind: blue_green}
      - {kind: rolling, wave: 1, pause: 700 ms}
      - {kind: rolling, wave: 3, pause: 700 ms}
    expect.1:
      - {metric: longest_commit_gap, at_least: 1 s, at_most: 1500 ms}
      - {metric: longest_commit_gap, at_most: 1500 ms}
      - {metric: longest_commit_gap, at_least: 3 s, at_most: 5 s}
    expect.2.at_least: [0, 0, 1]
    expect.2.at_most: [0, 0, 1]
