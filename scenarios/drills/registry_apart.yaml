# yaml-language-server: $schema=../../sim/scenario/schema.json
title: "Drill: partition of a replicated registry"
question: >-
  Do the alerts distinguish an unavailable registry from one that has lost data? Each shard has
  three replicas, and reads and writes require a quorum. One region is partitioned, and later two
  hosts crash. Expected: alerts report shards that lack a quorum and shards that other hosts take
  over. No registration is lost.
# At least these alerts fire: registry_without_quorum and shards_taken_over.
seed: 1
duration: 24 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 6, placement: {aws:us-gov-west-1: 2, aws:us-gov-east-1: 2, az:usgovtexas: 2}}
consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 20}

agents:
  count: 3000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovtexas]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.5 /s}}
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.1 /s}}
    renewals: {arrivals: {kind: poisson, rate: 0.2 /s}}
  # A DHT has no shards to take over.
  directory: {replicas: 3, writes: quorum, reads: quorum, routing: {kind: one_hop}}

faults:
  - {kind: partition, groups: [{regions: [az:usgovtexas]}], at: 4 s, until: 8 s}
  - {kind: crash, nodes: {ids: [0, 2]}, at: 14 s, until: 18 s}

service_level: {messages: 90 %, lookups: 90 %, registrations: 90 %}
expect:
  - safety: held
  - {metric: registrations_lost, at_most: 0}
  - {metric: lost_messages, at_most: 0}
