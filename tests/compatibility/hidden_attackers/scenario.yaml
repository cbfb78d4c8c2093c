schema: creto-sim/2
name: hidden_attackers
title: Attackers hidden among ordinary faults
question: 'Can operators distinguish attackers from validators that are merely faulty? Each seed selects
  eleven attackers of five kinds among 150 validators. Other validators crash, or have slow CPUs, slow
  disks or drifting clocks. The `find_the_attackers` notebook identifies the attackers using only data
  that operators could observe. Expected: safety holds, and only the double voter is slashed.'
seed: 6
replicates: 1
duration: 2 min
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
    agents: 4
consensus:
  timer_base: 2 s
  timer_backoff: 1.5
  min_block_interval: 100 ms
  epoch_blocks: 40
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
faults:
  - kind: slow_node
    at: 5 s
    nodes:
      random: 3
    strikes: all
    factor: 20
  - kind: slow_disk
    at: 5 s
    nodes:
      random: 3
    strikes: all
    write: 200 ms
  - kind: clock_skew
    at: 5 s
    nodes:
      random: 3
    strikes: all
    ahead: 0 ms
    behind: 0 ms
    rate: 0.8
  - kind: crash
    at: 55 s
    until: 75 s
    nodes:
      random: 3
    strikes: all
adversaries:
  - kind: delay_proposals
    nodes:
      random: 4
    start: 2 s
    end: 45 s
    amount: 400 ms
  - kind: double_vote
    nodes:
      random: 1
    start: 10 s
    end: 12 s
  - kind: invalid_signature_flood
    nodes:
      random: 1
    start: 25 s
    end: 27 s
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
    reach: 50 %
  - kind: mute_leader
    nodes:
      random: 3
    start: 70 s
    end: 110 s
expect:
  - safety: held
  - metric: offenders_punished
    at_least: 1
    at_most: 1
defaulted:
  - network.delays.edition
  - network.connections.retransmission
  - network.connections.reconnect
  - consensus.store_blocks
