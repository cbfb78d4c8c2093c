schema: creto-sim/4
name: retry_remedies
title: Five mitigations for a retry storm among a million agents
question: 'Which single setting ends the retry storm in `retry_storm`? The first point is the baseline,
  and each of the others adds one mitigation. The `retry_storm` notebook compares the runs. Expected:
  every message is accounted for. A point whose storm goes on gets the verdict `missed`.'
seed: 1
replicates: 1
until: null
duration: 70 s
shortened_from: null
record:
  detail: rounds
  sample: 0.1 %
  batches: false
  window: null
  step: null
network:
  bandwidth: 10 Gbit/s
  flow_limit: 5 Gbit/s
  consensus_share: 50 %
  dissemination_share: 50 %
  lanes: shared
  sending: null
  between_clouds: limited
  loss: 10 ppm
  connections:
    retransmission:
      min_timeout: 200 ms
      max_timeout: 2 min
      buffer: 4 MiB
    reconnect:
      give_up_after: 30 s
      every: 1 s
    slow_start:
      initial_window: 10
      after_idle: true
    congestion_control: cubic
    streams: 1
  rules: []
  regions: {}
  delays:
    kind: regional
    edition: 2025
partial_synchrony: null
validators:
  file: null
  columns: null
  units: null
  where: null
  totals: null
  partial: null
  sheet: null
  decimal: null
  encoding: null
  unplaced: null
  keep_labels: null
  count: 12
  placement:
    - aws:us-gov-west-1
    - aws:us-gov-east-1
  stake:
    kind: equal
    amount: 1000000
  initial_reputation: 50 %
  initial_uptime: 100 %
  workers:
    consensus: 4
    agents: 4
  fsync: 1 ms
  parallel_verification: false
  process: null
  candidates: null
  changes: null
  machine: null
  machine_types: null
  disk: null
  max_connections: null
  hardware_factors: null
consensus:
  timer_base: 1 s
  timer_backoff: 1.5
  timer_max: null
  min_block_interval: 500 ms
  epoch_blocks: 100
  leader: weighted
  first_leader: null
  leader_reputation: null
  leader_seed: null
  stable_from: null
  ask_to_return: null
  late_vote_leaders: 3
  max_block_transactions: 100000
  max_block_size: null
  max_block_refs: 2000
  max_block_operations: 64
  max_block_evidence: 16
  max_block_attendance: 128
  mempool_refs: 100000
  mempool_operations: 1024
  execution_lag: 12
  sync_blocks: 64
  store_blocks: 100000
  state_sync: null
  peer_share: null
  fair_queueing: null
  shut_out: null
  dissemination:
    kind: star
  on_safety_violation: halt
  fork_margin: null
  fork_choice: null
protocol:
  kind: creto
weights:
  stake: 40 %
  reputation: 40 %
  uptime: 20 %
  cap: 15 %
  combine: additive
  min_uptime: null
  one_vote_each: null
  rule: null
quorum:
  levels: null
  rule: null
  adaptive: null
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
  window: null
  cooldown: null
  distinct_offenders: null
  stability: null
  direct_fall: null
ledger:
  min_stake: 100000
  max_stake: null
  block_time: null
  max_seats: null
  max_join: null
  unbonding_epochs: 100000
  unbonding: null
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
  downtime_epochs: null
  max_downtime_loss: null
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
    vote_gain: null
    penalties: null
    half_life: null
operations: []
crypto:
  signatures: modelled
  suite: pycryptodome
  costs: pycryptodome
signatures: null
clients: null
agents:
  count: 1000000
  placement:
    - aws:us-gov-west-1
    - aws:us-gov-east-1
  gateways: null
  edge_gateways: null
  capabilities: 64
  sessions:
    kind: always_on
  workload:
    messages:
      arrivals:
        kind: poisson
        rate: 0.042 /s
      size: 512 B
      size_spread: 0 KiB
      signature: 0 KiB
      destinations:
        kind: uniform
        locality: 0 %
    transactions: null
    lookups:
      by_id: null
      by_capability: null
    registrations: null
    renewals: null
  access:
    - share: 100 %
      delay: 10 ms
      spread: 20 ms
      loss: 0 %
  admission:
    rate: 20000 /s
    burst: 20000
    per_agent: null
    transactions: null
  ingress:
    servers: 4
    service: 800 us
    service_per_kib: 0 ms
    queue: 50000
  egress:
    servers: 4
    service: 10 us
    service_per_kib: 0 ms
    queue: 50000
  directory:
    routing:
      kind: hierarchical
      nodes:
        kind: gateways
      k: 20
      b: 1
      id_bits: 64
      style: recursive
      alpha: null
      disjoint_paths: 1
      proximity: true
      rpc_timeout: 500 ms
      rpc_size: 96 B
      contact_size: 38 B
      refresh: 600 s
      replicate: 1 h
      republish: 1 d
      expiry: null
      replicas_per_region: null
    shards: null
    servers: 2
    service: 20 us
    service_per_kib: 0 ms
    queue: 50000
    query: 64 B
    answer_size: null
    replicas: 3
    reads: nearest
    writes: quorum
    replication_lag: 0 ms
    record_size: null
    registration_limits: null
    re_home: true
    cache_slots: 8192
    cache_ttl: 30 s
    timeout: 2 s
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
  transaction_fanout: null
  transaction_relays: null
  batch_certificates: null
  pull_after: null
  execution:
    servers: 1
    service: 100 us
  compression:
    messages: 100 %
    transactions: 100 %
  retries:
    timeout: 2 s
    backoff: 2
    max: 60 s
    jitter: 0 ms
    limit: 3
    budget: null
    deadline_propagation: null
    commit_timeout: null
  failover: null
  store:
    messages_per_agent: 100
    ttl: 5 min
    release_delay: 100 ms
request_deadline: null
clouds: null
faults:
  - kind: overload_burst
    name: null
    at: 10 s
    until: 15 s
    every: null
    lasting: null
    factor: 3
    kinds: []
    regions: []
adversaries: []
monitors: null
lockstep: null
alerts: null
storage: null
start_from: null
compliance: null
expect:
  - safety: held
  - metric: lost_messages
    at_least: null
    at_most: 0
    region: null
sweep:
  zip:
    agents.retries.backoff:
      - 2
      - 4
      - 2
      - 2
      - 2
      - 2
    agents.retries.jitter:
      - 0 s
      - 0 s
      - 20 s
      - 0 s
      - 0 s
      - 0 s
    agents.retries.budget:
      - "null"
      - "null"
      - "null"
      - ratio: 10 %
        burst: 1
      - "null"
      - "null"
    agents.retries.deadline_propagation:
      - false
      - false
      - false
      - false
      - true
      - false
    agents.ingress.queue:
      - 50000
      - 50000
      - 50000
      - 50000
      - 50000
      - 2000
  names: null
defaulted:
  - validators.workers
  - network.flow_limit
  - network.between_clouds
  - network.loss
  - network.rules
  - network.delays
  - validators.fsync
  - crypto.costs
  - signatures
  - network.connections
  - network.connections.reconnect
  - consensus.store_blocks
  - consensus.leader
  - consensus.execution_lag
  - weights
  - ledger.min_stake
  - ledger.unbonding_epochs
  - agents.directory.writes
  - agents.directory.routing
  - agents.directory.timeout
