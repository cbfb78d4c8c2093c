# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Reconnect storm that exhausts the retries
question: >-
  How many agents get back in after a reconnect storm if each of six gateways admits only 10
  registrations per second? Of 3,000 agents, 90 % disconnect and try to re-register within two
  seconds. Expected: fewer than half succeed. An agent makes four attempts in about 15 seconds,
  during which a gateway admits 50 + 150 of its 450 agents. The rest give up, and messages to them
  are dropped, so retries need to outlast the storm.
seed: 1
duration: 30 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 6, placement: {aws:us-gov-west-1: 2, aws:us-gov-east-1: 2, az:usgovtexas: 2}}
consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 20}

agents:
  count: 3000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovtexas]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.5 /s}}
    renewals: {arrivals: {kind: poisson, rate: 0.05 /s}}
    registrations: {arrivals: {kind: poisson, rate: 0.001 /s}}
  directory:
    lease: 10 min
    registration_limits: {gateway_rate: 10 /s, gateway_burst: 50}

faults:
  - {kind: mass_disconnect, at: 2 s, until: 4 s, within: 2 s, share: 90 %, register: true}

waive: [service.messages, service.registrations, service.registered]
expect:
  - safety: held
  - {metric: registrations_limited, at_least: 3000}
  - {metric: messages_dropped, at_least: 25000}
  - {metric: lost_messages, at_most: 0}
