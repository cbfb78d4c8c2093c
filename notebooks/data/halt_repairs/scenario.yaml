schema: creto-sim/2
name: halt_repairs
title: Three mitigations for the cheapest known halt of Phase 7
question: 'Sybil validators skip their turns as leader until the quorum rises to 82 %, and then stop voting.
  Which single mitigation defeats this attack? The `price_of_a_halt` notebook compares the runs. Expected:
  safety holds, and the attacker loses no stake. If the quorum never reaches 82 %, the attackers keep
  voting, so the verdict is "not tested".'
seed: 2026
replicates: 1
duration: 130 s
record:
  detail: rounds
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
adversaries:
  - kind: mute_leader
    nodes:
      identities: 62
      stake: 3.56 %
    start: 0 ms
    when:
      level:
        at_least: 0
        at_most: 1
  - kind: silent
    nodes:
      identities: 62
      stake: 3.56 %
    start: 0 ms
    when:
      level:
        at_least: 2
        at_most: 2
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
  - metric: attacker_stake_slashed
    at_most: 0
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
defaulted:
  - network.delays.edition
  - network.connections.retransmission
  - network.connections.reconnect
  - consensus.store_blocks
