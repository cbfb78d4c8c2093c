# yaml-language-server: $schema=../../sim/scenario/schema.json
title: "Drill: slow signatures, then late transaction batches"
question: >-
  Do the alerts show what the chain is waiting for? First, half of the validators sign through a
  slow key service. Later, their bandwidth drops to 5 %, so transaction batches reach them after the
  blocks that reference those batches. Every quorum needs some of these validators. Expected: alerts
  report each cause while it lasts. The chain then resumes and drains its backlog.
# At least these alerts fire: signatures_slow, payloads_missing and batches_saturated.
seed: 1
duration: 32 s

validators: {count: 31, placement: {aws:us-gov-west-1: 16, az:usgovvirginia: 15}}
network: {bandwidth: 1 Gbit/s, consensus_share: 80 %}
consensus: {timer_base: 500 ms, timer_backoff: 1, min_block_interval: 100 ms, epoch_blocks: 1000}

agents:
  count: 3000
  placement: [aws:us-gov-west-1, az:usgovvirginia]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.1 /s}}
    transactions: {arrivals: {kind: poisson, rate: 1 /s}}

faults:
  - kind: kms_throttle
    nodes: {provider: az}
    at: 2 s
    until: 7 s
    quota: 120 /s
    burst: 20
    per: region
    delay: 120 ms
  - {kind: throttle, nodes: {provider: az}, at: 12 s, until: 18 s, bandwidth_left: 5 %}

service_level: {transactions: 80 %}
expect:
  - safety: held
  - {metric: offenders_accused, at_most: 0}
