# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Blue-green and rolling upgrades under load
question: >-
  Which upgrade strategy stalls the chain least? Twelve validators are upgraded while 2,000 agents
  send traffic, and the rollout aborts after two seconds without a commit. Expected: upgrading all
  at once (blue-green) causes one stall of about a second. Waves of one validator, a second apart,
  often hit consecutive leaders, and the longer stall aborts a healthy rollout. Waves of three
  usually stay under two seconds. Agents retry, so fewer than 1 % of their messages are dropped.
# In six replicates, the longest stall was 0.7 s to 2.1 s with blue-green, 2.0 s to 5.3 s with waves
# of one (four aborted), and 0.6 s to 4.4 s with waves of three (one aborted).
seed: 5
duration: 16 s

network: {bandwidth: 1 Gbit/s}
validators:
  count: 12
  placement: {aws:us-gov-west-1: 6, aws:us-gov-east-1: 3, az:usgovvirginia: 3}
consensus: {timer_base: 600 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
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

service_level: {transactions: 85 %}
expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 500 ms, at_most: 1500 ms}
  - {metric: rollouts_aborted, at_most: 0}
  - {metric: messages_dropped, at_least: 1, at_most: 300}
  - {metric: lost_messages, at_most: 0}
  - {metric: transactions_committed, at_least: 6000}

sweep:
  zip:
    faults.0.strategy:
      - {kind: blue_green}
      - {kind: rolling, wave: 1, pause: 700 ms}
      - {kind: rolling, wave: 3, pause: 700 ms}
    expect.1:
      - {metric: longest_commit_gap, at_least: 500 ms, at_most: 1500 ms}
      - {metric: longest_commit_gap, at_least: 2 s, at_most: 6 s}
      - {metric: longest_commit_gap, at_most: 2 s}
    expect.2:
      - {metric: rollouts_aborted, at_most: 0}
      - {metric: rollouts_aborted, at_least: 1}
      - {metric: rollouts_aborted, at_most: 0}
