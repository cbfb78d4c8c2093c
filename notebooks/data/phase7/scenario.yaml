schema: creto-sim/4
name: phase7
title: Phase 7 as documented
question: 'Can 150 validators in AWS GovCloud and Azure Government serve a million agents with every component
  in the Phase 7 design document? There are no faults or attacks. Expected: 99 % of requests are served
  within 5 seconds, and nothing is lost. `creto-sim targets` checks the design against all of its targets.'
seed: 2026
replicates: 1
until: null
duration: 60 s
shortened_from: null
record:
  detail: blocks
  sample: 0.1 %
  batches: false
  window: null
  step: null
network:
  bandwidth: 10 Gbit/s
  flow_limit: 5 Gbit/s
  consensus_share: 60 %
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
  count: 150
  placement:
    - aws:us-gov-west-1
    - aws:us-gov-east-1
    - az:usgovarizona
    - az:usgovtexas
    - az:usgovvirginia
  stake:
    kind: lognormal
    median: 1000000
    sigma: 0.5
    maximum: null
  initial_reputation: 50 %
  initial_uptime: 100 %
  workers:
    consensus: 8
    agents: 8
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
  timer_base: 2 s
  timer_backoff: 1.5
  timer_max: null
  min_block_interval: 0 ms
  epoch_blocks: 14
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
    - az:usgovarizona
    - az:usgovtexas
    - az:usgovvirginia
  gateways: null
  edge_gateways: null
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
    per_agent: null
    transactions: null
  ingress:
    servers: 4
    service: null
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
    registration_limits:
      gateway_rate: null
      gateway_burst: null
      rate: 10000 /s
      burst: 250000
      reserve: null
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
    servers: 4
    service: 100 us
  compression:
    messages: 45 %
    transactions: 100 %
  retries:
    timeout: 2 s
    backoff: 2
    max: 60 s
    jitter: 800 ms
    limit: 3
    budget:
      ratio: 20 %
      burst: 3
    deadline_propagation: null
    commit_timeout: null
  failover:
    detection: 3 s
    jitter: 2 s
    timeout: 1 s
    backoff: 2
    max: 30 s
    order: nearest
    regions: null
    failback: null
  store:
    messages_per_agent: 100
    ttl: 5 min
    release_delay: 100 ms
request_deadline: null
clouds:
  networks: {}
  allow:
    - kind: validators
      from: []
      to: []
    - kind: agents
      networks:
        - 0.0.0.0/0
  ports:
    validators: 7000
    agents: 443
    metrics: 9464
    administration: 22
  tunnels: null
  keys:
    rotation: 365 d
  custody: {}
  audit:
    retention: 365 d
    delivery: {}
  backups:
    every: 1 h
    keep: 35 d
    per: region
  history:
    retention: 365 d
    archive_nodes: 0
    object_storage: 2
    regions: []
  recovery:
    checks_every: 30 s
    checks_failed: 3
    decision:
      kind: lognormal
      median: 600 s
      sigma: 0.7
    standby: warm
    promotion:
      kind: known
      figure: vm_restart
      faster: 1
    state: 100 GiB
    restore: 1 Gbit/s
    routing_ttl: 60 s
    lag:
      kind: lognormal
      median: 30 s
      sigma: 1
    sites: {}
    survives: region
    stream: 1250 Mbit/s
    records: []
    fail_back: null
  replicas: {}
faults: []
adversaries: []
monitors: null
lockstep: null
alerts: null
storage: null
start_from: null
compliance:
  audit:
    keeper: 0
    witnesses:
      random: 3
    gossip: true
    inspect_every: 10 s
    capacity: null
    on_failure: stop
    rotate_at: null
    retention: null
  access:
    policies: null
    schema_file: null
    cache: 2 s
    session: 8 h
    idle: 900 s
    failures: 3
    failure_window: 5 min
    lock_out: 30 min
  people:
    - name: operator
      roles:
        - operator
      region: null
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: auditor
      roles:
        - auditor
      region: null
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: deployer
      roles:
        - deployer
      region: null
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: security-officer
      roles:
        - security_officer
      region: null
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: records-officer
      roles:
        - records_officer
      region: null
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: data-officer
      roles:
        - data_officer
      region: null
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: legal
      roles:
        - legal
      region: null
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
  services:
    - name: west
      purpose: service
      region: aws:us-gov-west-1
      rate: 20 /s
    - name: east
      purpose: service
      region: az:usgovvirginia
      rate: 20 /s
  data:
    subjects: 1000
    purposes:
      - service
    regions:
      - aws:us-gov-west-1
      - aws:us-gov-east-1
      - az:usgovvirginia
    consenting: 100 %
    rows: 1
    row_size: 256 B
    requests:
      access: 0 /s
      export: 0.1 /s
      erasure: 0.1 /s
      withdrawal: 0.1 /s
    handling: 10 ms
    propagation: 2 s
    retry: 500 ms
    inspect_every: 5 s
    backups: null
    retention: null
  transit:
    handshake: 1 ms
    per_kib: 500 ns
  response: null
  events: []
  insiders: []
expect:
  - safety: held
  - liveness:
      commit_within: 10 s
      after: null
  - metric: agent_availability
    at_least: 99 %
    at_most: null
    region: null
    label: null
    after: null
  - metric: transactions_served_in_time
    at_least: 99 %
    at_most: null
    region: null
    label: null
    after: null
  - metric: lost_messages
    at_least: null
    at_most: 0
    region: null
  - metric: registrations_lost
    at_least: null
    at_most: 0
    region: null
sweep: null
defaulted:
  - network.bandwidth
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
  - agents.retries.jitter
  - agents.directory.writes
  - agents.directory.routing
  - agents.directory.timeout
