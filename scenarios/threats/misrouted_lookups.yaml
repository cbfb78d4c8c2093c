# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Lookup misrouting by a fifth of the DHT nodes
question: >-
  How many single-path recursive lookups succeed when a fifth of the DHT nodes route them to their
  accomplices? Expected: the success rate is (1 - f)^h, where f is the attackers' share and h is the
  number of hops. With 3,000 nodes and eight contacts per bucket, a lookup takes two or three hops,
  so about six in ten succeed.
seed: 1
duration: 5 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 6, placement: {aws:us-gov-west-1: 2, aws:us-gov-east-1: 2, az:usgovtexas: 2}}
consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 20}

agents:
  count: 3000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovtexas]
  workload:
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 1 /s}}
  retries: {limit: 0}
  directory:
    cache_slots: 0
    replicas: 1  # The formula assumes one. With the default of three, seven in ten succeed.
    routing: {kind: kademlia, nodes: {kind: agents}, k: 8}

adversaries:
  - {kind: lookup_misroute, nodes: {share: 20 %}}

waive: [service.lookups]
expect:
  - safety: held
  - {metric: lookups_poisoned, at_least: 4000}
  - {metric: lookup_success, at_least: 50 %, at_most: 65 %}
