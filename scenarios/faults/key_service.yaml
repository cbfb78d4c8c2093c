# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Key service throttling, then an outage
question: >-
  What happens when the key management service that signs the validators' votes is throttled and
  then fails? First, a region with half of the weight is limited to six signatures per second per
  validator. Then all AWS key services fail. Expected: blocks wait for signatures during the
  throttling. The chain stalls during the outage and resumes afterwards.
seed: 2
duration: 14 s

validators:
  count: 12
  placement: {aws:us-gov-west-1: 6, aws:us-gov-east-1: 3, az:usgovvirginia: 3}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 2 s, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: kms_throttle, nodes: {region: aws:us-gov-west-1}, at: 2 s, until: 6 s,
     quota: 36 /s, burst: 6, per: region, delay: 20 ms}
  - {kind: kms_outage, nodes: {provider: aws}, at: 6 s, until: 9 s}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 2900 ms, at_most: 6 s}
  - {metric: offenders_accused, at_most: 0}
