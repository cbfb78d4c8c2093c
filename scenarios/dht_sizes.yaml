# yaml-language-server: $schema=../sim/scenario/schema.json
title: DHT lookups from a thousand to a million nodes
question: >-
  How does the hop count of a Kademlia lookup grow with the number of nodes? Every agent is a node,
  and none leaves. Expected: logarithmically, so that a million nodes need three or four hops with
  buckets of 20 contacts.
seed: 1
duration: 2 s

network: {bandwidth: 10 Gbit/s}
validators:
  count: 15
  placement: &regions
    [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovarizona, az:usgovtexas, az:usgovvirginia]
consensus: {timer_base: 2 s, min_block_interval: 250 ms}

agents:
  count: 1000
  placement: *regions
  workload:
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 2 /s}}
  directory:
    cache_slots: 0
    routing: {kind: kademlia, nodes: {kind: agents}, k: 20}

sweep:
  # The rate per agent falls, so that each size serves 2,000 lookups per second.
  zip:
    agents.count: [1000, 10000, 100000, 1000000]
    agents.workload.lookups.by_id.arrivals.rate: [2 /s, 0.2 /s, 0.02 /s, 0.002 /s]

expect:
  - safety: held
  - {metric: lookup_success, at_least: 100 %}
  - {metric: lookup_hops_p50, at_least: 1, at_most: 4}
  - {metric: lookup_hops_p99, at_most: 6}
