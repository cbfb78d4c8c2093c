schema: creto-sim/2
name: phase7
title: Phase 7 as documented
question: 'Can 150 validators in AWS GovCloud and Azure Government serve a million agents with every component
  in the Phase 7 design document? There are no faults or attacks. Expected: 99 % of requests are served
  within 5 seconds, and nothing is lost. `creto-sim targets` checks the design against all of its targets.'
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
  connections:
    retransmission:
      min_timeout: 200 ms
      max_timeout: 2 min
      buffer: 4 MiB
    reconnect:
      give_up_after: 30 s
      every: 1 s
  rules: []
  regions: {}
  delays:
    kind: regional
    edition: 2025
validators:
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
  initial_reputation: 50 %
  initial_uptime: 100 %
  workers:
    consensus: 8
    agents: 8
  disk:
    retention: 1 d
    payload: true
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
  store_blocks: 100000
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
  count: 1000000
  placement:
    - aws:us-gov-west-1
    - aws:us-gov-east-1
    - az:usgovarizona
    - az:usgovtexas
    - az:usgovvirginia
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
      kind: hierarchical
      nodes:
        kind: gateways
      k: 20
      b: 1
      id_bits: 64
      style: recursive
      disjoint_paths: 1
      proximity: true
      rpc_timeout: 500 ms
      rpc_size: 96 B
      contact_size: 38 B
      refresh: 10 s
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
      rate: 10000 /s
      burst: 250000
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
  keys:
    rotation: 365 d
  custody: {}
  audit:
    retention: 365 d
    delivery: {}
  backups:
    every: 1 h
    keep: 1 d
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
  replicas: {}
faults: []
adversaries: []
compliance:
  audit:
    keeper: 0
    witnesses:
      random: 3
    gossip: true
    inspect_every: 10 s
    on_failure: stop
  access:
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
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: auditor
      roles:
        - auditor
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: deployer
      roles:
        - deployer
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: security-officer
      roles:
        - security_officer
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: records-officer
      roles:
        - records_officer
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: data-officer
      roles:
        - data_officer
      clearance: 2
      rate: 0 /s
      mistakes: 0 %
    - name: legal
      roles:
        - legal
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
  transit:
    handshake: 1 ms
    per_kib: 500 ns
  events: []
  insiders: []
expect:
  - safety: held
  - liveness:
      commit_within: 10 s
  - metric: agent_availability
    at_least: 99 %
  - metric: transactions_served_in_time
    at_least: 99 %
  - metric: lost_messages
    at_most: 0
  - metric: registrations_lost
    at_most: 0
defaulted:
  - network.delays.edition
  - network.connections.retransmission
  - network.connections.reconnect
  - consensus.store_blocks
  - agents.retries.jitter
  - agents.retries.budget
  - agents.failover
  - agents.directory.re_home
  - agents.directory.writes
  - agents.directory.routing.refresh
  - agents.directory.timeout
