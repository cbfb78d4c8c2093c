# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Outage of a region with 40 % of the weight
question: >-
  What happens when a region with four of ten validators (40 %, above the 33 % fault threshold)
  fails for three seconds? Expected: the chain stalls without violating safety, and resumes within
  three seconds after the region recovers. In the meantime, the region's agents fail over to another
  region, and every message is accounted for. Gateways cache the old locations for up to 30 seconds,
  so some messages still need a retry after the outage, and about 1 % fail because their senders
  have used up their retry budgets.
seed: 1
duration: 14 s

network: {bandwidth: 1 Gbit/s}
validators:
  count: 10
  placement: {aws:us-gov-west-1: 4, aws:us-gov-east-1: 3, az:usgovvirginia: 3}

consensus: {timer_base: 600 ms, min_block_interval: 50 ms, epoch_blocks: 10, timer_backoff: 1.2}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

agents:
  count: 300
  placement: {aws:us-gov-west-1: 50 %, aws:us-gov-east-1: 50 %}
  workload:
    messages: {arrivals: {kind: poisson, rate: 1 /s}}
  failover: {detection: 500 ms, jitter: 300 ms, timeout: 300 ms}

faults:
  - {kind: region_outage, regions: [aws:us-gov-west-1], at: 4 s, until: 7 s}

waive: [service.messages]
expect:
  - safety: held
  - liveness: {commit_within: 3 s, after: 7 s}
  - {metric: longest_commit_gap, at_least: 2900 ms}
  - {metric: lost_messages, at_most: 0}
  - {metric: retries, at_least: 10}
  - {metric: agents_failed_over, at_least: 150}
  - {metric: messages_dropped, at_most: 80}  # 2 % of the messages
