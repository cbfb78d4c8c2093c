# yaml-language-server: $schema=../sim/scenario/schema.json
title: DHT lookups under churn
question: >-
  Under churn, do iterative DHT lookups with three parallel queries succeed within the gateway's
  10 s timeout? Agents join and leave at the rates measured in the Kad network. Routing tables are
  refreshed only once per hour, and therefore hold many stale contacts.
seed: 5
duration: 20 s

network: {bandwidth: 10 Gbit/s}

validators:
  count: 10
  placement:
    aws:us-gov-west-1: 2
    aws:us-gov-east-1: 2
    az:usgovarizona: 2
    az:usgovtexas: 2
    az:usgovvirginia: 2

consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 100}

agents:
  count: 20000
  placement:
    [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovarizona, az:usgovtexas, az:usgovvirginia]
  # These are the defaults, taken from the later Kad crawls (Steiner et al. 2007, Eurecom
  # RR-07-205).
  sessions:
    kind: weibull
    on_shape: 0.61511
    on_scale: 10172.31 s
    off_shape: 0.47648
    off_scale: 24820.59 s
  workload:
    messages:
      arrivals: {kind: poisson, rate: 0.2 /s}
      destinations: {kind: zipf, exponent: 0.5, locality: 40 %}
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.05 /s}}
  directory:
    timeout: 10 s
    routing:
      kind: kademlia
      nodes: {kind: agents}
      style: iterative
      alpha: 3
      k: 16
      refresh: 1 h
      republish: 1 h  # Daily, as by default, three replicas would leave over 1 % of lookups failing.

service_level: {held: 20 %}
expect:
  - safety: held
  # A record is unreachable until the hourly republish if all three of its replicas have departed.
  - {metric: lookup_success, at_least: 99 %}
  - {metric: records_unreachable, at_least: 1}
  - {metric: lookup_timeouts, at_least: 1000}
  - {metric: directory_latency_p99, at_most: 10 s}
  - {metric: lost_messages, at_most: 0}
