# yaml-language-server: $schema=../sim/scenario/schema.json
title: A thousand agents, end to end
question: >-
  Can ten validators in the five government regions serve a thousand agents end to end? The agents
  register, renew their leases, look each other up, exchange messages and wait for their
  transactions to commit. Meanwhile, one validator restarts, one region is partitioned for six
  seconds, and one validator double-votes.
seed: 1000
duration: 60 s
record: {detail: messages, sample: 10 %}

network: {bandwidth: 5 Gbit/s}

validators:
  count: 10
  placement:
    aws:us-gov-west-1: 2
    aws:us-gov-east-1: 2
    az:usgovarizona: 2
    az:usgovtexas: 2
    az:usgovvirginia: 2
  candidates:
    placement: {aws:us-gov-west-1: 1}

consensus:
  timer_base: 1 s
  min_block_interval: 100 ms
  epoch_blocks: 20

quorum:
  liveness_guard: true

operations:
  - {kind: register, validator: 10, amount: 1000000, at: 5 s}
  - {kind: top_up, validator: 0, amount: 250000, at: 10 s}
  - {kind: unbond, validator: 1, amount: 250000, at: 15 s}

agents:
  count: 1000
  placement:
    aws:us-gov-west-1: 30 %
    aws:us-gov-east-1: 20 %
    az:usgovarizona: 20 %
    az:usgovtexas: 15 %
    az:usgovvirginia: 15 %
  # Sessions are short, so that many agents join and leave within one minute (an assumption).
  sessions:
    kind: weibull
    on_shape: 0.61511
    on_scale: 60 s
    off_shape: 0.47648
    off_scale: 5 s
    renew_within: 1 s
  workload:
    messages:
      arrivals: {kind: poisson, rate: 2 /s}
      size: 512 B
      size_spread: 1 KiB
      destinations: {kind: community, members: 50, locality: 40 %, inside: 50 %}
    transactions:
      arrivals: {kind: closed_loop, think: 5 s, share: 50 %}
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.2 /s}, destinations: {kind: zipf, exponent: 0.9}}
      by_capability: {arrivals: {kind: poisson, rate: 0.1 /s}}
    registrations: {arrivals: {kind: poisson, rate: 0.02 /s}}
    renewals: {arrivals: {kind: poisson, rate: 0.05 /s}}
  access:
    - {share: 80 %, delay: 5 ms, spread: 15 ms}
    - {share: 20 %, delay: 30 ms, spread: 90 ms, loss: 0.5 %}
  # Remaining lease times start out uniform, and agents renew every 20 s on average, so 3 % of
  # leases expire within the minute: (1 - exp(-3)) / (0.05 x 600). With 2-minute leases, 16 % would.
  directory: {lease: 10 min, registered: 95 %}
  compression: {messages: 45 %}

faults:
  - {kind: crash, nodes: {ids: [4]}, at: 20 s, until: 25 s}
  - {kind: partition, groups: [{regions: [az:usgovtexas]}], at: 30 s, until: 36 s}

adversaries:
  - {kind: double_vote, nodes: {ids: [9]}, start: 40 s}

service_level: {transactions: 95 %, messages: 95 %, lookups: 95 %, registrations: 95 %, held: 95 %, registered: 90 %}
expect:
  - safety: held
  - liveness: {commit_within: 10 s}
  - {metric: blocks_committed, at_least: 100}
  - {metric: offenders_punished, at_least: 1}
  - {metric: operations_committed, at_least: 3}
  - {metric: messages_delivered, at_least: 80000}
  - {metric: transactions_committed, at_least: 2000}
  - {metric: lost_messages, at_most: 0}
  - {metric: commit_latency_p50, at_most: 3 s}
