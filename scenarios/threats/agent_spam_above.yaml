# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Spam at ten times a gateway's rate limit
question: >-
  Which agents lose messages when spam far exceeds a gateway's rate limit? Each of one gateway's 500
  agents sends 20 extra messages per second, 10,000 in total, and its token bucket admits 1,000.
  Expected: the bucket cannot distinguish spam from other traffic, so this gateway's agents lose
  most of their messages. Their retry budgets let them retry only about a quarter of the rejected
  ones, which limits the load on the secondary gateway. Gateways in other regions are unaffected.
seed: 1
duration: 20 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 6, placement: {aws:us-gov-west-1: 2, aws:us-gov-east-1: 2, az:usgovtexas: 2}}
consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 20}

agents:
  count: 3000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovtexas]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.5 /s}}
  admission: {rate: 1000 /s, burst: 200}

adversaries:
  - {kind: agent_spam, agents: {gateways: [0]}, rate: 20 /s, start: 2 s, end: 8 s}

waive: [service.messages]
expect:
  - safety: held
  - {metric: messages_dropped, at_least: 20000}
  - {metric: retries, at_least: 10000, at_most: 20000}
  - {metric: directory_latency_p99, at_most: 100 ms}
  - {metric: lost_messages, at_most: 0}
