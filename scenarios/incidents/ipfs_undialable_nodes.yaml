# yaml-language-server: $schema=../../sim/scenario/schema.json
# Source: https://blog.ipfs.tech/2020-07-20-dht-deep-dive/
# The incident: https://blog.ipfs.tech/2020-05-19-road-to-dht/ and ipfs/kubo#6977. The mitigation:
# libp2p/go-libp2p#782. The test plan: `dht/` in https://github.com/libp2p/test-plans.
title: IPFS with mostly undialable DHT nodes
question: >-
  How much do undialable nodes slow DHT lookups, and does client mode help? In 2019, most IPFS nodes
  were behind NATs. go-ipfs 0.5 made them clients, and found records 2.2 times as fast in a testbed.
seed: 1
# Assumption: the run is long, so that few slow lookups are unfinished at its end.
duration: 3 min

# Assumption: IPFS has no validators or gateways. These only host the DHT nodes. The expectation
# on `directory_utilisation` checks that they are no bottleneck.
validators: {count: 4, placement: [aws:us-east-1]}
consensus: {timer_base: 10 s, min_block_interval: 5 s}

agents:
  # The testbed had 1,000 nodes, 100 to 120 ms apart. Two access links make up that delay.
  # Assumptions: the delay is one-way, as in the test plan, and there is no churn.
  count: 1000
  placement: [aws:us-east-1]
  access: [{delay: 55 ms, spread: 5 ms}]
  # Assumptions: a light load, and one attempt of at most a minute for each lookup.
  workload:
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.05 /s}}
  retries: {limit: 0, timeout: 1 min}
  directory:
    timeout: 1 min
    cache_slots: 0
    # Assumption: the report used the published test plan, which has buckets of 10, 62 % undialable
    # nodes and 5 s for a failed dial. In the public network, at least 52 % were behind NATs
    # (Henningsen et al., "Mapping the Interplanetary Filesystem", 2020).
    replicas: 10
    routing:
      kind: kademlia
      style: iterative
      nodes: {kind: agents, undialable: 62 %}
      k: 10
      # The test plan sets this for 0.5. The old client sent 3 requests, but dialled 6 to 20 nodes.
      alpha: 6
      rpc_timeout: 5 s
      # IPFS does not choose contacts by region, and its replicas do not copy records.
      proximity: false
      replicate: 365 d

service_level: {lookups: 80 %}
expect:
  - safety: held
  - {metric: lookup_success, at_least: 99 %}
  - {metric: directory_utilisation, at_most: 10 %}
  - {metric: lookup_timeouts, at_least: 1000}
  - {metric: directory_latency_p99, at_least: 5 s}

sweep:
  names: [undialable servers, client mode]
  zip:
    agents.directory.routing.nodes:
      - {kind: agents, undialable: 62 %}
      - {kind: agents, share: 38 %}
    expect.3:
      - {metric: lookup_timeouts, at_least: 1000}
      - {metric: lookup_timeouts, at_most: 0}
    expect.4:
      - {metric: directory_latency_p99, at_least: 5 s}
      - {metric: directory_latency_p99, at_most: 2 s}
