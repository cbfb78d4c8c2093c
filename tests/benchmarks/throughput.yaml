# The network that the benchmarks measure: regions, rates per agent and links of
# scenarios/million_agents.yaml, without its faults. Other numbers of validators keep the shares.
title: Bench
question: How fast is this machine?
network: {bandwidth: 10 Gbit/s, consensus_share: 60 %}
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
consensus: {timer_base: 2 s, epoch_blocks: 14}
agents:
  count: 10000
  execution: {servers: 4}
  placement:
    - aws:us-gov-west-1
    - aws:us-gov-east-1
    - az:usgovarizona
    - az:usgovtexas
    - az:usgovvirginia
    - aws:us-east-1
    - aws:us-west-2
    - az:eastus
    - az:westus2
    - aws:ca-central-1
    - aws:eu-central-1
    - aws:eu-west-2
    - az:uksouth
    - az:germanywestcentral
  sessions: {kind: weibull, off_scale: 750 s}
  workload:
    messages:
      arrivals: {kind: poisson, rate: 0.22 /s}
      size: 256 B
      size_spread: 512 B
      destinations: {kind: zipf, exponent: 0.5, locality: 60 %}
    transactions: {arrivals: {kind: poisson, rate: 0.011 /s}}
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.002 /s}}
      by_capability: {arrivals: {kind: poisson, rate: 0.001 /s}}
    registrations: {arrivals: {kind: poisson, rate: 0.0005 /s}}
    renewals: {arrivals: {kind: poisson, rate: 0.001 /s}}
  access:
    - {share: 85 %, delay: 8 ms, spread: 20 ms}
    - {share: 15 %, delay: 35 ms, spread: 90 ms, loss: 0.1 %}
  compression: {messages: 45 %}
expect:
  - safety: held
