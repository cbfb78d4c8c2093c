# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Reconnect storm absorbed by retries
question: >-
  Do all agents recover from a reconnect storm within 30 seconds? Of 3,000 agents, 90 % disconnect
  and lose their registrations. They all re-register within two seconds, at 1,350 per second, while
  each of six gateways admits 100 per second. Expected: the rate limits spread the registrations
  over three retries, and no agent gives up.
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
    registration_limits: {gateway_rate: 100 /s, gateway_burst: 50}

faults:
  - {kind: mass_disconnect, at: 2 s, until: 4 s, within: 2 s, share: 90 %, register: true}

waive: [service.messages, service.registrations, service.registered]
expect:
  - safety: held
  - {metric: registrations_limited, at_least: 1000}
  - {metric: messages_stored, at_least: 100}
  - {metric: messages_dropped, at_most: 6000}
  - {metric: registrations_lost, at_most: 0}
  - {metric: lost_messages, at_most: 0}
