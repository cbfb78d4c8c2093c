schema: creto-sim/4
name: hidden_attackers
title: Attackers hidden among ordinary faults
question: 'Can operators distinguish attackers from validators that are merely faulty? Each seed selects
  eleven attackers of five kinds among 150 validators. Other validators crash, or have slow CPUs, slow
  disks or drifting clocks. The `find_the_attackers` notebook identifies the attackers using only data
  that operators could observe. Expected: safety holds, and only the double voter is slashed.'
seed: 6
replicates: 1
until: null
duration: 2 min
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
  timer_base: 2 s
  timer_backoff: 1.5
  timer_max: null
  min_block_interval: 100 ms
  epoch_blocks: 40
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
clouds: null
faults:
  - kind: slow_node
    name: null
    at: 5 s
    until: null
    every: null
    lasting: null
    nodes:
      random: 3
    strikes: all
    at_height: null
    factor: 20
  - kind: slow_disk
    name: null
    at: 5 s
    until: null
    every: null
    lasting: null
    nodes:
      random: 3
    strikes: all
    at_height: null
    write: 200 ms
  - kind: clock_skew
    name: null
    at: 5 s
    until: null
    every: null
    lasting: null
    nodes:
      random: 3
    strikes: all
    at_height: null
    ahead: 0 ms
    behind: 0 ms
    rate: 0.8
  - kind: crash
    name: null
    at: 55 s
    until: 75 s
    every: null
    lasting: null
    nodes:
      random: 3
    strikes: all
    at_height: null
    resume_at: null
adversaries:
  - kind: delay_proposals
    nodes:
      random: 4
    start: 2 s
    end: 45 s
    when: null
    coalition: null
    amount: 400 ms
  - kind: double_vote
    nodes:
      random: 1
    start: 10 s
    end: 12 s
    when: null
    coalition: null
  - kind: invalid_signature_flood
    nodes:
      random: 1
    start: 25 s
    end: 27 s
    when: null
    coalition: null
    every: 1 ms
    signatures: 1
    victims:
      regions:
        - az:usgovtexas
  - kind: selective_send
    nodes:
      random: 2
    start: 45 s
    end: 70 s
    when: null
    coalition: null
    reach: 50 %
  - kind: mute_leader
    nodes:
      random: 3
    start: 70 s
    end: 110 s
    when: null
    coalition: null
monitors: null
lockstep: null
alerts: null
storage: null
start_from: null
compliance: null
expect:
  - safety: held
  - metric: offenders_punished
    at_least: 1
    at_most: 1
    region: null
sweep: null
defaulted:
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
