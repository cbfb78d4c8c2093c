schema: creto-sim/4
name: million_agents_under_fire
title: A million agents on 150 validators, under faults and attacks
question: 'Can 150 validators in 14 regions serve a million agents under faults and attacks? A region
  with 15 validators fails, Europe is partitioned for five seconds, and other validators crash, slow down
  or have drifting clocks. Eleven validators are Byzantine: three double-vote, three propose late, four
  send to only half of their peers, and one sends a flood of forged votes. Expected: safety holds, the
  chain resumes after each stall, the double voters are slashed, and every message and registration is
  accounted for.'
seed: 2027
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
    maximum: null
  initial_reputation: 50 %
  initial_uptime: 100 %
  workers:
    consensus: 8
    agents: 8
  fsync: 1 ms
  parallel_verification: false
  process: null
  candidates:
    placement:
      aws:us-gov-west-1: 1
      az:usgovvirginia: 1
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
signatures: null
clients: null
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
clouds: null
faults:
  - kind: crash
    name: null
    at: 12 s
    until: 15 s
    every: null
    lasting: null
    nodes:
      random: 4
    strikes: all
    at_height: null
    resume_at: null
  - kind: slow_node
    name: null
    at: 14 s
    until: 24 s
    every: null
    lasting: null
    nodes:
      random: 5
    strikes: all
    at_height: null
    factor: 3
  - kind: clock_skew
    name: null
    at: 16 s
    until: 50 s
    every: null
    lasting: null
    nodes:
      random: 5
    strikes: all
    at_height: null
    ahead: 0 ms
    behind: 0 ms
    rate: 1.05
  - kind: region_outage
    name: null
    at: 20 s
    until: 28 s
    every: null
    lasting: null
    strikes: all
    cut_off: false
    regions:
      - az:usgovtexas
  - kind: partition
    name: null
    at: 34 s
    until: 39 s
    every: null
    lasting: null
    groups:
      - regions:
          - aws:eu-central-1
          - aws:eu-west-2
          - az:uksouth
          - az:germanywestcentral
    one_way: false
    flap: null
  - kind: throttle
    name: null
    at: 42 s
    until: 47 s
    every: null
    lasting: null
    nodes:
      random: 10
    strikes: all
    at_height: null
    bandwidth_left: 20 %
adversaries:
  - kind: double_vote
    nodes:
      ids:
        - 3
        - 61
        - 104
    start: 10 s
    end: null
    when: null
    coalition: null
  - kind: delay_proposals
    nodes:
      ids:
        - 12
        - 48
        - 77
    start: 2 s
    end: null
    when: null
    coalition: null
    amount: 600 ms
  - kind: selective_send
    nodes:
      ids:
        - 21
        - 55
        - 88
        - 109
    start: 18 s
    end: 45 s
    when: null
    coalition: null
    reach: 50 %
  - kind: invalid_signature_flood
    nodes:
      ids:
        - 33
    start: 24 s
    end: 34 s
    when: null
    coalition: null
    every: 2 ms
    signatures: 4
    victims:
      regions:
        - aws:us-gov-west-1
monitors: null
lockstep: null
alerts: null
storage: null
start_from: null
compliance: null
expect:
  - safety: held
  - metric: longest_commit_gap
    at_least: null
    at_most: 30 s
    region: null
    after: null
  - metric: blocks_committed
    at_least: 60
    at_most: null
    region: null
  - metric: messages_delivered
    at_least: 9000000
    at_most: null
    region: null
  - metric: transactions_committed
    at_least: 300000
    at_most: null
    region: null
  - metric: offenders_punished
    at_least: 3
    at_most: null
    region: null
  - metric: level_ups
    at_least: 1
    at_most: null
    region: null
  - metric: agents_re_homed
    at_least: 1000
    at_most: null
    region: null
  - metric: agents_failed_over
    at_least: 50000
    at_most: null
    region: null
  - metric: lookup_success
    at_least: 95 %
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
