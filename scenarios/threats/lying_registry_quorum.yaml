# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Lying registry hosts with quorum reads
question: >-
  Do quorum reads protect against lying registry hosts? The hosts in one region respond to every
  lookup with "no such agent", and gateways read from two of the three replicas. Expected: mostly.
  Far fewer messages are dropped than in `lying_registry`, because one honest replica is enough to
  return the signed record. However, the DHT places replicas by key, so the liars hold two replicas
  of some records. With `agents.directory.routing: {kind: one_hop}`, each replica is in a different
  region, and no message is dropped.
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
  directory: {cache_ttl: 1 s, reads: quorum}

adversaries:
  - {kind: lying_host, hosts: {ids: [0, 1]}, lie: deny, start: 2 s, end: 8 s}

waive: [service.messages, service.registered]
expect:
  - safety: held
  - {metric: messages_dropped, at_least: 1, at_most: 500}
  - {metric: stale_answers, at_most: 4 %}
  - {metric: lost_messages, at_most: 0}
