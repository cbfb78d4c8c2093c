# yaml-language-server: $schema=../../sim/scenario/schema.json
# Source: https://blog.ipfs.tech/2023-ipfs-unresponsive-nodes/
title: IPFS with 60 % of its DHT servers unresponsive
question: >-
  Do lookups still succeed when 60 % of the DHT servers do not respond? In January 2023, IPFS lost
  no content, but lookups took about 15 % longer than those that ignored the unresponsive servers.
seed: 1
# Assumption: the run is long, so that few slow lookups are unfinished at its end.
duration: 2 min

# Assumption: IPFS has no validators or gateways. These only host the DHT nodes. The expectation
# on `directory_utilisation` checks that they are no bottleneck.
validators: {count: 4, placement: {aws:us-east-1: 2, aws:eu-central-1: 1, aws:ap-northeast-1: 1}}
consensus: {timer_base: 10 s, min_block_interval: 5 s}

agents:
  # Assumptions: 20,000 servers stand for the report's 50,000. They are spread evenly over three
  # continents, with the default access links and no churn.
  count: 20000
  placement: [aws:us-east-1, aws:eu-central-1, aws:ap-northeast-1]
  # Assumptions: a light load, and one attempt of at most a minute for each lookup.
  workload:
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.005 /s}}
  retries: {limit: 0, timeout: 1 min}
  directory:
    timeout: 1 min
    cache_slots: 0
    # The report gives `replicas` and `alpha`. `k` is the default of go-libp2p-kad-dht 0.20.
    replicas: 20
    routing:
      kind: kademlia
      style: iterative
      nodes: {kind: agents}
      k: 20
      alpha: 10
      # Assumption: each request to an unresponsive server costs the client's read timeout. The
      # report says both that such servers closed connections at once and that requests timed out.
      rpc_timeout: 10 s
      # IPFS does not choose contacts by region, and its replicas do not copy records.
      proximity: false
      replicate: 365 d

# Assumption: the servers fail at random, and after the records were stored.
adversaries:
  - {kind: lookup_drop, nodes: {share: 60 %}}

service_level: {lookups: 70 %}
expect:
  - safety: held
  - {metric: lookup_success, at_least: 99 %}
  - {metric: directory_utilisation, at_most: 10 %}
  - {metric: lookup_timeouts, at_least: 1000}
  - {metric: directory_latency_p99, at_least: 10 s}
  # All 20 replicas are unresponsive for one record in 27,000.
  - {metric: records_unreachable, at_most: 5}

# The second point stands for the report's control, which ignored the unresponsive servers, and for
# the later mitigation, which keeps them out of routing tables.
sweep:
  names: [unresponsive servers, excluded from routing tables]
  zip:
    adversaries:
      - [{kind: lookup_drop, nodes: {share: 60 %}}]
      - []
    agents.directory.routing.nodes:
      - {kind: agents}
      - {kind: agents, share: 40 %}
    expect.3:
      - {metric: lookup_timeouts, at_least: 1000}
      - {metric: lookup_timeouts, at_most: 0}
    expect.4:
      - {metric: directory_latency_p99, at_least: 10 s}
      - {metric: directory_latency_p99, at_most: 2 s}
