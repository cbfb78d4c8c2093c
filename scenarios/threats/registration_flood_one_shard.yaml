# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: A registration flood aimed at one shard
question: >-
  Identities cost nothing, so an attacker can choose those whose records lie in one of six shards.
  About 100 of them each register 50 times per second, and there is no rate limit. Does the shard's
  host keep up? Expected: no. Its two servers (500 us per request) handle 4,000 of the 5,000
  requests per second. Its queue of 500 adds 125 ms to every answer and refuses the excess, which
  succeeds on retry after the flood. The other five shards are not affected.
seed: 1
duration: 10 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 6, placement: {aws:us-gov-west-1: 2, aws:us-gov-east-1: 2, az:usgovtexas: 2}}
consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 20}

agents:
  count: 3000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovtexas]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.5 /s}}
  directory: {service: 500 us, queue: 500}

adversaries:
  - {kind: registration_flood, agents: {share: 20 %}, rate: 50 /s, shard: 2, start: 2 s, end: 8 s}

expect:
  - safety: held
  - {metric: directory_latency_p99, at_least: 125 ms, at_most: 300 ms}
  - {metric: retries, at_least: 3000}
  - {metric: messages_dropped, at_most: 200}
  - {metric: lost_messages, at_most: 0}
