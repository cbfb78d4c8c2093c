# yaml-language-server: $schema=../sim/scenario/schema.json
title: A million agents on 150 validators
question: >-
  Can 150 validators in five government and nine commercial regions of AWS and Azure serve a million
  agents? Every minute, they must deliver more than ten million messages and commit half a million
  transactions, each exactly once. Meanwhile, stakes change, three validators are slashed for double
  voting, and the adaptive quorum rises and falls again.
seed: 2026
duration: 60 s
record: {detail: blocks, sample: 0.1 %}

network: {consensus_share: 60 %}

validators:
  count: 150
  placement:
    aws:us-gov-west-1: 20
    aws:us-gov-east-1: 20
    az:usgovarizona: 15
    az:usgovtexas: 15
    az:usgovvirginia: 20
    aws:us-east-1: 10
    aws:us-west-2: 10
    az:eastus: 8
    az:westus2: 7
    aws:ca-central-1: 5
    aws:eu-central-1: 5
    aws:eu-west-2: 5
    az:uksouth: 5
    az:germanywestcentral: 5
  stake: {kind: lognormal, median: 1000000, sigma: 0.5}
  workers: {consensus: 8, agents: 8}
  candidates:
    placement: {aws:us-gov-west-1: 1, az:usgovvirginia: 1}

consensus:
  timer_base: 2 s
  epoch_blocks: 14

operations:
  - {kind: register, validator: 150, amount: 1000000, at: 4 s}
  - {kind: register, validator: 151, amount: 1500000, at: 6 s}
  - {kind: top_up, validator: 10, amount: 500000, at: 8 s}
  - {kind: top_up, validator: 20, amount: 250000, at: 12 s}
  - {kind: unbond, validator: 30, amount: 100000, at: 16 s}
  - {kind: unbond, validator: 40, amount: 100000, at: 20 s}

agents:
  count: 1000000
  placement:
    aws:us-gov-west-1: 15 %
    aws:us-gov-east-1: 15 %
    az:usgovarizona: 10 %
    az:usgovtexas: 10 %
    az:usgovvirginia: 15 %
    aws:us-east-1: 8 %
    aws:us-west-2: 6 %
    az:eastus: 5 %
    az:westus2: 4 %
    aws:ca-central-1: 3 %
    aws:eu-central-1: 3 %
    aws:eu-west-2: 2 %
    az:uksouth: 2 %
    az:germanywestcentral: 2 %
  # The session shape and scale come from the later Kad crawls (Steiner et al. 2007). Offline
  # periods are shortened so that 90 % of agents are online. This is an assumption; 85 to 90 % of
  # IPFS servers were online in 2023.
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

adversaries:
  - {kind: double_vote, nodes: {random: 3}, start: 10 s}

# About 9 % of the messages expire, since their receivers stay offline for longer than `store.ttl`.
service_level: {held: 90 %}
expect:
  - safety: held
  - liveness: {commit_within: 10 s}
  - {metric: blocks_committed, at_least: 100}
  - {metric: epochs, at_least: 6}
  - {metric: messages_delivered, at_least: 10000000}
  - {metric: transactions_committed, at_least: 500000}
  - {metric: operations_committed, at_least: 6}
  - {metric: offenders_punished, at_least: 3}
  - {metric: level_ups, at_least: 1}
  - {metric: level_downs, at_least: 1}
  - {metric: lost_messages, at_most: 0}
  - {metric: commit_latency_p99, at_most: 10 s}
  # Only a tenth of lookups stay within a region. `creto-sim targets` reports on all lookups.
  - {metric: directory_region_latency_p99, at_most: 10 ms}
