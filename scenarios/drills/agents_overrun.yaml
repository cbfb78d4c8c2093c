# yaml-language-server: $schema=../../sim/scenario/schema.json
title: "Drill: gateway overload, then gateway crashes"
question: >-
  Do the alerts show which part of the request path is overloaded? One region sends 80 times its
  usual message load to gateways that have one worker each. Later, half of the gateways crash.
  Expected: alerts report saturation, long and full queues and slow requests, and then agents moving
  to other gateways. Every message is accounted for.
# At least these alerts fire: queues_full, station_queue_long, station_saturated, agents_move,
# request_latency_high, gateways_down and agent_retries_high.
seed: 1
duration: 40 s

validators:
  count: 6
  placement: {aws:us-gov-west-1: 2, aws:us-gov-east-1: 2, az:usgovtexas: 2}
  workers: {agents: 1}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 20}

agents:
  count: 12000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovtexas]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.2 /s}}
    transactions: {arrivals: {kind: poisson, rate: 0.02 /s}}
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.05 /s}}
    registrations: {arrivals: {kind: poisson, rate: 0.05 /s}}
    renewals: {arrivals: {kind: poisson, rate: 0.05 /s}}

  admission: {rate: 200000 /s, burst: 200000}
  ingress: {servers: 1, service: 100 us}
  directory: {replicas: 3, writes: quorum, re_home: true}

faults:
  - kind: overload_burst
    at: 3 s
    until: 6 s
    factor: 80
    kinds: [messages]
    regions: [aws:us-gov-west-1]
  - {kind: crash, nodes: {ids: [0, 2, 4]}, at: 22 s, until: 32 s}

service_level: {transactions: 55 %, messages: 80 %, lookups: 85 %, registrations: 95 %}
expect:
  - safety: held
  - {metric: lost_messages, at_most: 0}
