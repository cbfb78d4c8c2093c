# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Eclipse attack on 60 agents
question: >-
  Can agents still be found when Sybil nodes surround their keys in the DHT? The DHT has 3,000
  agents and buckets of eight contacts. Ten Sybil nodes surround the key of each of 60 victims, and
  respond honestly to all other lookups. Expected: only about a fifth of the lookups for a victim
  succeed, because the last hop usually reaches a Sybil node. Other agents are unaffected, so the
  overall success rate falls by less than 2 %.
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
  - {kind: eclipse, nodes: {random: 600}, victims: {random: 60}}

waive: [service.lookups]
expect:
  - safety: held
  - {metric: lookups_poisoned, at_least: 200}
  - {metric: lookup_success, at_least: 98 %, at_most: 98.6 %}
