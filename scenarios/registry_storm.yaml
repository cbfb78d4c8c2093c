# yaml-language-server: $schema=../sim/scenario/schema.json
title: Registration storm from a tenth of the agents
question: >-
  Does the registry still serve same-region lookups within 10 ms during a registration storm? On top
  of their usual traffic, 10,000 of 100,000 agents re-register within ten seconds. The registry has
  three replicas and quorum writes, and its rate limits should reject only the excess registrations.
seed: 3
duration: 10 s

network: {bandwidth: 10 Gbit/s}

validators:
  count: 20
  placement:
    aws:us-gov-west-1: 4
    aws:us-gov-east-1: 4
    az:usgovarizona: 4
    az:usgovtexas: 4
    az:usgovvirginia: 4

consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 100}

agents:
  count: 100000
  placement:
    [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovarizona, az:usgovtexas, az:usgovvirginia]
  workload:
    messages:
      arrivals: {kind: poisson, rate: 0.2 /s}
      destinations: {kind: uniform, locality: 60 %}
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.02 /s}}
    # 100,000 agents at 0.01 /s for ten seconds make 10,000 registrations.
    registrations: {arrivals: {kind: poisson, rate: 0.01 /s}}
  directory:
    registration_limits: {gateway_rate: 45 /s, gateway_burst: 30, rate: 1100 /s, burst: 1000}

waive: [load, service]
expect:
  - safety: held
  - {metric: registrations_lost, at_most: 0}
  - {metric: registrations_limited, at_least: 100}
  - {metric: directory_region_latency_p99, at_most: 10 ms}
  - {metric: stale_answers, at_most: 1 %}
  - {metric: lost_messages, at_most: 0}
