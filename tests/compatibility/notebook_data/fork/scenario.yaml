schema: creto-sim/1
name: split_above_each_limit
title: A twins attack just above each safety limit
question: 'Byzantine validators each run two copies, one on each side of a partition. Does safety break
  if they hold more than 2q - 1 of the weight, where q is the quorum? They hold 40, 60 and 80 %, against
  limits of 34, 50 and 64 % at the three quorum levels. Expected: yes. Both sides commit conflicting blocks,
  and after the partition heals, the two chains are evidence against the attackers.'
seed: 1
replicates: 1
duration: 13 s
record:
  detail: blocks
  sample: 0.1 %
  batches: false
network:
  bandwidth: 1 Gbit/s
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
  count: 10
  placement:
    - aws:us-gov-west-1
  stake:
    kind: equal
    amount: 1000000
  initial_reputation: 50 %
  initial_uptime: 100 %
  workers:
    consensus: 4
    agents: 4
consensus:
  timer_base: 400 ms
  timer_backoff: 1
  min_block_interval: 50 ms
  epoch_blocks: 1000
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
  cooldown_epochs: 1000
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
faults: []
adversaries:
  - kind: twins
    nodes:
      ids:
        - 0
        - 1
        - 2
        - 3
    start: 1 s
    end: 9 s
    cut: true
expect:
  - safety: violated
  - metric: offenders_accused
    at_least: 4
sweep:
  zip:
    quorum.initial_level:
      - 0
      - 1
      - 2
    adversaries.0.nodes:
      - ids:
          - 0
          - 1
          - 2
          - 3
      - ids:
          - 0
          - 1
          - 2
          - 3
          - 4
          - 5
      - ids:
          - 0
          - 1
          - 2
          - 3
          - 4
          - 5
          - 6
          - 7
