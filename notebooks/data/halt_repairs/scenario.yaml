schema: creto-sim/4
name: halt_repairs
title: Three mitigations for the cheapest known halt of Phase 7
question: 'Sybil validators skip their turns as leader until the quorum rises to 82 %, and then stop voting.
  Which single mitigation defeats this attack? The `price_of_a_halt` notebook compares the runs. Expected:
  safety holds, and the attacker loses no stake. The first point halts, so its verdict is `missed`. If
  the quorum never reaches 82 %, the attackers keep voting, so it is `not tested`.'
seed: 2026
replicates: 1
until: null
duration: 130 s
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
agents: null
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
adversaries:
  - kind: mute_leader
    nodes:
      identities: 62
      stake: 3.56 %
      regions: null
      seated: null
      name: null
    start: 0 ms
    end: null
    when:
      level:
        at_least: 0
        at_most: 1
    coalition: null
  - kind: silent
    nodes:
      identities: 62
      stake: 3.56 %
      regions: null
      seated: null
      name: null
    start: 0 ms
    end: null
    when:
      level:
        at_least: 2
        at_most: 2
    coalition: null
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
  - metric: attacker_stake_slashed
    at_least: null
    at_most: 0
    region: null
sweep:
  zip:
    quorum.adaptive:
      - true
      - false
      - true
      - true
    consensus.leader_reputation:
      - "null"
      - "null"
      - {}
      - "null"
    weights.stake:
      - 40 %
      - 40 %
      - 40 %
      - 100 %
    weights.reputation:
      - 40 %
      - 40 %
      - 40 %
      - 0 %
    weights.uptime:
      - 20 %
      - 20 %
      - 20 %
      - 0 %
  names: null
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
