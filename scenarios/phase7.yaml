# yaml-language-server: $schema=../sim/scenario/schema.json
title: Phase 7 as documented
question: >-
  Can 150 validators in AWS GovCloud and Azure Government serve a million agents with every
  component in the Phase 7 design document? There are no faults or attacks. Expected: 99 % of
  requests are served within 5 seconds, and nothing is lost. `creto-sim targets` checks the design
  against all of its targets.
seed: 2026
duration: 60 s
record: {detail: blocks, sample: 0.1 %}

# The design document specifies the validator and agent counts, and the weight and quorum rules.
# Those rules are the defaults, as are ML-DSA-87, reputation, stake, batching, alerts and the
# hierarchical DHT. Every other number in this file is our assumption.

network: {consensus_share: 60 %}

validators:
  count: 150
  # The document specifies two government clouds. These are all of their regions.
  placement: &regions
    - aws:us-gov-west-1
    - aws:us-gov-east-1
    - az:usgovarizona
    - az:usgovtexas
    - az:usgovvirginia
  stake: {kind: lognormal, median: 1000000, sigma: 0.5}
  workers: {consensus: 8, agents: 8}

consensus:
  timer_base: 2 s
  epoch_blocks: 14

# The sessions, workload and access links match `million_agents`.
agents:
  count: 1000000
  placement: *regions
  sessions:
    kind: weibull
    on_shape: 0.61511
    on_scale: 10172.31 s
    off_shape: 0.47648
    off_scale: 750 s
  workload:
    messages:
      arrivals: {kind: poisson, rate: 0.22 /s}
      size: 256 B
      size_spread: 512 B
      destinations: {kind: zipf, exponent: 0.5, locality: 60 %}
    transactions:
      arrivals: {kind: poisson, rate: 0.011 /s}
      size: 5 KiB
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.002 /s}}
      by_capability: {arrivals: {kind: poisson, rate: 0.001 /s}}
    registrations: {arrivals: {kind: poisson, rate: 0.0005 /s}}
    renewals: {arrivals: {kind: poisson, rate: 0.001 /s}}
  access:
    - {share: 85 %, delay: 8 ms, spread: 20 ms}
    - {share: 15 %, delay: 35 ms, spread: 90 ms, loss: 0.1 %}
  compression: {messages: 45 %}
  # One worker executes 10,000 transactions per second, which is just this load.
  execution: {servers: 4}
  directory:
    # CretoAI's scale tests expect this rate. The burst lets a failed region's agents re-register.
    registration_limits: {rate: 10000 /s, burst: 250000}

# Any `compliance` section enables the audit log and access control. This one adds personal data.
compliance:
  services:
    - {name: west, purpose: service, region: aws:us-gov-west-1, rate: 20 /s}
    - {name: east, purpose: service, region: az:usgovvirginia, rate: 20 /s}
  data:
    subjects: 1000
    purposes: [service]
    regions: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovvirginia]
    requests: {withdrawal: 0.1 /s, erasure: 0.1 /s, export: 0.1 /s}

# Any `clouds` section enables encryption keys and audit trails. The standby replicates each region.
clouds:
  recovery: {standby: warm}
  # Validators keep blocks for 2 days and backups for 35, which are the defaults. Two regions keep
  # the chain for a year, as long as the audit trail. Retention changes the cost, but not a run.
  history: {retention: 365 d, object_storage: 2}

# About 9 % of the messages expire, since their receivers stay offline for longer than `store.ttl`.
service_level: {held: 90 %}
expect:
  - safety: held
  - liveness: {commit_within: 10 s}
  - {metric: agent_availability, at_least: 99 %}
  - {metric: transactions_served_in_time, at_least: 99 %}
  - {metric: lost_messages, at_most: 0}
  - {metric: registrations_lost, at_most: 0}
