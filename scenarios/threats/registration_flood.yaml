# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Registration flood against per-gateway rate limits
question: >-
  Does a per-gateway limit of 50 registrations per second contain a registration flood? At one
  gateway, 500 identities each register twice per second, while 600 new agents try to register
  across six gateways. Expected: new agents are locked out only at the flooded gateway and at the
  one that receives its retries. Elsewhere, they register as usual.
seed: 1
duration: 10 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 6, placement: {aws:us-gov-west-1: 2, aws:us-gov-east-1: 2, az:usgovtexas: 2}}
consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 20}

agents:
  count: 3000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovtexas]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.5 /s}}
    registrations: {arrivals: {kind: poisson, rate: 0.2 /s}}
  retries: {limit: 1, timeout: 1 s}
  directory:
    registered: 80 %
    registration_limits: {gateway_rate: 50 /s, gateway_burst: 50}

adversaries:
  - {kind: registration_flood, agents: {gateways: [0]}, rate: 2 /s, start: 2 s, end: 8 s}

waive: [service.messages, service.registrations, service.registered]
expect:
  - safety: held
  - {metric: registrations_limited, at_least: 5000}
  - {metric: directory_latency_p99, at_most: 100 ms}
  - {metric: lost_messages, at_most: 0}
