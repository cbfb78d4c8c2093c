# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Lying registry hosts with single-replica reads
question: >-
  Which agents can be reached from a region whose registry hosts respond to every lookup with "no
  such agent"? Each record has three replicas, and gateways read from the nearest one.
  Expected: only agents in a gateway's cache can be reached, because gateways do not confirm a
  negative response with another replica.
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
  directory: {cache_ttl: 1 s}

adversaries:
  - {kind: lying_host, hosts: {ids: [0, 1]}, lie: deny, start: 2 s, end: 8 s}

waive: [service.messages, service.registered]
expect:
  - safety: held
  - {metric: messages_dropped, at_least: 1000}
  - {metric: stale_answers, at_least: 5 %}
  - {metric: lost_messages, at_most: 0}
