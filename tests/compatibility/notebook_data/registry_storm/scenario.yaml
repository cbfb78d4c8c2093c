schema: creto-sim/1
name: registry_storm
title: A tenth of the agents register within ten seconds
question: 10,000 of 100,000 agents register again within ten seconds, in addition to their usual 
  traffic. Does a registry with three replicas and quorum writes still answer within a region in 
  less than 10 ms, and do its rate limits refuse only the excess registrations?
seed: 3
replicates: 1
duration: 10 s
record:
  detail: blocks
  sample: 0.1 %
  batches: false
network:
  bandwidth: 10 Gbit/s
  flow_limit: 5 Gbit/s
  consensus_share: 50 %
  dissemination_share: 50 %
  lanes: isolated
  loss: 10 ppm
  rules: []
  regions: {}
  delays:
    kind: regional
validators:
  count: 20
  placement:
    aws:us-gov-west-1: 4
    aws:us-gov-east-1: 4
    az:usgovarizona: 4
    az:usgovtexas: 4
    az:usgovvirginia: 4
  stake:
    kind: equal
    amount: 1000000
  initial_reputation: 50 %
  initial_uptime: 100 %
  workers:
    consensus: 4
    agents: 4
consensus:
  timer_base: 2 s
  timer_backoff: 1.5
  min_block_interval: 250 ms
  epoch_blocks: 100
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
operations: []
crypto:
  signatures: modelled
  suite: pycryptodome
  costs: pycryptodome
agents:
  count: 100000
  placement:
    - aws:us-gov-west-1
    - aws:us-gov-east-1
    - az:usgovarizona
    - az:usgovtexas
    - az:usgovvirginia
  capabilities: 64
  sessions:
    kind: always_on
  workload:
    messages:
      arrivals:
        kind: poisson
        rate: 0.2 /s
      size: 512 B
      size_spread: 0 KiB
      signature: 0 KiB
      destinations:
        kind: uniform
        locality: 60 %
    lookups:
      by_id:
        arrivals:
          kind: poisson
          rate: 0.02 /s
        size: 64 B
        destinations:
          kind: uniform
          locality: 0 %
    registrations:
      arrivals:
        kind: poisson
        rate: 0.01 /s
      size: 7552 B
  access:
    - share: 100 %
      delay: 10 ms
      spread: 20 ms
      loss: 0 %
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
    replicas: 3
    reads: nearest
    writes: quorum
    replication_lag: 0 ms
    registration_limits:
      gateway_rate: 45 /s
      gateway_burst: 30
      rate: 1100 /s
      burst: 1000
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
    messages: 100 %
    transactions: 100 %
  retries:
    timeout: 2 s
    backoff: 2
    max: 60 s
    jitter: 0 ms
    limit: 3
  store:
    messages_per_agent: 100
    ttl: 5 min
    release_delay: 100 ms
faults: []
adversaries: []
expect:
  - safety: held
  - metric: registrations_lost
    at_most: 0
  - metric: registrations_limited
    at_least: 100
  - metric: directory_region_latency_p99
    at_most: 10 ms
  - metric: stale_answers
    at_most: 1 %
  - metric: lost_messages
    at_most: 0
