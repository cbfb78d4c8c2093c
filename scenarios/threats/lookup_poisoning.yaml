# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Routing table poisoning
question: >-
  How many lookups succeed when 1 % of the DHT nodes occupy a fifth of all routing table entries and
  route lookups to their accomplices? Expected: about four in five. The last hops are not poisoned,
  so the attackers do as much harm as 14 % of the nodes would without poisoning.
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
    routing: {kind: kademlia, nodes: {kind: agents}, k: 8}

adversaries:
  - {kind: table_poisoning, nodes: {share: 1 %}, contacts: 20 %}

waive: [service.lookups]
expect:
  - safety: held
  - {metric: lookups_poisoned, at_least: 2000}
  - {metric: lookup_success, at_least: 70 %, at_most: 85 %}
