# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Peak load with a throttled key service
question: >-
  How does KMS throttling at peak load affect the block rate and transaction latency? Two thirds of
  the validators sign every vote through AWS KMS, which allows 1,000 requests per second per account
  and region. For eight seconds, agents send four times their usual load, while the account's other
  workloads leave only 8 signatures per second in each region.
# Every quorum needs votes signed by the key service, so throttling lowers the block rate and raises
# transaction latency.
seed: 3
duration: 30 s

network: {bandwidth: 5 Gbit/s}

validators:
  count: 21
  placement: {aws:us-gov-west-1: 7, aws:us-gov-east-1: 7, az:usgovvirginia: 7}

consensus: {timer_base: 2 s, min_block_interval: 100 ms, epoch_blocks: 50, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

agents:
  count: 2000
  placement: {aws:us-gov-west-1: 40 %, aws:us-gov-east-1: 30 %, az:usgovvirginia: 30 %}
  workload:
    transactions: {arrivals: {kind: poisson, rate: 0.2 /s}}

clouds:
  custody:
    aws: {kind: service}
    az: {kind: local}

faults:
  - {kind: overload_burst, at: 10 s, until: 18 s, factor: 4}
  - {kind: kms_throttle, nodes: {provider: aws}, at: 10 s, until: 18 s, quota: 8 /s, burst: 8,
     per: region}

# At 8 signatures per second, a region's seven votes take 0.9 s per block. Without throttling, KMS
# responds in 50 ms.
expect:
  - safety: held
  - liveness: {commit_within: 10 s}
  - {metric: blocks_committed, at_least: 60, at_most: 90}
  - {metric: signature_max, at_least: 800 ms, at_most: 3 s}
  - {metric: commit_latency_p99, at_least: 2 s}
  - {metric: timeouts, at_most: 0}
