schema: creto-sim/1
name: million_agents
title: A million agents on 150 validators
question: Can 150 validators in five government regions and nine commercial regions of AWS and Azure
  serve a million agents? They must deliver more than ten million messages and commit half a million
  transactions per minute, each exactly once. Meanwhile stakes change, three validators vote twice 
  and are convicted, and the quorum level rises and falls again.
seed: 2026
replicates: 1
duration: 60 s
record:
  detail: blocks
  sample: 0.1 %
  batches: false
network:
  bandwidth: 10 Gbit/s
  flow_limit: 5 Gbit/s
  consensus_share: 60 %
  dissemination_share: 50 %
  lanes: isolated
  loss: 10 ppm
  rules: []
  regions: {}
  delays:
    kind: regional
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
  stake:
    kind: lognormal
    median: 1000000
    sigma: 0.5
  initial_reputation: 50 %
  initial_uptime: 100 %
  workers:
    consensus: 8
    agents: 8
  candidates:
    placement:
      aws:us-gov-west-1: 1
      az:usgovvirginia: 1
consensus:
  timer_base: 2 s
  timer_backoff: 1.5
  min_block_interval: 0 ms
  epoch_blocks: 14
  leader: weighted
  late_vote_leaders: 3
  max_block_transactions: 100000
  max_block_refs: 2000
  max_block_operations: 64
  max_block_evidence: 16
  max_block_attendance: 128
  mempool_refs: 100000
  mempool_operations: 1024
  sync_blocks: 64
  store_blocks: 1024
  dissemination:
    kind: star
  on_safety_violation: halt
protocol:
  kind: creto
weights:
  stake: 40 %
  reputation: 40 %
  uptime: 20 %
  cap: 15 %
  combine: additive
quorum:
  initial_level: 0
  window_epochs: 2
  cooldown_epochs: 2
  byzantine:
    - 1 %
    - 5 %
  timeouts_per_block:
    - 0.2
    - 0.5
  missed:
    - 10 %
    - 20 %
  liveness_guard: false
  guard_margin: 2 %
ledger:
  min_stake: 100000
  unbonding_epochs: 4
  jail_epochs: 2
  slash:
    double_vote: 5 %
    double_proposal: 5 %
    stale_timeout: 5 %
    tc_rule: 5 %
    downtime: 1 %
  correlation_multiplier: 3
  correlation_epochs: 4
  min_signed: 0 %
  tombstone:
    - double_vote
    - double_proposal
  uptime_gain: 25 %
  reputation:
    prior: 50 %
    half_life_epochs: 8
    floor: 1 %
    ceiling: 100 %
    attendance_gain: 2 %
    absence_loss: 4 %
    proposal_gain: 0.1 %
    offence_loss: 50 %
operations:
  - kind: register
    validator: 150
    amount: 1000000
    at: 4 s
  - kind: register
    validator: 151
    amount: 1500000
    at: 6 s
  - kind: top_up
    validator: 10
    amount: 500000
    at: 8 s
  - kind: top_up
    validator: 20
    amount: 250000
    at: 12 s
  - kind: unbond
    validator: 30
    amount: 100000
    at: 16 s
  - kind: unbond
    validator: 40
    amount: 100000
    at: 20 s
crypto:
  signatures: modelled
  suite: pycryptodome
  costs: pycryptodome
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
  capabilities: 64
  sessions:
    kind: weibull
    on_shape: 0.61511
    on_scale: 10172310 ms
    off_shape: 0.47648
    off_scale: 750 s
    renew_within: 0 ms
    renew_size: 4691 B
  workload:
    messages:
      arrivals:
        kind: poisson
        rate: 0.22 /s
      size: 256 B
      size_spread: 512 B
      signature: 0 KiB
      destinations:
        kind: zipf
        exponent: 0.5
        locality: 60 %
    transactions:
      arrivals:
        kind: poisson
        rate: 0.011 /s
      size: 5 KiB
      size_spread: 0 KiB
    lookups:
      by_id:
        arrivals:
          kind: poisson
          rate: 0.002 /s
        size: 64 B
        destinations:
          kind: uniform
          locality: 0 %
      by_capability:
        arrivals:
          kind: poisson
          rate: 0.001 /s
        size: 64 B
    registrations:
      arrivals:
        kind: poisson
        rate: 0.0005 /s
      size: 7552 B
    renewals:
      arrivals:
        kind: poisson
        rate: 0.001 /s
      size: 4691 B
  access:
    - share: 85 %
      delay: 8 ms
      spread: 20 ms
      loss: 0 %
    - share: 15 %
      delay: 35 ms
      spread: 90 ms
      loss: 1000 ppm
  admission:
    rate: 20000 /s
    burst: 20000
  ingress:
    servers: 4
    service: 20 us
    service_per_kib: 0 ms
    queue: 50000
  egress:
    servers: 4
    service: 10 us
    service_per_kib: 0 ms
    queue: 50000
  directory:
    routing:
      kind: one_hop
    servers: 2
    service: 20 us
    service_per_kib: 0 ms
    queue: 50000
    query: 64 B
    replicas: 1
    reads: nearest
    writes: one
    replication_lag: 0 ms
    re_home: false
    cache_slots: 8192
    cache_ttl: 30 s
    timeout: 1 s
    lease: 0 ms
    registered: 100 %
  batch:
    count: 1000
    size: 64 KiB
    age: 20 ms
  next_hop:
    kind: direct
  transaction_batch:
    count: 2000
    size: 1 MiB
    age: 250 ms
  compression:
    messages: 45 %
    transactions: 100 %
  retries:
    timeout: 2 s
    backoff: 2
    max: 60 s
    jitter: 0 ms
    limit: 3
  failover:
    detection: 3 s
    jitter: 2 s
    timeout: 1 s
    backoff: 2
    max: 30 s
    order: nearest
  store:
    messages_per_agent: 100
    ttl: 5 min
    release_delay: 100 ms
faults: []
adversaries:
  - kind: double_vote
    nodes:
      random: 3
    start: 10 s
expect:
  - safety: held
  - liveness:
      commit_within: 10 s
  - metric: blocks_committed
    at_least: 100
  - metric: epochs
    at_least: 6
  - metric: messages_delivered
    at_least: 10000000
  - metric: transactions_committed
    at_least: 500000
  - metric: operations_committed
    at_least: 6
  - metric: offenders_punished
    at_least: 3
  - metric: level_ups
    at_least: 1
  - metric: level_downs
    at_least: 1
  - metric: lost_messages
    at_most: 0
  - metric: commit_latency_p99
    at_most: 10 s
  - metric: directory_region_latency_p99
    at_most: 10 ms
